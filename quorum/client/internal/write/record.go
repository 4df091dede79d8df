package write

import (
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// MaxRecordBytes is client.MaxRecordBytes.
const MaxRecordBytes = 8 << 20

// Record is one record to write.
type Record struct {
	Timestamp  time.Time // zero: now
	Key, Value []byte
	Headers    []record.RecordHeader
}

// clone returns a copy that shares no memory with r. A queue may still read it after its call has ended.
func (r Record) clone() Record {
	r.Key = slices.Clone(r.Key)
	r.Value = slices.Clone(r.Value)
	r.Headers = slices.Clone(r.Headers)
	for i, h := range r.Headers {
		r.Headers[i].Value = slices.Clone(h.Value)
	}
	return r
}

func (r Record) conditional() bool {
	return slices.ContainsFunc(r.Headers, func(h record.RecordHeader) bool {
		return h.Key == record.IfUnchangedSince || h.Key == record.AlsoUnchanged
	})
}

func (r Record) size() int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return size
}

// batchBytes is an upper bound on the size of a batch with the records.
func batchBytes(records []Record) int {
	const perRecord, perHeader = 32, 10 // lengths, deltas and attributes

	bytes := record.HeaderSize
	for _, r := range records {
		bytes += r.size() + perRecord + perHeader*len(r.Headers)
	}
	return bytes
}

func tooLarge(size int) error {
	return &failure.Error{Code: record.MessageTooLarge, Message: fmt.Sprintf("key, value and headers have %d bytes: "+
		"including length prefixes, a record may take %d, or less where message.max.bytes is lower", size, MaxRecordBytes)}
}
