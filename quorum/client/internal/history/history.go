// Package history identifies a position in the log, and asks a member whether its log still has it.
// After a recovery or restore, the same offset may name another record.
//
// Do not rely on this package: it may change with any release.
package history

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// LogOffset is an offset, together with the cluster id and leader epoch in which it is known to be part of
// the log. The offset alone is ambiguous: after a recovery or restore, it may name another record.
type LogOffset struct {
	Cluster string
	Epoch   int32
	Offset  int64
}

// Cursor is how far a log has been read.
type Cursor struct {
	// The LogOffset holds the next offset to read, and the cluster id and leader epoch in which the records
	// before it were last verified (see Verify).
	LogOffset
	LastEpoch int32 // the epoch of the last batch that was read; -1: nothing was read
}

// MaxElections is the most elections that a Table expects between two of its requests.
const MaxElections = 100

// MayDiffer reports whether a leader's epoch is too far above an earlier one to be the result of elections. It
// is stricter than Verify, because a needless alarm costs a Table only a load. An earlier epoch of -1 is unknown.
func MayDiffer(earlier, leader int32) bool {
	return earlier >= 0 && leader-earlier > MaxElections
}

// minRecoveryJump separates the epoch jump of a recovery from elections. A recovery adds at least a million. Two attempts to
// recover from the same state differ by a random amount below a million, which is less than this in one case of fifty.
const minRecoveryJump = 10_000

// Verify checks that the leader's log has all that was read up to the cursor (KIP-320). Committed records are missing only after
// a recovery or restore. epoch is the leader's expected epoch, or -1 for any. An observer or follower responds
// too, once it has a committed record of that epoch: its log is then the leader's up to that record.
func Verify(k *session.Conn, c Cursor, epoch int32) error {
	if c.LastEpoch < 0 {
		return nil
	}
	if c.Cluster != k.Cluster {
		return failure.ErrLogChanged
	}
	last, err := endOfEpoch(k, c.LastEpoch, epoch)
	if err != nil {
		return err
	}
	if last.LeaderEpoch != c.LastEpoch || last.EndOffset < c.Offset {
		return lacksRecords(k, c, epoch)
	}
	jump := epoch - max(c.Epoch, c.LastEpoch)
	if epoch < 0 || max(jump, -jump) < minRecoveryJump {
		return nil
	}
	// A member confirms every epoch that is older than its log, with the same end. After a recovery, that proves nothing.
	previous, err := endOfEpoch(k, c.LastEpoch-1, epoch)
	if err == nil && previous.EndOffset == last.EndOffset {
		return errCannotPlace
	}
	return err
}

// lacksRecords returns the error for a member whose log does not reach the cursor. In an earlier epoch, that may be a leader which
// has not noticed its successor yet. So it must prove that it leads before the log counts as changed.
func lacksRecords(k *session.Conn, c Cursor, epoch int32) error {
	if epoch < c.LastEpoch {
		end, err := ConfirmedEnd(k)
		if err != nil {
			return err
		}
		if end.Epoch > epoch { // it may have caught up, and have been elected again
			return Verify(k, c, end.Epoch)
		}
	}
	return failure.ErrLogChanged
}

var errCannotPlace = fmt.Errorf("%w, or cannot tell because it has compacted that part of its log", failure.ErrLogChanged)

// endOfEpoch asks a member where an epoch ends in its log. current is Verify's epoch.
func endOfEpoch(k *session.Conn, wanted, current int32) (end kmsg.OffsetForLeaderEpochResponseTopicPartition, err error) {
	req, resp := kmsg.NewPtrOffsetForLeaderEpochRequest(), kmsg.NewPtrOffsetForLeaderEpochResponse()
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{
		Topic:      k.Topic,
		Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: current, LeaderEpoch: wanted}},
	}}
	if current >= 0 {
		wire.MarkStale(&req.UnknownTags)
	}
	if err := k.Request(req, 2, resp); err != nil {
		return end, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return end, failure.ErrNoPartition
	}
	end = resp.Topics[0].Partitions[0]
	return end, failure.CheckFor(failure.NeedsReader, end.ErrorCode, nil)
}
