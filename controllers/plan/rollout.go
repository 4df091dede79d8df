package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// silentAfter is how long a voter may be behind before a roll takes it for one that won't come back by itself.
const silentAfter = 10 * time.Second

// rolloutOrVoterChange lets changes of the voters pass a roll that waits for a person. Their own gates keep them safe.
func rolloutOrVoterChange(o Observation) (Step, bool) {
	s, ok := rollout(o)
	if s.Stalled {
		if vote, _ := changeVoters(o); len(vote.Actions) > 0 {
			return vote, true
		}
	}
	return s, ok
}

// rollout replaces outdated members one by one: one canary observer, the follower voters, then the leader hands over,
// once and to an updated voter, and goes as a follower; then the other observers. When none is outdated it sees the last
// one settle.
func rollout(o Observation) (Step, bool) {
	if o.Revision.Name == "" {
		return Step{}, false
	}
	var followers, observers []member
	var leader *member
	for _, m := range members(o) {
		switch {
		case m.pod == nil || m.pod.Terminating || !o.outdated(m.pod):
		case m.pod.Silent: // nobody there would hear that it has to go
		case m.claim != nil && m.claim.Deleting && o.entry(m.id) != nil: // its disk would go with the Pod: it's exchanged instead
		case m.cordoned(): // it would not come back
		case m.observer || o.entry(m.id) == nil: // who is to become a voter is none yet
			observers = append(observers, m)
		case m.id == o.View.Leader:
			leader = &m
		default:
			followers = append(followers, m)
		}
	}
	if len(followers) == 0 && len(observers) == 0 && leader == nil {
		return Step{}, false
	}
	if !replaceable(o) {
		return wait(v1alpha1.ReasonApplying, "storing revision %s", o.Revision.Name)
	}
	switch {
	case canaryDue(o, observers):
		return replaceObserver(o, observers)
	case len(followers) > 0:
		return replaceFollower(o, followers)
	case leader != nil:
		return replaceLeader(o, *leader)
	}
	return replaceObserver(o, observers)
}

// cordoned: only one node can mount the member's disk, and that one takes no new Pods.
func (m member) cordoned() bool { return m.claim != nil && m.claim.PinnedTo.Cordoned }

// cordonedNode names a member that the roll has left out.
func cordonedNode(o Observation) (Step, bool) {
	for _, m := range members(o) {
		if m.pod != nil && !m.pod.Terminating && o.outdated(m.pod) && m.cordoned() && !m.claim.Deleting {
			node := m.claim.PinnedTo.Name
			return stall(v1alpha1.ReasonNodeCordoned, "member %d is outdated, and would not come back if it were replaced: its disk is on node %s, which takes no new Pods. Run kubectl uncordon %s, or delete claim %s to have the member made on another node", m.id, node, node, m.claim.Name)
		}
	}
	return Step{}, false
}

// settle waits for the last replaced member. Also in quiet times: a member that isn't well is named.
func settle(o Observation) (Step, bool) {
	if r := gateOneAtATime(o, members(o)); r.Reason != "" {
		return refused(r)
	}
	if r := gatePrevious(o, members(o), member{id: noNodeID}); r.Reason != "" {
		return refused(r)
	}
	return Step{}, false
}

// crashLooping names an updated member whose process has ended by itself in its Pod. It has to run for longer each time until
// the next member goes: else a memory limit that is too small, say, would be everybody's before it kills the first.
func crashLooping(o Observation, next member) Refusal {
	for _, m := range members(o) {
		if m.id == next.id || m.pod == nil || o.outdated(m.pod) || (m.observer && !next.observer) {
			continue
		}
		if r := gateSteady(o, m.pod, "the next member goes"); r.Reason != "" {
			return r
		}
	}
	return Refusal{}
}

// gateSteady: the Pod's process has never ended, or has run for long enough since. then says what waits for that.
func gateSteady(o Observation, p *Pod, then string) Refusal {
	const first, most = 20 * time.Second, 5 * time.Minute
	if p == nil || p.Restarts == 0 {
		return Refusal{}
	}
	need := min(first<<min(p.Restarts-1, 10), most)
	if up, known := o.View.Uptime[p.NodeID]; known && up < need {
		return Refusal{
			Reason: v1alpha1.ReasonSettling, Stalled: p.Restarts >= 3, Again: need - up,
			Message: fmt.Sprintf("the process of Pod %s has ended %d times%s; %s when it has run for %s", p.Name, p.Restarts, parenthesis(p.Detail), then, need),
		}
	}
	return Refusal{}
}

// canaryDue: the first observer of a roll goes before any voter, so that a bad image hits somebody who has no vote.
func canaryDue(o Observation, outdated []member) bool {
	return len(outdated) > 0 && !revisionProven(o) && len(canaries(o)) == 0
}

