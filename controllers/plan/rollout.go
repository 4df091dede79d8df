package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// silentAfter is how long a voter may lag before a rollout assumes that it will not catch up by
// itself.
const silentAfter = 10 * time.Second

// rolloutOrVoterChange continues the rollout. If the rollout is stalled, it lets changes of the voter
// set proceed instead, because those have their own safety checks. A rollout of two voters depends
// on their change, because neither can be restarted, so it reports if that is stalled.
func rolloutOrVoterChange(o Observation) (Step, bool) {
	s, ok := rollout(o)
	if s.Reason == v1alpha1.ReasonQuorumAtStake && len(o.View.Voters) == 2 {
		if change, _ := changeVoters(o); change.Stalled {
			return change, true
		}
	}

	if s.Stalled {
		if vote, _ := changeVoters(o); len(vote.Actions) > 0 {
			return vote, true
		}
	}
	return s, ok
}

// rollout replaces outdated members one at a time. For voters 0, 1 (the leader) and 2, and observers
// 1000 and 1001:
//
//	evict 1000     the canary: a bad revision fails on a member without a vote
//	evict 2        followers, highest ID first
//	evict 0
//	hand off 1→2   once, to an updated voter that clients can reach
//	wait           while voter 2 leads for rollout.leaderTrial (trial.go)
//	evict 1        now a follower
//	evict 1001     the remaining observers, up to observers.maxUnavailable at once (waves.go)
//
// After each eviction, missingPods recreates the Pod, and the gates wait until the member has been
// ready and caught up for minReadySeconds. The rule settle waits for the last one.
func rollout(o Observation) (Step, bool) {
	if o.Revision.Name == "" || GateAddressChange(o).Reason != "" {
		return Step{}, false
	}
	var followers, observers []member
	var leader *member
	for _, m := range members(o) {
		switch {
		case m.pod == nil || m.pod.Terminating || !o.outdated(m.pod):
		case m.pod.Silent: // the node is unreachable, so its kubelet would not see the eviction
		case m.claim != nil && m.claim.Deleting && o.entry(m.id) != nil:
			// Deleting the Pod would delete the disk. The function exchange replaces this voter instead.
		case o.heldInPlace(m): // the rule strandedMember reports why
		case o.unschedulableBeforeUpdate(m):
		case m.observer || o.entry(m.id) == nil: // a member that has yet to join the voter set counts as an observer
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
	if !revisionStored(o) {
		return wait(v1alpha1.ReasonApplying, "storing revision %s", o.Revision.Name)
	}
	if r := awaitHandBack(o); r.Reason != "" {
		return refused(r)
	}
	if s, waits := awaitPinnedNodes(o); waits {
		return s, true
	}
	followers = withoutWayBack(o, followers, leader)
	switch blocking := blockingJoiners(o, observers); {
	case canaryDue(o, observers):
		return replaceObserver(o, observers)
	case len(blocking) > 0:
		return replaceObserver(o, blocking)
	case len(followers) > 0:
		return replaceFollower(o, followers)
	case leader != nil:
		return replaceLeader(o, *leader)
	}
	return replaceObserver(o, observers)
}

// blockingJoiners returns the outdated members that fail to become the third voter. They get the
// wanted revision first, because it may be their fix, and neither of two voters can be restarted.
func blockingJoiners(o Observation, outdated []member) []member {
	if len(o.View.Voters) != 2 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(outdated), func(m member) bool { return m.observer || !settled(o, m).Stalled })
}

// settle waits for the last restarted member. Outside a rollout it reports any unhealthy member.
func settle(o Observation) (Step, bool) {
	if r := gateOneAtATime(o, members(o)); r.Reason != "" {
		return refused(r)
	}
	if nothingRestarted(o) {
		o.Want.MinReady = 0
	}
	if r := gatePrevious(o, members(o), member{id: noNodeID}); r.Reason != "" {
		return refused(r)
	}
	for _, m := range members(o) {
		if m.pod != nil && m.pod.Silent { // it is outdated, and the rollout has skipped it
			return refused(settled(o, m))
		}
	}
	return Step{}, false
}

// nothingRestarted reports whether the quorum is in its first deployment, or has been Ready since the last
// restart. It then need not wait for minReadySeconds to become or stay Ready.
func nothingRestarted(o Observation) bool {
	crashed := slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.Restarts > 0 })
	return (o.Memory.NeverReady || o.Memory.Ready) && !crashed
}

