package raft

import "slices"

// followerState is the state of following one leader.
type followerState struct {
	keepAliveAt Instant // when to send a keep-alive Fetch if a flush is still running
	// hasFetched means that the leader has served a Fetch, so pre-votes are rejected (KIP-996). Any sign that the leader is
	// gone clears it.
	hasFetched bool
	update     Instant // when the next request about the voter set may be sent
	updated    bool    // the leader needs no UpdateRaftVoter from this replica, or supports none
}

// fetchState paces fetching from the leader and the bootstrap servers. At most one Fetch is in flight in total. Every change
// of role or epoch resets it.
type fetchState struct {
	to          NodeID
	correlation Correlation // identifies the Fetch in flight; 0 if there is none
	misses      int         // consecutive fetches that failed or were rejected
	notBefore   Instant
	searchUntil Instant // after a Fetch to the leader times out, bootstrap servers are preferred until then
	stalled     bool    // an observer must flush before it may append the next batch (see maxGroup)
	hurried     Instant // until then an observer counts as catching up, and does not delay its flushes
	probe       bool    // the next Fetch asks for the leader's newest snapshot
	probing     bool    // the Fetch in flight asks for the leader's newest snapshot
}

// sendFetch sends the next Fetch as soon as possible. A Fetch offset is an acknowledgement, so the log
// must be durable up to it, unless this replica can never be a voter.
//
// A flush may take longer than the fetch timeout or the leader's check-quorum timeout. So during a
// flush the follower periodically sends a keep-alive Fetch from the end of its flushed records, which
// acknowledges nothing new.
func (n *Node) sendFetch() {
	f := &n.fetch
	if f.correlation != 0 {
		c := n.conn(f.to)
		if c.correlation == f.correlation && n.now < c.timeout {
			n.wake(c.timeout)
			return
		}
		n.missed(c)
		c.abandon()
		f.correlation = 0
		n.backOff(c)
		n.fetchMissed(f.misses > 0)
		n.fetchTimedOut(c)
	}
	if n.sendMembership() {
		return
	}
	// The offset of a Fetch confirms the records before it, so a replica that may count for a commit flushes them first.
	waitsForFlush := !n.cfg.ObserverOnly || n.isVoter() || f.stalled
	keepAlive := n.flushed < n.log.end && n.download == nil && waitsForFlush
	switch {
	case keepAlive && n.role != Follower:
		return // wait for Flushed
	case keepAlive && n.now < n.follower.keepAliveAt:
		n.wake(n.follower.keepAliveAt)
		return
	case !keepAlive:
		f.stalled = false
	}
	if n.now < f.notBefore {
		n.wake(f.notBefore)
		return
	}
	c, e, ok := n.fetchTarget()
	if !ok {
		return
	}
	f.to = c.id
	f.probing = f.probe && !keepAlive
	f.probe = f.probe && keepAlive
	n.transmit(c, e, n.nextFetch(keepAlive))
	f.correlation = c.correlation
}

// fetchTimedOut starts asking the bootstrap servers for the leader after the Fetch on c has timed out.
func (n *Node) fetchTimedOut(c *conn) {
	if c.id == n.state.Leader {
		n.fetch.searchUntil = n.now.Add(n.cfg.ElectionTimeout)
	}
	n.probeBootstrap()
}

// fetchMissed counts a Fetch that failed or was rejected. If wait is set, it delays the next Fetch,
// for longer after each miss. After the first failure at the leader, wait is false, so that a
// bootstrap server is tried at once.
func (n *Node) fetchMissed(wait bool) {
	f := &n.fetch
	f.misses++
	if wait {
		f.notBefore = n.now.Add(n.cfg.backoff(f.misses))
	}
}

// leaderHeard makes a follower fetch from its leader again after a BeginQuorumEpoch. That request
// shows that the leader is alive and receives no fetches from this follower. A Fetch in flight to a
// bootstrap server is abandoned: that server may be down, and the leader could lose its majority
// before the request times out. The follower stays with the bootstrap servers if all of the leader's
// addresses keep failing.
func (n *Node) leaderHeard() {
	f := &n.fetch
	if n.hasBootstrapServers() && n.addrs.Lost(n.state.Leader.peer()) {
		return
	}
	f.misses, n.conn(n.state.Leader).notBefore = 0, n.now
	if f.correlation != 0 && f.to != n.state.Leader {
		c := n.conn(f.to)
		c.abandon()
		f.correlation = 0
	}
}

