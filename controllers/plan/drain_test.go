package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// dnsCached gives the cluster a DNS cache of 30 seconds, and the quorum its PDBs and its status.members.
func dnsCached(o *Observation) {
	o.Want.DNSCacheTTL = 30 * time.Second
	o.Budgets = []PoolBudget{{Pool: v1alpha1.PoolObservers}, {Pool: v1alpha1.PoolVoters}}
	o.Memory.PodRevisions = map[string]string{}
	for i, p := range o.Pods {
		o.Pods[i].AddressSince, o.Memory.PodRevisions[p.Claim] = p.Started, p.Revision
	}
}

// moved gives these members replaced Pods, which got their addresses this many seconds ago.
func moved(seconds int, ids ...int32) change {
	return pods(func(p *Pod) { p.Replacement, p.AddressSince = true, now.Add(-time.Duration(seconds)*time.Second) }, ids...)
}

// votersClosedFor closes the voters' PDB until this many seconds from now.
func votersClosedFor(seconds int) change {
	return func(o *Observation) { o.Budgets[1].ClosedUntil = now.Add(time.Duration(seconds) * time.Second) }
}

func TestWhenDrainsWait(t *testing.T) {
	closes := func(pool string, d time.Duration) Action { return CloseBudget{Pool: pool, Until: now.Add(d)} }
	open := []Action{OpenBudget{Pool: v1alpha1.PoolVoters}}
	first := CreateMemberPod{NodeID: 0, Claim: "c0", Revision: newRevision}
	replacement := CreateMemberPod{NodeID: 0, Claim: "c0", Revision: newRevision, Replacement: true}
	rejected := func(o *Observation) { o.Memory.WithoutPod = []int32{0} }
	pause := want(func(w *Want) { w.Paused = true })
	const creating, upToDate = v1alpha1.ReasonCreatingMembers, v1alpha1.ReasonUpToDate
	run(t, map[string]row{
		"the PDB closes before the Pod is created": {
			o: quiet(dnsCached, noPod(0)), reason: creating, actions: []Action{closes(v1alpha1.PoolVoters, addressWait), replacement},
		},
		"the address sets the deadline": {
			o: quiet(dnsCached, moved(11, 0), votersClosedFor(100)), reason: upToDate, actions: []Action{closes(v1alpha1.PoolVoters, 20*time.Second)},
		},
		"a failed write is retried, for the pool's newest Pod": {
			o: quiet(dnsCached, moved(11, 1000), moved(20, 1001)), reason: upToDate, actions: []Action{closes(v1alpha1.PoolObservers, 20*time.Second)},
		},
		"nothing is written meanwhile": {o: quiet(dnsCached, moved(11, 0), votersClosedFor(20)), reason: upToDate},
		"it opens at the deadline":     {o: quiet(dnsCached, moved(31, 0), votersClosedFor(0)), reason: upToDate, actions: open},
		"also without a leader":        {o: quiet(dnsCached, votersClosedFor(0), noLeader), reason: v1alpha1.ReasonNoLeader, actions: open},
		"also while paused":            {o: quiet(dnsCached, votersClosedFor(0), pause), reason: v1alpha1.ReasonPaused, actions: open},
		"a pause moves no deadline":    {o: quiet(dnsCached, moved(1, 0, 1000), votersClosedFor(5), pause), reason: v1alpha1.ReasonPaused},
		"it does not open just after a deletion": {
			o: quiet(dnsCached, terminating(0), votersClosedFor(0)), reason: v1alpha1.ReasonMemberTerminating,
			actions: []Action{closes(v1alpha1.PoolVoters, 4*time.Second)},
		},
		"a rejected Pod does not keep it closed": {
			o: quiet(dnsCached, noPod(0), rejected, votersClosedFor(0)), reason: creating, actions: []Action{open[0], replacement},
		},
		"nor does a Pod that gets no address": {
			o: quiet(dnsCached, withoutNode(0), created(now.Add(-addressWait), 0), votersClosedFor(0),
				pods(func(p *Pod) { p.Replacement, p.AddressSince = true, time.Time{} }, 0)),
			reason: v1alpha1.ReasonMemberNotReady, actions: open,
		},
		"nor a node whose clock is ahead": {o: quiet(dnsCached, moved(-3600, 0), votersClosedFor(0)), reason: upToDate, actions: open},
		"a new member starts no wait": {
			o: quiet(noPod(0), dnsCached), reason: creating, actions: []Action{first},
		},
		"nor does a single voter":      {o: build(1, 0, dnsCached, noPod(0)), reason: creating, actions: []Action{first}},
		"nor a Pod that replaces none": {o: quiet(dnsCached, pods(func(p *Pod) { p.AddressSince = now }, 0)), reason: upToDate},
	})
}