// revisionSuspect reports a member whose failure keeps the wanted revision from member next. While there is
// one, revisionForNewPod would give next its old revision again, and the rollout would restart it forever.
func revisionSuspect(o Observation, next member) Finding {
	if m, fails := failingMember(o, next); fails && o.onOldRevision(next.pod) {
		return cmp.Or(gateSteady(o, m.pod, "the next member is restarted"), settled(o, m))
	}
	return crashLooping(o, next)
}

// crashLooping reports an updated member whose container has restarted. The member must stay up for
// longer after each crash before the next member is restarted. Otherwise a memory limit that is too
// low, for example, could reach all members before it kills the first.
func crashLooping(o Observation, next member) Finding {
	for _, m := range members(o) {
		updated := m.pod != nil && !o.outdated(m.pod)
		irrelevant := m.observer && !next.observer // an observer never holds back a voter
		if m.id == next.id || !updated || irrelevant {
			continue
		}
		if r := gateSteady(o, m.pod, "the next member is restarted"); r.Reason != "" {
			return r
		}
	}
	return Finding{}
}

// gateSteady requires that a container that has restarted runs steadily. The argument "then"
// describes the step that is waiting, for the message.
func gateSteady(o Observation, p *Pod, then string) Finding {
	if p == nil || o.steady(p) {
		return Finding{}
	}

	need := p.steadyAfter()
	return Finding{
		Reason: v1alpha1.ReasonSettling, Ends: EndsAtDeadline, Stalled: p.Restarts >= 3, Again: need - o.uptime(p),
		Message: fmt.Sprintf("the container of Pod %s has exited %d times%s; %s when it has run for %s, at %s", p.Name, p.Restarts,
			parenthesis(p.Detail), then, need, clock(p.Started.Add(need))),
	}
}

// canaryDue reports whether an observer should be restarted before any voter, so that a bad image
// fails on a member without a vote.
func canaryDue(o Observation, outdated []member) bool {
	return len(outdated) > 0 && !revisionProven(o) && len(canaries(o)) == 0
}

// unschedulableBeforeUpdate reports whether m is an observer that is unschedulable on a revision that other members run, while
// the wanted revision has new scheduling requirements. If it got that revision first, the operator could not tell
// whether the revision keeps it from being scheduled, and would update no voter. So it waits until a voter has it.
func (o Observation) unschedulableBeforeUpdate(m member) bool {
	if !m.observer || !m.pod.unplaced() || o.Revision.VotersPlacedAlike || revisionProven(o) {
		return false
	}
	if o.isRival(m) { // the voters wait for this observer, and the wanted revision may give it a node
		return false
	}
	if majorityLost(o).Reason != "" { // no voter will be updated, and a recovery may need the observer's log
		return false
	}
	return slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.keepsRunning() && p.Revision == m.pod.Revision })
}

// replaceFollower restarts the next follower. It prefers one that does not contribute. Next it prefers
// one that is not ready, because the PDB may allow no other eviction while that one is down, and then
// one that does not confirm the leader, for which gateQuorum may wait. Otherwise it takes the highest node ID.
func replaceFollower(o Observation, followers []member) (Step, bool) {
	next := followers[len(followers)-1]
	for _, isFirst := range []func(member) bool{
		func(m member) bool { return !o.contributes(m) },
		func(m member) bool { return !m.pod.Ready },
		func(m member) bool { return !o.confirms(m) },
	} {
		if i := slices.IndexFunc(followers, isFirst); i >= 0 {
			next = followers[i]
			break
		}
	}
	if r, closed := unsafe(o, next); closed {
		return refused(r)
	}
	if r := revisionSuspect(o, next); r.Reason != "" {
		return refused(r)
	}
	if o.caughtUp(next) {
		if s, due := beginTrial(o, next); due {
			return s, true
		}
		if r := gateLeaderTrial(o, next); r.Reason != "" {
			return refused(r)
		}
		return remove(o, next, v1alpha1.ReasonReplacing, fmt.Sprintf("replacing voter %s, a follower", o.podName(next.id)), true)
	}
	if !o.longBehind(next) {
		return wait(v1alpha1.ReasonMemberNotCaughtUp, "member %s has not caught up with the leader yet; it is restarted anyway once it has been behind for %s",
			o.podName(next.id), silentAfter)
	}
	return remove(o, next, v1alpha1.ReasonReplacingBroken, fmt.Sprintf("replacing voter %s, which is not catching up", o.podName(next.id)), false)
}