func (n *Node) onFetchFailure(c *conn, failure Failure) {
	again := n.fetch.misses > 0
	n.fetch.correlation = 0
	gone := failure == Refused && n.role == Follower && c.id == n.state.Leader &&
		(!n.hasAlternative(c) || n.addrs.EverResponded(c.id.peer(), c.to.addr()))
	if !gone && n.retriesElsewhere(c, failure) {
		return // a refusal at an address that never worked does not show that the leader has exited
	}
	if n.now >= c.sent.Add(n.cfg.RequestTimeout/2) { // this failure was nearly as slow as a timeout
		n.fetchTimedOut(c)
	} else {
		n.probeFailed()
	}
	n.fetchMissed(again)
	if gone {
		n.onLeaderExited()
	}
}

// onConnectionLost starts a fast failover if the leader refuses connections.
func (n *Node) onConnectionLost(l ConnectionLost) {
	if !l.Refused {
		return
	}
	n.addrs.Refused(l.Peer.peer(), n.conn(l.Peer).to.addr())
	if n.role == Follower && l.Peer == n.state.Leader {
		n.onLeaderExited()
	}
}

// fetchAnswered completes the Fetch or FetchSnapshot in flight. It reports whether the response comes
// from the leader that this replica follows.
func (n *Node) fetchAnswered(c *conn, correlation Correlation, h *Header) bool {
	if n.fetch.correlation != correlation {
		return false
	}
	n.fetch.correlation = 0
	role := n.role
	epoch := n.state.Epoch
	leader := n.state.Leader
	if !n.onCommon(c, h) {
		if n.role != role || n.state.Epoch != epoch || n.ready.Fatal != nil {
			return false // the response changed the role or epoch
		}
		n.unhelpful(c)
		fromOwnLeader := role == Follower && c.id == leader && h.Epoch == epoch
		if h.Error == NotLeaderOrFollower && fromOwnLeader {
			// The leader has resigned. Grant pre-votes from now on, and do not retry at once.
			n.suspectLeader(causeResign, Never)
			n.backOff(c)
		}
		n.fetchMissed(true)
		n.probeFailed()
		return false
	}
	if c.id < 0 && h.Error == NoError && n.state.Leader != None {
		n.found(n.state.Leader, c, false) // only the leader responds without an error, so this is one of its addresses
		c = n.conn(c.id)
	}
	switch {
	case n.role != role || n.state.Epoch != epoch:
		return false
	case n.role == Prospective && h.Error == NoError && n.state.Leader != None && len(n.leaderEndpoints) > 0:
		n.becomeFollower(n.state.Epoch, n.state.Leader, n.leaderEndpoints) // the leader is alive after all
		return false
	case n.role != Follower:
		n.unhelpful(c)
		n.fetchMissed(true)
		return false
	}
	return true
}

// leaderAnswered restarts the fetch timer after a successful response from the leader.
func (n *Node) leaderAnswered() {
	n.election = n.fetchTimeout()
	n.follower.keepAliveAt = n.now.Add(n.cfg.keepAliveInterval())
	n.follower.hasFetched = true
	n.campaign = campaign{}
	n.refusedSince, n.contradiction = Instant(Unknown), ""
}

