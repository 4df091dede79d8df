package plan

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// This file records which revisions may have failed, so that an outage does not spread them. It records health and not failure,
// because the status can be lost, and a missing record must mean a refusal. See ADR 53.

// failsAfter is how long a member may run unready or behind under a leader before that counts against its revision.
const failsAfter = time.Minute

// mayHaveFailed reports whether a member has had the wanted revision under a leader, and that is not known to have gone well.
func mayHaveFailed(o Observation) bool {
	healthy := healthyRevisions(o)
	return slices.ContainsFunc(triedRevisions(o), func(name string) bool { return o.wantedForVoters(name) && !slices.Contains(healthy, name) })
}

// triedRevisions returns the stored revisions that a member may have had while there was a leader, sorted.
func triedRevisions(o Observation) []string {
	tried := o.stillStored(o.Memory.TriedRevisions)
	if recentlyLed(o) {
		for _, p := range o.Pods {
			tried = append(tried, p.Revision)
		}
	}
	slices.Sort(tried)
	return slices.Compact(tried)
}

// healthyRevisions returns the revisions that the operator has watched from their first Pod without a failure, sorted. A revision
// enters only before it has been tried, so nothing clears a failure.
func healthyRevisions(o Observation) []string {
	healthy, wanted := o.stillStored(o.Memory.HealthyRevisions), o.Revision.Name
	hasPod := slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.Revision == wanted })
	if !hasPod && !slices.Contains(o.Memory.TriedRevisions, wanted) {
		healthy = append(healthy, wanted)
	}
	if recentlyLed(o) {
		for i := range o.Pods {
			if p := &o.Pods[i]; p.hasCrashed() || o.unwellUnderLeader(p) >= failsAfter {
				healthy = slices.DeleteFunc(healthy, func(name string) bool { return name == p.Revision })
			}
		}
	}
	slices.Sort(healthy)
	return slices.Compact(healthy)
}

// stillStored returns a copy without the revisions that have been deleted.
func (o Observation) stillStored(revisions []string) []string {
	return slices.DeleteFunc(slices.Clone(revisions), func(name string) bool {
		return name != o.Revision.Name && !slices.ContainsFunc(o.Revisions, func(r OldRevision) bool { return r.Name == name })
	})
}

// recentlyLed reports whether there may have been a leader since the last reconcile. That includes the first sight of an
// outage, which a revision may have caused, or the operator may have missed.
func recentlyLed(o Observation) bool { return o.Memory.Leaderless.Since.IsZero() || leaderEvident(o) }

// hasCrashed reports whether the member has exited by itself, or another of its containers keeps exiting.
func (p *Pod) hasCrashed() bool {
	exited := !p.Running && !p.Terminating && !p.Rejected && (p.Phase == corev1.PodRunning || p.Phase == corev1.PodFailed)
	return exited || p.Restarts > 0 || p.Problem == "CrashLoopBackOff"
}

// unwellUnderLeader returns how long a member has run unready or behind while there was a leader.
func (o Observation) unwellUnderLeader(p *Pod) time.Duration {
	if !p.mayServe() {
		return 0
	}
	if LeaderConfirmed(o) {
		return min(o.uptime(p), max(o.unreadyUnderLeader(p), o.behindFor(member{id: p.NodeID, pod: p})))
	}
	// Only the voters' readiness shows since when, or until when, there has been a leader.
	unready, underLeader := min(o.uptime(p), o.unready(p)), time.Duration(0)
	for _, m := range voterSet(o) {
		switch {
		case m.pod == nil:
		case m.pod.Ready:
			underLeader = max(underLeader, min(unready, o.Now.Sub(m.pod.ReadySince)))
		case o.Memory.Leaderless.Since.IsZero():
			underLeader = max(underLeader, unready-o.unready(m.pod))
		}
	}
	return underLeader
}
