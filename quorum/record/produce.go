package record

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Mode is the setting topic.mode. It decides whether the log interprets keys.
type Mode uint8

// The modes.
const (
	Keyed  Mode = iota // every record has a key, a null value is a tombstone; the log can be compacted
	Opaque             // records are kept as they come
)

func (m Mode) String() string { return [...]string{"keyed", "opaque"}[m] }

// Error codes that only the checks of a client's batch need.
const (
	MessageTooLarge  raft.ErrorCode = 10
	UnsupportedCodec raft.ErrorCode = 76
)

// Rejection explains why a client's batch is not appended: the error code for the Produce response,
// the indexes of the invalid records (none if the whole batch is invalid), and a message.
type Rejection struct { //nolint:errname // Rejection reads better than RejectionError
	Code    raft.ErrorCode
	Records []int
	Reason  string
}

// maxRecordErrors limits how many records a Rejection lists.
const maxRecordErrors = 1000

func (r *Rejection) Error() string {
	switch len(r.Records) {
	case 0:
		return r.Reason
	case 1:
		return fmt.Sprintf("record %d: %s", r.Records[0], r.Reason)
	default:
		return fmt.Sprintf("record %d and %d more: %s", r.Records[0], len(r.Records)-1, r.Reason)
	}
}

func reject(code raft.ErrorCode, format string, args ...any) error {
	return &Rejection{Code: code, Reason: fmt.Sprintf(format, args...)}
}

// CheckProduce validates the records field of a Produce request, which must be exactly one portable batch.
// Compressed records are decompressed for the check but stored compressed. Any error is a *Rejection.
// Like Kafka, it corrects the header's MaxTimestamp in p, because searches by time rely on it and some producers leave it unset.
// Each visit function is called for every record, so that the caller need not decompress them again.
func CheckProduce(p []byte, mode Mode, visit ...func(Record)) (Batch, error) {
	b, err := produced(p)
	if err != nil {
		return Batch{}, err
	}
	switch {
	case b.IsControl():
		return Batch{}, reject(raft.InvalidRecord, "clients may not append control batches")
	case b.IsTransactional():
		return Batch{}, reject(raft.InvalidRecord, "transactions are not supported")
	case b.Attributes&^attrCodec != 0:
		return Batch{}, reject(raft.InvalidRecord, "batch attributes %#x: only a codec and create time are allowed", b.Attributes)
	case b.Count == 0 || b.Count != b.LastOffsetDelta+1:
		return Batch{}, reject(raft.InvalidRecord, "batch of %d records has last offset delta %d", b.Count, b.LastOffsetDelta)
	case b.ProducerID >= 0 && (b.ProducerEpoch < 0 || b.BaseSequence < 0):
		return Batch{}, reject(raft.InvalidRecord, "producer id %d with epoch %d, sequence %d", b.ProducerID, b.ProducerEpoch, b.BaseSequence)
	case b.Codec() > Zstd:
		return Batch{}, reject(UnsupportedCodec, "%s: expected none, gzip, snappy, lz4 or zstd", b.Codec())
	}
	n, latest := 0, int64(noTimestamp)
	var withoutKey []int
	for r, err := range b.portableRecords() {
		switch {
		case errors.Is(err, ErrTooLarge):
			return Batch{}, reject(MessageTooLarge, "%v", err)
		case err != nil: // the CRC has matched, so a retry would not help, and clients retry CorruptMessage
			return Batch{}, reject(raft.InvalidRecord, "%v", err)
		case r.Offset-b.BaseOffset != int64(n):
			return Batch{}, &Rejection{Code: raft.InvalidRecord, Records: []int{n}, Reason: fmt.Sprintf("offset delta %d", r.Offset-b.BaseOffset)}
		case mode == Keyed && r.Key == nil && len(withoutKey) < maxRecordErrors:
			withoutKey = append(withoutKey, n)
		}
		for _, f := range visit {
			f(r)
		}
		latest = max(latest, r.Timestamp)
		n++
	}
	if withoutKey != nil {
		return Batch{}, &Rejection{Code: raft.InvalidRecord, Records: withoutKey, Reason: "no key, which topic.mode=keyed requires"}
	}
	if b.MaxTimestamp != latest {
		b.MaxTimestamp = latest
		b.CRC = putHeader(b.Raw, b.Header)
	}
	return b, nil
}

// produced parses the single batch in p. Old formats and oversized batches get their own errors.
func produced(p []byte) (Batch, error) {
	if len(p) < HeaderSize {
		return Batch{}, reject(raft.CorruptMessage, "%d bytes are not a record batch", len(p))
	}
	if p[16] < Magic {
		return Batch{}, reject(raft.InvalidRecord, "message format %d, expected %d", p[16], Magic)
	}
	if n := int64(binary.BigEndian.Uint32(p[8:])) + lengthEnd; n > MaxSize && len(p) > MaxSize {
		return Batch{}, reject(MessageTooLarge, "batch of %d bytes, limit %d", n, MaxSize)
	}
	b, err := Parse(p)
	switch {
	case errors.Is(err, ErrShort):
		return Batch{}, reject(raft.CorruptMessage, "batch is longer than the %d bytes sent", len(p))
	case err != nil:
		return Batch{}, reject(raft.CorruptMessage, "%v", err)
	case b.Size != len(p):
		return Batch{}, reject(raft.InvalidRecord, "%d bytes after the batch: only one batch per request is allowed", len(p)-b.Size)
	}
	return b, nil
}
