package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// LeaderConfirmed reports whether a majority confirms the leader, so that its view of the voter set
// can be trusted.
func LeaderConfirmed(o Observation) bool { return o.Identity != nil && gateLeader(o).Reason == "" }

// hasDisk reports whether the disk recorded in the voter set exists and survives the deletion of its
// Pod.
func (o Observation) hasDisk(m member) bool {
	return m.claim != nil && !m.claim.Deleting && !o.emptied(m.id)
}

// FaultTolerance returns how many voters may fail without stopping appends. The result "why" is set
// unless the quorum is known to survive the loss of any single voter, node or zone.
func FaultTolerance(o Observation) (tolerates int, why Finding) {
	if !LeaderConfirmed(o) {
		return 0, Finding{
			Reason: v1alpha1.ReasonNoLeader, Unknown: true, NormalAtStart: true,
			Message: "unknown while no majority of the voters confirms a leader",
		}
	}
	voters, need := voterSet(o), majority(o)
	var up []member
	var down []string
	for _, m := range voters {
		if o.contributes(m) {
			up = append(up, m)
		} else {
			down = append(down, o.podName(m.id))
		}
	}
	tolerates = max(len(up)-need, 0)
	switch {
	case len(voters) == 1:
		return 0, Finding{Reason: v1alpha1.ReasonSingleVoter, Message: "the quorum has one voter: appends stop whenever it is down"}
	case tolerates == 0 && len(down) > 0:
		return 0, Finding{
			Reason: v1alpha1.ReasonVoterNotContributing, NormalAtStart: true,
			Message: fmt.Sprintf("%d of %d voters are caught up, and %d are needed: appends stop if another one fails; not caught up: %s",
				len(up), len(voters), need, list(down)),
		}
	case tolerates == 0:
		return 0, Finding{Reason: v1alpha1.ReasonEvenSize, Message: fmt.Sprintf("%d voters tolerate no failure; use %d", len(voters), len(voters)+1)}
	}
	if c := crowdAmong(o, up); c != nil {
		var pods []string
		for _, m := range c.voters {
			pods = append(pods, o.podName(m.id))
		}
		message := fmt.Sprintf("%s %s runs voters %s: appends stop if it fails", c.kind, c.name, list(pods))
		if advice := SpreadAdvice(o); advice != "" {
			message += ". " + advice
		}
		return tolerates, Finding{Reason: c.reason, Message: message}
	}
	if slices.ContainsFunc(up, func(m member) bool { return m.pod.ZoneUnknown && o.zone(m) == "" }) {
		return tolerates, Finding{Reason: v1alpha1.ReasonZonesUnknown, Unknown: true, Message: "any one voter or node may fail, but the voters' zones " +
			"are unknown because the operator cannot read their Nodes: allow it to list Nodes"}
	}
	return tolerates, Finding{}
}

// zone returns the zone of a member's Pod, or else the one that the member reports, or "".
func (o Observation) zone(m member) string {
	if m.pod != nil && m.pod.Zone != "" {
		return m.pod.Zone
	}
	p, _, _ := o.progress(m.id)
	return p.Zone
}

// crowded returns the node or zone with the most voters, breaking ties by name. It ignores voters
// whose location is "".
func crowded(voters []member, of func(member) string) (name string, most []member) {
	by := map[string][]member{}
	for _, m := range voters {
		if where := of(m); where != "" {
			by[where] = append(by[where], m)
		}
	}
	for where, there := range by {
		if c := cmp.Compare(len(there), len(most)); c > 0 || (c == 0 && where < name) {
			name, most = where, there
		}
	}
	return name, most
}
