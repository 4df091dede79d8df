package plan

import (
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestATrialThatElectionsKeepRestartingStalls(t *testing.T) {
	m := environment{}.runningQuorum(3, 0)
	m.want.LeaderTrial = time.Hour
	m.revision = "r2"
	pass := func(d time.Duration) {
		for end := m.now.Add(d); m.now.Before(end); m.reconcile(everything) {
			m.now = m.now.Add(20 * time.Second)
			m.tick()
		}
	}

	for restarts := range maxTrialRestarts + 3 {
		pass(20 * time.Minute)
		if want := restarts > maxTrialRestarts; m.status.Stalled != want {
			t.Fatalf("after %d restarts of the trial: %+v, want a stall: %t", restarts, m.status.Finding, want)
		}
		m.lead(m.leader)
	}
	if !strings.Contains(m.status.Message, "lower rollout.leaderTrial") {
		t.Errorf("the message names no way out: %s", m.status.Message)
	}

	m.want.LeaderTrial = time.Minute
	m.settle(300)
}

func TestAnOverdueWaitNamesItsCause(t *testing.T) {
	responding := func(ids ...int32) change {
		return func(o *Observation) {
			for _, id := range ids {
				o.Survivors = append(o.Survivors, Survivor{NodeID: id})
			}
		}
	}
	all := responding(0, 1, 2)
	underPressure := claims(func(c *Claim) { c.PinnedTo = PinnedNode{Name: "n1", Taint: "disk-pressure", TaintPasses: true} }, 2)
	heldByTrial := func(o *Observation) {
		o.Pods[0].Revision = "orders-bad"
		o.Pods[1].Revision = "orders-bad"
		o.Memory.Update.StableRevision = oldRevision
	}

	for says, o := range map[string]Observation{
		"kubectl describe node n1":          build(3, 0, all, upgrade(0, 1), underPressure),
		"kubectl logs -n '' orders-1":       build(3, 0, all, func(o *Observation) { o.View.VotersCommitted = false }),
		"update Service orders-peers again": build(3, 0, all, func(o *Observation) { o.Shared[0].State = SharedOutdated }),
		"member status is stale":            build(3, 0, all, func(o *Observation) { o.View.At = now.Add(-time.Minute) }),
		"Pod orders-2 is not ready":         build(3, 0, all, deletingClaim(0), crashed("", 2), notFollowing(2)),
		"kubectl describe pvc -n '' c0":     build(3, 0, noIdentity, noView, noPod(0, 1, 2), deletingClaim(0)),
		"kubectl delete pod -n '' orders-2": build(3, 0, responding(0, 1), upgrade(), heldByTrial, unconfirmed(2)),
	} {
		s := Next(o)
		if f := Conclude(o, s, Outcome{WaitingSince: now.Add(-o.Want.MemberTimeout)}); f.Stalled {
			t.Errorf("stalled too early: %s", f.Message)
		}
		if f := Conclude(o, s, Outcome{WaitingSince: now.Add(-time.Hour)}); !f.Stalled || !strings.Contains(f.Message, says) {
			t.Errorf("got %+v, want a stall that says %q", f, says)
		}
	}
}

func TestAWaitHidesNoStallWhoseCauseRemains(t *testing.T) {
	for name, cause := range map[string]change{
		"a missing Secret": func(o *Observation) {
			o.Security.Pending = Finding{Reason: v1alpha1.ReasonInvalidSecret, Stalled: true}
		},
		"the data limit":          func(o *Observation) { o.View.DataLimit = 1 },
		"a voter that is unready": unready(2),
		"a voter that lags":       lagging(time.Hour, 2),
		"a disk on a closed node": func(o *Observation) {
			upgrade(0, 1, 1000, 1001)(o)
			cordoned(2)(o)
		},
	} {
		earlier := Outcome{Earlier: Next(quiet(cause)).finding()}
		uncommitted := func(o *Observation) { o.View.VotersCommitted = false }

		o := quiet(cause, uncommitted)
		if f := Conclude(o, Next(o), earlier); !f.Stalled || f.Reason != earlier.Earlier.Reason {
			t.Errorf("%s: got %+v, want the stall %s", name, f, earlier.Earlier.Reason)
		}
		o = quiet(uncommitted)
		if f := Conclude(o, Next(o), earlier); f.Stalled {
			t.Errorf("%s: the stall outlives its cause: %s", name, f.Message)
		}
	}
}

// Each row is a reconcile of a quorum that has stalled for a PVC that stays.
func TestOnlyItsOwnCheckKeepsTheStallOfAWait(t *testing.T) {
	held := func(o *Observation) { o.Claims = append(o.Claims, Claim{Name: "held", NodeID: 1000, Deleting: true}) }
	all := func(o *Observation) { o.Survivors = []Survivor{{NodeID: 0}, {NodeID: 1}, {NodeID: 2}} }
	leaderIsSilent := func(o *Observation) {
		o.Survivors = []Survivor{{NodeID: 0}, {NodeID: 2}}
		o.View.Leader = -1
		o.View.Unreachable = &FollowedLeader{NodeID: 1, Epoch: o.View.Epoch, Followers: []int32{0, 2}}
	}
	waits := Step{Subject: Subject{Check: "Rollout"}, Reason: v1alpha1.ReasonMemberNotCaughtUp}
	ends := Step{Subject: waits.Subject, Reason: v1alpha1.ReasonSettling, Ends: EndsAtDeadline}
	acts := Step{Subject: waits.Subject, Reason: v1alpha1.ReasonScalingVoters, Actions: []Action{AddVoter{NodeID: 3}}}

	for name, c := range map[string]struct {
		o    Observation
		step Step
		want Check // "" for no stall
	}{
		"the same wait":                   {o: build(3, 0, all, held), step: waits, want: "HeldClaim"},
		"a wait with an ending":           {o: build(3, 0, all, held), step: ends, want: "HeldClaim"},
		"a change of the voter set":       {o: build(3, 0, all, held), step: acts, want: "HeldClaim"},
		"another cause":                   {o: build(3, 0, leaderIsSilent), step: waits, want: "SilentLeader"},
		"the next wait, without a cause":  {o: build(3, 0, all), step: waits},
		"the end of the change beside it": {o: build(3, 0, all, held), step: Step{Reason: v1alpha1.ReasonUpToDate}},
	} {
		out := Outcome{
			Earlier:      Finding{Subject: Subject{Check: "HeldClaim"}, Reason: v1alpha1.ReasonClaimDeleting, Stalled: true},
			WaitingSince: now.Add(-time.Hour),
		}
		for _, a := range c.step.Actions {
			out.Results.Record(a, Succeeded)
		}

		f := Conclude(c.o, c.step, out)
		if f.Stalled != (c.want != "") || (f.Stalled && f.Check != c.want) {
			t.Errorf("%s: got %+v, want the stall %q", name, f, c.want)
		}
	}
}

// The operator has seen the start of another wait, and was then down for an hour.
func TestOnlyAFirstHandoffIsProgress(t *testing.T) {
	for failures, stalls := range []bool{false, true} {
		o := build(3, 0, upgrade(0, 2))
		o.Memory.HandoffFailures = int32(failures)
		step := Next(o)
		if !is[HandOff](disruption(step)) {
			t.Fatalf("got %+v, want a handoff", step)
		}

		out := Outcome{WaitingSince: now.Add(-time.Hour)}
		out.Results.Record(disruption(step), Succeeded)
		if f := Conclude(o, step, out); f.Stalled != stalls {
			t.Errorf("after %d failed handoffs: got %+v, want a stall: %t", failures, f, stalls)
		}
	}
}

func TestASilentVoterStallsNoUpdateThatHasPassedTheVoters(t *testing.T) {
	h := &progressHistory{model: environment{}.runningQuorum(3, 6), faulty: true}
	h.revision = "r2"
	h.muted = func(id int32) bool { return h.leader > 0 && id == 3-h.leader } // the updated follower, after the handoff
	h.runUntilStalled()
	if h.status.Check != "SilentFollower" {
		t.Fatalf("got %+v, want the stall for a silent follower", h.status.Finding)
	}

	h.kill(0) // the user restarts the last outdated voter
	for range 20 {
		h.step()
	}
	if finished(h.last) || h.status.Stalled {
		t.Errorf("got %+v, want an update of the observers without a stall", h.status.Finding)
	}
}

func TestAChangeWaitsForTheCooldownOfALostDiskWithoutAStall(t *testing.T) {
	run := func(voters int, begin func(*model)) (failure string) {
		defer recoverFailure(&failure)
		h := &progressHistory{model: environment{}.runningQuorum(voters, 1)} // any stall is a failure
		h.want.MemberTimeout = time.Minute
		h.loseDisk(1)
		h.runUntilStalled()

		h.claimOf(2).dir = "" // its volume comes back empty
		h.kill(2)
		begin(h.model)
		h.runUntilStalled()
		return ""
	}

	for name, begin := range map[string]func(*model){
		"a scale-up":    func(m *model) { m.want.Voters += 2 },
		"a scale-down":  func(m *model) { m.want.Voters -= 2 },
		"an update":     func(m *model) { m.revision = "r2" },
		"a migration":   func(m *model) { m.want.Class, m.want.Migrate = "other", true },
		"a deleted PVC": func(m *model) { m.claimOf(0).Deleting = true },
	} {
		for _, voters := range []int{3, 5} {
			if failure := run(voters, begin); failure != "" {
				t.Errorf("%s with %d voters: %s", name, voters, failure)
			}
		}
	}
}

func TestAFirstHandoffGetsItsOwnTimeouts(t *testing.T) {
	for _, c := range []struct {
		waited  time.Duration
		retried bool
		stalls  bool
	}{
		{waited: 4 * time.Minute},
		{waited: 4 * time.Minute, retried: true, stalls: true},
		{waited: 7 * time.Minute, stalls: true},
	} {
		o := build(3, 0, upgrade(0, 2))
		o.Want.MemberTimeout = time.Minute
		o.Want.HandoffCatchUp = 5 * time.Minute
		o.Handoff = &Handoff{Running: true, From: o.View.Leader, FromEpoch: o.View.Epoch}
		if c.retried {
			o.Memory.HandoffFailures = 1
		}

		if f := Conclude(o, Next(o), Outcome{WaitingSince: now.Add(-c.waited)}); f.Stalled != c.stalls {
			t.Errorf("%+v: got %+v", c, f)
		}
	}
}

func TestARemovalThatFollowsAChangeOfThePDBGetsMoreTime(t *testing.T) {
	o := build(3, 0)
	s := Step{Reason: v1alpha1.ReasonScalingVoters, Actions: []Action{ApplyShared{Kind: KindBudget}, RemoveVoter{NodeID: 2}}}
	for _, c := range []struct {
		timeouts int
		pdb      Result
		stalls   bool
	}{
		{timeouts: 1, pdb: Succeeded},
		{timeouts: 1, pdb: Failed, stalls: true},
		{timeouts: 2, pdb: Succeeded, stalls: true},
	} {
		out := Outcome{WaitingSince: now.Add(-time.Duration(c.timeouts)*o.Want.MemberTimeout - time.Second)}
		out.Results.Record(s.Actions[0], c.pdb)
		if f := Conclude(o, s, out); f.Stalled != c.stalls {
			t.Errorf("%+v: got %+v", c, f)
		}
	}
}
