package storage

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// Records are complete batches from the log. Small results are copied into Bytes; large ones stay in
// their file.
type Records struct {
	Bytes   []byte
	Section *Section // if not nil, holds the batches instead of Bytes
	// HasRecord is set by Find and FindFrom if an application gets a record of the batches; see record.HasRecordFrom.
	HasRecord bool

	control []span // see WithoutControl
}

// Size is the length of the batches together.
func (r Records) Size() int {
	if r.Section != nil {
		return int(r.Section.Size())
	}
	return len(r.Bytes)
}

// Close releases the file of records that will not be sent.
func (r Records) Close() {
	if r.Section != nil {
		r.Section.Close()
	}
}

// Section is a byte range of a segment or checkpoint. The file stays open until Close, even if it is
// deleted. The embedded reader's Outer method returns the file itself, so that the kernel can send
// from it. After WithoutControl, it may return a reader of several parts of the file instead.
//
// After a truncation, the end of the range may be missing or overwritten. That is harmless: only
// uncommitted records are truncated, only followers read those, and followers validate what they
// receive.
type Section struct {
	*io.SectionReader
	file *shared
}

// Close releases the file.
func (s *Section) Close() { s.file.release() }

// Shorten drops all but the first n bytes. Call it before reading.
func (s *Section) Shorten(n int64) {
	file, offset, size := s.Outer()
	s.SectionReader = io.NewSectionReader(file, offset, min(size, n))
}

// copyBelow is the size below which records are copied. Sending fewer bytes from the file costs more
// system calls than it saves.
const copyBelow = 64 << 10

// Find is like Read, for a caller that only sends the batches to the network: it returns a large
// result as a Section instead of a copy. It still validates the batches, in a pooled buffer, because a
// member with a corrupt disk must stop instead of sending its followers batches that they reject
// forever.
func (l *Log) Find(offset int64, maxBytes int, upTo int64) (Records, error) {
	for {
		v, _, err := l.find(offset)
		if err != nil {
			return Records{}, err
		}
		r, err := v.records(offset, maxBytes, upTo)
		v.file.release()
		if err = l.readFailed(v, err); !errors.Is(err, errStale) {
			return r, err
		}
	}
}

// scratch is a pool of *[]byte in which batches are validated.
var scratch = sync.Pool{New: func() any { return new([]byte) }}

func (v view) records(offset int64, maxBytes int, upTo int64) (Records, error) {
	buf := scratch.Get().(*[]byte)
	defer scratch.Put(buf)
	// Grow the buffer here rather than in v.read, so that the pool keeps the larger buffer.
	*buf = slices.Grow(*buf, int(min(v.readSize(maxBytes), v.size-position(v.index, v.from, offset))))
	data, position, err := v.read(*buf, offset, maxBytes, upTo)
	if err != nil {
		return Records{}, err
	}
	found := Records{HasRecord: record.HasRecordFrom(data, offset), control: controlSpans(data)}
	if len(data) < copyBelow {
		found.Bytes = bytes.Clone(data)
	} else {
		found.Section = &Section{io.NewSectionReader(v.file.File, position, int64(len(data))), v.file.hold()}
	}
	return found, nil
}

// readSize is how many bytes a read of maxBytes loads at most, unless its first batch is larger. A
// chunk begins and ends at index entries, so it needs one more index interval (v.step) on each side.
func (v view) readSize(maxBytes int) int64 {
	return int64(min(max(maxBytes, 0), record.MaxSize)) + 2*v.step
}
