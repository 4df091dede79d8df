package raft

import "slices"

// followerState is the state of following one leader.
type followerState struct {
	began       Instant // when the replica started to follow it
	timeout     Instant // the fetch timer: a voter campaigns when it expires
	keepAliveAt Instant // when to send a keep-alive Fetch if a flush is still running
	// hasFetched means that the leader has served a Fetch, so pre-votes are rejected (KIP-996). Any sign that the leader is
	// gone clears it.
	hasFetched bool
	update     Instant // when the next request about the voter set may be sent
	updated    bool    // this leader knows the replica's endpoints and directory id
	probeAt    Instant // when the leader's advertised address may be probed again
}

// fetchState paces fetching from the leader and the bootstrap servers. At most one Fetch is in flight
// in total.
type fetchState struct {
	to          NodeID
	correlation Correlation // in flight; 0: none
	epoch       Epoch       // of the request in flight
	misses      int         // consecutive fetches that failed or were rejected
	notBefore   Instant
	recall      Instant // if the misses go on until then, the bootstrap servers that have failed are called again
	asking      Instant // until then others are asked who leads: the leader has let a whole request timeout pass
	stalled     bool    // observer only: the next batch would exceed the limit of unsynced bytes
	hurried     Instant // observer only: it is catching up until then, so flushes are not delayed
	probe       bool    // the next Fetch asks for the leader's newest snapshot
	probing     bool    // the Fetch in flight asks for it
	keepAlive   bool    // the Fetch in flight is a keep-alive, sent during a flush
	durable     int64   // the durable log end when that Fetch was sent
}

// sendFetch sends the next Fetch as soon as possible. A Fetch offset is an acknowledgement, so the log
// must be durable up to it, unless this replica can never be a voter.
//
// A flush may take longer than the leader and the follower wait for each other. So during a flush the
// follower periodically sends a keep-alive Fetch from its durable end, which acknowledges nothing new.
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
		if c.id == n.state.Leader {
			f.asking = n.now.Add(n.cfg.ElectionTimeout)
		}
		n.backOff(c)
		n.fetchMissed(f.misses > 0)
		n.probeBootstrap()
	}
	if n.sendMembership() {
		return
	}
	keepAlive := n.flushed < n.log.end && n.download == nil && (!n.cfg.ObserverOnly || n.isVoter || f.stalled)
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
	f.to, f.epoch = c.id, n.state.Epoch
	f.durable = n.flushed
	f.keepAlive, f.probing = keepAlive, f.probe && !keepAlive
	f.probe = f.probe && keepAlive
	n.transmit(c, e, n.nextFetch())
	f.correlation, c.fetched = c.correlation, n.now
	n.wake(c.timeout) // an observer may have no other timer
}

// probeBootstrap asks all bootstrap servers at once whether they are there, after a Fetch has met silence. A server gets no Fetch
// while that question is open, so the next one goes to a server that answers. Else each machine that is gone would cost a request
// timeout of its own.
func (n *Node) probeBootstrap() {
	if len(n.cfg.Bootstrap) < 2 {
		return
	}
	for _, s := range slices.Concat(n.cfg.Bootstrap, n.selfAddr) {
		c := n.conn(s.ID)
		if c.called() {
			c.failures++ // it has not answered the last time either
		}
		n.transmit(c, Endpoint{Name: n.cfg.Listener, Host: s.Host, Port: s.Port}, ApiVersionsRequest{})
	}
}

// recall asks the bootstrap servers that have failed whether they are back, once the others have long been of no use. Each failure
// counts against a server, so after a long absence it would be asked last, although it may be the only one that knows the leader.
func (n *Node) recall() {
	if n.now < n.fetch.recall {
		return
	}
	n.fetch.recall = n.now.Add(n.cfg.slowRetry())
	for _, s := range n.cfg.Bootstrap {
		if c := n.conn(s.ID); c.failures > 1 && c.correlation == 0 {
			n.transmit(c, Endpoint{Name: n.cfg.Listener, Host: s.Host, Port: s.Port}, ApiVersionsRequest{})
		}
	}
}

