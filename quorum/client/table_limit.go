package client

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"slices"

	"github.com/tidwall/btree"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// ErrTooManyKeys means that the keys alone exceed TableOptions.MaxBytes. Keys that have been deleted do not count.
var ErrTooManyKeys = errors.New("too many keys")

// keyOverhead is what the limit for keys charges for an entry besides its key. BenchmarkKeyOverhead measures about 75 bytes of live
// heap. The comment of TableOptions.MaxBytes and docs/table.md state this value.
const keyOverhead = 128

// Omitted describes a value that a table does not hold. See TableOptions.KeepValue and MaxBytes.
type Omitted struct {
	Size int
	sum  uint64
}

// checksumSeed keeps a writer from computing two values with the same checksum. A cryptographic hash would take most of a
// load's time.
var checksumSeed = maphash.MakeSeed()

func checksum(value []byte) uint64 { return maphash.Bytes(checksumSeed, value) }

// Size returns the length of the entry's value, also if that is omitted.
func (e Entry) Size() int {
	if e.Omitted != nil {
		return e.Omitted.Size
	}
	return len(e.Value)
}

// HasValue reports whether data is the entry's value, also if that is omitted.
func (e Entry) HasValue(data []byte) bool {
	if e.Omitted != nil {
		return e.Omitted.Size == len(data) && e.Omitted.sum == checksum(data)
	}
	return bytes.Equal(e.Value, data)
}

// budget decides which records and values a loader keeps. The limits apply after each batch, because a transaction may put
// its new keys before it deletes the old ones. Beyond the limit for values, the loader goes on without the newest ones. Beyond
// the limit for keys, it goes on with a survey in place of the entries. If the state at the end fits, it loads again.
type budget struct {
	keep func(key string) bool // nil keeps all
	max  int                   // 0: no limit

	// These describe the working entries.
	keyBytes    int
	wantedBytes int      // of the values that keep accepts
	heldBytes   int      // of those among them that are not omitted
	batch       []string // the keys that the current batch has set

	survey    *survey // while it is set, the working entries are empty
	survivors survivors

	hint btree.PathHint // where the last key was set; the next one is often its neighbor
}

// reset begins a load that will reach an offset.
func (b *budget) reset(end int64) {
	b.keyBytes, b.wantedBytes, b.heldBytes, b.batch = 0, 0, 0, nil
	firstPass := b.survey != nil && b.survey.first == 0
	if firstPass || end < b.survivors.end.Offset {
		b.forget()
	}
	if b.survey != nil {
		clear(b.survey.keys)
	}
}

// forget discards what earlier loads have found out.
func (b *budget) forget() { b.survey, b.survivors = nil, survivors{} }

// isOutdated reports whether the survivors may be those of another history than the one that is being read.
func (b *budget) isOutdated(reading history.LogOffset) bool {
	found := b.survivors.end
	return len(b.survivors.parts) > 0 && (found.Cluster != reading.Cluster || found.Epoch != reading.Epoch)
}

func (b *budget) wants(key string) bool { return b.keep == nil || b.keep(key) }

// set puts a record into the entries, with or without its value. It reports false if the record is left out.
func (b *budget) set(working *entries, r record.Record) (packedEntry, bool) {
	if b.survey != nil || len(b.survivors.parts) > 0 {
		hash := maphash.Bytes(checksumSeed, r.Key)
		if b.survey != nil {
			b.survey.set(hash, surveyedKey{offset: r.Offset, size: int32(len(r.Key))})
		}
		if b.survey != nil || b.survivors.excludes(hash, r.Offset) {
			return packedEntry{}, false
		}
	}
	packed := pack
	if b.keep != nil && !b.keep(string(r.Key)) {
		packed = packOmitted
	}
	p := packed(r)
	b.replace(working, p)
	if b.max == 0 {
		return p, true
	}
	b.batch = append(b.batch, p.key())
	if b.keyBytes > 2*b.max { // more than the keys of two states that fit
		b.beginSurvey(working)
	}
	return p, true
}

func (b *budget) replace(working *entries, p packedEntry) {
	if old, existed := working.SetHint(p, &b.hint); existed {
		b.count(old, -1)
	}
	b.count(p, 1)
}

// remove deletes a key from the entries, and reports whether they had it.
func (b *budget) remove(working *entries, key string) bool {
	if b.survey != nil {
		delete(b.survey.keys, keyHash(key))
		return false
	}
	old, existed := working.Delete(searchKey(key))
	if existed {
		b.count(old, -1)
	}
	return existed
}

func (b *budget) count(p packedEntry, sign int) {
	if b.max == 0 {
		return
	}
	e := p.unpack()
	b.keyBytes += sign * (len(e.Key) + keyOverhead)
	if b.wants(e.Key) {
		b.wantedBytes += sign * e.Size()
		b.heldBytes += sign * len(e.Value)
	}
}

// endBatch applies the limits. It reports whether it has removed anything from the entries that set had put there.
func (b *budget) endBatch(working *entries) (removed bool) {
	if b.keyBytes > b.max {
		b.beginSurvey(working)
	}
	for _, key := range slices.Backward(b.batch) {
		if b.heldBytes <= b.max {
			break
		}
		if e, _ := getEntry(working, key); len(e.Value) > 0 {
			b.replace(working, packOmitted(record.Record{Key: []byte(key), Value: e.Value, Offset: e.Offset, Timestamp: e.Timestamp.UnixMilli()}))
			removed = true
		}
	}
	clear(b.batch) // the keys share their memory with the values
	b.batch = b.batch[:0]
	return removed || b.survey != nil
}

// beginSurvey moves the keys from the entries into a survey.
func (b *budget) beginSurvey(working *entries) {
	b.survey, b.survivors = newSurvey(b.max), survivors{}
	for e := range listEntries(working, "") {
		b.survey.set(keyHash(e.Key), surveyedKey{offset: e.Offset, size: int32(len(e.Key))})
	}
	working.Clear()
	b.keyBytes, b.wantedBytes, b.heldBytes, b.batch = 0, 0, 0, nil
}

// outcome is what must follow once the loader has read up to a state of the log.
type outcome uint8

const (
	publishable outcome = iota
	surveyMore          // another pass over the log must find the survivors among the remaining keys
	loadAgain           // the state fits, but the entries lack a part of it
)

// conclude judges entries that are complete up to an offset, and prepares the next load if one is needed.
func (b *budget) conclude(working *entries, end history.LogOffset) (outcome, error) {
	if b.survey != nil {
		return b.concludeSurvey(end)
	}
	b.forget()
	if b.heldBytes == b.wantedBytes || b.wantedBytes > b.max {
		return publishable, nil
	}
	for e := range listEntries(working, "") {
		b.survivors.add(surveyedKey{offset: e.Offset, size: int32(len(e.Key))})
	}
	b.survivors.finishPart(math.MaxUint64, end)
	return loadAgain, nil
}

func (b *budget) concludeSurvey(end history.LogOffset) (outcome, error) {
	for _, key := range b.survey.keys {
		b.survivors.add(key)
		if b.survivors.keyBytes > b.max {
			b.forget()
			return loadAgain, fmt.Errorf("%w: they alone take more than %d bytes of memory; delete keys, use a longer prefix, or raise TableOptions.MaxBytes",
				ErrTooManyKeys, b.max)
		}
	}
	b.survivors.finishPart(b.survey.last, end)
	b.survey = b.survey.next()
	if b.survey != nil {
		return surveyMore, nil
	}
	return loadAgain, nil
}
