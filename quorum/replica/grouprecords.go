package replica

import (
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/state"
)

// writeGroupRecords appends group records to the log like a client's batch. done receives the result,
// possibly before this function returns, and must not step the replica.
func (r *Replica) writeGroupRecords(records []record.GroupRecord, done func(raft.ErrorCode)) {
	if r.groupBytesAfter(records) > maxGroupBytes {
		done(raft.RecordBatchTooLarge)
		return
	}
	r.beforeAppend()
	r.groupBatches++
	id := groupBatchID | raft.RequestID(r.groupBatches)
	change := raft.LeaderChange{Leader: r.leader}
	for _, v := range r.node.Status().Voters {
		change.Voters = append(change.Voters, v.Key.ID)
	}
	raw := record.EncodeGroupRecords(change, r.cfg.Wall().UnixMilli(), records)
	r.proposals[id] = &proposal{bytes: raw, producerID: state.NoProducer, done: done}
	r.feed(raft.Propose{ID: id, Records: 1, Bytes: len(raw)})
}

// newest keeps only the last record of each key. When many consumers join a group at once, each join
// rewrites the group's record.
func newest(records []record.GroupRecord) []record.GroupRecord {
	last := map[string]int{}
	for i, n := range records {
		last[string(n.Key)] = i
	}
	kept := make([]record.GroupRecord, 0, len(last))
	for i, n := range records {
		if last[string(n.Key)] == i {
			kept = append(kept, n)
		}
	}
	return kept
}

// maxGroupBytes limits the total size of all group records, because a snapshot stores them in one
// batch.
const maxGroupBytes = record.MaxSize / 2

// groupBytesAfter returns an upper bound for the total size of the group state once the given records
// are committed. It returns 0 if none of them makes the state larger.
func (r *Replica) groupBytesAfter(records []record.GroupRecord) int {
	more := 0
	for _, n := range records {
		before := r.groupState.Value(string(n.Key))
		more += max(0, len(n.Value)-len(before))
		if before == nil && n.Value != nil {
			more += len(n.Key)
		}
	}
	if more == 0 {
		return 0
	}
	return r.groupState.Bytes() + more
}

// groupBatchID is the bit that is set in the request ids of group record batches. It keeps them apart
// from the driver's ids, which count up from 1.
const groupBatchID raft.RequestID = 1 << 63
