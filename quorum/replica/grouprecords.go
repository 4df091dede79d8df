package replica

import (
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/state"
)

// writeGroupRecords appends notes to the log, as a client's batch is appended. Done hears what became of them, perhaps before
// writeNotes returns, and must not let anything else happen to the replica.
func (r *Replica) writeGroupRecords(notes []record.GroupRecord, done func(raft.ErrorCode)) {
	if r.groupBytesAfter(notes) > maxGroupBytes {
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
	raw := record.EncodeGroupRecords(change, r.cfg.Wall().UnixMilli(), notes)
	r.proposals[id] = &proposal{bytes: raw, producerID: state.NoProducer, done: done}
	r.feed(raft.Propose{ID: id, Records: 1, Bytes: len(raw)})
}

// newest leaves out the notes that later ones replace: a group that many join at once changes its note with each.
func newest(notes []record.GroupRecord) []record.GroupRecord {
	last := map[string]int{}
	for i, n := range notes {
		last[string(n.Key)] = i
	}
	kept := make([]record.GroupRecord, 0, len(last))
	for i, n := range notes {
		if last[string(n.Key)] == i {
			kept = append(kept, n)
		}
	}
	return kept
}

// maxGroupBytes bounds the bytes of all notes together, since a snapshot holds them in one batch.
const maxGroupBytes = record.MaxSize / 2

// groupBytesAfter is how many bytes all notes may have once these are committed; 0 if none of them takes more than it did.
func (r *Replica) groupBytesAfter(notes []record.GroupRecord) int {
	more := 0
	for _, n := range notes {
		before := r.groupState.Value(string(n.Key))
		if more += max(0, len(n.Value)-len(before)); before == nil && n.Value != nil {
			more += len(n.Key)
		}
	}
	if more == 0 {
		return 0
	}
	return r.groupState.Bytes() + more
}

// groupBatchID marks the ids of batches of notes: the driver counts its own from 1.
const groupBatchID raft.RequestID = 1 << 63
