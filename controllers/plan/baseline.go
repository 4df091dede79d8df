package plan

// This file records the Baseline, and derives the wanted number of voters from it.

// wantedVoters returns the wanted size of the voter set, or 0 before the Baseline is recorded. It is
// spec.voters.replicas, unless the quorum had another size when the Baseline was recorded and the spec
// has not been edited since.
func (o Observation) wantedVoters() int {
	f := o.Identity.Baseline
	switch {
	case f == nil:
		return 0
	case f.Spec == o.Want.Voters:
		return int(f.Set)
	}
	return int(o.Want.Voters)
}

// WantedVoters returns the wanted size of the voter set, or 0 if it is not known yet.
func WantedVoters(o Observation) int { return o.wantedVoters() }

// recordBaseline records the quorum's voter count and storage size as this operator first sees them,
// so that only later edits of the spec take effect. It updates that Baseline after such an edit.
func recordBaseline(o Observation) []Action {
	f := o.Identity.Baseline
	switch {
	case f == nil && gateLeader(o).Reason == "" && o.View.VotersCommitted:
		set := int32(len(o.View.Voters))
		first := Baseline{Spec: o.Memory.SpecVoters, Set: set + 1 - set%2, Size: o.Memory.SpecSize}
		return []Action{RecordBaseline{UID: o.Identity.UID, Baseline: first}}
	case f == nil:
		return nil
	}
	now := *f
	if f.Spec != o.Want.Voters {
		now.Spec, now.Set = o.Want.Voters, o.Want.Voters
	}
	if f.Size != o.Want.Size {
		now.Size = 0
	}
	if now == *f {
		return nil
	}
	return []Action{RecordBaseline{UID: o.Identity.UID, Baseline: now}}
}
