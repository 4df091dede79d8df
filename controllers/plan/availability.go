package plan

import (
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Unobservable explains why the operator cannot tell whether the quorum is available: running voters
// do not respond to it, and may still be serving clients. The zero value means that it can tell.
func Unobservable(o Observation) Refusal {
	v := o.View
	if v == nil {
		return Refusal{
			Reason:  v1alpha1.ReasonNoLeader,
			Message: "the voters' Pods are running but none responds to the operator; the quorum may be down or only unreachable",
		}
	}
	if r := unreachableLeader(o); r.Reason != "" {
		return r
	}
	var silent []string
	for _, m := range voterSet(o) {
		if m.pod.mayServe() && !slices.ContainsFunc(o.Survivors, func(s Survivor) bool { return s.NodeID == m.id }) {
			silent = append(silent, m.pod.Name)
		}
	}
	need := majority(o)
	leaderHasMajority := v.Leader >= 0 && v.Committed && len(Contributing(o)) >= need
	if int(v.ConfirmedBy) < need && (len(silent) >= need || leaderHasMajority && int(v.ConfirmedBy)+len(silent) >= need) {
		return Refusal{
			Reason:  v1alpha1.ReasonLeaderNotConfirmed,
			Message: fmt.Sprintf("the operator cannot confirm a leader, because these voters do not respond to it: %s", list(silent)),
		}
	}
	return Refusal{}
}

// unreachableLeader reports a leader that followers name but that does not respond to the operator.
func unreachableLeader(o Observation) Refusal {
	l := o.View.Unreachable
	if l == nil || !o.pod(l.NodeID).mayServe() {
		return Refusal{}
	}
	var followers []string
	for _, id := range l.Followers {
		followers = append(followers, PodName(o.Want.Name, id))
	}
	return Refusal{
		Reason: v1alpha1.ReasonLeaderUnreachable,
		Message: fmt.Sprintf("leader %s does not respond to the operator, but is followed by %s",
			PodName(o.Want.Name, l.NodeID), list(followers)),
	}
}

// mayServe reports whether Kubernetes considers the member's process to be running.
func (p *Pod) mayServe() bool { return p.keepsRunning() && !p.Silent }
