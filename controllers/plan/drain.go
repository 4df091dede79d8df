package plan

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file paces drains. A replaced Pod has a new IP address, and clients cannot reach it while a DNS cache holds the old one.
// Its pool's PDB is closed meanwhile: it allows no eviction of a ready Pod, or of a running voter. See ADR 55.

const (
	// addressWait is how long a Pod without an address keeps the PDB closed. If it gets one later, the PDB closes again.
	addressWait = 2 * time.Minute
	// deletionLag is how long a closed PDB stays closed after a Pod's deletion. Unlike an eviction, a deletion is not charged
	// to the PDB until the disruption controller has seen it.
	deletionLag = 5 * time.Second
)

// PoolBudget is the live PDB of a pool.
type PoolBudget struct {
	Pool string
	Name string
	UID  types.UID
	// MinAvailable is its ordinary minAvailable, also while it is closed.
	MinAvailable int
	// ClosedUntil is the deadline that is stored on a closed PDB. It is zero if the PDB has its ordinary minAvailable.
	ClosedUntil time.Time
}

// Closed reports whether the PDB is closed. It stays closed after its deadline, until the operator opens it.
func (b PoolBudget) Closed() bool { return !b.ClosedUntil.IsZero() }

// withDrainWaits adds the actions that close and open the PDBs to the routine actions. They follow the update of a PDB, which
// was rendered without them, and precede the creation of Pods.
func withDrainWaits(o Observation, standing []Action) []Action {
	var acts []Action
	for _, b := range o.Budgets {
		until := drainWaitEnd(o, b)
		// Only the first attempt counts, or a Pod that the cluster keeps rejecting would block drains forever.
		replacesPod := slices.ContainsFunc(standing, func(a Action) bool {
			pod, _ := a.(CreateMemberPod)
			return pod.Replacement && v1alpha1.Pool(pod.NodeID) == b.Pool && !slices.Contains(o.Memory.WithoutPod, pod.NodeID)
		})
		if replacesPod {
			until = latest(until, o.Now.Truncate(time.Second).Add(addressWait))
		}
		switch waits := until.After(o.Now); {
		case waits && !until.Equal(b.ClosedUntil):
			acts = append(acts, CloseBudget{Pool: b.Pool, Name: b.Name, UID: b.UID, Until: until})
		case !waits && b.Closed():
			acts = append(acts, OpenBudget{Pool: b.Pool, Name: b.Name, UID: b.UID})
		}
	}
	at := slices.IndexFunc(standing, func(a Action) bool { _, ok := a.(CreateMemberPod); return ok })
	if at < 0 {
		at = len(standing)
	}
	return slices.Concat(standing[:at], acts, standing[at:])
}

// drainWaitEnd returns until when a PDB should be closed for the Pods that exist.
func drainWaitEnd(o Observation, b PoolBudget) time.Time {
	if o.Want.Paused {
		return b.ClosedUntil
	}
	var until time.Time
	for _, m := range members(o) {
		lacksPod := v1alpha1.Pool(m.id) == b.Pool && m.pod == nil && m.missing(o)
		if lacksPod && o.replacesPod(m) && !o.overQuota(m) { // the creation is retried
			until = b.ClosedUntil
		}
	}

	// The Pod of a member that leaves counts too, because a scale-down can be undone at any time.
	for i := range o.Pods {
		switch p := &o.Pods[i]; {
		case v1alpha1.Pool(p.NodeID) != b.Pool:
		case p.Terminating:
			if b.Closed() {
				until = latest(until, p.TerminatingSince.Add(deletionLag))
			}
		case p.Replacement && !p.ended():
			until = latest(until, o.reachableAt(p))
		}
	}
	return until
}

// replacesPod reports whether drains have to wait for the member's next Pod. No client has an old address of a new member,
// and the clients of a single voter have no other voter to lose.
func (o Observation) replacesPod(m member) bool {
	return o.Want.DNSCacheTTL > 0 && o.hadPod(m) && (m.observer || len(voterSet(o)) > 1)
}

// hadPod reports whether the member's node ID, and so its DNS name, has had a Pod on this PVC or on an earlier one.
func (o Observation) hadPod(m member) bool {
	if o.Memory.PodRevisions[m.claim.Name] != "" {
		return true
	}
	if m.initial != nil && m.initial.Claim == m.claim.Name { // it is in the voter set before its first Pod
		return false
	}
	// A lost disk stays in the voter set until it is replaced, and the leader lists that of an observer for some minutes.
	wasObserver := o.View != nil && slices.ContainsFunc(o.View.Observers, func(p Progress) bool { return p.NodeID == m.id })
	return wasObserver || slices.ContainsFunc(voterSet(o), func(v member) bool { return v.id == m.id })
}

// reachableAt returns when no DNS cache holds an earlier address of the Pod any more, or zero if there is no cache.
func (o Observation) reachableAt(p *Pod) time.Time {
	switch {
	case o.Want.DNSCacheTTL <= 0:
		return time.Time{}
	case p.AddressSince.IsZero(), p.AddressSince.After(o.Now): // the node's clock may be far ahead
		return p.Created.Add(addressWait)
	}
	// Kubernetes stores whole seconds, so round up.
	return latest(p.AddressSince, p.Created).Add(o.Want.DNSCacheTTL + time.Second).Truncate(time.Second)
}

// budgetStaysClosed reports whether the live PDB of a member's pool is closed, and this step does not open it.
func budgetStaysClosed(o Observation, m member) bool {
	return slices.ContainsFunc(o.Budgets, func(b PoolBudget) bool {
		return b.Pool == v1alpha1.Pool(m.id) && b.Closed() && drainWaitEnd(o, b).After(o.Now)
	})
}

// beforeDeadlines shortens the delay until the next reconcile, so that the PDBs open on time.
func beforeDeadlines(o Observation, delay time.Duration) time.Duration {
	for _, b := range o.Budgets {
		if b.Closed() {
			delay = min(delay, max(b.ClosedUntil.Sub(o.Now), pollBusy))
		}
	}
	return delay
}

// pacedPool returns the pool whose PDB an action closes or opens, or "".
func pacedPool(a Action) string {
	switch a := a.(type) {
	case CloseBudget:
		return a.Pool
	case OpenBudget:
		return a.Pool
	default:
		return ""
	}
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
