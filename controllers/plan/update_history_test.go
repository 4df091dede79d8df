package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// This file plays random histories of rolling updates: observers go down or get no PVC, revisions start but cannot lead, and
// the user reverts at any step, also after the update, and tries again.
// update_invariants_test.go has the invariants that hold in all kinds of history.

func TestUpdateHistories(t *testing.T) {
	count, reasons := longHistories(), map[string]int{}
	playAll(t, count, func(seed uint64) string { return playUpdates(seed, environmentOf(seed), Next, reasons) })
	t.Logf("%d histories with %d reconciles in a trial, %d in an interrupted trial, and %d hand-backs", count,
		reasons[v1alpha1.ReasonLeaderTrial], reasons[v1alpha1.ReasonLeaderTrialInterrupted], reasons[handingBack])
}

// In these histories a late revert interrupts a third revision, or is itself interrupted by one. From the sixth on, two elections
// pass between two reconciles after an eviction.
func TestUpdateHistoriesThatOnceFailed(t *testing.T) {
	for _, seed := range []uint64{1453, 2473, 4061, 4484, 5232, 11011, 21601, 23147} {
		if failure := playUpdates(seed, environment{}, Next, map[string]int{}); failure != "" {
			t.Errorf("-first-history=%d -histories=1: %s", seed, failure)
		}
	}
}

// handingBack counts the first steps of reverts among the reasons.
const handingBack = "handing back"

// Each planted bug hides a fact from the planner, or changes its step.
func TestPlantedBugsInUpdatesAreFound(t *testing.T) {
	need.Long(t)
	blind := func(hide change) func(Observation) Step {
		return func(o Observation) Step {
			o.Pods, o.Claims = slices.Clone(o.Pods), slices.Clone(o.Claims)
			hide(&o)
			return Next(o)
		}
	}
	forgets := func(phase, instead Phase) change {
		return func(o *Observation) {
			if o.Memory.Update.Phase == phase {
				o.Memory.Update.Phase = instead
			}
		}
	}
	observers := []int32{1000, 1001, 1002, 1003}
	for _, bug := range []struct {
		name, failure string
		plan          func(Observation) Step
	}{
		{"no trial", "before its trial has ended", blind(want(func(w *Want) { w.LeaderTrial = 0 }))},
		{"an election does not restart the trial", "before its trial has ended", blind(func(o *Observation) {
			if o.Memory.LeaderChanges > 1 {
				o.Memory.LastLeaderChange = o.Memory.LastLeaderChange.Add(-o.Want.LeaderTrial)
			}
		})},
		{"every update is a revert", "before its trial has ended", blind(func(o *Observation) { o.Memory.Update.StableRevision = o.Revision.Name })},
		{"no update is a revert", "does not hand back", blind(stable(""))},
		{"a late revert is an update", "a revert", blind(func(o *Observation) { o.Memory.Update.PreviousRevision = "" })},
		{"a successful hand-back is not repeated", "does not hand back", blind(func(o *Observation) {
			o.Handoff = nil
			forgets(HandedBack, HandBackRequested)(o)
		})},
		{"a failed hand-back is repeated", "hands back twice", blind(forgets(HandBackRequested, Reverting))},
		{"an interrupted trial continues", "an interrupted trial", blind(want(func(w *Want) { w.LeaderTrialSet = false }))},
		{"unreachable observers are waited for", "that are down delay", blind(pods(func(p *Pod) { p.Silent = false }, observers...))},
		{"the node of an observer's disk is ignored", "that are down delay", blind(claims(func(c *Claim) { c.PinnedTo = PinnedNode{} }, observers...))},
		{"a scale-down takes the highest ID", "a scale-down removes", func(o Observation) Step {
			s := Next(o)
			if i := slices.IndexFunc(s.Actions, is[ParkClaim]); i >= 0 {
				last := observerSlots(o)[len(observerSlots(o))-1]
				s.Actions[i] = ParkClaim{Name: last.Name, UID: last.UID, NodeID: last.NodeID, As: ParkedScaled}
			}
			return s
		}},
		{"the trial moves leadership once more", "elections", func(o Observation) Step {
			if s := Next(o); s.Reason != v1alpha1.ReasonLeaderTrial || o.Memory.LeaderChanges > 1 {
				return s
			}
			s, _ := handOff(o, member{id: o.View.Leader}, func(m member) bool { return !o.outdated(m.pod) })
			return s
		}},
	} {
		t.Run(bug.name, func(t *testing.T) {
			for seed := range uint64(1000) {
				if strings.Contains(playUpdates(seed, environment{}, bug.plan, map[string]int{}), bug.failure) && playUpdates(seed, environment{}, Next, map[string]int{}) == "" {
					t.Logf("found by history %d", seed)
					return
				}
			}
			t.Error("no history finds it")
		})
	}
}

