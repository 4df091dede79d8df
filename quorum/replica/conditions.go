package replica

import (
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// admit checks the conditions of a batch that is not a duplicate. If it returns false, it takes care of the response.
//
// The core may hold an admitted batch through an election. The check stays valid then: the core drops held batches as soon as
// this member follows another leader, so it appends them only to the log that they were checked against.
func (r *Replica) admit(e Produce) bool {
	if len(e.Batch.conditions) == 0 {
		return true
	}
	if !r.leads {
		r.rejectProduce(e.ID, raft.NotLeaderOrFollower, "")
		return false
	}
	err := r.writes.Check(e.Batch.conditions, r.log.End())
	if err == nil {
		return true
	}
	// A rejection is a read, and needs the same proof of leadership. A deposed leader would otherwise reject the retry of a
	// batch that its successor has committed.
	r.rejections[e.ID] = err.Error()
	r.feed(raft.Barrier{ID: e.ID})
	return false
}

// finishRejection responds to a batch whose condition failed, once its barrier has ended. It reports whether the barrier was
// for such a batch.
func (r *Replica) finishRejection(id raft.RequestID, b raft.BarrierResult) bool {
	reason, ok := r.rejections[id]
	if !ok {
		return false
	}
	delete(r.rejections, id)
	if b.Error == raft.NoError {
		r.rejectProduce(id, record.ConditionFailed, reason)
	} else {
		r.rejectProduce(id, raft.NotLeaderOrFollower, "") // every producer retries this code
	}
	return true
}

func (r *Replica) rejectProduce(id raft.RequestID, code raft.ErrorCode, message string) {
	r.answer(id, ProduceResult{Header: r.header(code), BaseOffset: raft.Unknown, LogStart: r.topicStart(), Message: message})
}
