package client

import (
	"hash/maphash"
	"maps"
	"math"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
)

// The log's history may exceed TableOptions.MaxBytes although its end does not. A loader then first finds out which records
// survive until the end, and loads again without the others.

// survivors lists the records that later ones have not replaced or deleted.
type survivors struct {
	offsets  map[int64]bool
	keyBytes int
	parts    []surveyedPart    // in the order of their hashes, without gaps
	end      history.LogOffset // of the last part
}

// surveyedPart is the keys up to a hash. Their survivors are known before an offset.
type surveyedPart struct {
	lastHash uint64
	end      int64
}

func keyHash(key string) uint64 { return maphash.String(checksumSeed, key) }

// excludes reports whether a record is known not to survive.
func (s *survivors) excludes(hash uint64, offset int64) bool {
	for _, part := range s.parts {
		if hash <= part.lastHash {
			return offset < part.end && !s.offsets[offset]
		}
	}
	return false
}

// add records the survivor of a key.
func (s *survivors) add(key surveyedKey) {
	if s.offsets == nil {
		s.offsets = map[int64]bool{}
	}
	s.offsets[key.offset] = true
	s.keyBytes += int(key.size) + keyOverhead
}

// finishPart records that all survivors up to a hash have been added.
func (s *survivors) finishPart(lastHash uint64, end history.LogOffset) {
	s.parts, s.end = append(s.parts, surveyedPart{lastHash: lastHash, end: end.Offset}), end
}

// survey finds the survivors among more keys than a table may hold. It keeps only a hash and an offset for each key. If even those
// exceed the limit, it narrows its range of hashes, and leaves the rest to further passes over the log.
type survey struct {
	first, last uint64 // the range of hashes
	capacity    int
	keys        map[uint64]surveyedKey
}

type surveyedKey struct {
	offset int64
	size   int32
}

// surveyedKeyBytes is the memory for one key of a survey, in a map that is half empty.
const surveyedKeyBytes = 48

func newSurvey(maxBytes int) *survey {
	return &survey{last: math.MaxUint64, capacity: max(maxBytes/surveyedKeyBytes, 16), keys: map[uint64]surveyedKey{}}
}

func (s *survey) set(hash uint64, key surveyedKey) {
	if hash < s.first || hash > s.last {
		return
	}
	s.keys[hash] = key
	for len(s.keys) > s.capacity {
		s.last = s.first + (s.last-s.first)/2
		maps.DeleteFunc(s.keys, func(hash uint64, _ surveyedKey) bool { return hash > s.last })
	}
}

// next returns the survey of the following range, or nil if there is none.
func (s *survey) next() *survey {
	if s.last == math.MaxUint64 {
		return nil
	}
	first := s.last + 1
	width := min(s.last-s.first, math.MaxUint64-first)
	return &survey{first: first, last: first + width, capacity: s.capacity, keys: map[uint64]surveyedKey{}}
}