// updates is one history.
type updates struct {
	*model
	random  *rand.Rand
	planner func(Observation) Step // Next, or Next with a bug
	specs   int
	left    string // the revision that the last revert has left

	movesPods  bool            // every revision changes the Pods' scheduling requirements
	crashes    map[string]bool // revisions whose process exits soon after it becomes the leader
	cannotCede map[string]bool // revisions whose leader refuses handoffs
}

// playUpdates runs the history of a seed, counts the reasons of its steps, and returns why it failed.
func playUpdates(seed uint64, env environment, plan func(Observation) Step, reasons map[string]int) (failure string) {
	defer recoverFailure(&failure)
	random := rand.New(rand.NewPCG(seed, 2))
	m := env.runningQuorum(3+2*random.IntN(2), random.IntN(4))
	h := &updates{
		model: m, random: random, planner: plan, specs: 1,
		movesPods: random.IntN(2) == 0, crashes: map[string]bool{}, cannotCede: map[string]bool{},
	}
	m.noRoom = map[int32]bool{}
	m.want.MinReady = time.Duration(random.IntN(3)) * time.Second
	if random.IntN(2) == 0 {
		m.want.LeaderTrial, m.want.LeaderTrialSet = time.Duration(5+random.IntN(20))*time.Second, true
	}
	m.intercept = func(a Action) bool { return is[HandOff](a) && h.cannotCede[m.pods[m.leader].Revision] }
	m.plan = func(o Observation) Step {
		s := h.step(o)
		h.checkDownObservers(o, s)
		h.checkScaleDown(s)
		reasons[s.Reason]++
		if strings.Contains(s.Message, handingBack) {
			reasons[handingBack]++
		}
		return s
	}
	h.newSpec()
	for range 30 + random.IntN(200) {
		h.injectFault()
		h.crashLeader()
		m.reconcile(everything)
	}
	h.finish()
	return ""
}

// step plans with the facts about placement that the controller derives from the revisions.
func (h *updates) step(o Observation) Step {
	observerPlaced := slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.NodeID >= v1alpha1.FirstObserverID && p.Node != "" })
	o.Revision.PlacedAlike = !h.movesPods && observerPlaced
	o.Revision.VotersPlacedAlike = !h.movesPods
	if !h.movesPods {
		o.Revision.SameQuota = h.revisions
	}
	return h.planner(o)
}

func (h *updates) newSpec() {
	h.specs++
	h.revision = fmt.Sprint("r", h.specs)
	switch h.random.IntN(8) {
	case 0:
		h.bad[h.revision] = true
	case 1, 2:
		h.crashes[h.revision] = true
	case 3:
		h.cannotCede[h.revision] = true
	}
}

func (h *updates) injectFault() {
	voter := int32(h.random.IntN(len(h.voters())))
	observer := h.pods[v1alpha1.FirstObserverID+int32(h.random.IntN(4))]
	fault := h.random.IntN(150)
	reverts := fault <= 2 || (fault >= 140 && h.update.trialSeen) // most often during a trial
	switch {
	case fault == 0:
		h.newSpec()
	case reverts && h.update.stable != "":
		h.revertTo(h.update.stable)
	case fault >= 130 && fault < 135 && h.update.previous != "" && h.revision == h.update.stable:
		h.revertTo(h.update.previous)
	case fault == 135 && h.left != "": // a second attempt
		h.revision = h.left
	case fault == 3, fault >= 120 && fault < 130 && h.update.trialSeen:
		h.evict(voter)
	case fault == 4:
		h.memory = Memory{}
	case fault <= 6:
		h.want.Observers = int32(h.random.IntN(4))
	case fault <= 10: // a user moves the leader
		h.moveLeader(voter)
	case fault <= 17 && observer != nil:
		h.failObserver(observer)
	case fault == 18:
		h.observersReturn()
	case fault == 19: // the storage quota is used up
		h.refuses = is[CreateClaim]
	}
}

func (h *updates) revertTo(revision string) {
	if revision != h.revision {
		h.left, h.revision = h.revision, revision
	}
}

func (h *updates) moveLeader(to int32) {
	if h.leader >= 0 && to != h.leader && slices.Contains(h.good(), to) {
		h.lead(to)
	}
}

// failObserver takes an observer down for a reason other than the revision.
func (h *updates) failObserver(p *modelPod) {
	switch way := h.random.IntN(3); {
	case p.Silent: // Kubernetes evicts it from its failed node
		h.kill(p.NodeID)
	case way == 0 && p.Running:
		p.Silent, p.Ready = true, false
		h.cut[p.NodeID] = h.now
	case way == 1: // a user has removed its Pod from the failed node that has its disk
		h.claims[p.Claim].PinnedTo = PinnedNode{Name: "n", NotReady: true}
		delete(h.pods, p.NodeID)
	case !h.movesPods: // otherwise the revision might be the cause
		h.noRoom[p.NodeID] = true
		h.kill(p.NodeID)
	}
}