func TestUndoingAScaleDownDoesNotOpenThePDB(t *testing.T) {
	o := quiet(dnsCached, moved(11, 1001), parked(1001))
	o.Budgets[0].ClosedUntil = now.Add(20 * time.Second)

	actions := Next(o).Actions
	if !slices.ContainsFunc(actions, is[UnparkClaim]) || slices.ContainsFunc(actions, is[OpenBudget]) {
		t.Errorf("the actions are %#v, want that the observer stays and its PDB remains closed", actions)
	}
}

func TestANewPVCStartsAWaitOnlyForAKnownNodeID(t *testing.T) {
	o := quiet(dnsCached, noPod(0), noPod(1000))
	for id, want := range map[int32]bool{0: true, 1000: true, 3: false, 1002: false} {
		m := membersOf(&o, []int32{id})[0]
		m.observer, m.claim = id >= v1alpha1.FirstObserverID, &Claim{Name: "new", NodeID: id}
		if got := o.replacesPod(m); got != want {
			t.Errorf("drains wait for member %d: %t, want %t", id, got, want)
		}
	}
}

func TestAPausedQuorumIsReconciledAtTheDeadline(t *testing.T) {
	if got := Next(quiet(dnsCached, votersClosedFor(7), want(func(w *Want) { w.Paused = true }))).RequeueAfter; got != 7*time.Second {
		t.Errorf("the next reconcile is in %s, want 7s", got)
	}
}

func TestAPodIsCreatedAlthoughThePDBDoesNotClose(t *testing.T) {
	o := quiet(dnsCached, noPod(0))
	actions := Next(o).Actions
	var results Results
	results.Record(actions[0], Failed)
	if !results.Admit(o, actions[1]) {
		t.Errorf("a failure of %T blocks %T", actions[0], actions[1])
	}
}

func TestAnUpdateDeletesOnlyWhileThePDBIsClosed(t *testing.T) {
	deletion, eviction := DeletePod{Pod: "orders-0", UID: "u-0"}, EvictPod{Pod: "orders-0", UID: "u-0"}
	for name, c := range map[string]struct {
		o    Observation
		want Action
	}{
		"closed":         {quiet(upgrade(2), dnsCached, moved(11, 2), votersClosedFor(20)), deletion},
		"not closed yet": {quiet(upgrade(2), dnsCached, moved(11, 2)), eviction},
		"about to open":  {quiet(upgrade(2), dnsCached, moved(31, 2), votersClosedFor(0)), eviction},
		"a gate is shut": {quiet(upgrade(2), dnsCached, moved(11, 2), votersClosedFor(20), lagging(time.Minute, 2)), nil},
	} {
		if got := disruption(Next(c.o)); got != c.want {
			t.Errorf("%s: got %#v, want %#v", name, got, c.want)
		}
	}
}