// replaceObserver takes one that isn't ready first: while it's there the budget may keep the others.
func replaceObserver(o Observation, observers []member) (Step, bool) {
	m := observers[max(slices.IndexFunc(observers, func(m member) bool { return !m.pod.Ready }), 0)]
	others := slices.DeleteFunc(members(o), func(m member) bool { // who has neither a vote nor a place holds up nobody
		return o.joins(m) && m.pod == nil || (m.observer || o.joins(m)) && o.lacksCapacity(m)
	})
	for _, gate := range []Refusal{gateOneAtATime(o, others), gatePrevious(o, others, m), gateClaim(o, m), crashLooping(o, m)} {
		if gate.Reason != "" {
			return refused(gate)
		}
	}
	// An observer without a place has used up the observers' budget: no drain takes another one, and an eviction would wait for ever.
	spent := m.observer && slices.ContainsFunc(observerMembers(o), o.lacksCapacity)
	return remove(o, m, v1alpha1.ReasonReplacing, fmt.Sprintf("replacing observer %d", m.id), m.pod.Ready && !spent)
}

// replaceFollower takes the highest id first; those that have long been behind before all others, since nobody misses
// them; then one that isn't ready, for while it's there the budget keeps the others.
func replaceFollower(o Observation, followers []member) (Step, bool) {
	next := followers[len(followers)-1]
	for _, isFirst := range []func(member) bool{
		func(m member) bool { return !o.contributes(m) },
		func(m member) bool { return !m.pod.Ready },
	} {
		if i := slices.IndexFunc(followers, isFirst); i >= 0 {
			next = followers[i]
			break
		}
	}
	if r, closed := unsafe(o, next); closed {
		return refused(r)
	}
	if r := crashLooping(o, next); r.Reason != "" {
		return refused(r)
	}
	if o.caughtUp(next) {
		return remove(o, next, v1alpha1.ReasonReplacing, fmt.Sprintf("replacing voter %d, a follower", next.id), true)
	}
	if !o.longBehind(next) {
		return wait(v1alpha1.ReasonMemberNotCaughtUp, "member %d does not hold yet what the leader has", next.id)
	}
	return remove(o, next, v1alpha1.ReasonReplacingBroken, fmt.Sprintf("replacing voter %d, which does not follow", next.id), false)
}

// silent: not caught up for so long, in this life and under this leader, that waiting for it is no use.
func (o Observation) longBehind(m member) bool {
	if o.uptime(m.pod) < silentAfter || o.Memory.Epoch != o.View.Epoch || o.Now.Sub(o.Memory.LastLeaderChange) < silentAfter {
		return false
	}
	p, _, ok := o.progress(m.id)
	return !ok || p.CaughtUpAge == nil || *p.CaughtUpAge > silentAfter
}

// replaceLeader moves leadership away from the last outdated voter. The next pass finds it a follower, the handoff
// verified by a majority, and removes it like any other.
func replaceLeader(o Observation, m member) (Step, bool) {
	if r, closed := unsafe(o, m); closed {
		return refused(r)
	}
	if r := crashLooping(o, m); r.Reason != "" {
		return refused(r)
	}
	if len(o.View.Voters) == 1 {
		return remove(o, m, v1alpha1.ReasonSingleVoterRestart, fmt.Sprintf("replacing voter %d, the only one: appends wait until it's back", m.id), false)
	}
	return handOff(o, m, func(heir member) bool { return !o.outdated(heir.pod) })
}

// handOff moves leadership away from a voter, to one that could lead at once and that fits.
func handOff(o Observation, m member, fits func(member) bool) (Step, bool) {
	heirs := successors(o, m, fits)
	if len(heirs) == 0 {
		return wait(v1alpha1.ReasonNoCaughtUpSuccessor, "leader %d has no updated voter to hand over to that is caught up, and that the others find under its name", m.id)
	}
	memory := Remember(o) // what is seen for the first time counts, too
	if left := handoffBackoff(memory) - o.Now.Sub(memory.LastHandoffEnd); memory.HandoffFailures > 0 && left > 0 {
		s, ok := wait(v1alpha1.ReasonHandoffBackoff, "the handoff from leader %d was given up%s; trying again in a while", m.id, handoffReason(o))
		s.RequeueAfter = left
		return s, ok
	}
	h := HandOff{Leader: m.id, Epoch: o.View.Epoch, Target: heirs[0].NodeID, TargetDir: heirs[0].DirectoryID, MaxPause: o.Want.HandoffMaxPause, CatchUpTimeout: o.Want.HandoffCatchUp}
	for _, p := range heirs {
		h.Candidates = append(h.Candidates, p.NodeID)
	}
	return do(v1alpha1.ReasonHandingOff, fmt.Sprintf("leader %d hands over to %d in epoch %d", m.id, h.Target, h.Epoch), h)
}

