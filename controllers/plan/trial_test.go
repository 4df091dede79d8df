package plan

import (
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func stable(revision string) change {
	return func(o *Observation) { o.Memory.StableRevision = revision }
}

// onTrial is a quorum in which voter 2 has led with the new revision for a minute of its ten, and only voter 1 is old.
func onTrial(changes ...change) Observation {
	return quiet(slices.Concat([]change{upgrade(1000, 0, 2), leader(2), stable(oldRevision), func(o *Observation) {
		o.Want.LeaderTrial, o.Want.LeaderTrialSet = 10*time.Minute, true
		o.Memory.LastLeaderChange, o.Memory.TrialStarted = now.Add(-time.Minute), true
	}}, changes)...)
}

// reverted is onTrial after the spec has gone back. The wanted revision is always newRevision, so the names are swapped.
func reverted(changes ...change) Observation {
	swap := func(o *Observation) {
		pods(func(p *Pod) { p.Revision = oldRevision }, 0, 2, 1000)(o)
		pods(func(p *Pod) { p.Revision = newRevision }, 1, 1001)(o)
	}
	return onTrial(slices.Concat([]change{swap, stable(newRevision)}, changes)...)
}

func evict(id int32) []Action {
	p := runningPod(id, "")
	return []Action{EvictPod{Pod: p.Name, UID: p.UID, NodeID: id}}
}

func TestLeaderTrial(t *testing.T) {
	ledFor := func(d time.Duration) change { return func(o *Observation) { o.Memory.LastLeaderChange = now.Add(-d) } }
	unset := want(func(w *Want) { w.LeaderTrialSet = false })
	notStarted := func(o *Observation) { o.Memory.TrialStarted = false }
	thirdRevision := pods(func(p *Pod) { p.Revision = "orders-bad" }, 0, 2)
	run(t, map[string]row{
		"the last old voter stays":  {o: onTrial(), reason: v1alpha1.ReasonLeaderTrial},
		"also with the default":     {o: onTrial(unset), reason: v1alpha1.ReasonLeaderTrial},
		"until the trial has ended": {o: onTrial(ledFor(10*time.Minute + time.Second)), reason: v1alpha1.ReasonReplacing, actions: evict(1)},
		"or is shortened":           {o: onTrial(want(func(w *Want) { w.LeaderTrial = 0 })), reason: v1alpha1.ReasonReplacing, actions: evict(1)},
		"an election starts it again": {
			o: onTrial(ledFor(time.Hour), func(o *Observation) { o.View.Epoch++ }), reason: v1alpha1.ReasonLeaderTrial,
		},
		"so does the loss of the status": {o: onTrial(func(o *Observation) { o.Memory = Memory{} }), reason: v1alpha1.ReasonLeaderTrial},
		"an update that an older operator began has a trial": {
			o: onTrial(stable(""), notStarted), reason: v1alpha1.ReasonLeaderTrial,
		},
		"and is not taken for a revert, which would hand off early": {
			o: onTrial(stable(""), notStarted, upgrade(1000, 2), leader(1)), reason: v1alpha1.ReasonReplacing, actions: evict(0),
		},
		"other old voters are not held":                    {o: onTrial(upgrade(1000, 2)), reason: v1alpha1.ReasonReplacing, actions: evict(1)},
		"unless the PVC of the other one is being deleted": {o: onTrial(upgrade(1000, 2), deletingClaim(0)), reason: v1alpha1.ReasonLeaderTrial},
		"if that one leads, it hands off first": {
			o:      onTrial(upgrade(1000, 2), leader(0), deletingClaim(0), notStarted, ledFor(time.Hour)),
			reason: v1alpha1.ReasonHandingOff, actions: []Action{handOffFrom(0, 2)},
		},
		"but only once": {
			o: onTrial(upgrade(1000, 2), leader(0), deletingClaim(0)), reason: v1alpha1.ReasonReplacingVoter, actions: []Action{line(0)},
		},
		"a voter that is long behind is not held": {
			o: onTrial(lagging(time.Minute, 1)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{DeletePod{Pod: "orders-1", UID: "u-1", NodeID: 1}},
		},
		"nor one that crashes": {
			o: onTrial(crashed("", 1)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{DeletePod{Pod: "orders-1", UID: "u-1", NodeID: 1}},
		},
		"nor one with a full disk": {o: onTrial(full(1), unready(1)), reason: v1alpha1.ReasonReplacing, actions: evict(1)},
		"a restart has no trial": {
			o: onTrial(pods(func(p *Pod) { p.Revision = newRevision }, 1, 1001), want(func(w *Want) { w.RestartedAt = now.Add(-time.Minute) }),
				created(now.Add(-time.Minute), 0, 2, 1000)),
			reason: v1alpha1.ReasonReplacing, actions: evict(1),
		},
		"nor has a single voter": {
			o: build(1, 1, upgrade(1000), want(func(w *Want) { w.LeaderTrial, w.LeaderTrialSet = time.Hour, true })), reason: v1alpha1.ReasonSingleVoterRestart,
			actions: []Action{DeletePod{Pod: "orders-0", UID: "u-0", NodeID: 0}},
		},
		"the first handoff is made": {o: onTrial(leader(1), notStarted), reason: v1alpha1.ReasonHandingOff, actions: []Action{handOffFrom(1, 0, 2)}},
		"the update stalls if the old voter leads again": {
			o: onTrial(leader(1)), reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true,
		},
		"also if the operator never saw the successor lead": {
			o:      onTrial(leader(1), notStarted, func(o *Observation) { o.Handoff = &Handoff{ID: "5-6", From: 1, To: 2, FromEpoch: 5, Succeeded: true} }),
			reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true,
		},
		"with the default, the operator hands off again": {
			o: onTrial(leader(1), unset), reason: v1alpha1.ReasonHandingOff, actions: []Action{handOffFrom(1, 0, 2)},
		},
		"a new spec ends the stall": {
			o: onTrial(leader(1), func(o *Observation) { o.Memory.Revision = "orders-bad" }), reason: v1alpha1.ReasonHandingOff, actions: []Action{handOffFrom(1, 0, 2)},
		},
		"but not one that concerns only observers": {
			o: onTrial(leader(1), func(o *Observation) {
				o.Memory.Revision, o.Revision.VotersAlike = "orders-alike", []string{"orders-alike"}
			}),
			reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true,
		},
		"a third revision replaces the bad followers first": {o: onTrial(thirdRevision), reason: v1alpha1.ReasonReplacing, actions: evict(0)},
		"and the bad leader before the voter that is known to work": {
			o: onTrial(pods(func(p *Pod) { p.Revision = "orders-bad" }, 2)), reason: v1alpha1.ReasonHandingOff, actions: []Action{handOffFrom(2, 0)},
		},
	})
}

func TestTheTrialsMessageIsStableAndNamesItsEnd(t *testing.T) {
	const want = "orders-2 leads with the new revision, on trial until 2026-11-30T12:10:01Z. " +
		"orders-1 keeps revision orders-old until then. To go back, revert the spec"
	o := onTrial(func(o *Observation) {
		o.View.Epoch++
		o.Now = now.Add(700 * time.Millisecond)
	})
	first := Next(o).Message
	o.Memory = Remember(o)
	o.Memory.LastLeaderChange = now // the status drops the fraction
	o.Now = now.Add(time.Second)
	if second := Next(o).Message; first != want || second != want {
		t.Errorf("got %q, then %q, want %q", first, second, want)
	}
}

func TestRevert(t *testing.T) {
	handBack := []Action{handOffFrom(2, 1)}
	requested := func(o *Observation) { o.Memory = RememberHandoff(*o) }
	run(t, map[string]row{
		"it hands back first":               {o: reverted(), reason: v1alpha1.ReasonHandingOff, actions: handBack},
		"before it replaces a crashed Pod":  {o: reverted(crashed("", 0)), reason: v1alpha1.ReasonHandingOff, actions: handBack},
		"while another voter is restarting": {o: reverted(terminating(0)), reason: v1alpha1.ReasonHandingOff, actions: handBack},
		"after many elections and a failed handoff": {
			o: reverted(func(o *Observation) {
				o.Memory.LeaderChanges, o.Memory.HandoffFailures, o.Memory.LastHandoffEnd = 9, 1, now
			}),
			reason: v1alpha1.ReasonHandingOff, actions: handBack,
		},
		"if the observers' settings have changed too": {
			o:      reverted(stable("orders-alike"), pods(func(p *Pod) { p.Revision = "orders-alike" }, 1), func(o *Observation) { o.Revision.VotersAlike = []string{"orders-alike"} }),
			reason: v1alpha1.ReasonHandingOff, actions: handBack,
		},
		"not without a confirmed leader": {
			o: reverted(func(o *Observation) { o.View.ConfirmedBy = 1 }), reason: v1alpha1.ReasonLeaderNotConfirmed,
		},
		"not to a voter that is behind": {o: reverted(lagging(5*time.Second, 1)), reason: v1alpha1.ReasonMemberNotCaughtUp},
		"nothing restarts while the handoff runs": {
			o:      reverted(requested, crashed("", 0), func(o *Observation) { o.Handoff = &Handoff{From: 2, To: 1, FromEpoch: 7, Running: true} }),
			reason: v1alpha1.ReasonHandingOff,
		},
		"it is tried once":              {o: reverted(requested), reason: v1alpha1.ReasonReplacing, actions: evict(0)},
		"then the followers restart":    {o: reverted(requested, leader(1)), reason: v1alpha1.ReasonReplacing, actions: evict(2)},
		"and the last has no trial":     {o: reverted(leader(1), pods(func(p *Pod) { p.Revision = newRevision }, 2)), reason: v1alpha1.ReasonReplacing, actions: evict(0)},
		"another revision is no revert": {o: reverted(stable("orders-older")), reason: v1alpha1.ReasonReplacing, actions: evict(0)},
	})
}

func TestTheStableRevisionIsTheLastThatAllVotersRan(t *testing.T) {
	for name, test := range map[string]struct {
		o    Observation
		want string
	}{
		"an update has just begun":        {quiet(upgrade(1000)), oldRevision},
		"one old voter is left":           {onTrial(), oldRevision},
		"the last voter is starting":      {quiet(stable(oldRevision), waiting("", 1)), oldRevision},
		"all run it, but elect no leader": {quiet(stable(oldRevision), noLeader), oldRevision},
		"only an observer is outdated":    {quiet(stable(oldRevision), upgrade(0, 1, 2)), newRevision},
	} {
		if got := Remember(test.o).StableRevision; got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
