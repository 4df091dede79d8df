package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// Limits of the gates.
const (
	// MaxViewAge is the maximum age of the members' status on which a disruptive action may be based.
	MaxViewAge = 2 * time.Second
	// maxLeaderChanges is how often the leader may change in one rollout, including the planned handoff,
	// before the rollout pauses.
	maxLeaderChanges = 3
	// leadershipStableAfter is how long the leader must stay the same before the count of changes is reset.
	leadershipStableAfter = 5 * time.Minute
)

// gates are the safety checks that must all be open, that is, return no refusal, before the operator
// restarts a contributing voter or moves leadership away from it. An unhealthy or unschedulable
// observer does not affect commits, so it blocks no voter. The exceptions are gateRivals and gateCanary.
// The gates of the leader trial (trial.go) are not listed, because they keep a way back rather than a majority.
var gates = []func(Observation, member) Finding{
	func(o Observation, _ member) Finding { return gateLeader(o) },
	func(o Observation, _ member) Finding { return gateOneAtATime(o, voterSet(o)) },
	gatePreviousVoters,
	gateRivals,
	func(o Observation, _ member) Finding { return gateCanary(o) },
	gateClaim,
	gateQuorum,
	func(o Observation, _ member) Finding { return gateStableLeader(o) },
}

// unsafe returns the refusal of the first gate that does not allow restarting m.
func unsafe(o Observation, m member) (Finding, bool) {
	for _, gate := range gates {
		if r := gate(o, m); r.Reason != "" {
			return r, true
		}
	}
	return Finding{}, false
}

// SafeToRestart evaluates the gates for the voter that a rollout would restart next. The SafeToRestart
// condition shows the result.
func SafeToRestart(o Observation) Finding {
	if o.Identity == nil {
		return Finding{Reason: v1alpha1.ReasonNotBootstrapped, Message: "there is no quorum yet"}
	}
	if r := gateLeader(o); r.Reason != "" {
		return r
	}
	vs := voterSet(o)
	next, best := vs[0], -1
	for _, m := range vs {
		if !o.contributes(m) || !o.confirms(m) {
			continue // the gates do not count on such a voter, so its restart says nothing about the others
		}
		rank := 0
		if m.pod != nil && o.outdated(m.pod) {
			rank += 2
		}
		if m.id != o.View.Leader {
			rank++
		}
		if rank >= best {
			next, best = m, rank
		}
	}
	r, _ := unsafe(o, next)
	return r
}

// gateLeader requires a fresh status from the leader, a majority of voters that confirm it for this
// epoch, and a commit in this epoch.
func gateLeader(o Observation) Finding {
	electing := func(reason, format string, args ...any) Finding {
		return Finding{Reason: reason, Message: fmt.Sprintf(format, args...), NormalAtStart: true}
	}
	switch v := o.View; {
	case v == nil:
		return electing(v1alpha1.ReasonNoLeader, "no voter responds to the operator")
	case unreachableLeader(o).Reason != "":
		return unreachableLeader(o)
	case v.Leader < 0:
		return electing(v1alpha1.ReasonNoLeader, "no voter knows a leader; %s", cmp.Or(peerErrorText(o), "waiting for an election"))
	case o.Now.Sub(v.At) > MaxViewAge:
		return Finding{Reason: v1alpha1.ReasonViewStale, Message: "member status is stale; refreshing", Unknown: true}
	case int(v.ConfirmedBy) < majority(o):
		return electing(v1alpha1.ReasonLeaderNotConfirmed, "%d of %d voters confirm leader %s in epoch %d, %d needed",
			v.ConfirmedBy, len(v.Voters), o.podName(v.Leader), v.Epoch, majority(o))
	case !v.Committed:
		return electing(v1alpha1.ReasonLeaderNotCommitting, "leader %s has not committed in epoch %d yet", o.podName(v.Leader), v.Epoch)
	}
	return Finding{}
}

// gateOneAtATime requires that none of the members is terminating or missing, and that no handoff is
// running.
func gateOneAtATime(o Observation, among []member) Finding {
	if o.handoffRunning() {
		return o.handingOff()
	}
	for _, m := range among {
		switch p := m.pod; {
		case p == nil && m.claim != nil && m.claim.Deleting:
			return Finding{
				Reason:  v1alpha1.ReasonClaimDeleting,
				Message: fmt.Sprintf("member %s is waiting for the deletion of PVC %s", o.podName(m.id), m.claim.Name),
			}
		case p == nil:
			return Finding{Reason: v1alpha1.ReasonCreatingMembers, Message: fmt.Sprintf("member %s has no Pod yet", o.podName(m.id))}
		case o.onLostNode(p):
			return p.stuckTerminating()
		case p.Terminating:
			return Finding{
				Reason: v1alpha1.ReasonMemberTerminating, Ends: EndsByOwnTimeout,
				Message: fmt.Sprintf("Pod %s is shutting down", p.Name),
			}
		case !p.Running && m.claim != nil && m.claim.Deleting:
			return gateClaim(o, m)
		}
	}
	return Finding{}
}

