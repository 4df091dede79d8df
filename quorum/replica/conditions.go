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
	r.rejectIfStillLeader(e.ID, record.ConditionFailed, err.Error())
	return false
}