func (h *updates) observersReturn() {
	h.refuses = nil
	clear(h.cut)
	clear(h.noRoom)
	for _, p := range h.pods {
		p.Silent = false
	}
	for _, c := range h.claims {
		c.PinnedTo = PinnedNode{}
	}
}

func (h *updates) crashLeader() {
	if p := h.pods[h.leader]; p != nil && p.Running && h.crashes[p.Revision] && h.now.Sub(h.electedAt) >= 2*time.Second {
		h.crash(p)
	}
}

// down reports whether failObserver keeps this Pod from serving, and Kubernetes has reported that.
func (h *updates) down(p *modelPod) bool {
	cannotBePlaced := h.noRoom[p.NodeID] || h.claims[p.Claim].PinnedTo.NotReady
	return p.Silent || (cannotBePlaced && p.Problem == corev1.PodReasonUnschedulable && !p.Terminating)
}

// checkDownObservers compares a step with the one for the same quorum without the observers that are down.
// If that one restarts a member or moves leadership, the real one must not wait.
func (h *updates) checkDownObservers(o Observation, s Step) {
	isDown := func(id int32) bool { return h.pods[id] != nil && h.down(h.pods[id]) }
	without := o
	without.Pods = slices.DeleteFunc(slices.Clone(o.Pods), func(p Pod) bool { return isDown(p.NodeID) })
	without.Claims = slices.DeleteFunc(slices.Clone(o.Claims), func(c Claim) bool { return isDown(c.NodeID) })
	without.Want.Observers = int32(len(observerSlots(without)))
	scaling := len(observerSlots(o)) != int(o.Want.Observers)
	if len(without.Pods) == len(o.Pods) || scaling {
		return
	}
	if want := disruption(h.step(without)); want != nil && disruption(s) == nil {
		h.fail("observers that are down delay %T%+v: %s: %s\n%s", want, want, s.Reason, s.Message, h.model)
	}
}

// checkScaleDown requires that a scale-down removes no ready observer while one that is down stays.
func (h *updates) checkScaleDown(s Step) {
	removed := map[int32]bool{}
	removesReady := false
	for _, a := range s.Actions {
		if park, ok := a.(ParkClaim); ok {
			removed[park.NodeID] = true
			removesReady = removesReady || (h.pods[park.NodeID] != nil && h.pods[park.NodeID].Ready)
		}
	}
	for id, p := range h.pods {
		if removesReady && h.down(p) && !removed[id] && !h.claims[p.Claim].Parked {
			h.fail("a scale-down removes %v and keeps observer %d, which is down\n%s", slices.Sorted(maps.Keys(removed)), id, h.model)
		}
	}
}

// finish repairs the quorum with a good revision, and then checks that an update without faults has one
// election and restarts no member twice. The observers stay down until the end.
func (h *updates) finish() {
	h.stopDrains()
	clear(h.cannotCede)
	h.updateTo("repaired")
	epoch := h.epoch
	created := h.updateTo("last")
	for id, n := range created {
		if n > 1 {
			h.fail("an update without faults restarts member %d %d times\n%s", id, n, h.model)
		}
	}
	if elections := h.epoch - epoch; elections != 1 {
		h.fail("an update without faults has %d elections\n%s", elections, h.model)
	}
	h.observersReturn()
	h.settle(300)
}

// updateTo runs until all members but the observers that are down are ready on the revision. It follows the advice
// for an interrupted trial, and returns how many Pods each member got.
func (h *updates) updateTo(revision string) map[int32]int {
	created := map[int32]int{}
	h.revision = revision
	var s Step
	for range 1000 {
		s = h.reconcile(everything)
		for _, a := range s.Actions {
			if pod, ok := a.(CreateMemberPod); ok {
				created[pod.NodeID]++
			}
		}
		if s.Reason == v1alpha1.ReasonLeaderTrialInterrupted {
			h.moveLeader((h.leader + 1) % int32(len(h.voters())))
		}
		pending := func(m Member) bool {
			p := h.pods[m.NodeID]
			return p == nil || (!h.down(p) && (p.Revision != revision || !p.Ready || p.Terminating))
		}
		acted := slices.ContainsFunc(s.Actions, func(a Action) bool { return h.refuses == nil || !h.refuses(a) })
		if !acted && !slices.ContainsFunc(Members(h.observe()), pending) {
			return created
		}
	}
	h.fail("the update to %s does not finish: %s: %s\n%s", revision, s.Reason, s.Message, h.model)
	return nil
}
