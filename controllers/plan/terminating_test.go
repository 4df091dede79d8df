package plan

import (
	"slices"
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func behindServices(o *Observation) {
	servicesWanted(o)
	withServices(allMembers...)(o)
	o.Services.Advertising = []string{oldRevision}
}

func deselected(id int32) change {
	return func(o *Observation) {
		terminating(id)(o)
		o.pod(id).Deselected = true
	}
}

func deselect(id int32) SelectPod {
	p := runningPod(id, newRevision)
	return SelectPod{Pod: p.Name, UID: p.UID, NodeID: id}
}

func reselect(id int32) SelectPod {
	a := deselect(id)
	a.Selected = true
	return a
}

func TestATerminatingPodLeavesItsServicesWhileAnotherMemberLeads(t *testing.T) {
	const stopping = v1alpha1.ReasonMemberTerminating
	pause := want(func(w *Want) { w.Paused = true })
	run(t, map[string]row{
		"a follower":  {o: quiet(behindServices, terminating(2)), reason: stopping, actions: []Action{deselect(2)}},
		"an observer": {o: quiet(behindServices, terminating(1000)), reason: stopping, actions: []Action{deselect(1000)}},
		"not the leader, which hands off by itself": {o: quiet(behindServices, terminating(1)), reason: stopping},
		"only once": {o: quiet(behindServices, deselected(2)), reason: stopping},
		"also with only external access": {
			o:      quiet(func(o *Observation) { o.External.Wanted = true }, terminating(2)),
			reason: stopping, actions: []Action{deselect(2)},
		},
		"not without Services": {o: quiet(terminating(2)), reason: stopping},
		"not the only voter":   {o: build(1, 0, servicesWanted, withServices(0), terminating(0)), reason: stopping},
		"not without a leader": {o: quiet(behindServices, terminating(2), noLeader), reason: v1alpha1.ReasonNoLeader},
		"not while paused":     {o: quiet(behindServices, terminating(2), pause), reason: v1alpha1.ReasonPaused},
		"it stays out after a slow poll": {
			o:      quiet(behindServices, deselected(2), func(o *Observation) { o.View.At = now.Add(-2 * MaxViewAge) }),
			reason: v1alpha1.ReasonViewStale,
		},
		"it returns while no majority confirms the leader": {
			o:      quiet(behindServices, deselected(2), unconfirmed(0, 2)),
			reason: v1alpha1.ReasonLeaderNotConfirmed, actions: []Action{reselect(2)},
		},
		"it returns when it is elected": {
			o:      quiet(behindServices, deselected(1)),
			reason: stopping, actions: []Action{reselect(1)},
		},
		"even while paused": {
			o: quiet(behindServices, deselected(1), pause), reason: v1alpha1.ReasonPaused, actions: []Action{reselect(1)},
		},
	})
}

func TestTheHandoffOfAnEvictedLeaderDoesNotInterruptTheTrial(t *testing.T) {
	afterEviction := func(requested bool) Observation {
		return onTrial(behindServices, leader(1), func(o *Observation) {
			o.Handoff = &Handoff{ID: "7-8", From: 2, To: 1, FromEpoch: 7, Succeeded: true, Requested: requested}
			o.Memory = Remember(onTrial(behindServices, terminating(2), evicted(2)))
			o.View.Epoch++
		})
	}
	again := handOffFrom(1, 0, 2)
	again.Epoch++

	run(t, map[string]row{
		"its own":  {o: afterEviction(false), reason: v1alpha1.ReasonHandingOff, actions: []Action{again}},
		"a user's": {o: afterEviction(true), reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true},
	})
}

// A stopping member runs on for its delay, so its Pod may be ready and its log current.
func TestAStoppingVoterIsNeitherCountedNorASuccessor(t *testing.T) {
	o := quiet(behindServices, terminating(2))
	if got := Contributing(o); !slices.Equal(got, []int32{0, 1}) {
		t.Errorf("the contributing voters are %v, want 0 and 1", got)
	}
	if got := successors(o, member{id: 1}, func(member) bool { return true }); len(got) != 1 || got[0].NodeID != 0 {
		t.Errorf("the successors are %+v, want only voter 0", got)
	}
}
