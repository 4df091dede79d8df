package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Refusal is why a gate is closed; the zero value means it's open. Reason is a condition reason and Message its text.
type Refusal struct {
	Reason, Message string
	Stalled         bool
	Again           time.Duration // when to look again, 0: as usual
}

// Limits of the gates.
const (
	MaxViewAge            = 2 * time.Second // what was seen longer ago is no ground to disrupt anything
	maxLeaderChanges      = 3               // in one roll, the handoff included
	leadershipStableAfter = 5 * time.Minute // without a change the count is forgotten
)

// gates must all be open before a contributing voter is removed, or leadership moved away from it. One question each. They
// look at voters: an observer that ails, or has no place, costs no commit, and holds nobody up but other observers.
var gates = []func(Observation, member) Refusal{
	func(o Observation, _ member) Refusal { return gateLeader(o) },
	func(o Observation, _ member) Refusal { return gateOneAtATime(o, voterSet(o)) },
	gatePreviousVoters,
	func(o Observation, _ member) Refusal { return gateCanary(o) },
	gateClaim,
	gateQuorum,
	func(o Observation, _ member) Refusal { return gateStableLeader(o) },
}

// unsafe asks every gate whether m may go; the first that refuses speaks.
func unsafe(o Observation, m member) (Refusal, bool) {
	for _, gate := range gates {
		if r := gate(o, m); r.Reason != "" {
			return r, true
		}
	}
	return Refusal{}, false
}