// onFetchResponse handles the response to a Fetch. The parameter from is the offset that was
// requested.
func (n *Node) onFetchResponse(c *conn, correlation Correlation, from int64, r FetchResponse) {
	keepAlive := from < n.log.end
	followed := n.role == Follower
	if !n.fetchAnswered(c, correlation, &r.Header) {
		// If this response has revealed the leader, record its high watermark now, because this process may
		// never get another response from that leader.
		found := !followed && n.role == Follower && r.succeeded()
		if found && r.HighWatermark > n.log.end {
			n.learnCommitted(r.HighWatermark, r.Diverging != nil)
		}
		return
	}
	switch {
	case r.Error != NoError:
		n.unhelpful(c)
		n.backOff(c)
		n.fetchMissed(true)
		return
	case n.fetch.probing:
		n.fetch.misses = 0
		n.onSnapshotFound(r.Snapshot)
	case r.Snapshot != nil:
		if keepAlive && n.log.holds(*r.Snapshot) {
			// The leader has deleted the records at the keep-alive's offset, but this log already reaches the
			// snapshot's end. No download is needed.
			n.fetch.misses = 0
			break
		}
		if !n.acceptSnapshot(*r.Snapshot) {
			n.fetchMissed(true) // the snapshot is implausible, so the fetch timer is not restarted
			return
		}
		n.fetch.misses = 0
	case r.Diverging != nil:
		before := n.log.position()
		n.truncate(n.log.cut(*r.Diverging))
		if n.log.position() == before {
			n.fetchMissed(true) // the response is implausible: back off instead of spinning
		} else {
			n.fetch.misses = 0
		}
	case keepAlive:
		// The follower already has the records that a keep-alive returns. The response confirms only that the
		// logs match up to the requested offset, so the high watermark must not pass that offset. Later local
		// records may be from another leader, even if they have been flushed since.
		n.fetch.misses = 0
		if r.HighWatermark >= 0 {
			n.follow(min(r.HighWatermark, max(from, n.highWatermark)))
		}
	case n.foreignLog(r.Batches):
		n.distrust("the log of leader %d of epoch %d begins with none of the voters that this member was formatted with: "+
			"it leads another quorum with the same cluster id",
			n.state.Leader, n.state.Epoch)
	default:
		n.fetch.misses = 0
		n.appendFetched(correlation, r.Batches)
		if r.HighWatermark >= 0 {
			n.follow(min(n.log.end, r.HighWatermark))
		}
	}
	if n.ready.Fatal == nil && n.role == Follower {
		n.leaderAnswered()
		if r.HighWatermark >= 0 {
			n.learnCommitted(r.HighWatermark, r.Diverging != nil)
		}
		if r.HighWatermark < 0 && !n.electable() && n.now >= n.since.Add(n.cfg.FetchTimeout) {
			n.fetch.misses++ // this leader may be cut off from the voters: ask a bootstrap server for a newer one
		}
	}
}

// foreignLog reports whether the batches start the log of a different quorum. A quorum's first leader
// begins the log with its initial voters. If they differ from this member's initial voters but share
// at least one, a single quorum was formatted inconsistently, and its leader is followed anyway.
func (n *Node) foreignLog(batches []Batch) bool {
	sets := n.voters.sets
	justFormatted := n.log.end == 0 && len(sets) == 1 && sets[0].offset < 0
	if !justFormatted || !sets[0].set.Contains(n.cfg.Self) {
		return false
	}
	for _, b := range batches {
		for _, r := range b.Control {
			if first, ok := r.(Voters); ok {
				return !slices.ContainsFunc(first.Set, func(v Voter) bool { return sets[0].set.Contains(v.Key) })
			}
		}
	}
	return false
}

// appendFetched appends the fetched batches, and stops at the first one that does not continue the
// log. Such a batch can arrive if the sender's log was being overwritten while it was read, or if a
// newer leader wrote the batch.
func (n *Node) appendFetched(correlation Correlation, batches []Batch) {
	if len(batches) == 0 {
		return
	}
	if n.belowReserve {
		// The disk is nearly full, so drop the batches. Keep fetching slowly, so that the leader still hears from
		// this replica.
		n.fetch.notBefore = n.now.Add(n.cfg.safeFetchPause())
		return
	}
	a := Append{Fetched: correlation, Base: n.log.end}
	end := n.log.end
	epoch := n.log.lastEpoch()
	size := 0
	for _, b := range batches {
		offsetsContinue := end <= b.BaseOffset && b.BaseOffset <= b.LastOffset && b.LastOffset < maxOffset
		epochContinues := epoch <= b.Epoch && b.Epoch <= n.state.Epoch
		if !offsetsContinue || !epochContinues {
			break
		}
		if n.unsynced+size+b.Bytes > maxGroup && n.unsynced+size > 0 {
			n.fetch.stalled = true // only an observer fetches while it has unsynced records
			break
		}
		if !n.controlAppended(b) {
			return
		}
		n.detectOwnRollback(b)
		n.log.assign(b.Epoch, b.BaseOffset)
		end = b.LastOffset + 1
		epoch = b.Epoch
		size += b.Bytes
		a.Count++
	}
	if a.Count == 0 {
		if !n.fetch.stalled {
			n.fetchMissed(true)
		}
		return
	}
	if size > n.cfg.FetchMaxBytes/2 {
		n.fetch.hurried = n.now.Add(lingersPerFlush * n.cfg.FetchLinger)
	}
	a.Base = batches[0].BaseOffset
	a.Last, a.Epoch = end-1, epoch
	n.append(a, size)
	n.votersChanged()
}

// follow moves a follower's high watermark.
func (n *Node) follow(to int64) {
	switch {
	case to < n.highWatermark:
		n.distrust("leader %d of epoch %d lowers the high watermark from %d to %d", n.state.Leader, n.state.Epoch, n.highWatermark, to)
	case to > n.highWatermark:
		n.raiseHighWatermark(to)
	}
}
