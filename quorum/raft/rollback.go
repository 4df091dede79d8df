package raft

import "slices"

// A voter's disk may be rolled back to an older state, or lose flushed records. The voters that lack
// committed records can then be a majority. The leader detects and reports a follower's rollback. The
// follower learns which committed records it lacks, and votes only for logs that have them. No other
// member can detect a rollback of the leader's own disk. The former leader reports it itself, when it
// fetches records that it must once have written.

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
func (n *Node) checkRollback(p *progress, r FetchRequest, conn ConnID) bool {
	offset := r.Offset
	if offset >= p.maxAcked {
		p.maxAcked = offset
		return false
	}
	p.end = min(p.end, offset)
	if conn == p.lastConn {
		return false // the same process acknowledged the higher offset, so its disk was not rolled back
	}
	i := slices.IndexFunc(p.suspects, func(d suspectFetch) bool { return d.conn == conn && offset < d.maxAcked })
	if i < 0 {
		p.suspects = append(p.suspects[max(0, len(p.suspects)+1-maxSuspects):], suspectFetch{conn: conn, maxAcked: p.maxAcked})
		return true
	}
	if !r.Repaired {
		n.rollback = &WentBack{Voter: p.key, Acknowledged: p.suspects[i].maxAcked, End: offset}
	}
	p.suspects, p.maxAcked = nil, offset
	return false
}

// repaired reports whether the driver discarded a corrupt log before this process started. Only then does it
// store a missing position in an epoch that the replica has not entered. Such a replica has lost its records
// on purpose, which is not reported as a rollback.
func (n *Node) repaired() bool { return n.cfg.Log.Lacks.Epoch > n.cfg.State.Epoch }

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

// ownEpochs is what a replica knows about the epochs that it has led. detectOwnRollback uses it.
type ownEpochs struct {
	epoch Epoch // the last epoch that the replica has led, or an upper bound for it
	// If this replica was the leader before its restart, offset is the end of the records of that epoch that
	// it has had to fetch back from others, and bytes is their total size.
	offset int64
	bytes  int
	told   bool
}

// detectOwnRollback checks whether a fetched batch proves that this replica's disk was rolled back.
func (n *Node) detectOwnRollback(b Batch) {
	m, was := &n.ownEpochs, n.cfg.State
	wroteIt := was.Leader != None && was.Leader == n.cfg.Self.ID && b.Epoch == was.Epoch
	if wroteIt && b.BaseOffset >= m.offset {
		m.offset, m.bytes = b.LastOffset+1, m.bytes+b.Bytes
	}
	// A leader replicates up to maxGroup bytes before it flushes them, so a power failure can lose that
	// much. Having lost more than twice as much proves a rollback. So does a record of this replica's
	// election in an epoch that it does not remember leading.
	lostTooMuch := m.bytes > 2*maxGroup
	forgotElection := b.Epoch > m.epoch && n.opensOwnEpoch(b)
	rolledBack := lostTooMuch || forgotElection
	if rolledBack && !m.told && !n.repaired() {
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
	electsNode := ok && change.Leader == self.ID && slices.Contains(change.Granting, self.ID)
	sameDisk := entry.Key == self && !self.DirectoryID.IsZero()
	return electsNode && sameDisk
}

// learnCommitted records the leader's high watermark as a committed position, and whether this log
// lacks it. The position has the leader's epoch, because the record before a high watermark always
// does.
//
// A disk can only be rolled back while no process runs on it. So the first high watermark that a
// process receives covers everything that the disk may have lost, and only that one is persisted.
func (n *Node) learnCommitted(highWatermark int64, diverges bool) {
	committed := OffsetAndEpoch{Offset: highWatermark, Epoch: n.state.Epoch}
	n.missingCommitted = committed
	if highWatermark <= n.log.end && !diverges {
		n.missingCommitted = OffsetAndEpoch{}
	}
	first := !n.learnedCommitted && (n.isVoter() || !n.cfg.ObserverOnly)
	n.learnedCommitted = true
	// Also replace a persisted position that is beyond this leader's high watermark. Such a position was
	// only an upper bound, stored when a corrupt log was discarded, or it came from the leader of another
	// quorum.
	savedTooHigh := committed.Compare(n.savedMissing) < 0
	if (first && !n.reaches(n.missingCommitted)) || savedTooHigh {
		n.savedMissing = n.missingCommitted
		if n.flushed < n.log.end {
			n.savedMissing = committed // a power failure can still lose the records; clearMissing waits for the flush
		}
		n.ready.Lacks = new(n.savedMissing)
	}
}

// onLateFetch takes the high watermark from the response to a Fetch that has timed out. It may be the
// only response that this process gets from its leader.
func (n *Node) onLateFetch(r FetchResponse) {
	fromOwnLeader := r.succeeded() && r.Epoch == n.state.Epoch && r.Leader == n.state.Leader
	isNews := !n.learnedCommitted && r.HighWatermark > n.log.end
	if !fromOwnLeader || !isNews || !n.role.followerOrProspective() {
		return
	}
	n.learnCommitted(r.HighWatermark, r.Diverging != nil)
	if n.role == Prospective {
		n.losePreVote(false)
	}
}

// clearMissing tells the driver to clear the stored Ready.Lacks position, once the log has reached
// that position and is flushed.
func (n *Node) clearMissing() {
	if n.savedMissing.Offset > 0 && n.flushed == n.log.end && n.reaches(n.savedMissing) {
		// Forget it in memory too, as a restart would. A position that was stored because of corruption
		// may be uncommitted, so a leader may still truncate the log below it.
		if n.missingCommitted == n.savedMissing {
			n.missingCommitted = OffsetAndEpoch{}
		}
		n.savedMissing, n.ready.Lacks = OffsetAndEpoch{}, &OffsetAndEpoch{}
	}
}

// reaches reports whether the log is at least as up to date as position p, comparing first the epoch
// and then the offset.
func (n *Node) reaches(p OffsetAndEpoch) bool { return n.log.position().Compare(p) >= 0 }

// mayHaveVoted reports whether the replica is still in the epoch that it read from disk. A rollback
// may have erased a vote in that epoch, so this process grants no new vote in it. A candidate that
// needs the vote gets it in the next epoch.
func (n *Node) mayHaveVoted() bool { return n.state.Epoch == n.cfg.State.Epoch }
