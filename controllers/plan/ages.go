package plan

import "time"

// This file measures how long a member has had a problem. A timeout must not count time from before its cause began. In
// particular, a Pod's age is no substitute for an unknown duration, because most Pods are older than any timeout.

// unready returns how long a Pod has not been ready.
func (o Observation) unready(p *Pod) time.Duration {
	switch {
	case p.Ready:
		return 0
	case p.UnreadySince.IsZero(): // it has never been ready
		return o.Now.Sub(p.Created)
	}
	return o.Now.Sub(p.UnreadySince)
}

// unreadyUnderLeader is like unready, but does not count an outage that has ended. No member is ready without a leader, and a
// running one needs a moment to find the new leader.
func (o Observation) unreadyUnderLeader(p *Pod) time.Duration {
	if !p.mayServe() || !LeaderConfirmed(o) {
		return o.unready(p)
	}
	served := o.sinceElection()
	for _, m := range voterSet(o) { // an ordinary election makes no Pod unready
		if m.pod.mayServe() && m.pod.Ready {
			served = max(served, o.Now.Sub(m.pod.ReadySince))
		}
	}
	return min(o.unready(p), served)
}

// behindFor returns how long a member with a Pod has not been caught up, at least. A new leader knows nothing about a member
// that it has not heard from.
func (o Observation) behindFor(m member) time.Duration {
	progress, _, _ := o.progress(m.id)
	switch {
	case progress.CaughtUpAge != nil:
		return *progress.CaughtUpAge
	case m.pod.Ready:
		return min(o.sinceElection(), o.uptime(m.pod))
	}
	return o.unreadyUnderLeader(m.pod)
}

// sinceElection returns how long the operator has known the latest leader's epoch.
func (o Observation) sinceElection() time.Duration {
	isNew := o.View != nil && o.View.Leader >= 0 && o.View.Epoch != o.Memory.Epoch
	if isNew || o.Memory.LastLeaderChange.IsZero() {
		return 0
	}
	return o.Now.Sub(o.Memory.LastLeaderChange)
}

// NodeGoneSince returns when the operator first saw that the node of a PVC's volume no longer exists, or zero. Kubernetes
// keeps no trace of a deleted Node, and the member's Pod may have been unschedulable long before, for example since a drain.
func NodeGoneSince(o Observation, claim string) time.Time {
	c, since := o.claim(claim), o.Memory.NodeGoneSince[claim]
	switch {
	case c == nil || (!c.PinnedTo.Gone && !c.PinnedTo.Unknown):
		return time.Time{}
	case c.PinnedTo.Gone && since.IsZero():
		return o.Now
	}
	return since
}
