package record

import (
	"math"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// JumpUnit is the granularity of an offset jump. After a restore or a recovery, the log continues at a
// multiple of JumpUnit that is at least JumpUnit above every offset used before. A reader that had
// read records which are now lost is therefore still below all new records, and skips none. It can
// detect the jump, because offset/JumpUnit changes.
const JumpUnit = 1_000_000_000

// JumpTarget returns the offset at which a restored or recovered log continues. used is the highest
// offset that clients may have seen.
func JumpTarget(used int64) int64 { return (used + 2*JumpUnit - 1) / JumpUnit * JumpUnit }

// Jump returns batches without records that span the offsets [from, to). They are data batches, like
// those that compaction leaves, so every client skips them, and the topic's end offset advances past
// them.
func Jump(from, to int64, epoch raft.Epoch, timestamp int64) [][]byte {
	var batches [][]byte
	for from < to {
		h := NewBuilder(timestamp, None).h
		h.BaseOffset = from
		h.Epoch = epoch
		h.LastOffsetDelta = int32(min(to-from, math.MaxInt32) - 1)
		batches = append(batches, appendBatch(nil, h, nil))
		from = h.NextOffset()
	}
	return batches
}

// CopyLast returns a batch at the given position with a copy of the last record of b, which must have one.
// The copy keeps the timestamp and the headers, but has no producer ID and no condition.
func CopyLast(b Batch, offset int64, epoch raft.Epoch) ([]byte, error) {
	var last Record
	for r, err := range b.Records() {
		if err != nil {
			return nil, err
		}
		last = r
	}
	headers := slices.DeleteFunc(last.Headers(), func(h RecordHeader) bool { return h.Key == IfUnchangedSince || h.Key == AlsoUnchanged })
	return NewBuilder(last.Timestamp, b.Codec()).Append(last.Timestamp, last.Key, last.Value, headers...).Build(offset, epoch)
}