// SafeToRestart answers for the member that a roll would take next if all were outdated: what the condition shows.
func SafeToRestart(o Observation) Refusal {
	if o.Identity == nil {
		return Refusal{Reason: v1alpha1.ReasonNotBootstrapped, Message: "there is no quorum yet"}
	}
	if r := gateLeader(o); r.Reason != "" {
		return r
	}
	vs := voterSet(o)
	next, best := vs[0], -1
	for _, m := range vs {
		if !o.contributes(m) {
			continue // it may go at any time; the question is about those that count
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

// gateLeader: the leader's own account is fresh, and a majority of voters agrees that it leads, in this epoch.
func gateLeader(o Observation) Refusal {
	switch v := o.View; {
	case v == nil:
		return Refusal{Reason: v1alpha1.ReasonNoLeader, Message: "no voter answers"}
	case v.Leader < 0:
		return Refusal{Reason: v1alpha1.ReasonNoLeader, Message: "no voter knows a leader; waiting for an election"}
	case o.Now.Sub(v.At) > MaxViewAge:
		return Refusal{Reason: v1alpha1.ReasonViewStale, Message: "what the quorum said of itself is too old"}
	case int(v.ConfirmedBy) < majority(o):
		return Refusal{Reason: v1alpha1.ReasonLeaderNotConfirmed, Message: fmt.Sprintf("%d of %d voters name %d as leader of epoch %d, %d needed", v.ConfirmedBy, len(v.Voters), v.Leader, v.Epoch, majority(o))}
	case !v.Committed:
		return Refusal{Reason: v1alpha1.ReasonLeaderNotCommitting, Message: fmt.Sprintf("leader %d has not committed in epoch %d yet", v.Leader, v.Epoch)}
	}
	return Refusal{}
}

// gateOneAtATime: none of the members is on its way out, none is missing, and leadership isn't being moved.
func gateOneAtATime(o Observation, among []member) Refusal {
	if o.handoffRunning() {
		return Refusal{Reason: v1alpha1.ReasonHandingOff, Message: fmt.Sprintf("leader %d is handing over to %d", o.Handoff.From, o.Handoff.To)}
	}
	for _, m := range among {
		switch p := m.pod; {
		case p == nil && m.claim != nil && m.claim.Deleting:
			return Refusal{Reason: v1alpha1.ReasonClaimDeleting, Message: fmt.Sprintf("member %d waits until claim %s is deleted", m.id, m.claim.Name)}
		case p == nil:
			return Refusal{Reason: v1alpha1.ReasonCreatingMembers, Message: fmt.Sprintf("member %d has no Pod yet", m.id)}
		case o.onLostNode(p):
			return stuckTerminating(p)
		case p.Terminating:
			return Refusal{Reason: v1alpha1.ReasonMemberTerminating, Message: fmt.Sprintf("Pod %s is shutting down", p.Name)}
		case !p.Running && m.claim != nil && m.claim.Deleting:
			return gateClaim(o, m)
		}
	}
	return Refusal{}
}

func stuckTerminating(p *Pod) Refusal {
	return Refusal{
		Reason: v1alpha1.ReasonTerminatingOnLostNode, Stalled: true,
		Message: fmt.Sprintf("Pod %s should have ended long ago: %s", p.Name, silentNode(p.Node)),
	}
}

// handingOver: leadership is being moved, in this epoch.
func (o Observation) handoffRunning() bool {
	return o.Handoff != nil && o.Handoff.Running && (o.View == nil || o.Handoff.FromEpoch == o.View.Epoch)
}

// gatePrevious: every one of the members that was replaced has come back for good: ready, caught up by offset in this
// life, both for minReadySeconds. Readiness alone is not enough: a ready voter with an old log counts for no commit.
func gatePrevious(o Observation, among []member, next member) Refusal {
	for _, m := range among {
		if m.id != next.id && m.pod != nil && !o.outdated(m.pod) {
			if r := settled(o, m); r.Reason != "" {
				return r
			}
		}
	}
	return Refusal{}
}

// gatePreviousVoters names a lost disk before its effect, that the voter is not ready yet.
func gatePreviousVoters(o Observation, next member) Refusal {
	r := gatePrevious(o, voterSet(o), next)
	if lost := lostDisk(o); r.Reason != "" && !r.Stalled && lost.Reason != "" {
		return lost
	}
	return r
}

// gateCanary: where there are observers, one of them has to show that a revision runs before the first voter gets it.
func gateCanary(o Observation) Refusal {
	if revisionProven(o) {
		return Refusal{}
	}
	var waits Refusal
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

// shown: a voter runs what is wanted already.
func revisionProven(o Observation) bool {
	return slices.ContainsFunc(voterSet(o), func(m member) bool { return m.pod != nil && m.pod.Running && !o.outdated(m.pod) })
}

// canaries are the observers that show whether the wanted revision runs, or soon will. One that has no place, or whose node
// is gone, shows nothing.
func canaries(o Observation) []member {
	return slices.DeleteFunc(observerMembers(o), func(m member) bool {
		p := m.pod
		if p == nil {
			return o.lacksCapacity(m)
		}
		return o.onLostNode(p) || p.Silent || (!p.Terminating && (o.outdated(p) || o.lacksCapacity(m)))
	})
}

// unready is for how long a Pod has not been ready.
func (o Observation) unready(p *Pod) time.Duration {
	if p.UnreadySince.IsZero() {
		return o.Now.Sub(p.Created)
	}
	return o.Now.Sub(p.UnreadySince)
}

func settled(o Observation, m member) Refusal {
	p := m.pod
	unready := o.unready(p)
	switch reason, why := o.notReadyCause(p); {
	case p.Rejected:
		return Refusal{Reason: reason, Stalled: true, Message: fmt.Sprintf("Pod %s has failed before it ran%s; it is made again every %s", p.Name, parenthesis(why), rejectedRetry)}
	case !p.Ready && why != "" && unready > problemGrace:
		return Refusal{Reason: reason, Stalled: true, Message: fmt.Sprintf("Pod %s is not ready: %s", p.Name, why)}
	case !p.Ready && unready > o.Want.MemberTimeout: // the operator may have no right to read events
		return Refusal{Reason: reason, Stalled: true, Message: fmt.Sprintf("Pod %s is not ready%s; its events may say more: kubectl describe pod -n %s %s", p.Name, parenthesis(why), o.Want.Namespace, p.Name)}
	case !p.Ready:
		return Refusal{Reason: reason, Message: fmt.Sprintf("Pod %s is not ready yet%s", p.Name, parenthesis(why))}
	case !o.caughtUp(m):
		behind := o.Now.Sub(p.Created)
		if progress, _, _ := o.progress(m.id); progress.CaughtUpAge != nil {
			behind = *progress.CaughtUpAge
		}
		return Refusal{Reason: v1alpha1.ReasonMemberNotCaughtUp, Stalled: behind > o.Want.MemberTimeout, Message: fmt.Sprintf("member %d does not hold yet what the leader has", m.id)}
	}
	if left := o.Want.MinReady - max(o.uptime(p)-p.ReadySince.Sub(p.Started), 0); left > 0 { // both times are of the node's clock
		return Refusal{Reason: v1alpha1.ReasonSettling, Again: left, Message: fmt.Sprintf("member %d is ready and caught up, for less than %s", m.id, o.Want.MinReady)}
	}
	return Refusal{}
}

// gateClaim: the disk is still there when the Pod is gone. A claim that is being deleted lives as long as its Pod does.
func gateClaim(_ Observation, m member) Refusal {
	switch {
	case m.claim == nil:
		return Refusal{Reason: v1alpha1.ReasonClaimDeleting, Stalled: true, Message: fmt.Sprintf("the claim of member %d is gone: its data would go with its Pod", m.id)}
	case m.claim.Deleting:
		return Refusal{Reason: v1alpha1.ReasonClaimDeleting, Stalled: true, Message: fmt.Sprintf("claim %s is being deleted: the data of member %d would go with its Pod; delete the Pod by hand if that's wanted", m.claim.Name, m.id)}
	}
	return Refusal{}
}

// gateQuorum: enough of the other voters are caught up to go on without this one, and from five voters on with one to
// spare. A quorum of one has nobody to ask.
func gateQuorum(o Observation, m member) Refusal {
	size := len(voterSet(o))
	if size <= 1 {
		return Refusal{}
	}
	need := size/2 + 1
	if size >= 5 {
		need++
	}
	good := 0
	for _, id := range Contributing(o) {
		if id != m.id {
			good++
		}
	}
	if good >= need {
		return Refusal{}
	}
	stake := fmt.Sprintf("without voter %d, %d of %d voters would be caught up, %d needed", m.id, good, size, need)
	if r := unhealthyVoter(o, m.id); r.Reason != "" { // the cause goes before its effect
		r.Message = fmt.Sprintf("%s. Until then no other voter is restarted: %s", r.Message, stake)
		return r
	}
	return Refusal{Reason: v1alpha1.ReasonQuorumAtStake, Message: stake}
}

// gateCalm: leadership that moves again and again by itself means something is wrong that a roll would make worse.
func gateStableLeader(o Observation) Refusal {
	since := o.Now.Sub(o.Memory.LastLeaderChange)
	if o.Memory.Revision == o.Revision.Name && o.Memory.LeaderChanges > maxLeaderChanges && since < leadershipStableAfter {
		return Refusal{
			Reason: v1alpha1.ReasonLeadershipUnstable, Stalled: true, Again: leadershipStableAfter - since,
			Message: fmt.Sprintf("leadership changed more than %d times in this roll; going on when it has been stable for %s, or with a new spec", maxLeaderChanges, leadershipStableAfter),
		}
	}
	return Refusal{}
}
