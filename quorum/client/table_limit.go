package client

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// ErrTooManyKeys means that the keys alone exceeded TableOptions.MaxBytes at some offset of the log.
var ErrTooManyKeys = errors.New("too many keys")

// keyOverhead is the memory of an entry without its key and value.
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

// valueBudget decides which values a loader keeps. A load replays the log's history, which may exceed the limit although
// its end does not. So the loader goes on without the values that do not fit. If the state at the end fits, it loads again,
// and then knows which records survive.
type valueBudget struct {
	keep func(key string) bool // nil keeps all
	max  int                   // 0: no limit

	// These describe the working entries.
	keyBytes    int
	wantedBytes int // of the values that keep accepts
	heldBytes   int // of those among them that are not omitted

	// While a load is repeated, survivors has the offsets of all wanted records before survivorsEnd.
	survivors    map[int64]bool
	survivorsEnd int64
}

// reset begins a load.
func (b *valueBudget) reset() { b.keyBytes, b.wantedBytes, b.heldBytes = 0, 0, 0 }

func (b *valueBudget) wants(key string) bool { return b.keep == nil || b.keep(key) }

// set puts a record into the entries, with or without its value.
func (b *valueBudget) set(working *entries, r record.Record) (packedEntry, error) {
	if b.keep == nil && b.max == 0 {
		packed := pack(r)
		working.Set(packed)
		return packed, nil
	}
	key := string(r.Key)
	b.remove(working, key)
	superseded := r.Offset < b.survivorsEnd && !b.survivors[r.Offset]
	fits := b.max == 0 || b.heldBytes+len(r.Value) <= b.max
	packed := packOmitted
	if b.wants(key) && fits && !superseded {
		packed = pack
	}
	p := packed(r)
	working.Set(p)
	b.count(p, 1)
	if b.max > 0 && b.keyBytes > b.max {
		return p, fmt.Errorf("%w: at offset %d the keys alone take more than %d bytes of memory", ErrTooManyKeys, r.Offset, b.max)
	}
	return p, nil
}

// remove deletes a key from the entries, and reports whether they had it.
func (b *valueBudget) remove(working *entries, key string) bool {
	old, existed := working.Delete(searchKey(key))
	if existed && b.max > 0 {
		b.count(old, -1)
	}
	return existed
}

func (b *valueBudget) count(p packedEntry, sign int) {
	e := p.unpack()
	b.keyBytes += sign * (len(e.Key) + keyOverhead)
	if b.wants(e.Key) {
		b.wantedBytes += sign * e.Size()
		b.heldBytes += sign * len(e.Value)
	}
}

// needsReload reports whether entries that are complete up to an offset lack values that would fit. If so, it prepares the
// next load.
func (b *valueBudget) needsReload(working *entries, offset int64) bool {
	b.survivors, b.survivorsEnd = nil, 0
	if b.heldBytes == b.wantedBytes || b.wantedBytes > b.max {
		return false
	}
	b.survivors, b.survivorsEnd = map[int64]bool{}, offset
	for e := range listEntries(working, "") {
		b.survivors[e.Offset] = true
	}
	return true
}
