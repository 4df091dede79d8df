package plan

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Nothing is appended, so a voter with a full disk still has the whole log. Voter 1 leads unless a row
// says otherwise.
func TestVoterWithAFullDiskNeitherStaysNorLeads(t *testing.T) {
	toOne := func(o *Observation) { o.Want.Voters, o.Identity.Baseline = 1, &Baseline{Spec: 1, Set: 1} }
	leaves := func(id int32) []Action {
		return []Action{RemoveVoter{Leader: 1, Epoch: 7, VotersOffset: -1, NodeID: id, DirectoryID: dir(id)}}
	}
	handoff := func(from, to int32) []Action {
		return []Action{HandOff{Leader: from, Epoch: 7, Target: to, TargetDir: dir(to), Candidates: []int32{to}, MaxPause: 250 * time.Millisecond, CatchUpTimeout: 10 * time.Second}}
	}
	run(t, map[string]row{
		"a voter without space leaves first": {
			o: quiet(toOne, full(0), unready(0)), reason: v1alpha1.ReasonScalingVoters, actions: leaves(0),
		},
		"but after one that is down": {
			o: quiet(toOne, full(2), unready(2), crashed("LOG_CORRUPT", 0)), reason: v1alpha1.ReasonScalingVoters, actions: leaves(0),
		},
		"and not while another one is behind": {
			o: quiet(toOne, full(0), unready(0), lagging(time.Minute, 2)), reason: v1alpha1.ReasonQuorumAtStake,
		},
		"a rollout does not hand over to it": {
			o: quiet(upgrade(0, 2, 1000, 1001), full(0)), reason: v1alpha1.ReasonHandingOff, actions: handoff(1, 2),
		},
		"a leader that leaves hands over to the one that stays": {
			o: quiet(toOne, leader(2)), reason: v1alpha1.ReasonHandingOff, actions: handoff(2, 0),
		},
		"or to another, if that one cannot lead now": {
			o: quiet(toOne, leader(2), unready(0)), reason: v1alpha1.ReasonHandingOff, actions: handoff(2, 1),
		},
	})
}
