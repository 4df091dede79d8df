package plan

import (
	"testing"
	"time"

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

func earlyHandoff(from int32, to ...int32) HandOff {
	h := handOffFrom(from, to...)
	h.LeaderTerminating = true
	return h
}

func TestATerminatingPodLeavesItsServicesWhileAnotherMemberLeads(t *testing.T) {
	const stopping = v1alpha1.ReasonMemberTerminating
	pause := want(func(w *Want) { w.Paused = true })
	run(t, map[string]row{
		"a follower":  {o: quiet(behindServices, terminating(2)), reason: stopping, actions: []Action{deselect(2)}},
		"an observer": {o: quiet(behindServices, terminating(1000)), reason: stopping, actions: []Action{deselect(1000)}},
		"only once":   {o: quiet(behindServices, deselected(2)), reason: stopping},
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
			reason: v1alpha1.ReasonHandingOff, actions: []Action{reselect(1), earlyHandoff(1, 0, 2)},
		},
		"even while paused": {
			o: quiet(behindServices, deselected(1), pause), reason: v1alpha1.ReasonPaused, actions: []Action{reselect(1)},
		},
	})
}

func TestATerminatingLeaderIsAskedOnceToHandOff(t *testing.T) {
	const stopping, handing = v1alpha1.ReasonMemberTerminating, v1alpha1.ReasonHandingOff
	drained := func(changes ...change) Observation {
		return quiet(append([]change{behindServices, terminating(1)}, changes...)...)
	}
	oldest := pods(func(p *Pod) { p.Started = now.Add(-2 * time.Hour) }, 2)
	aborted := func(ago time.Duration) change {
		return func(o *Observation) { o.Handoff = &Handoff{ID: "h", From: 1, FromEpoch: 7, Ended: now.Add(-ago)} }
	}
	justReplaced := func(o *Observation) {
		o.Want.DNSCacheTTL = time.Minute
		pods(func(p *Pod) { p.Replacement, p.AddressSince = true, now }, 0, 2)(o)
	}

	run(t, map[string]row{
		"to the voter that has run longest": {
			o: drained(oldest, logEnd(99, 2)), reason: handing, actions: []Action{earlyHandoff(1, 2, 0)},
		},
		"unless it lags": {
			o: drained(oldest, lagging(300*time.Millisecond, 2)), reason: handing, actions: []Action{earlyHandoff(1, 0, 2)},
		},
		"or is terminating": {o: drained(oldest, deselected(2)), reason: handing, actions: []Action{earlyHandoff(1, 0)}},
		"without a wait for DNS caches": {
			o: drained(justReplaced), reason: handing, actions: []Action{earlyHandoff(1, 0, 2)},
		},
		"also if an earlier handoff has failed": {
			o: drained(aborted(time.Minute)), reason: handing, actions: []Action{earlyHandoff(1, 0, 2)},
		},
		"also beside the clone of a PVC": {
			o: drained(cloned(1000)), reason: v1alpha1.ReasonIdentityConflict, stalled: true,
			actions: []Action{earlyHandoff(1, 0, 2)},
		},
		"not again":              {o: drained(aborted(0)), reason: stopping},
		"not if all voters stop": {o: drained(deselected(0), deselected(2)), reason: stopping},
		"not without Services":   {o: quiet(terminating(1)), reason: stopping},
		"not while it hands off": {
			o:      drained(func(o *Observation) { o.Handoff = &Handoff{ID: "h", From: 1, FromEpoch: 7, Running: true} }),
			reason: handing,
		},
	})
}

func TestTheEarlyHandoffOfAnEvictedLeaderDoesNotInterruptTheTrial(t *testing.T) {
	requested := func(o *Observation) {
		o.Handoff = &Handoff{ID: "7-8", From: 2, To: 1, FromEpoch: 7, Succeeded: true, Requested: true}
	}
	after := func(eviction Observation) Observation {
		return onTrial(behindServices, leader(1), requested, func(o *Observation) {
			o.Memory = Remember(eviction)
			o.View.Epoch++
		})
	}
	again := handOffFrom(1, 0, 2)
	again.Epoch++

	run(t, map[string]row{
		"the request follows the eviction": {
			o:      after(onTrial(behindServices, terminating(2), evicted(2))),
			reason: v1alpha1.ReasonHandingOff, actions: []Action{again},
		},
		"a user's request was first": {
			o:      after(onTrial(behindServices, terminating(2), evicted(2), requested)),
			reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true,
		},
	})
}
