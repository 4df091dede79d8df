package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file restarts the members without a vote in a rolling update, up to observers.maxUnavailable of them at once. Each step
// still stops only one.

// replaceObserver restarts the next observer. One that is not ready goes first, because the PDB may
// allow no other eviction while it is down.
func replaceObserver(o Observation, observers []member) (Step, bool) {
	m := observers[max(slices.IndexFunc(observers, func(m member) bool { return !m.pod.Ready }), 0)]
	// Do not wait for non-voters that are down for a reason other than the wanted revision.
	others := slices.DeleteFunc(members(o), func(m member) bool {
		joinerWithoutPod := o.joins(m) && m.pod == nil
		withoutVote := m.observer || o.joins(m)
		return joinerWithoutPod || (withoutVote && o.downAnyway(m))
	})
	if m.observer && waveHasRoom(o, others) {
		others = slices.DeleteFunc(others, func(m member) bool { return m.observer && !o.failsToReturn(m) })
	}
	if r := cmp.Or(gateOneAtATime(o, others), gatePrevious(o, others, m), gateClaim(o, m), revisionSuspect(o, m)); r.Reason != "" {
		return refused(r)
	}
	// If the PDB allows no eviction because other members are down, delete the Pod instead. That is safe, because a drain cannot
	// evict one either.
	spent := observersBudgetSpent(o)
	if !m.observer { // it has yet to join the voter set, and the voters' PDB covers it
		spent = slices.ContainsFunc(voterSet(o), func(voter member) bool { return voter.pod == nil || !voter.pod.Ready })
	}
	return remove(o, m, v1alpha1.ReasonReplacing, fmt.Sprintf("replacing observer %s", o.podName(m.id)), m.pod.Ready && !spent)
}

// waveHasRoom reports whether one more of these members may restart although observers among them have not settled yet. The canary
// must have settled first.
func waveHasRoom(o Observation, among []member) bool {
	restarting, canarySettled := int32(0), false
	for _, m := range among {
		switch {
		case !m.observer:
		case !m.pod.existsNotTerminating():
			restarting++
		case o.outdated(m.pod):
		case settled(o, m).Reason != "":
			restarting++
		default:
			canarySettled = true
		}
	}
	return canarySettled && restarting < o.Want.MaxUnavailable
}

// failsToReturn reports whether a restarted observer shows a problem, or takes so long that it may have one.
func (o Observation) failsToReturn(m member) bool {
	p := m.pod
	if p == nil {
		return slices.Contains(o.Memory.WithoutPod, m.id) // the last reconcile could not create it
	}
	if p.Terminating {
		return false
	}
	return p.Problem != "" || p.ended() || Fault(o, m.id) != "" || max(o.unready(p), o.behindFor(m)) > problemGrace
}

// inWave reports whether m is an observer that is not running only because it restarts beside others.
func (o Observation) inWave(m member) bool {
	restarts := m.observer && (o.starting(m.pod) || m.pod.Terminating)
	return o.Want.MaxUnavailable > 1 && restarts && slices.ContainsFunc(observerMembers(o), func(canary member) bool {
		return canary.pod.keepsRunning() && !o.outdated(canary.pod)
	})
}

// observersBudgetSpent reports whether no more observers are ready than their PDB ordinarily requires.
func observersBudgetSpent(o Observation) bool {
	ready := int32(0)
	for _, p := range o.Pods {
		if p.NodeID >= v1alpha1.FirstObserverID && p.Ready && !p.Terminating {
			ready++
		}
	}
	return ready <= o.Want.Observers-o.Want.MaxUnavailable
}
