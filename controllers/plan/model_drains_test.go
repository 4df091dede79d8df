package plan

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file gives the model its PDBs, the Eviction API, drains and a DNS cache. It has the
// invariants about what clients and administrators see, which hold in all kinds of history.

var pools = []string{v1alpha1.PoolObservers, v1alpha1.PoolVoters}

// modelBudget is the spec of a PDB while it is open.
type modelBudget struct {
	minAvailable int
	alwaysAllow  bool // unhealthyPodEvictionPolicy is AlwaysAllow, and not IfHealthyBudget
}

// renderBudget returns the PDB that the operator wants.
func renderBudget(o Observation, live PoolBudget) modelBudget {
	n := MinAvailable(o, live)
	return modelBudget{minAvailable: n, alwaysAllow: !ProtectsUnready(live.Pool, n)}
}

// drainState is what the model needs for drains.
type drainState struct {
	random  *rand.Rand     // nil while no node is drained
	percent int            // the chance that a drain tries a Pod, at each opportunity
	check   func(id int32) // is called before each eviction by such a drain; may be nil
	// informed is true if the operator could ask the voters for their disks in this reconcile.
	informed bool
}

// startDrains draws a DNS cache, and lets drains try Pods in every reconcile until stopDrains.
func (m *model) startDrains(random *rand.Rand) {
	if random == nil {
		return
	}
	if random.IntN(4) > 0 {
		m.want.DNSCacheTTL = time.Duration(1+random.IntN(25)) * time.Second
	}
	m.drains.random = random
	m.drains.percent = []int{1, 5, 30}[random.IntN(3)]
}

func (m *model) stopDrains() { m.drains.random = nil }

// maybeDrain may try to evict a random Pod, whatever its state.
func (m *model) maybeDrain() {
	d := m.drains
	if d.random == nil || len(m.pods) == 0 || d.random.IntN(100) >= d.percent {
		return
	}

	id := slices.Sorted(maps.Keys(m.pods))[d.random.IntN(len(m.pods))]
	if d.check != nil && m.mayEvict(id) {
		d.check(id)
	}
	m.evict(id)
}

// observeBudgets adds the PDBs to an observation that is otherwise complete.
func (m *model) observeBudgets(o *Observation) {
	for _, pool := range pools {
		spec, exists := m.budgets[pool]
		live := PoolBudget{Pool: pool, Name: budgetName(pool), MinAvailable: spec.minAvailable, ClosedUntil: m.closed[pool]}
		m.renderedBudgets[pool] = m.renderBudget(*o, live)

		state := SharedAbsent
		if exists {
			o.Budgets = append(o.Budgets, live)
			state = SharedOutdated
		}
		if m.budgetCurrent(pool) {
			state = SharedCurrent
		}
		o.Shared = append(o.Shared, Shared{Kind: KindBudget, Name: live.Name, State: state})
	}
}

func budgetName(pool string) string { return "orders-" + pool }

func (m *model) budgetCurrent(pool string) bool {
	spec, exists := m.budgets[pool]
	return exists && spec == m.renderedBudgets[pool]
}

// writeShared creates or updates a shared object.
func (m *model) writeShared(name string) {
	m.shared[name] = true
	for _, pool := range pools {
		if name == budgetName(pool) {
			m.budgets[pool] = m.renderedBudgets[pool]
		}
	}
}

// mayEvict has the rules of the Eviction API, from Kubernetes' pkg/registry/core/pod/storage/eviction.go.
func (m *model) mayEvict(id int32) bool {
	p, pool := m.pods[id], v1alpha1.Pool(id)
	budget, exists := m.budgets[pool]
	if p == nil || p.Terminating || p.Phase != corev1.PodRunning || !exists {
		return true
	}

	healthy, desired := m.healthyPods(pool), budget.minAvailable
	if !m.closed[pool].IsZero() {
		desired = 1000
	}
	if !p.Ready && (budget.alwaysAllow || (desired > 0 && healthy >= desired)) {
		return true
	}
	return healthy > desired
}

func (m *model) healthyPods(pool string) int {
	healthy := 0
	for id, p := range m.pods {
		if v1alpha1.Pool(id) == pool && p.keepsServing() {
			healthy++
		}
	}
	return healthy
}

func (p *modelPod) keepsServing() bool { return p != nil && p.Ready && !p.Terminating }

// evict is a drain of one Pod. A leader hands off to any voter as it shuts down.
func (m *model) evict(id int32) {
	p := m.pods[id]
	if p == nil || p.Terminating || !m.mayEvict(id) {
		return
	}
	m.checkEviction(id)

	p.Evicted = true
	m.kill(id)
	if successors := slices.DeleteFunc(m.good(), m.isCut); id == m.leader && len(successors) >= m.majority() {
		m.lead(successors[int(m.epoch)%len(successors)])
	}
}

func (m *model) justEvicted(p *modelPod) bool { return p.Evicted && p.TerminatingSince.Equal(m.now) }

// checkEviction requires that the eviction of a running voter leaves a majority of voters that are
// ready and keep their disks.
func (m *model) checkEviction(id int32) {
	if !m.isVoter(id) || !m.pods[id].keepsRunning() {
		return
	}
	// A single voter would otherwise block the drain of its node forever.
	if len(m.voters()) == 1 {
		return
	}

	// Kubernetes knows only readiness. A PDB can allow for a ready Pod without a vote or a lasting
	// disk only once the operator has seen that, and has written the PDB.
	known := m.drains.informed && m.budgetCurrent(v1alpha1.PoolVoters)
	left := 0
	for other, p := range m.pods {
		counts := !known || (m.isVoter(other) && !m.claimOf(other).Deleting)
		if other != id && other < v1alpha1.FirstObserverID && p.keepsServing() && counts {
			left++
		}
	}
	if left < m.majority() {
		m.fail("the eviction of voter %d leaves no majority: %d ready voters with disks, PDBs %+v\n%s", id, left, m.budgets, m)
	}
}

// cachedElsewhere reports whether a DNS cache may hold the address of the member's previous Pod.
func (m *model) cachedElsewhere(id int32) bool {
	p := m.pods[id]
	recent := p.AddressSince.IsZero() || m.now.Sub(p.AddressSince) < m.want.DNSCacheTTL
	return m.want.DNSCacheTTL > 0 && m.podsCreated[id] > 1 && !p.Terminating && recent
}

// checkHandoff requires that clients can reach every voter that may take over.
func (m *model) checkHandoff(s Step) {
	a, ok := disruption(s).(HandOff)
	if !ok {
		return
	}

	if slices.ContainsFunc(a.Candidates, func(id int32) bool { return m.pods[id].Terminating }) {
		m.fail("the leader may hand off to a stopping voter among %v: %s\n%s", a.Candidates, s.Message, m)
	}
	if slices.ContainsFunc(a.Candidates, m.cachedElsewhere) {
		m.fail("the leader hands off before clients can reach all of %v: %s\n%s", a.Candidates, s.Message, m)
	}
}

// checkBudgetsMet requires that no open PDB of a quorum that is ready or hibernated lacks Pods,
// because clusters alert on that.
func (m *model) checkBudgetsMet(o Observation, s Step) {
	if !Done(s.Reason) || slices.ContainsFunc(o.Pods, func(p Pod) bool { return !p.Ready }) {
		return
	}
	for _, pool := range pools {
		wants, has := m.budgets[pool].minAvailable, m.healthyPods(pool)
		if m.closed[pool].IsZero() && wants > has {
			m.fail("the quorum is %s, but a PDB lacks Pods: %d %s of %d\n%s", s.Reason, has, pool, wants, m)
		}
	}
}