// called reports whether a bootstrap server has yet to answer callRoll.
func (c *conn) called() bool {
	_, asked := c.request.(ApiVersionsRequest)
	return asked && c.id < 0 && c.id != endpointProbe
}

// leadersTurn reports whether the next Fetch goes to the known leader. While nothing comes it takes turns with the bootstrap
// servers: a leader whose machine is gone never answers again, and to an observer nobody announces the next one. A server
// that did not answer ends no turn while others have not failed: a stale connection ends at once, and a leader that is
// gone costs a whole request timeout. After one of those, servers are asked for as long as an election takes: the next
// leader is found as soon as there is one, and so is another way to a leader that is there. If the leader is found at
// none of its addresses, every server is asked once, however many there are.
func (n *Node) leadersTurn() bool {
	f := &n.fetch
	switch {
	case f.misses == 0 || len(n.cfg.Bootstrap) == 0:
		return true
	case f.to == n.state.Leader:
		return false
	case n.conn(f.to).failures == 0:
		unasked := func(s Destination) bool { return n.conn(s.ID).fetched == 0 }
		return n.now >= f.asking && (!n.lost(n.state.Leader) || !slices.ContainsFunc(n.cfg.Bootstrap, unasked))
	}
	leader, _ := Find(n.leaderEndpoints, n.cfg.Listener)
	return !slices.ContainsFunc(n.cfg.Bootstrap, func(s Destination) bool {
		return n.conn(s.ID).failures == 0 && (s.Host != leader.Host || s.Port != leader.Port)
	})
}

// failureWeight is how much a failure counts against a server. An answer that tells nothing counts 1; a failure may take a whole
// request timeout.
const failureWeight = 4

// selfWeight counts against a server that has turned out to be this replica. It also counts against one at the address that this
// replica advertises. That may be another member all the same, so it is asked when the others have been of no use for long.
const selfWeight = 64

// fetchTarget is the leader, if it is known and it is its turn, else a bootstrap server: any replica tells who leads.
func (n *Node) fetchTarget() (*conn, Endpoint, bool) {
	if n.role == Follower && n.leadersTurn() {
		if e, ok := Find(n.leaderEndpoints, n.cfg.Listener); ok {
			c := n.conn(n.state.Leader)
			if n.idle(c) {
				return c, n.reach(c.id, e), true
			}
			if c.correlation != 0 || n.fetch.misses == 0 {
				// Wait for the request in flight, or for the short back-off of a leader that has served the last Fetch. A server
				// that is gone would hold this Fetch until the fetch timer ends.
				return nil, Endpoint{}, false
			}
		}
	}
	servers := n.cfg.Bootstrap
	if len(servers) == 0 && (len(n.selfAddr) == 0 || n.alone()) {
		return nil, Endpoint{}, false
	}
	first := n.cfg.Rand.IntN(max(len(servers), 1))
	var best *Destination
	least := int64(0)
	consider := func(s *Destination, against int64) {
		if c := n.conn(s.ID); n.idle(c) && (best == nil || against < least) {
			best, least = s, against
		}
	}
	if n.role == Follower && n.lost(n.state.Leader) {
		// They know who leads, but not where we could find it. One of them may be the leader, under a name that leads there.
		for i := range servers {
			s := &servers[(first+i)%len(servers)]
			consider(s, int64(n.conn(s.ID).fetched))
		}
		for i := range n.selfAddr {
			consider(&n.selfAddr[i], int64(n.conn(n.selfAddr[i].ID).fetched))
		}
	} else {
		for i := range servers {
			s := &servers[(first+i)%len(servers)]
			consider(s, n.against(s))
		}
		for i := range n.selfAddr {
			consider(&n.selfAddr[i], selfWeight+n.against(&n.selfAddr[i]))
		}
	}
	if best == nil {
		return nil, Endpoint{}, false
	}
	return n.conn(best.ID), Endpoint{Name: n.cfg.Listener, Host: best.Host, Port: best.Port}, true
}

