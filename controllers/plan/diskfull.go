package plan

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// replaceDiskFullVoter replaces an outdated follower whose disk is below its reserve, while no majority of the voters can store
// anything. Nothing is committed then, and the gates of a roll would stay closed for ever: they wait for a leader that
// commits, and for members that hold what it has. Yet the new image, or a larger volume, may be what makes room.
//
// No append misses such a voter. The others still keep their leader, or elect one: those without room vote.
func replaceDiskFullVoter(o Observation) (Step, bool) {
	if o.Revision.Invalid != "" || !replaceable(o) || failing(o, member{id: noNodeID}) || !agreed(o) || gateOneAtATime(o, voterSet(o)).Reason != "" {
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
		switch {
		case !o.outdated(m.pod):
			if reason != "" || !o.caughtUp(m) {
				return Step{}, false // it has made no room there, or not yet
			}
		case m.pod.Running && reason != "" && m.id != o.View.Leader && gateClaim(o, m).Reason == "":
			next = &m
		}
	}
	if next == nil || able >= majority(o) || running-1 < majority(o) {
		return Step{}, false
	}
	return remove(o, *next, v1alpha1.ReasonReplacingBroken, fmt.Sprintf("replacing voter %d: no majority of voters has room on its disks, nor has this one", next.id), false)
}

// agreed: the voters have just been asked, and a majority names the same leader, or nobody names any.
func agreed(o Observation) bool {
	v := o.View
	return v != nil && o.Now.Sub(v.At) <= MaxViewAge && (v.Leader < 0 || int(v.ConfirmedBy) >= majority(o))
}
