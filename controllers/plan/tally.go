package plan

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// tally counts the voters on which a change can rely. The gates for restarts, removals and
// additions all use it, so that they agree on a voter's health.
type tally struct {
	caughtUp    int      // the voters that contribute, by the leader's report
	withDisk    int      // those of them whose disks are not being deleted
	unconfirmed []string // the Pods of those of them that have not confirmed the leader
}

// tallyWithout counts all voters but one. With noNodeID, it counts the whole voter set.
func tallyWithout(o Observation, nodeID int32) tally {
	var t tally
	for _, m := range voterSet(o) {
		if m.id == nodeID || !o.contributes(m) {
			continue
		}

		t.caughtUp++
		if o.hasDisk(m) {
			t.withDisk++
		}
		if !o.confirms(m) {
			t.unconfirmed = append(t.unconfirmed, o.podName(m.id))
		}
	}
	return t
}

// gateConfirmed requires that at least need of the counted voters confirm the leader. The leader's
// report is not enough, because it lists a stalled voter as caught up for a fetch timeout.
func (t tally) gateConfirmed(need int, change string) Finding {
	if t.caughtUp-len(t.unconfirmed) >= need {
		return Finding{}
	}

	return Finding{
		Reason: v1alpha1.ReasonQuorumAtStake, NormalAtStart: true,
		Message: fmt.Sprintf("%s, too few voters would confirm the leader: the operator has no confirmation from %s. "+
			"If this lasts, check that the operator can reach every voter's Pod", change, list(t.unconfirmed)),
	}
}

// majority returns the size of a majority of the voter set.
func majority(o Observation) int {
	return majorityOf(len(sortedSet(appendVoterIDs(make([]int32, 0, 8), &o))))
}

func majorityOf(voters int) int { return voters/2 + 1 }
