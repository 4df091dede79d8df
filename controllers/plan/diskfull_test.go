package plan

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// A majority of the disks is full, so nothing can be committed, and the new revision is meant to free
// space. Voter 1 leads.
func TestRolloutWithFullDisks(t *testing.T) {
	uncommitted := func(o *Observation) { o.View.Committed, o.View.HighWatermark = false, -1 }
	hour := lagging(time.Hour, 0, 2)
	run(t, map[string]row{
		"a follower is restarted, although none is caught up": {
			o: quiet(upgrade(), full(0, 1, 2, 1000, 1001), unready(0, 2, 1000, 1001), hour), reason: v1alpha1.ReasonReplacingBroken,
			actions: []Action{CheckPod{2, "c2", newRevision}, DeletePod{"orders-2", "u-2", 2}},
		},
		"also after an election, in whose epoch nothing is committed": {
			o: quiet(upgrade(), full(0, 1, 2), unready(0, 1, 2), hour, uncommitted), reason: v1alpha1.ReasonReplacingBroken,
			actions: []Action{CheckPod{2, "c2", newRevision}, DeletePod{"orders-2", "u-2", 2}},
		},
		"also if the disks are so full that no voter campaigns": {
			o: quiet(upgrade(), full(0, 1, 2), unready(0, 1, 2), notFollowing(0, 1, 2), noLeader), reason: v1alpha1.ReasonReplacingBroken,
			actions: []Action{CheckPod{2, "c2", newRevision}, DeletePod{"orders-2", "u-2", 2}},
		},
		"the second one, once the first has freed space and leads": {
			o: quiet(upgrade(2), leader(2), full(0, 1), unready(0, 1, 2), lagging(time.Hour, 0, 1), uncommitted), reason: v1alpha1.ReasonReplacingBroken,
			actions: []Action{dryRun(1), DeletePod{"orders-1", "u-1", 1}},
		},
		"not before the first has caught up": {
			o: quiet(upgrade(2), full(0, 1), unready(0, 1, 2), hour, uncommitted), reason: v1alpha1.ReasonLeaderNotCommitting,
		},
		"nor if the first has freed no space": {
			o: quiet(upgrade(2), full(0, 1, 2), unready(0, 2), hour), reason: v1alpha1.ReasonDiskFull, stalled: true,
		},
		"nor while another voter starts again": {
			o: quiet(upgrade(), full(0, 1, 2), unready(0, 1, 2), pods(func(p *Pod) { p.Running = false }, 0), uncommitted), reason: v1alpha1.ReasonLeaderNotCommitting,
		},
		"nor if the majority names another leader": {
			o: quiet(upgrade(), full(0, 1, 2), unready(0, 1, 2), func(o *Observation) { o.View.ConfirmedBy = 1 }), reason: v1alpha1.ReasonLeaderNotConfirmed,
		},
		"the leader waits for a handoff target": {
			o: quiet(upgrade(0, 2), full(1), uncommitted), reason: v1alpha1.ReasonLeaderNotCommitting,
		},
		"with space on a majority the usual order holds": {
			o: quiet(upgrade(), full(2), unready(2)), reason: v1alpha1.ReasonReplacing,
			actions: []Action{CheckPod{1000, "c1000", newRevision}, EvictPod{"orders-1000", "u-1000", 1000}},
		},
		"without a new revision no member is restarted": {
			o: quiet(full(0, 1, 2), unready(0, 2)), reason: v1alpha1.ReasonDiskFull, stalled: true,
		},
	})
}
