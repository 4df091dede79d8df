package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Budget is how many Pods of voters a drain has to leave ready. Kubernetes counts Pods that are ready, and what matters
// is votes: a member that lost its disk is soon ready again, and doesn't vote. So all Pods that can be ready have to stay,
// less one if the quorum can spare a voter. A member that is to become a voter and does not get to run is not waited for: its
// node may have to be drained and renewed first.
func Budget(o Observation) int {
	voters, kept := voterSet(o), 0
	for _, m := range voters {
		if o.hasDisk(m) {
			kept++
		}
	}
	pods := len(runningLeavers(o))
	for _, m := range wanted(o) {
		if !LeaderConfirmed(o) || o.entry(m.id) != nil || m.pod == nil || m.pod.Running || o.unready(m.pod) < problemGrace {
			pods++
		}
	}
	alone := len(voters) == 1 && (voters[0].claim == nil || !voters[0].claim.Deleting) // else the only log would go with its Pod
	if alone || kept > majority(o) || o.Identity == nil || !o.Identity.Sealed {
		pods--
	}
	return max(pods, 0)
}

// CreatesJoinerPod reports whether a makes the Pod of a member that is to become a voter. The budget has to count such a Pod before
// it is there: once it is ready, it would let a drain take one more voter. While nobody leads, the newest voter set that a voter
// tells of decides: a candidate needs no vote from outside its own set.
func CreatesJoinerPod(o Observation, a Action) bool {
	pod, ok := a.(CreateMemberPod)
	return ok && pod.NodeID < v1alpha1.FirstObserverID && o.joins(member{id: pod.NodeID})
}

// WritesBudget reports whether a makes or changes a disruption budget.
func WritesBudget(a Action) bool {
	switch a := a.(type) {
	case CreateShared:
		return a.Kind == KindBudget
	case ApplyShared:
		return a.Kind == KindBudget
	default:
		return false
	}
}

// runningLeavers are the Pods of those that were voted out and still run. Kubernetes takes them for voters.
func runningLeavers(o Observation) []Pod {
	var left []Pod
	stay := wanted(o)
	for _, p := range o.Pods {
		if p.NodeID < v1alpha1.FirstObserverID && p.Running && !p.Terminating && !slices.ContainsFunc(stay, func(m member) bool { return m.id == p.NodeID }) {
			left = append(left, p)
		}
	}
	return left
}

// LeaderConfirmed reports whether what the quorum says of its voters is true: a majority names the leader that says so.
func LeaderConfirmed(o Observation) bool { return o.Identity != nil && gateLeader(o).Reason == "" }

// hasDisk: the disk that the voter set knows is there, and stays when its Pod goes.
func (o Observation) hasDisk(m member) bool {
	return m.claim != nil && !m.claim.Deleting && !o.emptied(m.id)
}

// FaultTolerance is how many voters may fail while appends go on, and why not any one of them, one node or one zone.
func FaultTolerance(o Observation) (tolerates int, why Refusal) {
	if !LeaderConfirmed(o) {
		return 0, Refusal{Reason: v1alpha1.ReasonNoLeader, Message: "nobody can tell while no majority of the voters confirms a leader"}
	}
	voters, need := voterSet(o), majority(o)
	var up []member
	var down []string
	for _, m := range voters {
		if o.contributes(m) {
			up = append(up, m)
		} else {
			down = append(down, fmt.Sprint(m.id))
		}
	}
	tolerates = max(len(up)-need, 0)
	switch {
	case len(voters) == 1:
		return 0, Refusal{Reason: v1alpha1.ReasonSingleVoter, Message: "the quorum has one voter: appends wait whenever it is away"}
	case tolerates == 0 && len(down) > 0:
		return 0, Refusal{Reason: v1alpha1.ReasonVoterNotContributing, Message: fmt.Sprintf("%d of %d voters have all of the log, and %d are needed: appends stop if another one fails; without it: %s", len(up), len(voters), need, list(down))}
	case tolerates == 0:
		return 0, Refusal{Reason: v1alpha1.ReasonEvenSize, Message: fmt.Sprintf("%d voters survive no more than %d do", len(voters), len(voters)-1)}
	}
	for _, domain := range []struct {
		kind, reason string
		of           func(member) string
	}{
		{"node", v1alpha1.ReasonNodeHoldsMajority, func(m member) string { return m.pod.Node }},
		{"zone", v1alpha1.ReasonZoneHoldsMajority, func(m member) string { p, _, _ := o.progress(m.id); return p.Zone }},
	} {
		if name, ids := crowded(up, domain.of); len(up)-len(ids) < need {
			return tolerates, Refusal{Reason: domain.reason, Message: fmt.Sprintf("%s %s runs voters %s: appends stop if it fails", domain.kind, name, list(ids))}
		}
	}
	return tolerates, Refusal{}
}

// crowded is the node or zone with most voters, the first by name of those that have equally many; "" counts as none.
func crowded(voters []member, of func(member) string) (name string, ids []string) {
	by := map[string][]string{}
	for _, m := range voters {
		if where := of(m); where != "" {
			by[where] = append(by[where], fmt.Sprint(m.id))
		}
	}
	for where, there := range by {
		if c := cmp.Compare(len(there), len(ids)); c > 0 || c == 0 && where < name {
			name, ids = where, there
		}
	}
	slices.Sort(ids)
	return name, ids
}
