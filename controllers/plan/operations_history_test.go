package plan

import (
	"cmp"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// This file plays random histories of routine operations: updates in waves, early and late reverts
// and drains. Two in three also have scaling, hibernation, stalls and crashes. Writes of the PDBs
// fail, and the user pauses the quorum.

func TestOperationHistories(t *testing.T) {
	playAll(t, longHistories(), func(seed uint64) string { return playOperations(seed, func(*model) {}) })
}

func TestOperationHistoryInWhichTheWayBackIsCutOff(t *testing.T) {
	if failure := playOperations(53490, func(*model) {}); failure != "" {
		t.Error(failure)
	}
}

func TestPlantedBugsInOperationsAreFound(t *testing.T) {
	need.Long(t)
	blind := func(hide change) func(*model) {
		return func(m *model) {
			m.plan = func(o Observation) Step {
				hide(&o)
				return Next(o)
			}
		}
	}
	blindInView := func(hide change) func(*model) {
		return blind(func(o *Observation) {
			if o.View != nil {
				hide(o)
			}
		})
	}
	for _, bug := range []struct {
		name, failure string
		plant         func(*model)
	}{
		{name: "every running member counts as caught up", failure: "majority rule", plant: blindInView(lagging(0, 0, 1, 2, 3, 4, 5, 6))},
		{name: "a silent voter counts until the fetch timeout", failure: "majority rule", plant: blindInView(unconfirmed())},
		{name: "a silent voter is a successor", failure: "which has stalled", plant: blindInView(unconfirmed())},
		{name: "the wait is too short", failure: "a drain evicts", plant: blind(want(func(w *Want) { w.DNSCacheTTL /= 2 }))},
		{name: "a wave is too large", failure: "observers restart at once", plant: blind(want(func(w *Want) { w.MaxUnavailable++ }))},
		{name: "a revert does not wait", failure: "hands off before clients can reach", plant: blind(func(o *Observation) {
			if o.update().reverts() {
				o.Want.DNSCacheTTL = 0
			}
		})},
		{name: "a pause keeps a PDB closed", failure: "stays closed", plant: blind(func(o *Observation) {
			if o.Want.Paused {
				o.Budgets = nil
			}
		})},
		{name: "the operator never evicts", failure: "one-at-a-time rule", plant: func(m *model) {
			m.plan = func(o Observation) Step {
				s := Next(o)
				if eviction, ok := disruption(s).(EvictPod); ok {
					s.Actions[len(s.Actions)-1] = DeletePod(eviction)
				}
				return s
			}
		}},
		{name: "unready voters can always be evicted", failure: "leaves no majority", plant: func(m *model) {
			m.renderBudget = func(o Observation, live PoolBudget) modelBudget {
				return modelBudget{minAvailable: MinAvailable(o, live), alwaysAllow: true}
			}
		}},
		{name: "the PDBs ignore a hibernation", failure: "a PDB lacks Pods", plant: func(m *model) {
			m.renderBudget = func(o Observation, live PoolBudget) modelBudget {
				o.Want.Hibernated = false
				return renderBudget(o, live)
			}
		}},
	} {
		t.Run(bug.name, func(t *testing.T) {
			for seed := range uint64(500) {
				if strings.Contains(playOperations(seed, bug.plant), bug.failure) && playOperations(seed, func(*model) {}) == "" {
					t.Logf("found by history %d", seed)
					return
				}
			}
			t.Error("no history finds it")
		})
	}
}

// operations is one history.
type operations struct {
	*model
	random *rand.Rand
	// orderly is true if only updates, reverts and drains stop members.
	orderly bool
}

func playOperations(seed uint64, plant func(*model)) (failure string) {
	defer recoverFailure(&failure)
	random := rand.New(rand.NewPCG(seed, 7))
	m := environmentOf(seed).runningQuorum(3+2*random.IntN(2), random.IntN(7))
	m.want.MaxUnavailable = 1 + random.Int32N(max(m.want.Observers-1, 1))
	h := &operations{model: m, random: random, orderly: random.IntN(3) == 0}

	plant(m)
	plan := m.plan
	m.plan = func(o Observation) Step {
		s := plan(o)
		h.checkWave(s)
		return s
	}
	if random.IntN(3) == 0 { // evictions may then follow each other too soon
		m.refuses = func(a Action) bool { return (pacedPool(a) != "" || writesBudget(a)) && random.IntN(4) > 0 }
	} else {
		m.drains.check = h.checkPace
	}

	for range 50 + random.IntN(200) {
		h.drawEvent()
		m.reconcile(everything)
		if h.orderly && len(m.liveVoters()) < m.majority() {
			m.fail("a drain beside an update has cost the majority\n%s", m)
		}
	}
	h.finish()
	return ""
}

func (h *operations) drawEvent() {
	voter := h.voters()[h.random.IntN(len(h.voters()))].id
	updated := h.revision == h.update.stable
	switch event := h.random.IntN(200); {
	case event < 2, event < 10 && updated:
		h.revision = "r-" + string(h.uid())
	case event < 11, event < 50 && h.update.trialSeen:
		h.revision = cmp.Or(h.update.stable, h.revision)
	case event < 30 && updated:
		h.revision = cmp.Or(h.update.previous, h.revision)
	case h.orderly, event < 150:
	case event < 153:
		h.want.Voters = 1 + 2*h.random.Int32N(3)
	case event < 155:
		h.want.Observers = h.random.Int32N(7)
	case event < 156:
		h.want.Hibernated = true
	case event < 160:
		h.cutOff(voter)
	case event < 163 && h.pods[voter] != nil && h.pods[voter].Running:
		h.crash(h.pods[voter])
	case event >= 180:
		h.want.Hibernated = false
		clear(h.cut)
	}
}

func (h *operations) finish() {
	h.stopDrains()
	h.refuses = nil
	h.want.Hibernated = false
	clear(h.cut)

	if h.random.IntN(2) == 0 {
		h.want.Paused = true
		h.expectOpenWithin(addressWait)
		h.want.Paused = false
	}
	h.settle(600)
	h.expectOpenWithin(max(h.want.DNSCacheTTL, deletionLag))
}

// checkPace requires that clients can reach the replaced Pods of a pool before a drain evicts a ready one.
func (h *operations) checkPace(id int32) {
	for other, p := range h.pods {
		samePool := v1alpha1.Pool(other) == v1alpha1.Pool(id)
		if h.pods[id].keepsServing() && samePool && p.Replacement && h.cachedElsewhere(other) {
			h.fail("a drain evicts %d before clients can reach %d\n%s", id, other, h.model)
		}
	}
}

func (h *operations) checkWave(s Step) {
	id, stops := stopped(disruption(s))
	if !h.orderly || !stops || id < v1alpha1.FirstObserverID || !h.pods[id].Ready {
		return
	}
	down, allowed := int32(1), int32(1)
	for i := range h.want.Observers {
		switch p := h.pods[v1alpha1.FirstObserverID+i]; {
		case !p.keepsServing(), p.Revision == h.revision && h.now.Sub(p.ReadySince) < h.want.MinReady:
			down++
		case p.Revision == h.revision: // the canary
			allowed = h.want.MaxUnavailable
		}
	}
	if down > allowed {
		h.fail("%d observers restart at once, want at most %d\n%s", down, allowed, h.model)
	}
}

func (h *operations) expectOpenWithin(d time.Duration) {
	for end := h.now.Add(d + time.Second); len(h.closed) > 0; h.reconcile(everything) {
		if h.now.After(end) {
			h.fail("a PDB stays closed for more than %s: %v\n%s", d, h.closed, h.model)
		}
	}
}
