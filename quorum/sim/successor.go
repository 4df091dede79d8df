package sim

import "github.com/kraft-operator/kraft-operator/quorum/raft"

// This file checks one invariant:
//
//	SuccessorKeepsRunning  a leader names a successor that it knows to be stopping only if it must step
//	                       down, and no other voter is eligible

// voterReport is what a leader has learned from a voter's last Fetch.
type voterReport struct {
	// certain is false if the leader may have ignored that Fetch, as it does if the logs do not match.
	certain      bool
	stopping     bool
	belowReserve bool
	at           raft.Instant
	maxOffset    int64
	wasTarget    bool // of a handoff in this epoch, so the leader may have found it unreachable
}

// reportOf returns the leader's entry for a node.
func (s *seen) reportOf(id raft.NodeID) *voterReport {
	if s.reports[id] == nil {
		s.reports[id] = &voterReport{}
	}
	return s.reports[id]
}

// recordReport is called before the leader m gets a Fetch.
func (o *oracle) recordReport(m *member, f raft.FetchRequest) {
	s := &m.seen
	if f.Epoch != s.epoch {
		return
	}

	r := s.reportOf(f.Replica.ID)
	logsMatch := f.LastFetchedEpoch == s.epoch && f.Offset > m.replica.Status().LogStart && f.Offset >= r.maxOffset
	mayResignFirst := m.now() > m.replica.Deadline() // after a pause, check-quorum runs before the request
	r.certain = logsMatch && !mayResignFirst && has(o.w.votersOf(m), f.Replica)
	r.stopping = f.Stopping
	r.belowReserve = f.BelowReserve
	r.at = m.now()
	r.maxOffset = max(r.maxOffset, f.Offset)
}

// checkSuccessor checks the first successor in the first EndQuorumEpoch request of an epoch.
func (o *oracle) checkSuccessor(m *member, epoch raft.Epoch, successor raft.NodeID) {
	if r := m.seen.reports[successor]; r == nil || !r.certain || !r.stopping {
		return
	}
	o.w.saw(stoppingSuccessor)

	h := m.replica.Status().Handoff
	handsOff := h.Phase == raft.HandoffResigned && h.FromEpoch == epoch
	if handsOff && !m.stopping && m.seen.voter {
		o.w.violate("SuccessorKeepsRunning", "node %d could lead on, but hands off to node %d, which is stopping", m.id, successor)
	}

	for _, v := range o.w.votersOf(m) {
		r := m.seen.reportOf(v.Key.ID)
		fetches := r.certain && m.now() < r.at.Add(o.w.plan.fetchTimeout)
		if fetches && !r.stopping && !r.belowReserve && !r.wasTarget && v.Key.ID != m.id {
			o.w.violate("SuccessorKeepsRunning", "node %d names node %d, which is stopping, although node %d is eligible",
				m.id, successor, v.Key.ID)
		}
	}
}
