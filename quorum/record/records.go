package record

import (
	"encoding/binary"
	"fmt"
	"iter"
)

// Record is one record of a batch. Its slices point into the batch, or into the buffer it was
// decompressed to.
type Record struct {
	Offset    int64
	Timestamp int64  // milliseconds since 1970
	Key       []byte // nil: no key
	Value     []byte // nil: a tombstone

	headers     []byte
	tail        []byte // the encoded record from its offset delta on, which Compact copies unchanged
	headerCount int32
	attributes  byte // unused by Kafka
	longVarint  bool // see cursor
}

// RecordHeader is a name and value that a producer attached to a record.
type RecordHeader struct {
	Key   string
	Value []byte // nil: null
}

// Headers decodes the record's headers.
func (r Record) Headers() []RecordHeader {
	if r.headerCount == 0 {
		return nil
	}
	hs := make([]RecordHeader, 0, r.headerCount) // parseRecord has checked the count: each header takes at least two bytes
	c := cursor{p: r.headers}
	for range r.headerCount {
		key := c.bytes()
		hs = append(hs, RecordHeader{Key: string(key), Value: c.bytes()})
	}
	return hs
}

// Records iterates over the records of b, decompressing at most MaxDecoded bytes. The first error ends
// the iteration. Nothing is allocated for an uncompressed batch.
func (b Batch) Records() iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		p, err := decode(b.Codec(), b.Raw[HeaderSize:], MaxDecoded)
		if err != nil {
			yield(Record{}, err)
			return
		}
		b.each(p, anyReadable, yield)
	}
}

// strictness selects the records that each accepts.
type strictness bool

const anyReadable, onlyPortable strictness = false, true

// each yields the records in p, which is the decompressed content of b.
func (b Batch) each(p []byte, accept strictness, yield func(Record, error) bool) {
	last := int64(-1)
	for i := range b.Count {
		r, n, err := parseRecord(p, b.Header)
		if err == nil && r.Offset-b.BaseOffset <= last {
			err = corrupt("offset delta %d after %d", r.Offset-b.BaseOffset, last)
		}
		if err != nil {
			yield(Record{}, corruptAt(i, err))
			return
		}
		if accept == onlyPortable {
			if err := r.checkPortable(); err != nil {
				yield(Record{}, fmt.Errorf("%w: record %d: %w", ErrNotPortable, i, err))
				return
			}
		}
		last = r.Offset - b.BaseOffset
		p = p[n:]
		if !yield(r, nil) {
			return
		}
	}
	if len(p) > 0 {
		yield(Record{}, corrupt("%d bytes after the last of %d records", len(p), b.Count))
	}
}

func corruptAt(i int32, err error) error { return corrupt("record %d: %v", i, err) }

// parseRecord reads the record that p begins with and returns how many bytes it takes.
func parseRecord(p []byte, h Header) (Record, int, error) {
	length, n := binary.Varint(p)
	if n <= 0 || length < 0 || length > int64(len(p)-n) {
		return Record{}, 0, corrupt("length %d in %d bytes", length, len(p))
	}
	c := cursor{p: p[n : n+int(length)]}
	attributes := byte(c.uint(1))
	timestamp := c.varint()
	c.longVarint = n > binary.MaxVarintLen32 // only the timestamp delta has 64 bits
	tail := c.p
	delta := c.varint()
	r := Record{Offset: h.BaseOffset + delta, Timestamp: h.BaseTimestamp + timestamp, Key: c.bytes(), Value: c.bytes(), tail: tail}
	if h.Attributes&attrLogAppendTime != 0 {
		r.Timestamp = h.MaxTimestamp
	}
	count := c.varint()
	switch {
	case c.bad:
		return Record{}, 0, corrupt("truncated, or contains an invalid length")
	case delta < 0 || delta > int64(h.LastOffsetDelta):
		return Record{}, 0, corrupt("offset delta %d, the batch ends at %d", delta, h.LastOffsetDelta)
	case count < 0 || count > int64(len(c.p)/2):
		return Record{}, 0, corrupt("%d headers in %d bytes", count, len(c.p))
	}
	r.headers, r.headerCount = c.p, int32(count)
	for range count {
		if key := c.bytes(); key == nil {
			return Record{}, 0, corrupt("header without a name")
		}
		c.bytes()
	}
	if c.bad || len(c.p) > 0 {
		return Record{}, 0, corrupt("%d bytes left over, or headers cut off", len(c.p))
	}
	r.attributes, r.longVarint = attributes, c.longVarint
	return r, n + int(length), nil
}

// cursor reads record fields. After invalid input it sets the flag bad, and its methods return zero
// values.
type cursor struct {
	p          []byte
	bad        bool
	longVarint bool // a varint had more bytes than a 32-bit one may have
}

func (c *cursor) skip(n int) {
	if n > len(c.p) {
		c.bad, c.p = true, nil
		return
	}
	c.p = c.p[n:]
}

func (c *cursor) varint() int64 {
	if p := c.p; len(p) > 0 && p[0] < 0x80 { // most have one byte
		c.p = p[1:]
		return int64(p[0]>>1) ^ -int64(p[0]&1)
	}
	v, n := binary.Varint(c.p)
	if n <= 0 {
		c.bad, c.p = true, nil
		return 0
	}
	c.longVarint = c.longVarint || n > binary.MaxVarintLen32
	c.p = c.p[n:]
	return v
}

// bytes reads a length and as many bytes; length -1 is nil.
func (c *cursor) bytes() []byte {
	n := c.varint()
	if c.bad || n == -1 {
		return nil
	}
	if n < -1 || n > int64(len(c.p)) {
		c.bad, c.p = true, nil
		return nil
	}
	b := c.p[:n:n]
	c.p = c.p[n:]
	return b
}

// take reads n bytes.
func (c *cursor) take(n int) []byte {
	p := c.p
	if c.skip(n); c.bad {
		return nil
	}
	return p[:n]
}

// uint reads a little-endian number of the given size in bytes.
func (c *cursor) uint(size int) uint64 { return littleEndian(c.take(size)) }

func littleEndian(p []byte) (n uint64) {
	for i, b := range p {
		n |= uint64(b) << (8 * i)
	}
	return n
}
