package plan

import "slices"

// This file chooses which voters leave the voter set.

// voterToRemove chooses the voter that leaves. In order of preference: one that lost its disk, one
// that is broken, the one that is being exchanged, one that is still to be exchanged, one with a full
// disk, one that is caught up but does not confirm the leader, one on the node with the most voters,
// one in the zone with the most voters, and the one with the highest ID.
func voterToRemove(o Observation, all []member) member {
	crowd := func(of func(member) string) func(member) int {
		return func(m member) int {
			n := 0
			for _, other := range all {
				if where := of(m); where != "" && of(other) == where {
					n++
				}
			}
			return n
		}
	}
	exchanged := leaving(o)
	rank := func(m member) []int {
		useless := 0
		leaves := 0
		full := 0
		switch {
		case o.loss(m) != diskKept:
			useless = 2
		case o.broken(m):
			useless = 1
		}
		switch {
		case slices.ContainsFunc(exchanged, func(l member) bool { return l.id == m.id }):
			leaves = 3
		case m.claim != nil && m.claim.Deleting:
			// Remove this voter before a healthy one. Its disk is about to go, so gateRemoveVoter may let no other
			// voter leave while it stays.
			leaves = 2
		case o.Want.Migrate && o.mismatched(m):
			leaves = 1
		}
		// Check for a full disk separately. While nothing is appended, such a voter stays caught up, so the method
		// broken does not report it.
		if Fault(o, m.id) != "" {
			full = 1
		}
		// While a silent voter stays, gateRemoveVoter may let no other one leave.
		silent := 0
		if o.contributes(m) && !o.confirms(m) {
			silent = 1
		}
		node := crowd(func(m member) string {
			if m.pod == nil {
				return ""
			}
			return m.pod.Node
		})
		zone := crowd(o.zone)
		return []int{useless, leaves, full, silent, node(m), zone(m), int(m.id)}
	}
	return slices.MaxFunc(all, func(a, b member) int { return slices.Compare(rank(a), rank(b)) })
}

// broken reports whether the voter reports a storage error, or has not contributed for longer than
// memberTimeout.
func (o Observation) broken(m member) bool {
	if o.contributes(m) {
		return false
	}
	if reason, _ := o.fault(m.pod); reason != "" {
		return true
	}
	e := o.entry(m.id)
	switch {
	case e == nil:
		return false
	case e.CaughtUpAge != nil:
		return *e.CaughtUpAge > o.Want.MemberTimeout
	case m.pod == nil:
		return !m.missing(o) // a voter whose Pod is about to be created is not broken
	}
	return o.behindFor(m) > o.Want.MemberTimeout
}

// staying returns a predicate for the voters that remain after the given voter and all other surplus
// voters have left.
func staying(o Observation, first member) func(member) bool {
	like := func(a member) func(member) bool { return func(b member) bool { return a.id == b.id } }
	left := slices.DeleteFunc(slices.Clone(voterSet(o)), like(first))
	for len(left) > max(o.wantedVoters(), 1) {
		left = slices.DeleteFunc(left, like(voterToRemove(o, left)))
	}
	return func(m member) bool { return slices.ContainsFunc(left, like(m)) }
}
