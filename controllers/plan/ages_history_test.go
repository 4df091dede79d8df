package plan

import (
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/google/go-cmp/cmp"
)

// This file gives the histories quorums of any age, and checks that no timeout counts time from before its cause began.

// ageState is what the model needs for an aged quorum. It is zero for a young one.
type ageState struct {
	random  *rand.Rand // its own source, so that a history draws the same faults with and without ages
	quietAt time.Time  // when the quorum last had nothing to wait for
}

// agesOf returns the source of ages for a history, or nil for every second one, whose quorum stays young.
func agesOf(seed uint64) *rand.Rand {
	if seed%2 == 0 {
		return nil
	}
	return rand.New(rand.NewPCG(seed, 5))
}

// growOld moves the past of a quiet quorum back. Each Pod, its conditions, each PVC and the last election get their own age.
func (m *model) growOld(random *rand.Rand) {
	if random == nil {
		return
	}
	m.ages = ageState{random: random, quietAt: m.now}
	age := func() time.Duration { // from a second to three years, with each order of magnitude equally likely
		return time.Duration(math.Pow(1e8, random.Float64())) * time.Second
	}
	for _, id := range slices.Sorted(maps.Keys(m.pods)) {
		p, ready := m.pods[id], age()
		started := ready + time.Duration(random.IntN(2))*age()
		created := started + time.Duration(random.IntN(2))*age()
		p.ReadySince, p.Started, p.Created = p.ReadySince.Add(-ready), p.Started.Add(-started), p.Created.Add(-created)
		m.claimOf(id).Created = p.Created.Add(-age())
	}
	led := min(age(), m.electedAt.Sub(m.pods[m.leader].Started))
	m.electedAt, m.memory.LastLeaderChange = m.electedAt.Add(-led), m.memory.LastLeaderChange.Add(-led)
}

// crash ends a member's process. The kubelet restarts it after two seconds, and in an aged quorum may report a problem meanwhile.
func (m *model) crash(p *modelPod) {
	p.Running, p.Ready, p.crashed = false, false, m.now
	if m.ages.random != nil {
		p.Problem = []string{"", "CrashLoopBackOff", "FailedMount"}[m.ages.random.IntN(3)]
	}
}

// cutOff separates a member from the others. In an aged quorum its Pod may stay ready for a while, as on a node that has stopped.
func (m *model) cutOff(id int32) {
	m.cut[id] = m.now
	if p := m.pods[id]; p != nil && m.ages.random != nil {
		p.staleUntil = m.now.Add(time.Duration(m.ages.random.IntN(40)) * time.Second)
	}
}

// checkAges requires that the planner decides the same if the quorum is as young as it can be. Every fault has begun since the
// quorum was last quiet, so a difference means that a timeout counts time from before its cause.
func (m *model) checkAges(o Observation, s Step) {
	if m.ages.random == nil {
		return
	}
	if finished(s) && len(m.cut) == 0 {
		m.ages.quietAt = m.now
	}
	// The planner may prefer a member that has run for dnsCacheTTL, an observer that is not new, and a stable leader.
	podsFrom := m.ages.quietAt.Add(-max(dnsCacheTTL, m.want.MinReady))
	claimsFrom := m.ages.quietAt.Add(-problemGrace)
	electionFrom := m.ages.quietAt.Add(-leadershipStableAfter)
	inTrouble := func(p Pod) bool { return p.Created.Before(podsFrom) && (!p.Ready || !CaughtUp(o, p.NodeID)) }
	if !slices.ContainsFunc(o.Pods, inTrouble) {
		return
	}
	notBefore := func(t *time.Time, limit time.Time) {
		if !t.IsZero() && t.Before(limit) {
			*t = limit
		}
	}
	young := o
	young.Pods, young.Claims = slices.Clone(o.Pods), slices.Clone(o.Claims)
	for i := range young.Pods {
		p := &young.Pods[i]
		createdFrom := podsFrom
		if restart := o.Want.RestartedAt; p.Created.Before(restart) && !podsFrom.Before(restart) { // it must stay outdated
			createdFrom = restart.Add(-time.Second)
		}
		notBefore(&p.Created, createdFrom)
		notBefore(&p.Started, podsFrom)
		notBefore(&p.ReadySince, podsFrom)
	}
	for i := range young.Claims {
		notBefore(&young.Claims[i].Created, claimsFrom)
	}
	notBefore(&young.Memory.LastLeaderChange, electionFrom)
	if got, want := decide(o), decide(young); !reflect.DeepEqual(got, want) {
		m.fail("a timeout counts time from before its cause: %s\n(-young +old)\n%s\n%s", Next(o).Message, cmp.Diff(want, got), m)
	}
}

// decision is what the planner's timeouts can affect.
type decision struct {
	Reason   string
	Stalled  bool
	Actions  []Action
	Budget   int
	Failures []string
	Broken   []bool
}

func decide(o Observation) decision {
	s := Next(o)
	d := decision{Reason: s.Reason, Stalled: s.Stalled, Actions: s.Actions, Budget: Budget(o)}
	for i, a := range d.Actions {
		if is[HandOff](a) { // the voter that has run longest is preferred
			d.Actions[i] = HandOff{}
		}
	}
	for _, m := range Members(o) {
		d.Failures = append(d.Failures, Failure(o, m))
	}
	if LeaderConfirmed(o) {
		for _, m := range voterSet(o) {
			d.Broken = append(d.Broken, o.broken(m))
		}
	}
	return d
}