// against is what speaks against asking a server. It is how often that failed: while some machines are gone, chance alone may
// choose them many times in a row. But one that answers and knows no leader, since it is cut off itself, is not asked for
// ever: others may be back.
func (n *Node) against(s *Destination) int64 {
	c := n.conn(s.ID)
	failed := failureWeight*c.failures + c.emptyFetches
	if leader, ok := Find(n.leaderEndpoints, n.cfg.Listener); ok && s.Host == leader.Host && s.Port == leader.Port {
		failed += n.fetch.misses // under its other name
	}
	return int64(failed)
}

// fetchMissed backs off after a Fetch that failed or was rejected. After the leader's first failure a
// bootstrap server is tried at once; each further miss waits longer.
func (n *Node) fetchMissed(wait bool) {
	f := &n.fetch
	if f.misses++; f.misses == 1 {
		f.recall = n.now.Add(n.cfg.slowRetry())
	}
	if wait {
		f.notBefore = n.now.Add(n.cfg.backoff(f.misses))
	}
}

// leaderHeard returns a follower to its leader after a BeginQuorumEpoch, which shows that the leader
// is alive and misses its fetches. A Fetch in flight to a bootstrap server is abandoned: that server
// may be down, and the leader could lose its majority before the request times out. The follower stays
// with the bootstrap servers if all of the leader's addresses keep failing.
func (n *Node) leaderHeard() {
	f := &n.fetch
	if len(n.cfg.Bootstrap) > 0 && n.lost(n.state.Leader) {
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
	w := n.wayTo(c.id, c.to)
	gone := failure == Refused && n.role == Follower && c.id == n.state.Leader && (n.only(c) || w != nil && w.answered)
	if !gone && n.elsewhere(c, failure) {
		return // a refusal at an address that never worked does not show that the leader has exited
	}
	if n.now >= c.sent.Add(n.cfg.RequestTimeout/2) { // this failure was nearly as slow as a timeout
		if c.id == n.state.Leader {
			n.fetch.asking = n.now.Add(n.cfg.ElectionTimeout)
		}
		n.probeBootstrap()
	}
	n.fetchMissed(again)
	if gone {
		n.onLeaderExited()
	}
}

// onConnectionLost starts a fast failover if the leader refuses connections.
func (n *Node) onConnectionLost(l ConnectionLost) {
	if w := n.wayTo(l.Peer, n.conn(l.Peer).to); w != nil && w.missed != 0 && l.Refused {
		w.refused = true
	}
	if l.Refused && n.role == Follower && l.Peer == n.state.Leader {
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
	role, epoch, leader := n.role, n.state.Epoch, n.state.Leader
	if !n.onCommon(c, h) {
		if n.role != role || n.state.Epoch != epoch || n.ready.Fatal != nil {
			return false // the response changed the role or epoch
		}
		c.emptyFetches++
		if h.Error == NotLeaderOrFollower && role == Follower && c.id == leader && h.Epoch == epoch {
			// The leader has resigned. Grant pre-votes from now on, and do not retry at once.
			n.suspectLeader(causeResign, Never)
			n.backOff(c)
		}
		n.fetchMissed(true)
		n.recall()
		return false
	}
	if c.id < 0 && h.Error == NoError && n.state.Leader != None {
		n.found(n.state.Leader, c.to, true) // only the leader responds without an error, so this is one of its addresses
		c = n.conn(c.id)
	}
	switch {
	case n.role != role || n.state.Epoch != epoch:
		return false
	case n.role == Prospective && h.Error == NoError && n.state.Leader != None && len(n.leaderEndpoints) > 0:
		n.becomeFollower(n.state.Epoch, n.state.Leader, n.leaderEndpoints) // the leader is alive after all
		return false
	case n.role != Follower:
		c.emptyFetches++
		n.fetchMissed(true)
		return false
	}
	return true
}

// leaderAnswered restarts the fetch timer after a successful response from the leader.
func (n *Node) leaderAnswered() {
	n.follower.timeout = n.fetchTimeout()
	n.follower.keepAliveAt = n.now.Add(n.cfg.keepAliveInterval())
	n.follower.hasFetched = true
	n.campaign = campaign{}
	n.refusedSince, n.contradiction = Instant(Unknown), ""
}

func (n *Node) onFetchResponse(c *conn, correlation Correlation, r FetchResponse) {
	followed := n.role == Follower
	if !n.fetchAnswered(c, correlation, &r.Header) {
		// The response that revealed the leader may be the only one that this process gets from it.
		found := !followed && n.role == Follower && r.TopError == NoError && r.Error == NoError
		if found && r.HighWatermark > n.log.end {
			n.learnCommitted(r.HighWatermark, r.Diverging != nil)
		}
		return
	}
	switch {
	case r.Error != NoError:
		c.emptyFetches++
		n.backOff(c)
		n.fetchMissed(true)
		return
	case n.fetch.probing:
		n.fetch.misses = 0
		n.onSnapshotFound(r.Snapshot)
	case r.Snapshot != nil:
		if n.fetch.keepAlive && n.log.holds(*r.Snapshot) {
			n.fetch.misses = 0 // the leader's log now starts between the durable end and the end of this log
			break
		}
		if !n.acceptSnapshot(*r.Snapshot) {
			n.fetchMissed(true) // the snapshot is implausible: let the fetch timer run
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
	case n.fetch.keepAlive:
		// The follower already has these records. The response confirms only that the logs match up to the
		// requested offset. Later records may be from another leader, even if they have been flushed since.
		n.fetch.misses = 0
		if r.HighWatermark >= 0 {
			n.follow(min(r.HighWatermark, max(n.fetch.durable, n.highWatermark)))
		}
	case n.foreignLog(r.Batches):
		n.distrust("the log of leader %d of epoch %d begins with none of the voters that this member was formatted with: it leads another quorum with the same cluster id",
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
		if r.HighWatermark < 0 && !n.electable() && n.now >= n.follower.began.Add(n.cfg.FetchTimeout) {
			n.fetch.misses++ // this leader may be cut off from the voters: ask a bootstrap server for a newer one
		}
	}
}

// foreignLog reports whether the batches start the log of a different quorum. A quorum's first leader
// begins the log with its initial voters. If they differ from this member's initial voters but share
// at least one, a single quorum was formatted inconsistently, and its leader is followed anyway.
func (n *Node) foreignLog(batches []Batch) bool {
	sets := n.voters.sets
	if n.log.end > 0 || len(sets) != 1 || sets[0].offset >= 0 || !sets[0].set.Contains(n.cfg.Self) {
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

// appendFetched appends the leading batches that continue the log. It stops at the first that does
// not: the leader may have been overwriting those bytes, or a newer leader may have written them.
func (n *Node) appendFetched(correlation Correlation, batches []Batch) {
	if len(batches) == 0 {
		return
	}
	if n.belowReserve {
		n.fetch.notBefore = n.now.Add(n.cfg.safeFetchPause()) // keep the leader informed, but store nothing
		return
	}
	a := Append{Fetched: correlation, Base: n.log.end}
	end, epoch, size := n.log.end, n.log.lastEpoch(), 0
	for _, b := range batches {
		if b.BaseOffset < end || b.LastOffset < b.BaseOffset || b.LastOffset >= maxOffset || b.Epoch < epoch || b.Epoch > n.fetch.epoch {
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
		end, epoch, size = b.LastOffset+1, b.Epoch, size+b.Bytes
		a.Count++
	}
	if a.Count == 0 {
		if !n.fetch.stalled {
			n.fetchMissed(true)
		}
		return
	}
	if size > n.cfg.FetchMaxBytes/2 {
		n.fetch.hurried = n.now.Add(lingersAFlush * n.cfg.FetchLinger)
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
