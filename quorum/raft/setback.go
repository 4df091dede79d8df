package raft

// A voter's disk may be set back to an older state, or lose what it had flushed. Then those who lack committed records can be a
// majority. The leader sees that and says so. The voter learns what it lacks, and helps nobody to lead without it.

// doubt is a Fetch from below what its voter had acknowledged. The zero value is none.
type doubt struct {
	conn     ConnID
	promised int64 // what the voter had acknowledged when that Fetch was answered
}

// asksAgain compares a voter's Fetch with what the voter has acknowledged to this leader, and reports whether it must be
// answered without records. A Fetch from further back may only have been on its way for long. The next one on that connection
// is sent after our answer (doc.go, rule 6). If that one comes from further back too, the voter has lost records.
func (n *Node) asksAgain(p *progress, offset int64, conn ConnID) bool {
	if offset >= p.promised {
		p.promised = offset
		return false
	}
	p.end = min(p.end, offset)
	if conn == p.over {
		return false // the process that has acknowledged more is still there
	}
	if conn != p.doubt.conn || offset >= p.doubt.promised {
		p.doubt = doubt{conn: conn, promised: p.promised}
		return true
	}
	n.wentBack = &WentBack{Voter: p.key, Acknowledged: p.doubt.promised, End: offset}
	p.doubt, p.promised = doubt{}, offset
	return false
}

// hearCommitted takes in the leader's high watermark. The record before it is of the leader's epoch.
//
// A disk goes back between two processes. So the first high watermark that a process hears covers all that the disk may have
// lost, and only that one is written down.
func (n *Node) hearCommitted(highWatermark int64, diverges bool) {
	committed := OffsetAndEpoch{Offset: highWatermark, Epoch: n.state.Epoch}
	if n.lacks = committed; highWatermark <= n.log.end && !diverges {
		n.lacks = OffsetAndEpoch{}
	}
	first := !n.heardCommitted && (n.isVoter || !n.cfg.ObserverOnly)
	n.heardCommitted = true
	// If less is committed than was written down, that was the word of another quorum's leader.
	if first && !n.reaches(n.lacks) || committed.Compare(n.savedLacks) < 0 {
		n.savedLacks, n.ready.Lacks = n.lacks, new(n.lacks)
	}
}

// hearLate takes in the answer to a Fetch that was given up. It may be the only one that this process gets from its leader.
func (n *Node) hearLate(r FetchResponse) {
	ours := r.TopError == NoError && r.Error == NoError && r.Epoch == n.state.Epoch && r.Leader == n.state.Leader
	if !ours || n.heardCommitted || r.HighWatermark <= n.log.end || n.role != Follower && n.role != Prospective {
		return
	}
	if n.hearCommitted(r.HighWatermark, r.Diverging != nil); n.role == Prospective {
		n.losePreVote(false)
	}
}

// forgetLacks takes back what was written down, once those records are on disk.
func (n *Node) forgetLacks() {
	if n.savedLacks.Offset > 0 && n.flushed == n.log.end && n.reaches(n.savedLacks) {
		n.savedLacks, n.ready.Lacks = OffsetAndEpoch{}, &OffsetAndEpoch{}
	}
}

// reaches reports whether the log ends at that position or later, as votes compare them.
func (n *Node) reaches(p OffsetAndEpoch) bool { return n.log.position().Compare(p) >= 0 }