// dnsCacheTTL is how long others may still find a member's old address under its name: NodeLocal DNSCache, and the resolvers
// of many clusters, keep answers for 30 seconds.
const dnsCacheTTL = 30 * time.Second

// found: the others find the member where it is. Leaders of earlier releases know it by its name alone, and would resign in
// favour of one that they can't reach.
func (o Observation) resolvable(m member) bool { return o.uptime(m.pod) >= dnsCacheTTL }

// successors are the voters that fit and could lead at once, those that are easily found first, then those that hold most.
func successors(o Observation, leader member, fits func(member) bool) []Progress {
	var heirs []Progress
	for _, m := range voterSet(o) {
		if m.id == leader.id || !o.contributes(m) || !m.pod.Ready || !fits(m) || (!o.View.ChangesVoters && !o.resolvable(m)) {
			continue
		}
		if Fault(o, m.id) != "" { // its Pod may still be called ready
			continue
		}
		p, _, _ := o.progress(m.id)
		heirs = append(heirs, p)
	}
	fresh := func(p Progress) int {
		if o.resolvable(member{pod: o.pod(p.NodeID)}) {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(heirs, func(a, b Progress) int {
		return cmp.Or(cmp.Compare(fresh(a), fresh(b)), cmp.Compare(b.LogEnd, a.LogEnd))
	})
	return heirs
}

// handoffBackoff doubles from 10 seconds to 5 minutes.
func handoffBackoff(m Memory) time.Duration {
	const first, most = 10 * time.Second, 5 * time.Minute
	return min(first<<min(max(m.HandoffFailures-1, 0), 10), most)
}

func handoffReason(o Observation) string {
	if o.Handoff == nil || o.Handoff.Running || o.Handoff.Succeeded {
		return ""
	}
	return parenthesis(o.Handoff.Reason)
}

// remove takes a member's Pod away for a new one: by eviction as long as somebody would miss it, and a drain might take
// another one at the same time.
func remove(o Observation, m member, reason, message string, evict bool) (Step, bool) {
	acts := check(o, m)
	if evict && (m.observer || !budgetAllowsNoEviction(o)) {
		return do(reason, message, append(acts, EvictPod{m.pod.Name, m.pod.UID, m.id})...)
	}
	return do(reason, message, append(acts, DeletePod{m.pod.Name, m.pod.UID, m.id})...)
}

// noneMayGo: the budget keeps every voter's Pod, as it does while the claim of one is being deleted. Then no drain takes one
// either, and the eviction of the next member of a roll would be refused for ever.
func budgetAllowsNoEviction(o Observation) bool {
	if slices.ContainsFunc(o.Shared, func(s Shared) bool { return s.Kind == KindBudget && s.State != SharedCurrent }) {
		return false // it says something else yet
	}
	ready := len(runningLeavers(o))
	for _, m := range wanted(o) {
		switch {
		case m.pod != nil && m.pod.Ready && !m.pod.Terminating:
			ready++
		case o.entry(m.id) != nil: // whoever isn't ready may be evicted at any time
			return false
		}
	}
	return ready <= Budget(o)
}

func refused(r Refusal) (Step, bool) {
	s := Step{Reason: r.Reason, Message: r.Message, Stalled: r.Stalled, RequeueAfter: pollBusy}
	if r.Again > 0 {
		s.RequeueAfter = min(r.Again, pollQuiet)
	}
	return s, true
}

// Remember is the memory that status keeps for the next pass.
func Remember(o Observation) Memory {
	m := o.Memory
	if v := o.View; v != nil && v.Leader >= 0 && v.Epoch != m.Epoch {
		if m.Epoch > 0 {
			m.LeaderChanges++
		}
		m.Epoch, m.LastLeaderChange = v.Epoch, o.Now
	}
	if m.Revision != o.Revision.Name || !rolling(o) || o.Now.Sub(m.LastLeaderChange) >= leadershipStableAfter {
		m.Revision, m.LeaderChanges = o.Revision.Name, 0
	}
	if h := o.Handoff; h != nil && !h.Running && h.ID != m.LastHandoffID {
		m.LastHandoffID, m.LastHandoffEnd = h.ID, o.Now
		if h.Succeeded {
			m.HandoffFailures = 0
		} else {
			m.HandoffFailures++
		}
	}
	return m
}

// rolling: some member is outdated, or has not settled.
func rolling(o Observation) bool {
	for _, m := range members(o) {
		if m.pod == nil || m.pod.Terminating || o.outdated(m.pod) || settled(o, m).Reason != "" {
			return true
		}
	}
	return false
}
