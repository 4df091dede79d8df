package plan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file plays random histories of drains behind a DNS cache, beside updates in waves. A drain also strikes between the
// operator's reads and its writes. Writes of the PDBs fail, and the user pauses the quorum.

func TestDrainHistories(t *testing.T) {
	for i := range (*histories + 3) / 4 {
		if failure := playDrains(*firstHistory+i, Next); failure != "" {
			t.Fatalf("-first-history=%d -histories=1: %s", *firstHistory+i, failure)
		}
	}
}

func TestPlantedBugsInDrainsAreFound(t *testing.T) {
	for failure, bug := range map[string]func(Observation) Step{
		"before clients can reach": func(o Observation) Step {
			o.Want.DNSCacheTTL /= 2
			return Next(o)
		},
		"stays closed": func(o Observation) Step {
			if o.Want.Paused {
				o.Budgets = nil
			}
			return Next(o)
		},
		"observers restart at once": func(o Observation) Step {
			o.Want.MaxUnavailable++
			return Next(o)
		},
		"one-at-a-time rule": func(o Observation) Step {
			s := Next(o)
			if eviction, ok := disruption(s).(EvictPod); ok {
				s.Actions[len(s.Actions)-1] = DeletePod(eviction)
			}
			return s
		},
	} {
		found := false
		for seed := uint64(0); seed < 200 && !found; seed++ {
			found = strings.Contains(playDrains(seed, bug), failure)
		}
		if !found {
			t.Errorf("no history fails with %q", failure)
		}
	}
}

// drains is one history.
type drains struct {
	*model
	random *rand.Rand
	// unpaced is true once the operator was kept from closing a PDB, so that evictions may follow each other too soon.
	unpaced bool
}

func playDrains(seed uint64, plan func(Observation) Step) (failure string) {
	defer func() {
		if failure != "" {
			_ = recover() // the one below
		}
	}()
	random := rand.New(rand.NewPCG(seed, 7))
	m := newModel(int32(3+2*random.IntN(2)), int32(random.IntN(7)), func(format string, args ...any) {
		failure = fmt.Sprintf(format, args...)
		panic(failure)
	})
	h := &drains{model: m, random: random}
	m.plan = Next
	m.want.DNSCacheTTL = time.Duration(1+random.IntN(30)) * time.Second
	m.want.MaxUnavailable = 1 + random.Int32N(max(m.want.Observers-1, 1))
	m.settle(300)
	m.plan = func(o Observation) Step {
		s := plan(o)
		h.checkStep(s)
		return s
	}
	m.intercept = func(a Action) bool {
		if _, stops := stopped(a); stops && random.IntN(2) == 0 {
			h.drain()
		}
		return false
	}
	if h.unpaced = random.IntN(3) == 0; h.unpaced {
		m.refuses = func(a Action) bool { return pacedPool(a) != "" && random.IntN(4) > 0 }
	}
	for range 50 + random.IntN(150) {
		switch event := random.IntN(100); {
		case event < 2:
			m.revision += "+"
		case event < 15:
			h.drain()
		}
		m.reconcile(everything)
		if len(m.liveVoters()) < m.majority() {
			m.fail("a drain beside an update has cost the majority\n%s", m)
		}
	}
	m.intercept, m.refuses = nil, nil
	if m.want.Paused = random.IntN(2) == 0; m.want.Paused {
		h.expectOpenWithin(addressWait)
		m.want.Paused = false
	}
	m.settle(600)
	h.expectOpenWithin(m.want.DNSCacheTTL)
	return ""
}

// drain tries to evict a member, and checks that clients can reach the replaced Pods of its pool if that is allowed.
func (h *drains) drain() {
	id := h.random.Int32N(h.want.Voters + h.want.Observers)
	if id >= h.want.Voters {
		id += v1alpha1.FirstObserverID - h.want.Voters
	}
	if !h.pods[id].keepsServing() || !h.mayEvict(id) {
		return
	}
	for other, p := range h.pods {
		if !h.unpaced && v1alpha1.Pool(other) == v1alpha1.Pool(id) && h.cachedElsewhere(p) {
			h.fail("a drain evicts %d before clients can reach %d\n%s", id, other, h.model)
		}
	}
	h.evict(id)
}

func (p *modelPod) keepsServing() bool { return p != nil && p.Ready && !p.Terminating }

// cachedElsewhere reports whether a DNS cache may hold the address of the member's previous Pod.
func (h *drains) cachedElsewhere(p *modelPod) bool {
	return p.Replacement && !p.Terminating && (p.AddressSince.IsZero() || h.now.Sub(p.AddressSince) < h.want.DNSCacheTTL)
}

func (h *drains) checkStep(s Step) {
	if a, ok := disruption(s).(HandOff); ok && slices.ContainsFunc(a.Candidates, func(id int32) bool { return h.cachedElsewhere(h.pods[id]) }) {
		h.fail("the leader hands off before clients can reach all of %v\n%s", a.Candidates, h.model)
	}
	id, stops := stopped(disruption(s))
	if !stops || id < v1alpha1.FirstObserverID || !h.pods[id].Ready {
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

func (h *drains) expectOpenWithin(d time.Duration) {
	for end := h.now.Add(d + time.Second); len(h.closed) > 0; h.reconcile(everything) {
		if h.now.After(end) {
			h.fail("a PDB stays closed for more than %s: %v\n%s", d, h.closed, h.model)
		}
	}
}
