package client

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// cursor is how far a log has been read.
type cursor struct {
	// The logOffset holds the next offset to read, and the cluster id and leader epoch in which the records
	// before it were last verified (see verify).
	logOffset
	lastEpoch int32 // the epoch of the last batch that was read; -1: nothing was read
}

// maxElections is the most elections that a Table expects between two of its requests.
const maxElections = 100

// mayBeAnotherHistory reports whether a leader's epoch is too far above an earlier one to be the result of elections. It
// complements verify, which accepts any epoch that is older than the leader's first segment. An earlier epoch of -1 is unknown.
func mayBeAnotherHistory(earlier, leader int32) bool {
	return earlier >= 0 && leader-earlier > maxElections
}

// verify checks that the leader's log has all that was read up to the cursor (KIP-320). Committed records are missing only after
// a recovery or restore. epoch is the leader's expected epoch, or -1 for any. An observer or follower of 0.6.0 or later responds
// too, once it has a committed record of that epoch: its log is then the leader's up to that record.
func verify(k *conn, c cursor, epoch int32) error {
	if c.lastEpoch < 0 {
		return nil
	}
	if c.cluster != k.cluster {
		return ErrLogChanged
	}
	req, resp := kmsg.NewPtrOffsetForLeaderEpochRequest(), kmsg.NewPtrOffsetForLeaderEpochResponse()
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{
		Topic:      k.topic,
		Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: epoch, LeaderEpoch: c.lastEpoch}},
	}}
	if epoch >= 0 {
		wire.MarkStale(&req.UnknownTags)
	}
	if err := k.request(req, 2, resp); err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errNoPartition
	}
	p := resp.Topics[0].Partitions[0]
	if err := checkFor(readingRoles, p.ErrorCode, nil); err != nil {
		return err
	}
	if p.LeaderEpoch != c.lastEpoch || p.EndOffset < c.offset {
		return ErrLogChanged
	}
	return nil
}
