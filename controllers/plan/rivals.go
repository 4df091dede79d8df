package plan

import (
	"fmt"
	"slices"
)

// This file keeps a rolling update from giving a voter's only node to a member that waits for one.
// The scheduler places that member as soon as the voter's Pod is gone, and a required anti-affinity
// then keeps the voter away from its disk. Claim.Rivals lists such members.

// gateRivals requires that no member could take voter m's node during its restart. A voter that does
// not help to commit is exempt, because the restart may be its fix.
func gateRivals(o Observation, m member) Finding {
	if m.claim == nil || len(m.claim.Rivals) == 0 || !o.contributes(m) || Fault(o, m.id) != "" {
		return Finding{}
	}

	for _, rival := range members(o) {
		if slices.Contains(m.claim.Rivals, rival.id) && o.needsNode(rival) {
			return o.awaitNode(rival, m)
		}
	}
	return Finding{}
}

// needsNode reports whether the scheduler has yet to place the member's Pod, or is about to get one.
// A member that a quota rejects gets no Pod while a voter restarts: see voterFreesQuota.
func (o Observation) needsNode(m member) bool {
	if m.pod == nil {
		return m.missing(o) && !o.overQuota(m)
	}
	return m.pod.Node == ""
}

// awaitNode is the ordinary wait for the rival's Pod, so it also stalls when that one does.
func (o Observation) awaitNode(rival, voter member) Finding {
	if f := gateOneAtATime(o, []member{rival}); f.Cause() == Present {
		return f
	}

	f := settled(o, rival)
	if !rival.pod.unplaced() { // the scheduler may still find another node
		return f
	}

	remedy := "Add a node for Pod " + rival.pod.Name
	switch {
	case rival.observer:
		remedy += ", or lower observers.replicas"
	case o.joins(rival) && o.wantedVoters() > len(voterSet(o)):
		remedy += ", or lower voters.replicas"
	}

	_, why := o.notReadyCause(rival.pod)
	f.Message = fmt.Sprintf("voter %s is not restarted, because its disk is on node %s, and Pod %s could take that node and "+
		"keep the voter off it by a required anti-affinity. %s%s",
		voter.pod.Name, voter.claim.PinnedTo.Name, rival.pod.Name, remedy, parenthesis(why))
	return f
}

// isRival reports whether m could take the node of an outdated voter.
func (o Observation) isRival(m member) bool {
	return slices.ContainsFunc(o.Claims, func(c Claim) bool { return slices.Contains(c.Rivals, m.id) })
}
