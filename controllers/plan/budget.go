package plan

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file decides what the PDBs require while they are open. drain.go closes them.

// MinAvailable returns the minAvailable that a PDB should have. For one that does not exist, live
// has only the pool.
func MinAvailable(o Observation, live PoolBudget) int {
	if o.hibernates() && len(o.Pods) == 0 { // clusters alert on a PDB that lacks Pods
		return 0
	}

	needed := max(int(o.Want.Observers-o.Want.MaxUnavailable), 0)
	if live.Pool == v1alpha1.PoolVoters {
		needed = Budget(o)
	}
	if !LeaderConfirmed(o) { // the voter set may be outdated, so never relax the PDB
		return max(needed, live.MinAvailable)
	}
	return needed
}

// ProtectsUnready reports whether a PDB gets the policy IfHealthyBudget, under which a running Pod
// that is not ready can be evicted only while minAvailable others are. Readiness needs a leader, so
// in an outage the healthy voters are unready too.
//
// With a minAvailable of 0, Kubernetes would never evict the only Pod under that policy.
func ProtectsUnready(pool string, minAvailable int) bool {
	return pool == v1alpha1.PoolVoters && minAvailable > 0
}

// restoresBudget reports whether action a restores the voters' PDB after a hibernation.
func restoresBudget(o Observation, a Action) bool {
	apply, ok := a.(ApplyShared)
	hasVoterPod := slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.NodeID < v1alpha1.FirstObserverID })
	if !ok || apply.Kind != KindBudget || hasVoterPod {
		return false
	}
	return slices.ContainsFunc(o.Budgets, func(b PoolBudget) bool {
		return b.Name == apply.Name && b.MinAvailable == 0 && ProtectsUnready(b.Pool, MinAvailable(o, b))
	})
}

// Budget returns minAvailable for the voters' PDB: the number of Pods that can be ready, minus one if
// the quorum can spare a voter. A plain majority would not be safe. Kubernetes counts ready Pods, not
// votes, and a member that lost its disk is soon ready again without having a vote.
//
// A joining voter that fails to start is not counted, because its node may have to be drained first.
func Budget(o Observation) int {
	voters, kept := voterSet(o), 0
	for _, m := range voters {
		if o.hasDisk(m) {
			kept++
		}
	}
	pods := len(runningLeavers(o))
	for _, m := range wanted(o) {
		joiner := LeaderConfirmed(o) && o.entry(m.id) == nil
		failsToStart := m.pod != nil && !m.pod.Running && o.unready(m.pod) >= problemGrace
		if !joiner || !failsToStart {
			pods++
		}
	}
	// A single voter may be evicted, unless its PVC is being deleted: then the only log would go with the Pod.
	alone := len(voters) == 1 && !voters[0].claimDeleting()
	notStarted := o.Identity == nil || !o.Identity.Sealed
	hasSpare := (alone || kept > majority(o)) && !changeLeavesNoSpare(o, kept)
	if hasSpare || notStarted {
		pods--
	}
	return max(pods, 0)
}

// changeLeavesNoSpare reports whether the voter set is about to need all of its voters that keep their
// disks, as two voters do on the way between one and three. The PDB has to change first.
func changeLeavesNoSpare(o Observation, kept int) bool {
	if !LeaderConfirmed(o) {
		return false
	}

	size, running := len(o.View.Voters), o.View.Change != nil
	switch in, out := nextVoterChange(o); {
	case in != nil && (running || gateAddVoter(o).Reason == ""):
		size++
		kept++
	case out != nil && (running || gateRemoveVoter(o, *out).Reason == ""):
		size--
		if o.hasDisk(*out) {
			kept--
		}
	default:
		return false
	}
	return kept <= majorityOf(size)
}

// runningLeavers returns the running Pods of members that were removed from the voter set. The PDB
// still counts them.
func runningLeavers(o Observation) []Pod {
	var left []Pod
	stay := wanted(o)
	for _, p := range o.Pods {
		if p.NodeID < v1alpha1.FirstObserverID && p.keepsRunning() && !slices.ContainsFunc(stay, func(m member) bool { return m.id == p.NodeID }) {
			left = append(left, p)
		}
	}
	return left
}

// budgetAllowsNoEviction reports whether the voters' PDB refuses to evict next, and will keep doing
// so. Deleting its Pod is then safe, because a drain cannot evict a running voter either.
//
// For a ready Pod that is so while a voter's PVC is being deleted. For an unready one it is so while
// others are unready too, as with a broken sidecar that only the restart can fix.
func budgetAllowsNoEviction(o Observation, next member) bool {
	if slices.ContainsFunc(o.Shared, func(s Shared) bool { return s.Kind == KindBudget && s.State != SharedCurrent }) {
		return false // the PDB is not up to date yet
	}

	ready := 0
	for _, p := range o.Pods {
		if p.NodeID < v1alpha1.FirstObserverID && p.Ready && !p.Terminating {
			ready++
		}
	}
	if !next.pod.Ready { // after an election, it may be ready in a moment, and let a drain take another voter
		return ready < Budget(o) && o.unreadyUnderLeader(next.pod) >= silentAfter
	}

	awaitsVoter := slices.ContainsFunc(wanted(o), func(m member) bool {
		return o.entry(m.id) != nil && (!m.pod.existsNotTerminating() || !m.pod.Ready)
	})
	return !awaitsVoter && ready <= Budget(o)
}
