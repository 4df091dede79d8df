package plan

import (
	"cmp"
	"fmt"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Outage finds what keeps the quorum from committing appends.
func Outage(o Observation) Finding {
	if f := cmp.Or(NoMajority(o), Unobservable(o), gateLeader(o)); f.Cause() != Absent {
		return f
	}
	if why := Fault(o, o.View.Leader); why != "" { // it has not handed off yet, or all disks are full
		return Finding{Reason: v1alpha1.ReasonDiskFull, Message: fmt.Sprintf("leader %s: %s", o.podName(o.View.Leader), why)}
	}
	return Finding{}
}

// Unobservable explains why the operator cannot tell whether the quorum is available: running voters
// do not respond to it, and may still be serving clients. The zero value means that it can tell.
func Unobservable(o Observation) Finding {
	v := o.View
	if v == nil {
		return Finding{
			Reason: v1alpha1.ReasonNoLeader, Unknown: true, NormalAtStart: true,
			Message: "the voters' Pods are running but none responds to the operator; the quorum may be down or only unreachable",
		}
	}
	if r := unreachableLeader(o); r.Reason != "" {
		return r
	}
	var silent []string
	for _, m := range voterSet(o) {
		if m.pod.mayServe() && !o.responds(m) {
			silent = append(silent, m.pod.Name)
		}
	}
	need := majority(o)
	leaderHasMajority := v.Leader >= 0 && v.Committed && len(Contributing(o)) >= need
	if int(v.ConfirmedBy) < need && (len(silent) >= need || leaderHasMajority && int(v.ConfirmedBy)+len(silent) >= need) {
		return Finding{
			Reason: v1alpha1.ReasonLeaderNotConfirmed, Unknown: true, NormalAtStart: true,
			Message: fmt.Sprintf("the operator cannot confirm a leader, because these voters do not respond to it: %s", list(silent)),
		}
	}
	return Finding{}
}

// unreachableLeader reports a leader that followers name but that does not respond to the operator.
func unreachableLeader(o Observation) Finding {
	l := o.View.Unreachable
	if l == nil || !o.pod(l.NodeID).mayServe() {
		return Finding{}
	}
	var followers []string
	for _, id := range l.Followers {
		followers = append(followers, PodName(o.Want.Name, id))
	}
	return Finding{
		Reason: v1alpha1.ReasonLeaderUnreachable, Unknown: true, NormalAtStart: true,
		Message: fmt.Sprintf("leader %s does not respond to the operator, but is followed by %s",
			PodName(o.Want.Name, l.NodeID), list(followers)),
	}
}

// peerErrorText says why a voter cannot reach a peer, or returns "". It picks the lowest node ID, so that the message stays the same.
func peerErrorText(o Observation) string {
	for _, m := range voterSet(o) {
		if e, reported := o.View.PeerErrors[m.id]; reported {
			return o.podName(m.id) + " " + e.describe(o)
		}
	}
	return ""
}

func (e PeerError) describe(o Observation) string {
	peer := "a bootstrap server"
	if e.To >= 0 {
		peer = o.podName(e.To)
	}
	return fmt.Sprintf("cannot reach %s at %s", peer, e.Text)
}

// mayServe reports whether Kubernetes considers the member's process to be running.
func (p *Pod) mayServe() bool { return p.keepsRunning() && !p.Silent }
