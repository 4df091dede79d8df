package plan

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// replaceDiskFullVoter restarts an outdated follower whose disk is full, while no majority of voters
// can store records. The rollout gates would never open in that state, because they wait for a leader
// that commits and for followers that are caught up. But the new image or a larger volume may be what
// frees disk space.
//
// The restart is safe: the follower stores nothing anyway, and the other voters can keep or elect a
// leader, because a voter with a full disk still votes.
func replaceDiskFullVoter(o Observation) (Step, bool) {
	if !revisionUsable(o) || !agreed(o) || gateOneAtATime(o, voterSet(o)).Reason != "" {
		return Step{}, false
	}
	vs := voterSet(o)
	var next *member
	able, running := 0, 0
	for _, m := range vs {
		if m.pod == nil {
			return Step{}, false
		}
		reason, _ := o.fault(m.pod)
		if m.pod.Running {
			running++
		}
		if m.pod.Running && reason == "" {
			able++
		}
		runsWithFullDisk := m.pod.Running && reason != ""
		switch {
		case !o.outdated(m.pod):
			if reason != "" || !o.caughtUp(m) {
				return Step{}, false // the new revision has not helped this voter, or not yet
			}
		case runsWithFullDisk && m.id != o.View.Leader && gateClaim(o, m).Reason == "" && !m.stranded() && !o.keepsItsAddress(m):
			next = &m
		}
	}
	if next == nil || able >= majority(o) || running-1 < majority(o) {
		return Step{}, false
	}
	return remove(o, *next, v1alpha1.ReasonReplacingBroken,
		fmt.Sprintf("restarting voter %s: its disk is full, and no majority of the voters can append", o.podName(next.id)), false)
}

// revisionUsable reports whether the wanted revision is valid and stored, and has broken no member.
func revisionUsable(o Observation) bool {
	return o.Revision.Invalid == "" && revisionStored(o) && !revisionFailsElsewhere(o, member{id: noNodeID})
}

// agreed reports whether the members' status is recent, and shows either a leader that a majority
// confirms or no leader at all.
func agreed(o Observation) bool {
	v := o.View
	if v == nil || o.Now.Sub(v.At) > MaxViewAge {
		return false
	}
	return v.Leader < 0 || int(v.ConfirmedBy) >= majority(o)
}

// dataLimit reports that the leader rejects values, because the data has reached its limit.
func dataLimit(o Observation) (Step, bool) {
	if o.View.DataLimit == 0 {
		return Step{}, false
	}
	var claim string
	if leader := o.pod(o.View.Leader); leader != nil {
		claim = leader.Claim
	}
	return stall(v1alpha1.ReasonDataLimitReached, "the data has reached its limit of %d MiB, so the leader accepts only tombstones; "+
		"delete keys, or %s", o.View.DataLimit>>20, o.spaceAdvice(claim))
}
