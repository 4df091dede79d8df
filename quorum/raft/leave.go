package raft

import (
	"cmp"
	"slices"
	"time"
)

// Apart from losing its majority, a leader steps down for four reasons: a shutdown, a nearly full
// disk, a disk that is much slower than the others', or a committed voter set without it. Each starts
// a handoff. A leader whose disk fills up before it has written the first record of its epoch resigns
// at once.

// defaultShutdownTimeout applies to a Shutdown without a timeout.
const defaultShutdownTimeout = 5 * time.Second

// onReserve handles a change of free disk space. Below the reserve, a leader rejects appends and hands
// off to a voter that has space, and a follower drops fetched records and campaigns last. Both recover
// as soon as there is space again.
func (n *Node) onReserve(r Reserve) {
	was := n.belowReserve
	n.belowReserve, n.full = r.Below || r.Full, r.Full
	if was && !n.belowReserve {
		n.shortenElectionTimer()
	}
	if n.role == Leader {
		n.leader.handoffRetry = n.now
	}
	if n.full {
		n.stopCampaign()
	}
	if !n.belowReserve {
		n.fetch.notBefore = min(n.fetch.notBefore, n.now)
		return
	}
	q := &n.proposals
	q.held = slices.DeleteFunc(q.held, func(p proposal) bool {
		if p.control != nil {
			return false
		}
		q.heldBytes -= p.bytes
		n.answer(p.id, ProposeResult{Header: n.clientHeader(KafkaStorageError), BaseOffset: Unknown})
		return true
	})
}

// diskHandoffAt returns when the leader should hand off because its disk is nearly full or slow, or
// Never.
//
// The disk counts as slow if the other voters have already committed all records that the leader is
// still flushing. Otherwise no other voter is known to be faster. The handoff is then due once the
// flush has lasted both
//   - a fetch timeout, and
//   - slowFactor times as long as the other voters needed. This avoids handoffs when all disks are
//     slow.
func (l *leaderState) diskHandoffAt(n *Node) Instant {
	switch {
	// A handoff cannot start before the epoch's first record and the voter set are committed.
	case n.highWatermark == Unknown || n.voters.offset() >= n.highWatermark:
	case l.change != nil && !n.full: // finish the voter change first: the disk still has room for its record
	case n.belowReserve:
		return n.now
	case n.flushing && n.flushed < n.log.end && n.highWatermark == n.log.end:
		return n.flushBegan.Add(max(n.cfg.FetchTimeout, slowFactor*time.Duration(l.overtaken-n.flushBegan)))
	}
	return Never
}

// leaveForDisk starts a handoff if a voter is eligible. It cancels a voter change whose record does
// not fit on the disk.
func (n *Node) leaveForDisk() {
	l := n.leader
	l.handoffRetry = n.now.Add(n.cfg.FetchTimeout)
	target, why := l.bestTarget(n, nil)
	if why != "" {
		return
	}
	if l.change != nil {
		n.endChange(refuseForHandoff(target))
	}
	// Use a short timeout: by the next attempt the disk may have recovered, or another voter may be a
	// better target.
	n.beginHandoff(Handoff{CatchUpTimeout: n.cfg.FetchTimeout}, target)
}

// slowFactor is how many times longer than the other voters a leader must take to store the same
// records before it hands off.
const slowFactor = 3

// stopCampaign abandons a campaign on a full disk, since the winner must write a record to start its
// epoch. A candidate's vote for itself stays recorded.
func (n *Node) stopCampaign() {
	switch n.role {
	case Prospective:
		n.losePreVote(false)
	case Candidate:
		n.becomeUnattached(n.state.Epoch, None)
	case Unattached, Follower, Leader, Resigned:
	}
}

// onShutdown starts a graceful stop. Only a leader has work to do first.
func (n *Node) onShutdown(s Shutdown) {
	timeout := cmp.Or(max(s.Timeout, 0), defaultShutdownTimeout)
	if n.stopping() {
		n.shutdown = min(n.shutdown, n.now.Add(timeout))
		return
	}
	n.shutdown = n.now.Add(timeout)
	if n.role == Leader {
		n.leader.endLinger(n)
	}
	if t := &n.handoff; t.active() {
		t.deadline, t.maxPause = min(t.deadline, n.now.Add(timeout/2)), min(t.maxPause, timeout/2)
	}
}

func (n *Node) stopping() bool { return n.shutdown != Never }

// mustLeave reports whether the leader has to step down. A leader that is shutting down first commits
// its epoch's first record, since it may have been elected after the shutdown began, and finishes any
// voter change in progress.
func (n *Node) mustLeave() bool {
	switch {
	case n.removed():
		return true
	case n.role != Leader || n.alone():
		return false
	}
	unopened := n.full && n.log.end == n.leader.epochStart
	votersSettled := n.leader.change == nil && n.voters.offset() < n.highWatermark
	return unopened || (n.stopping() && votersSettled)
}

// leave starts a handoff, or resigns at once if no voter is eligible.
func (n *Node) leave() {
	limit := n.cfg.FetchTimeout
	if n.stopping() {
		limit = max(time.Duration(n.shutdown-n.now)/2, time.Millisecond)
	}
	target, why := n.pickTarget(Handoff{Target: NoReplica})
	if why == "" {
		n.beginHandoff(Handoff{CatchUpTimeout: limit, MaxPause: min(limit, defaultMaxPause)}, target)
		return
	}
	n.refuseHandoff(0, NoReplica, why)
	n.becomeResigned(n.leader.successors(n, nil))
}

// maybeStop decides whether a replica that is shutting down may exit. An observer or a follower exits
// at once. A former leader first answers its pending writes, measures how long its handoff has interrupted
// writes, and drains its observers unless a successor has committed. A voter that has stayed for an election also
// stays for the first commit of its winner. Every replica exits at the shutdown deadline.
func (n *Node) maybeStop() {
	if !n.stopping() || n.stopped {
		return
	}
	expired := n.now >= n.shutdown
	if !expired {
		switch {
		case n.role == Leader && !n.alone():
			return
		case n.electable() && !n.alone() && n.role != Follower:
			n.awaitsSuccessor = true
			return // there is no leader yet, and the election may need this replica's vote
		case n.awaitsSuccessor && n.role == Follower && !n.knowsCommitInEpoch():
			return // until the new leader has committed, it cannot serve the last records to the backup
		case len(n.proposals.held) > 0 || len(n.proposals.appended) > 0:
			return
		case n.handoff.status.Phase == HandoffResigned && n.handoff.status.From == n.cfg.Self.ID && n.role == Follower:
			return
		case n.role == Leader && len(n.leader.observersBehind(n)) > 0:
			n.becomeResigned(nil) // a sole voter
			return
		case n.led != nil && n.committed == n.led.highWatermark && len(n.led.behind) > 0:
			return
		}
	}
	if n.role == Leader && !n.alone() {
		n.becomeResigned(n.leader.successors(n, nil)) // out of time: at least notify the voters
		n.sendEnd()
	}
	n.proposals.failAll(n)
	n.stopped = true
	n.ready.Stopped = true
}

// knowsCommitInEpoch reports whether this replica has a committed record of the current epoch.
func (n *Node) knowsCommitInEpoch() bool {
	start, ok := n.log.startOf(n.state.Epoch)
	return ok && n.highWatermark > start
}
