package record

import (
	"math"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// JumpUnit is the granularity of an offset jump. After a restore or a recovery, the log continues at a multiple of it that is
// at least this far above every offset used before. A reader whose position was lost therefore skips no new record, and can
// detect the jump because offset/JumpUnit changes.
const JumpUnit = 1_000_000_000

// JumpTarget returns the offset at which a log continues if offsets up to used may have been seen by clients.
func JumpTarget(used int64) int64 { return (used + 2*JumpUnit - 1) / JumpUnit * JumpUnit }

// Jump returns batches without records that span the offsets from one (inclusive) to another (exclusive). They are data
// batches, like those that compaction leaves, so every client skips them and the topic's end moves to their end.
func Jump(from, to int64, epoch raft.Epoch, timestamp int64) [][]byte {
	var batches [][]byte
	for from < to {
		h := NewBuilder(timestamp, None).h
		h.BaseOffset, h.Epoch, h.LastOffsetDelta = from, epoch, int32(min(to-from, math.MaxInt32)-1)
		batches = append(batches, appendBatch(nil, h, nil))
		from = h.NextOffset()
	}
	return batches
}