// longBehind reports whether the member has failed to catch up for at least silentAfter. Time before
// the member's start or before the last election does not count.
func (o Observation) longBehind(m member) bool {
	if o.uptime(m.pod) < silentAfter || o.sinceElection() < silentAfter {
		return false
	}
	p, _, ok := o.progress(m.id)
	return !ok || p.CaughtUpAge == nil || *p.CaughtUpAge > silentAfter
}

// replaceLeader hands off leadership from the last outdated voter. A later reconcile finds that a
// majority confirms the new leader, and restarts this voter as a follower.
func replaceLeader(o Observation, m member) (Step, bool) {
	if r := gateTrialInterrupted(o, m); r.Reason != "" {
		return refused(r)
	}
	if r, closed := unsafe(o, m); closed {
		return refused(r)
	}
	if r := revisionSuspect(o, m); r.Reason != "" {
		return refused(r)
	}
	if len(o.View.Voters) == 1 {
		return remove(o, m, v1alpha1.ReasonSingleVoterRestart,
			fmt.Sprintf("replacing voter %s, the only one: appends wait until it is back", o.podName(m.id)), false)
	}
	return handOff(o, m, func(heir member) bool { return !o.outdated(heir.pod) })
}

// remove deletes a member's Pod so that it is recreated. If evict is true it uses the Eviction API, so
// that a concurrent node drain cannot take a second member. That is neither possible nor needed while the PDB allows no eviction.
func remove(o Observation, m member, reason, message string, evict bool) (Step, bool) {
	acts := dryRunNextPod(o, m)
	drainsBlocked := budgetStaysClosed(o, m) || (!m.observer && budgetAllowsNoEviction(o, m))
	if evict && !drainsBlocked {
		return do(reason, message, append(acts, EvictPod{Pod: m.pod.Name, UID: m.pod.UID, NodeID: m.id})...)
	}
	return do(reason, message, append(acts, DeletePod{Pod: m.pod.Name, UID: m.pod.UID, NodeID: m.id})...)
}

// RestartCause says why a member's Pod is outdated, or returns "" if it is not.
func RestartCause(o Observation, nodeID int32) string {
	switch p := o.pod(nodeID); {
	case p == nil:
		return ""
	case o.onOldRevision(p):
		return fmt.Sprintf("it has revision %s, and the spec has %s", p.Revision, o.Revision.Name)
	case p.LacksSecret:
		return "it does not mount its Secret yet"
	case o.olderThanRestart(p):
		return "rollout.restartedAt requests a restart"
	}
	return ""
}

// refused returns the step that waits for a closed gate.
func refused(r Finding) (Step, bool) {
	s := r.step()
	s.RequeueAfter = pollBusy
	if r.Again > 0 {
		s.RequeueAfter = min(r.Again, pollQuiet)
	}
	return s, true
}

// rolling reports whether any member is outdated or has not settled.
func rolling(o Observation) bool {
	for _, m := range members(o) {
		if m.pod == nil || m.pod.Terminating || o.outdated(m.pod) || settled(o, m).Reason != "" {
			return true
		}
	}
	return false
}

// RolloutComplete reports whether all members run the wanted revision and have settled.
func RolloutComplete(o Observation) bool { return LeaderConfirmed(o) && !rolling(o) }