// handingOff is the wait for a running handoff.
func (o Observation) handingOff() Finding {
	from, to := o.podName(o.Handoff.From), o.podName(o.Handoff.To)
	return Finding{Reason: v1alpha1.ReasonHandingOff, Message: fmt.Sprintf("leader %s is handing off to member %s", from, to)}
}

func (p *Pod) stuckTerminating() Finding {
	f := stuckTerminating(p.Name, p.Node)
	f.Subject = checkTermination.about(p.NodeID)
	return f
}

func stuckTerminating(pod, node string) Finding {
	return Finding{
		Reason: v1alpha1.ReasonTerminatingOnLostNode, Stalled: true,
		Message: fmt.Sprintf("Pod %s is stuck terminating: %s", pod, silentNode(node)),
	}
}

// handoffRunning reports whether a handoff is running in the current epoch.
func (o Observation) handoffRunning() bool {
	if o.Handoff == nil || !o.Handoff.Running {
		return false
	}
	return o.View == nil || o.Handoff.FromEpoch == o.View.Epoch
}

// gatePrevious requires that every updated member has been ready and caught up for minReadySeconds
// since its restart. Readiness alone is not enough: a ready voter that lags does not help to commit.
func gatePrevious(o Observation, among []member, next member) Finding {
	for _, m := range among {
		if m.id != next.id && m.pod != nil && !o.outdated(m.pod) {
			if r := settled(o, m); r.Reason != "" {
				return r
			}
		}
	}
	return Finding{}
}

// gatePreviousVoters applies gatePrevious to the voter set. If a voter has lost its disk, it reports
// that cause instead of the symptom, which is that the voter is not ready.
func gatePreviousVoters(o Observation, next member) Finding {
	r := gatePrevious(o, voterSet(o), next)
	if lost := lostDisk(o); r.Reason != "" && !r.Stalled && lost.Reason != "" {
		return lost
	}
	return r
}

// gateCanary requires that an observer, if there is one, runs a new revision successfully before the
// first voter gets it.
func gateCanary(o Observation) Finding {
	if revisionProven(o) {
		return Finding{}
	}
	var waits Finding
	for _, m := range slices.DeleteFunc(canaries(o), o.unplacedObserver) {
		r := gateOneAtATime(o, []member{m})
		if r.Reason == "" {
			r = settled(o, m)
		}
		if r.Reason == "" {
			return r
		}
		if waits.Reason == "" {
			waits = r
		}
	}
	return waits
}

// canaries returns the observers that test the wanted revision before any voter gets it: those that
// run it or are about to. Observers that cannot be scheduled or whose node is lost are left out,
// because they say nothing about the revision.
func canaries(o Observation) []member {
	return slices.DeleteFunc(observerMembers(o), func(m member) bool {
		p := m.pod
		if p == nil {
			return o.lacksCapacity(m)
		}
		doesNotTry := !p.Terminating && (o.outdated(p) || o.lacksCapacity(m))
		return o.unreachable(p) || doesNotTry
	})
}

