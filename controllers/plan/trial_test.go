package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func stable(revision string) change {
	return func(o *Observation) { o.Memory.Update.StableRevision = revision }
}

// onTrial is a quorum in which voter 2 has led with the new revision for a minute of its ten, and only voter 1 is old.
func onTrial(changes ...change) Observation {
	return quiet(slices.Concat([]change{upgrade(1000, 0, 2), leader(2), stable(oldRevision), func(o *Observation) {
		o.Want.LeaderTrial, o.Want.LeaderTrialSet = 10*time.Minute, true
		o.Memory.LastLeaderChange, o.Memory.Update.Phase = now.Add(-time.Minute), OnTrial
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

// leaderRemoved deletes the Pod of voter 2, which led in the last reconcile, and starts the next epoch.
func leaderRemoved() change {
	return func(o *Observation) {
		terminating(2)(o)
		o.Memory.Leader = new(int32(2))
		o.View.Epoch++
	}
}

func evicted(ids ...int32) change { return pods(func(p *Pod) { p.Evicted = true }, ids...) }

func dryRun(id int32) CheckPod {
	return CheckPod{NodeID: id, Claim: runningPod(id, newRevision).Claim, Revision: newRevision}
}

func evict(id int32) []Action {
	p := runningPod(id, "")
	return []Action{dryRun(id), EvictPod{Pod: p.Name, UID: p.UID, NodeID: id}}
}

func TestLeaderTrial(t *testing.T) {
	ledFor := func(d time.Duration) change { return func(o *Observation) { o.Memory.LastLeaderChange = now.Add(-d) } }
	unset := want(func(w *Want) { w.LeaderTrialSet = false })
	notStarted := func(o *Observation) { o.Memory.Update.Phase = Holding }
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
		"an update whose stable revision is unknown has a trial": {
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
			o: onTrial(lagging(time.Minute, 1)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{dryRun(1), DeletePod{Pod: "orders-1", UID: "u-1", NodeID: 1}},
		},
		"nor one that crashes": {
			o: onTrial(crashed("", 1)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{dryRun(1), DeletePod{Pod: "orders-1", UID: "u-1", NodeID: 1}},
		},
		"nor one with a full disk": {o: onTrial(full(1), unready(1)), reason: v1alpha1.ReasonReplacing, actions: evict(1)},
		"a restart has no trial": {
			o: onTrial(pods(func(p *Pod) { p.Revision = newRevision }, 1, 1001), want(func(w *Want) { w.RestartedAt = now.Add(-time.Minute) }),
				created(now.Add(-time.Minute), 0, 2, 1000)),
			reason: v1alpha1.ReasonReplacing, actions: evict(1),
		},
		"nor has a single voter": {
			o: build(1, 1, upgrade(1000), want(func(w *Want) { w.LeaderTrial, w.LeaderTrialSet = time.Hour, true })), reason: v1alpha1.ReasonSingleVoterRestart,
			actions: []Action{dryRun(0), DeletePod{Pod: "orders-0", UID: "u-0", NodeID: 0}},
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
		"a deleted Pod may be the user's way out": {o: onTrial(leaderRemoved(), leader(1)), reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true},
		"an evicted one is an accident":           {o: onTrial(leaderRemoved(), evicted(2), leader(1)), reason: v1alpha1.ReasonMemberTerminating},
		"unless it was a follower":                {o: onTrial(terminating(0), evicted(0), leader(1)), reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true},
		"or a user has handed off too": {
			o: onTrial(leaderRemoved(), evicted(2), leader(1), func(o *Observation) {
				o.Handoff = &Handoff{ID: "7-8", From: 2, To: 1, FromEpoch: 7, Succeeded: true, Requested: true}
			}),
			reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true,
		},
		"or there were more elections": {
			o:      onTrial(leaderRemoved(), evicted(2), leader(1), func(o *Observation) { o.View.Epoch++ }),
			reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true,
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

func TestOnlyTheElectionAfterAnEvictionIsAnAccident(t *testing.T) {
	during := onTrial(terminating(2), evicted(2))
	podIsBack := func(elections int32) change {
		return func(o *Observation) {
			o.Memory = Remember(during)
			o.View.Epoch = during.View.Epoch + elections
		}
	}
	requested := func(o *Observation) {
		o.Handoff = &Handoff{ID: "7-8", From: 2, To: 1, FromEpoch: during.View.Epoch, Succeeded: true, Requested: true}
	}
	again := handOffFrom(1, 0, 2)
	again.Epoch++
	run(t, map[string]row{
		"the held voter takes over": {o: onTrial(leader(1), podIsBack(1)), reason: v1alpha1.ReasonHandingOff, actions: []Action{again}},
		"a user hands off to it first": {
			o: onTrial(leader(1), podIsBack(1), requested), reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true,
		},
		"the successor fails unseen": {o: onTrial(leader(1), podIsBack(2)), reason: v1alpha1.ReasonLeaderTrialInterrupted, stalled: true},
	})
}

func TestTheTrialsMessageIsStableAndNamesItsEnd(t *testing.T) {
	const want = "orders-2 leads with the new revision, on trial until 2026-11-30T12:10:01Z. " +
		"orders-1 keeps revision orders-old until then. To finish sooner, lower rollout.leaderTrial. To go back, revert the spec"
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
	requested := func(o *Observation) {
		o.Memory = Remember(*o)
		o.Memory.Update = o.Memory.Update.AfterHandoffRequest()
	}
	succeeded := func(o *Observation) { o.Memory.Update.Phase = HandedBack }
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
		"it is tried once":          {o: reverted(requested), reason: v1alpha1.ReasonReplacing, actions: evict(0)},
		"but again after a success": {o: reverted(requested, succeeded), reason: v1alpha1.ReasonHandingOff, actions: handBack},
		"within the limit on leader changes": {
			o:      reverted(requested, succeeded, func(o *Observation) { o.Memory.LeaderChanges = maxLeaderChanges + 1 }),
			reason: v1alpha1.ReasonLeadershipUnstable, stalled: true,
		},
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
		if got := Remember(test.o).Update.StableRevision; got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

// updatedTo returns a quorum that has been updated from r1 through these revisions, and has a long trial from now on.
func updatedTo(t *testing.T, voters int32, revisions ...string) *model {
	t.Helper()
	m := formed(t, voters)
	for _, m.revision = range revisions {
		m.settle(1000)
	}
	m.want.LeaderTrial, m.want.LeaderTrialSet = 20*time.Minute, true
	return m
}

func TestALateRevertHandsOffAfterOneVoterHasRestarted(t *testing.T) {
	for _, voters := range []int32{3, 5} {
		m := updatedTo(t, voters, "bad")
		epoch, start := m.epoch, m.now
		m.revision = "r1"
		before[HandOff](m)
		if restarted := int(voters) - len(oldVoters(m.observe())); restarted != 1 || m.pods[1000].Revision != "r1" {
			t.Errorf("%d of %d voters restart before the handoff, want one after the canary\n%s", restarted, voters, m)
		}
		m.settle(1000)
		if m.epoch != epoch+1 || m.now.Sub(start) >= m.want.LeaderTrial {
			t.Errorf("the revert takes %d elections and %s, want one and no trial", m.epoch-epoch, m.now.Sub(start))
		}
		m.revision = "bad"
		m.untilReason(v1alpha1.ReasonLeaderTrial)
	}
}

func TestADrainDuringALateRevertDoesNotLeaveTheBadRevisionLeading(t *testing.T) {
	m := updatedTo(t, 3, "bad")
	bad := m.leader
	m.revision = "r1"
	m.until("two good voters", func(Step) bool { return len(oldVoters(m.observe())) == 1 && len(Contributing(m.observe())) == 3 })
	m.kill(m.leader)
	m.lead(bad)
	for range 3 {
		m.reconcile(everything)
	}
	if m.pods[m.leader].Revision != "r1" {
		t.Errorf("the reverted revision still leads\n%s", m)
	}
}

func TestUndoingALateRevertIsARevertThatEndsTheWayBack(t *testing.T) {
	m := updatedTo(t, 3, "r2")
	m.revision = "r1"
	m.apply(before[HandOff](m))
	m.revision = "r2"
	m.until("a hand-back", func(s Step) bool { return strings.Contains(s.Message, handingBack) })
	m.settle(1000)
	m.revision = "r1"
	m.untilReason(v1alpha1.ReasonLeaderTrial)
}

func TestAChangeForObserversKeepsThePreviousRevision(t *testing.T) {
	o := quiet(stable("alike"), upgrade(), func(o *Observation) {
		o.Memory.Update.PreviousRevision, o.VotersRevisions = "first", map[string]string{"alike": oldRevision}
	})
	if m := Remember(o).Update; m.StableRevision != oldRevision || m.PreviousRevision != "first" {
		t.Errorf("the stable revision is %q and the previous one %q", m.StableRevision, m.PreviousRevision)
	}
}

func TestTheOperatorHandsOffAgainAfterTheNewLeaderWasEvicted(t *testing.T) {
	m := updatedTo(t, 3)
	held := m.leader
	m.revision = "r2"
	m.untilReason(v1alpha1.ReasonLeaderTrial)
	m.reconcile(everything)
	m.pods[m.leader].Evicted = true
	m.kill(m.leader)
	m.lead(held)
	if s := m.until("a trial or a stall", func(s Step) bool { return s.Stalled || s.Reason == v1alpha1.ReasonLeaderTrial }); s.Stalled {
		t.Errorf("%s: %s", s.Reason, s.Message)
	}
}

func TestANodeShutdownDoesNotInterruptTheTrial(t *testing.T) {
	shutDown := pods(func(p *Pod) { p.Terminating, p.Running, p.Phase = false, false, "Failed" }, 2)
	if got := onTrial(leaderRemoved(), shutDown, evicted(2), leader(1)).update().Phase; got != Holding {
		t.Errorf("the phase is %v, want %v", got, Holding)
	}
}

func TestOnlyTheLossOfTheHeldVoterCutsTheTrialShort(t *testing.T) {
	remembered := func(o *Observation) { o.Memory = Remember(*o) }
	over := func(o *Observation) { o.Memory.LastLeaderChange = now.Add(-time.Hour) }
	for name, c := range map[string]struct {
		o   Observation
		cut bool
	}{
		"it is evicted":                {o: onTrial(remembered, terminating(1)), cut: true},
		"its Pod is gone":              {o: onTrial(remembered, noPod(1)), cut: true},
		"it had led again for long":    {o: onTrial(leader(1), remembered, over, terminating(1)), cut: true},
		"another voter is evicted":     {o: onTrial(remembered, terminating(0))},
		"the trial is over":            {o: onTrial(remembered, over, terminating(1))},
		"the user has ended the trial": {o: onTrial(remembered, want(func(w *Want) { w.LeaderTrial = 0 }), terminating(1))},
		"it was reported before":       {o: onTrial(remembered, terminating(1), remembered)},
	} {
		if id, cut := TrialCutShort(c.o); cut != c.cut || (cut && id != 1) {
			t.Errorf("%s: got voter %d, %t", name, id, cut)
		}
	}
}
