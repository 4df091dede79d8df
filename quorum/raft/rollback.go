package raft

import "slices"

// A voter's disk may be rolled back to an older state, or lose flushed records. The voters that lack
// committed records can then be a majority. The leader detects and reports the rollback. The voter
// learns which committed records it lacks, and votes only for logs that have them. No other member can
// detect a rollback of the leader's disk, so that member reports it itself when it fetches records
// that it must have written.

// suspectFetch is a Fetch from an offset below what its voter had acknowledged.
type suspectFetch struct {
	conn     ConnID
	maxAcked int64 // the voter's largest acknowledged offset when that Fetch was served
}

// maxSuspects limits the suspect fetches kept for one voter. One is not enough: a voter may alternate
// between its connection to the leader and new connections to a bootstrap server that is also the
// leader.
const maxSuspects = 16

// checkRollback compares a voter's Fetch offset with what the voter has acknowledged before. It
// returns true if the leader must respond without records. A Fetch from a lower offset may just have
// been delayed in the network. But the next Fetch on that connection is sent after the response
// (doc.go, rule 6), so if its offset is also lower, the voter has lost records.
func (n *Node) checkRollback(p *progress, offset int64, conn ConnID) bool {
	if offset >= p.maxAcked {
		p.maxAcked = offset
		return false
	}
	p.end = min(p.end, offset)
	if conn == p.lastConn {
		return false // this is the connection, and so the process, that acknowledged the higher offset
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

// majorityHas reports whether the last Fetch of a majority of the voters was at or beyond offset.
func (l *leaderState) majorityHas(offset int64) bool {
	have := 0
	for i := range l.voters {
		if l.voters[i].end >= offset {
			have++
		}
	}
	return have >= l.set.Majority()
}

// ownEpochs is what a replica knows about the epochs that it has led.
type ownEpochs struct {
	epoch  Epoch // the last epoch that the replica has led, or an upper bound for it
	offset int64 // if the previous process was leader: how far this one has fetched records that the previous one wrote
	bytes  int   // the size of those records
	told   bool
}

// detectOwnRollback checks whether a fetched batch proves that this replica's disk was rolled back.
func (n *Node) detectOwnRollback(b Batch) {
	m, was := &n.ownEpochs, n.cfg.State
	if was.Leader != None && was.Leader == n.cfg.Self.ID && b.Epoch == was.Epoch && b.BaseOffset >= m.offset {
		m.offset, m.bytes = b.LastOffset+1, m.bytes+b.Bytes
	}
	// A leader replicates a batch group before flushing it, so a power failure can lose one group. Losing
	// more than two proves a rollback.
	if !m.told && (m.bytes > 2*maxGroup || b.Epoch > m.epoch && n.opensOwnEpoch(b)) {
		m.told, n.rollback = true, &WentBack{Voter: n.cfg.Self, Acknowledged: Unknown, End: n.cfg.Log.End}
	}
}

// opensOwnEpoch reports whether the batch just appended records the election of this replica, with
// this directory id. With static voters the log has only node ids, which could refer to another disk.
func (n *Node) opensOwnEpoch(b Batch) bool {
	if len(b.Control) == 0 || n.voters.offset() < 0 {
		return false
	}
	self := n.cfg.Self
	change, ok := b.Control[0].(LeaderChange)
	entry, _ := n.voters.current().ByID(self.ID)
	return ok && change.Leader == self.ID && slices.Contains(change.Granting, self.ID) && entry.Key == self && !self.DirectoryID.IsZero()
}

// learnCommitted records the leader's high watermark. The record before it is of the leader's epoch.
//
// A disk can only be rolled back while no process runs on it. So the first high watermark that a
// process receives covers everything that the disk may have lost, and only that one is persisted.
func (n *Node) learnCommitted(highWatermark int64, diverges bool) {
	committed := OffsetAndEpoch{Offset: highWatermark, Epoch: n.state.Epoch}
	if n.missingCommitted = committed; highWatermark <= n.log.end && !diverges {
		n.missingCommitted = OffsetAndEpoch{}
	}
	first := !n.learnedCommitted && (n.isVoter() || !n.cfg.ObserverOnly)
	n.learnedCommitted = true
	// A persisted position beyond this leader's high watermark is replaced. It was an upper bound for a corrupt
	// log, or came from the leader of another quorum.
	if first && !n.reaches(n.missingCommitted) || committed.Compare(n.savedMissing) < 0 {
		if n.savedMissing = n.missingCommitted; n.flushed < n.log.end {
			n.savedMissing = committed // a power failure can still lose the records; clearMissing waits for the flush
		}
		n.ready.Lacks = new(n.savedMissing)
	}
}

// onLateFetch handles the response to a Fetch that has timed out. It may be the only response that
// this process gets from its leader.
func (n *Node) onLateFetch(r FetchResponse) {
	ours := r.TopError == NoError && r.Error == NoError && r.Epoch == n.state.Epoch && r.Leader == n.state.Leader
	if !ours || n.learnedCommitted || r.HighWatermark <= n.log.end || n.role != Follower && n.role != Prospective {
		return
	}
	if n.learnCommitted(r.HighWatermark, r.Diverging != nil); n.role == Prospective {
		n.losePreVote(false)
	}
}

// clearMissing removes the persisted position once the missing records are on disk.
func (n *Node) clearMissing() {
	if n.savedMissing.Offset > 0 && n.flushed == n.log.end && n.reaches(n.savedMissing) {
		n.savedMissing, n.ready.Lacks = OffsetAndEpoch{}, &OffsetAndEpoch{}
	}
}

// reaches reports whether the log ends at or after p, in the order that votes use.
func (n *Node) reaches(p OffsetAndEpoch) bool { return n.log.position().Compare(p) >= 0 }

// mayHaveVoted reports whether the replica is still in the epoch that it read from disk. A rollback
// may have erased a vote in that epoch, so this process grants no new vote in it. A candidate that
// needs the vote gets it in the next epoch.
func (n *Node) mayHaveVoted() bool { return n.state.Epoch == n.cfg.State.Epoch }