// settled requires that the member has been ready and caught up for minReadySeconds.
func settled(o Observation, m member) Finding {
	p, subject := m.pod, checkMember.about(m.id)
	switch reason, why := o.notReadyCause(p); {
	case p.Rejected:
		return Finding{
			Subject: subject, Reason: reason, Stalled: true,
			Message: fmt.Sprintf("Pod %s failed before it started%s; it is recreated every %s", p.Name, parenthesis(why), rejectedRetry),
		}
	case o.outOfService(p), !p.Ready && why != "" && o.unready(p) > o.stallsAfter(p.Problem):
		return Finding{
			Subject: subject, Reason: reason, Stalled: true,
			Message: fmt.Sprintf("Pod %s is not ready: %s%s%s", p.Name, why, o.foreignMemberAdvice(m), o.corruptObserverAdvice(m)),
		}
	case !p.Ready && o.unreadyUnderLeader(p) > o.Want.MemberTimeout:
		// Point the user to the Pod's events, because the operator may lack permission to read them.
		return Finding{
			Subject: subject, Reason: reason, Stalled: true,
			Message: fmt.Sprintf("Pod %s is not ready%s; its events may say more: %s%s", p.Name, parenthesis(why, WaitsFor(o, p)),
				shellquote.Command("kubectl describe pod -n %s %s", o.Want.Namespace, p.Name), o.foreignMemberAdvice(m)),
		}
	case !p.Ready:
		return Finding{
			Subject: subject, Reason: reason, Ends: EndsByOwnTimeout, NormalAtStart: reason == v1alpha1.ReasonMemberNotReady,
			Message: fmt.Sprintf("Pod %s is not ready yet%s", p.Name, parenthesis(why, WaitsFor(o, p))),
		}
	case !o.caughtUp(m):
		return Finding{
			Subject: subject, Reason: v1alpha1.ReasonMemberNotCaughtUp,
			Ends: EndsByOwnTimeout, Stalled: o.behindFor(m) > o.Want.MemberTimeout,
			Message: fmt.Sprintf("member %s has not caught up with the leader yet", o.podName(m.id)),
		}
	}
	// The member has been ready for its uptime minus the time that it took to become ready. ReadySince and
	// Started both come from the node's clock, so clock skew does not affect their difference.
	if left := o.Want.MinReady - max(o.uptime(p)-p.ReadySince.Sub(p.Started), 0); left > 0 {
		return Finding{
			Subject: subject, Reason: v1alpha1.ReasonSettling, Ends: EndsAtDeadline, Again: left,
			Message: fmt.Sprintf("member %s has been ready and caught up for less than %s (rollout.minReadySeconds); the wait ends at %s",
				o.podName(m.id), o.Want.MinReady, clock(p.ReadySince.Add(o.Want.MinReady))),
		}
	}
	return Finding{}
}

// gateClaim requires that the member's disk survives the deletion of its Pod. A PVC that is being
// deleted disappears with the Pod.
func gateClaim(o Observation, m member) Finding {
	switch {
	case m.claim == nil:
		return Finding{
			Subject: checkClaim.about(m.id), Reason: v1alpha1.ReasonClaimDeleting, Stalled: true,
			Message: fmt.Sprintf("the PVC of member %s is gone, so restarting its Pod would lose its data", o.podName(m.id)),
		}
	case m.claim.Deleting:
		return Finding{
			Subject: checkClaim.about(m.id), Reason: v1alpha1.ReasonClaimDeleting, Stalled: true,
			Message: fmt.Sprintf("PVC %s is being deleted, so restarting member %s would lose its data; "+
				"delete its Pod yourself if you intend that", m.claim.Name, o.podName(m.id)),
		}
	}
	return Finding{}
}

// gateQuorum requires that the other caught-up voters form a majority without m, plus one spare if
// there are five or more voters. A single voter is exempt. An outdated voter that has long been behind needs no
// spare: that majority commits without it, and it may need the new revision to catch up.
func gateQuorum(o Observation, m member) Finding {
	size := len(voterSet(o))
	if size <= 1 {
		return Finding{}
	}

	need := majorityOf(size)
	dispensable := m.pod != nil && o.outdated(m.pod) && o.longBehind(m)
	if size >= 5 && !dispensable {
		need++
	}

	others := tallyWithout(o, m.id)
	if others.caughtUp >= need {
		if !o.confirms(m) { // its restart costs no confirmation, and may be its fix
			need = majorityOf(size)
		}
		return others.gateConfirmed(need, "without voter "+o.podName(m.id))
	}

	stake := fmt.Sprintf("without voter %s, %d of %d voters would be caught up, %d needed", o.podName(m.id), others.caughtUp, size, need)
	if r := unhealthyVoter(o, m.id); r.Reason != "" { // report the cause first
		r.Message = fmt.Sprintf("%s. Until then no other voter is restarted: %s", r.Message, stake)
		return r
	}
	return Finding{Reason: v1alpha1.ReasonQuorumAtStake, Message: stake, NormalAtStart: true}
}

// gateStableLeader stops a rollout during repeated elections. They point to a problem that more
// restarts would make worse.
func gateStableLeader(o Observation) Finding {
	since := o.Now.Sub(o.Memory.LastLeaderChange)
	if o.Memory.Revision == o.Revision.Name && o.Memory.LeaderChanges > maxLeaderChanges && since < leadershipStableAfter {
		return Finding{
			Reason: v1alpha1.ReasonLeadershipUnstable, Stalled: true, Again: leadershipStableAfter - since,
			Message: fmt.Sprintf("leadership changed more than %d times in this rollout; unless it changes again, the operator continues at %s, "+
				"or as soon as you change the image, the configuration or the Pod template",
				maxLeaderChanges, clock(o.Memory.LastLeaderChange.Add(leadershipStableAfter))),
		}
	}
	return Finding{}
}
