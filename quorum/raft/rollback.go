package raft

import "slices"

// A voter's disk may be set back to an older state, or lose what it had flushed. Then those who lack committed records can be a
// majority. The leader sees that and says so. The voter learns what it lacks, and helps nobody to lead without it. The disk of a
// leader has nobody to watch it: that member says so itself, once it fetches what it must have had.

// suspectFetch is a Fetch from below what its voter had acknowledged.
type suspectFetch struct {
	conn     ConnID
	maxAcked int64 // what the voter had acknowledged when that Fetch was answered
}

// maxSuspects bounds the connections of a voter that are doubted at once. One is too few: a voter may take turns between its
// connection to the leader and new ones to a bootstrap server, which is the leader, too.
const maxSuspects = 16

// checkRollback compares a voter's Fetch with what the voter has acknowledged to this leader, and reports whether it must be
// answered without records. A Fetch from further back may only have been on its way for long. The next one on that connection
// is sent after our answer (doc.go, rule 6). If that one comes from further back too, the voter has lost records.
func (n *Node) checkRollback(p *progress, offset int64, conn ConnID) bool {
	if offset >= p.maxAcked {
		p.maxAcked = offset
		return false
	}
	p.end = min(p.end, offset)
	if conn == p.lastConn {
		return false // the process that has acknowledged more is still there
	}
	i := slices.IndexFunc(p.suspects, func(d suspectFetch) bool { return d.conn == conn && offset < d.maxAcked })
	if i < 0 {
		p.suspects = append(p.suspects[max(0, len(p.suspects)+1-maxSuspects):], suspectFetch{conn: conn, maxAcked: p.maxAcked})
		return true
	}
	n.rollback = &WentBack{Voter: p.key, Acknowledged: p.suspects[i].maxAcked, End: offset}
	p.suspects, p.maxAcked = nil, offset
	return false
}

// majorityHas reports whether a majority of the voters has last fetched from that offset, or from beyond it.
func (l *leaderState) majorityHas(offset int64) bool {
	have := 0
	for i := range l.voters {
		if l.voters[i].end >= offset {
			have++
		}
	}
	return have >= l.set.Majority()
}

// ownEpochs is what a replica knows of its own offices.
type ownEpochs struct {
	epoch  Epoch // it has led no later one
	offset int64 // if it led when its last process ended: how far it has fetched what it wrote then
	bytes  int   // … and how much that is
	told   bool
}

// detectOwnRollback looks whether a fetched batch proves that our own disk has gone back.
func (n *Node) detectOwnRollback(b Batch) {
	m, was := &n.ownEpochs, n.cfg.State
	if was.Leader != None && was.Leader == n.cfg.Self.ID && b.Epoch == was.Epoch && b.BaseOffset >= m.offset {
		m.offset, m.bytes = b.LastOffset+1, m.bytes+b.Bytes
	}
	// A leader sends a group before it has flushed it, so a power cut may cost it one. Twice that leaves no doubt.
	if !m.told && (m.bytes > 2*maxGroup || b.Epoch > m.epoch && n.opensOwnEpoch(b)) {
		m.told, n.rollback = true, &WentBack{Voter: n.cfg.Self, Acknowledged: Unknown, End: n.cfg.Log.End}
	}
}

// opensOwnEpoch reports whether the batch that was just appended says that this very directory was elected. Of static voters the
// log has only node ids, which may mean another disk.
func (n *Node) opensOwnEpoch(b Batch) bool {
	if len(b.Control) == 0 || n.voters.offset() < 0 {
		return false
	}
	self := n.cfg.Self
	change, ok := b.Control[0].(LeaderChange)
	entry, _ := n.voters.current().ByID(self.ID)
	return ok && change.Leader == self.ID && slices.Contains(change.Granting, self.ID) && entry.Key == self && !self.DirectoryID.IsZero()
}

// learnCommitted takes in the leader's high watermark. The record before it is of the leader's epoch.
//
// A disk goes back between two processes. So the first high watermark that a process hears covers all that the disk may have
// lost, and only that one is written down.
func (n *Node) learnCommitted(highWatermark int64, diverges bool) {
	committed := OffsetAndEpoch{Offset: highWatermark, Epoch: n.state.Epoch}
	if n.missingCommitted = committed; highWatermark <= n.log.end && !diverges {
		n.missingCommitted = OffsetAndEpoch{}
	}
	first := !n.learnedCommitted && (n.isVoter || !n.cfg.ObserverOnly)
	n.learnedCommitted = true
	// If less is committed than was written down, that was the word of another quorum's leader.
	if first && !n.reaches(n.missingCommitted) || committed.Compare(n.savedMissing) < 0 {
		n.savedMissing, n.ready.Lacks = n.missingCommitted, new(n.missingCommitted)
	}
}

// onLateFetch takes in the answer to a Fetch that was given up. It may be the only one that this process gets from its leader.
func (n *Node) onLateFetch(r FetchResponse) {
	ours := r.TopError == NoError && r.Error == NoError && r.Epoch == n.state.Epoch && r.Leader == n.state.Leader
	if !ours || n.learnedCommitted || r.HighWatermark <= n.log.end || n.role != Follower && n.role != Prospective {
		return
	}
	if n.learnCommitted(r.HighWatermark, r.Diverging != nil); n.role == Prospective {
		n.losePreVote(false)
	}
}

// clearMissing takes back what was written down, once those records are on disk.
func (n *Node) clearMissing() {
	if n.savedMissing.Offset > 0 && n.flushed == n.log.end && n.reaches(n.savedMissing) {
		n.savedMissing, n.ready.Lacks = OffsetAndEpoch{}, &OffsetAndEpoch{}
	}
}

// reaches reports whether the log ends at that position or later, as votes compare them.
func (n *Node) reaches(p OffsetAndEpoch) bool { return n.log.position().Compare(p) >= 0 }

// mayHaveVoted reports whether the replica is still in the epoch that it found on its disk. That disk may have gone back to before
// a vote in it. So this process gives none there; a candidate that needs it gets it in the next epoch.
func (n *Node) mayHaveVoted() bool { return n.state.Epoch == n.cfg.State.Epoch }