func TestAnUpdateHandsOffToAVoterThatClientsCanReach(t *testing.T) {
	for name, c := range map[string]struct {
		changes []change
		want    []int32
	}{
		"none yet":        {[]change{moved(29, 2), moved(11, 0)}, nil},
		"one":             {[]change{moved(31, 2), moved(11, 0)}, []int32{2}},
		"both":            {[]change{moved(31, 0, 2)}, []int32{0, 2}},
		"a revert":        {[]change{moved(11, 0, 2), stable(newRevision)}, nil},
		"a revert, later": {[]change{moved(31, 2), moved(11, 0), stable(newRevision)}, []int32{2}},
		"a revert whose hand-back has failed": {
			[]change{moved(11, 0, 2), stable(newRevision), func(o *Observation) { o.Memory.Update.Phase = HandBackRequested }}, nil,
		},
	} {
		s := Next(quiet(append([]change{upgrade(0, 2), dnsCached}, c.changes...)...))
		h, _ := disruption(s).(HandOff)
		if !slices.Equal(h.Candidates, c.want) || (c.want == nil) != (s.Reason == v1alpha1.ReasonSettling) {
			t.Errorf("%s: the candidates are %v, want %v; %s: %s", name, h.Candidates, c.want, s.Reason, s.Message)
		}
	}
}

func TestALateRevertNamesItsWaitAndTheRevertedVoter(t *testing.T) {
	s := Next(quiet(upgrade(2, 1000), dnsCached, stable(newRevision), moved(11, 2), votersClosedFor(20)))
	if len(s.Actions) > 0 {
		t.Errorf("the revert goes on with %+v, want it to wait", s.Actions)
	}
	for _, want := range []string{"hands off at 2026-11-30T12:00:20Z", "kubectl quorum handoff --to 2 "} {
		if !strings.Contains(s.Message, want) {
			t.Errorf("the message lacks %q: %s", want, s.Message)
		}
	}
}

func TestAnUnreadyVoterIsDeletedOnlyIfThePDBProtectsIt(t *testing.T) {
	for name, c := range map[string]struct {
		unready []int32
		want    Action
	}{
		"the others are ready": {unready: []int32{0}, want: EvictPod{Pod: "orders-0", UID: "u-0"}},
		"another is unready":   {unready: []int32{0, 2}, want: DeletePod{Pod: "orders-0", UID: "u-0"}},
		"all are unready":      {unready: []int32{0, 1, 2}, want: DeletePod{Pod: "orders-0", UID: "u-0"}},
	} {
		if got := disruption(Next(quiet(upgrade(1000), unready(c.unready...)))); got != c.want {
			t.Errorf("%s: got %#v, want %#v", name, got, c.want)
		}
	}
}

func TestAVoterThatHasJustBecomeUnreadyIsNotDeleted(t *testing.T) {
	o := quiet(upgrade(1000), unready(0, 2), pods(func(p *Pod) { p.UnreadySince = now }, 0, 2))
	if got := disruption(Next(o)); !is[EvictPod](got) {
		t.Errorf("got %#v, want an eviction", got)
	}
}

func TestAFailedUpdateOfThePDBHoldsVotersOnlyAfterAHibernation(t *testing.T) {
	for minAvailable, want := range map[int]bool{0: false, 2: true} {
		o := quiet(noPod(0, 1, 2, 1000, 1001), noView)
		o.Budgets = []PoolBudget{{Pool: v1alpha1.PoolVoters, Name: "orders-voters", MinAvailable: minAvailable}}
		var results Results
		results.Record(ApplyShared{Kind: KindBudget, Name: "orders-voters"}, Failed)
		if got := results.Admit(o, CreateMemberPod{NodeID: 0}); got != want {
			t.Errorf("with minAvailable %d, the voter starts: %t, want %t", minAvailable, got, want)
		}
	}
}

func TestAMissingObserverDoesNotKeepTheIdentityRecordFromReturning(t *testing.T) {
	if s := Next(quiet(dnsCached, noIdentity, noPod(1000))); !slices.ContainsFunc(s.Actions, is[CreateIdentity]) {
		t.Errorf("the actions are %+v, want CreateIdentity", s.Actions)
	}
}
