package plan

import (
	"slices"
	"time"
)

// This file gives the model the condition Stalled, and members that only the operator cannot reach.

// modelStatus is what the last reconcile has reported, and for which spec.
type modelStatus struct {
	Finding
	waitingSince time.Time
	want         Want
	revision     string
}

func (m *model) report(o Observation, s Step, out Outcome) {
	sameSpec := m.status.want == m.want && m.status.revision == m.revision
	if sameSpec {
		out.WaitingSince = m.status.waitingSince
	}
	if sameSpec && m.status.Stalled {
		out.Earlier = m.status.Finding
	}

	m.status = modelStatus{Finding: m.conclude(o, s, out), waitingSince: WaitingSince(o, s, out), want: m.want, revision: m.revision}
	if m.status.Message != s.Message {
		m.checkAdvice(m.status.Message)
	}
}

// hideMuted removes the responses of the muted members from an observation.
func (m *model) hideMuted(o *Observation) {
	if m.muted == nil || o.View == nil {
		return
	}

	o.Survivors = slices.DeleteFunc(o.Survivors, func(s Survivor) bool { return m.muted(s.NodeID) })
	v := o.View
	var followers []int32
	for _, p := range v.Voters {
		switch {
		case slices.Contains(v.Unconfirmed, p.NodeID):
		case m.muted(p.NodeID):
			v.ConfirmedBy--
			v.Unconfirmed = append(v.Unconfirmed, p.NodeID)
		default:
			followers = append(followers, p.NodeID)
		}
	}

	switch {
	case !m.muted(v.Leader):
	case len(followers) == 0:
		o.View = nil
	default:
		o.View = &View{Leader: -1, Epoch: v.Epoch, At: v.At, HighWatermark: -1, LogEnd: -1}
		o.View.Unreachable = &FollowedLeader{NodeID: v.Leader, Epoch: v.Epoch, Followers: followers}
		for _, p := range v.Voters {
			o.View.Voters = append(o.View.Voters, Progress{NodeID: p.NodeID, DirectoryID: p.DirectoryID, LogEnd: -1})
		}
	}
}
