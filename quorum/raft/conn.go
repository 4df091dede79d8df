package raft

import (
	"slices"
	"time"
)

// conn tracks the requests to one destination. At most one request is in flight. A role change
// discards all conns, so that a late outcome matches no request.
type conn struct {
	id          NodeID
	to          Endpoint    // where the last request went
	sent        Instant     // when it was sent
	progressed  Instant     // when it was sent, or a part of its response last arrived
	correlation Correlation // identifies the request in flight; 0 if there is none
	request     Request     // the request in flight
	timeout     Instant     // when the request in flight times out
	notBefore   Instant     // the end of the back-off
	failures    int         // number of consecutive failures, which determines the back-off
}

// abandon forgets the request in flight. Its outcome will be ignored.
func (c *conn) abandon() { c.correlation, c.request = 0, nil }

// unusedFor reports whether no request was sent within the last d.
func (c *conn) unusedFor(now Instant, d time.Duration) bool {
	return c.to.Host == "" || now >= c.sent.Add(d)
}

func (n *Node) conn(id NodeID) *conn {
	for i := range n.conns {
		if n.conns[i].id == id {
			return &n.conns[i]
		}
	}
	n.conns = append(n.conns, conn{id: id})
	return &n.conns[len(n.conns)-1]
}

// idle reports whether a request may be sent now. If not, it schedules a wake-up for when one may.
func (n *Node) idle(c *conn) bool {
	if c.correlation != 0 {
		if n.now < c.timeout {
			n.wake(c.timeout)
			return false
		}
		n.missed(c)
		c.abandon() // a later outcome is ignored
	}
	if n.now < c.notBefore {
		n.wake(c.notBefore)
		return false
	}
	return true
}

// transmit sends a request to a node or bootstrap server whose conn is idle.
func (n *Node) transmit(c *conn, e Endpoint, r Request) {
	n.lastCorrelation++
	c.correlation = n.lastCorrelation
	c.request = r
	c.timeout = n.now.Add(n.cfg.RequestTimeout)
	c.to, c.sent, c.progressed = e, n.now, n.now
	n.wake(c.timeout)
	if n.hold.Requests {
		return // it times out like a lost request
	}
	n.ready.Sends = append(n.ready.Sends, Send{Correlation: c.correlation, To: Destination{ID: c.id, Host: e.Host, Port: e.Port}, Request: r})
}

func (n *Node) backOff(c *conn) {
	c.failures++
	c.notBefore = n.now.Add(n.cfg.backoff(c.failures))
}

// onReceiving restarts the timeout of a request whose response is arriving.
func (n *Node) onReceiving(r Receiving) {
	for i := range n.conns {
		if c := &n.conns[i]; c.correlation != 0 && c.correlation == r.Correlation {
			c.progressed, c.timeout = n.now, n.now.Add(n.cfg.RequestTimeout)
		}
	}
}

// onOutcome dispatches an outcome to its request's handler. An unknown correlation belongs to a
// request that has timed out, or that was sent before a change of role.
func (n *Node) onOutcome(o Outcome) {
	i := slices.IndexFunc(n.conns, func(c conn) bool { return c.correlation == o.Correlation })
	if i < 0 || o.Correlation == 0 {
		if r, ok := o.Response.(FetchResponse); ok {
			n.onLateFetch(r)
		}
		return
	}
	c := &n.conns[i]
	request := c.request
	c.abandon()
	switch {
	case o.Failure == UnsupportedByPeer && c.id >= 0:
		n.found(c.id, c, false) // the address works
	case o.Response == nil:
		n.missed(c)
		if o.Failure == Refused {
			n.addrs.Refused(c.id.peer(), c.to.addr())
		}
	}
	if o.Response == nil {
		n.onFailure(n.conn(c.id), request, o.Failure)
		return
	}
	n.learnAddress(c, o)
	c = n.conn(c.id)
	c.failures, c.notBefore = 0, 0
	switch r := o.Response.(type) {
	case VoteResponse:
		n.onVoteResponse(c, r)
	case FetchResponse:
		sent, _ := request.(FetchRequest)
		n.onFetchResponse(c, o.Correlation, sent.Offset, r)
	case FetchSnapshotResponse:
		n.onFetchSnapshotResponse(c, o.Correlation, r)
	case BeginQuorumEpochResponse:
		n.onTargetProbed(c, n.acceptResponse(c, &r.Header))
	case EndQuorumEpochResponse:
		n.onEndResponse(c, r)
	case UpdateRaftVoterResponse:
		// The follower could not fetch while this request was in flight, so extend its fetch timer by that time.
		if n.role == Follower && c.id == n.state.Leader {
			n.election = n.election.Add(time.Duration(n.now - c.sent))
		}
		n.onUpdateVoterResponse(c, r)
	case AddRaftVoterResponse, RemoveRaftVoterResponse:
		// The follower learns the result from the log. While the voter set stays unchanged, it retries the
		// request, whatever the error was.
	case ApiVersionsResponse:
		n.onApiVersions(c, o.From, &r, NoFailure)
	default: // the core sends no other requests
		n.backOff(c)
	}
}

// forgetConns abandons all requests in flight. An overdue one counts as a failure of its address.
func (n *Node) forgetConns() {
	for i := range n.conns {
		c := &n.conns[i]
		overdue := n.cfg.ElectionTimeout / 2
		if f, ok := c.request.(FetchRequest); ok {
			overdue += f.MaxWait
		}
		if c.correlation != 0 && n.now >= c.progressed.Add(overdue) {
			n.missed(c)
		}
	}
	clear(n.conns)
	n.conns = n.conns[:0]
}

func (n *Node) onFailure(c *conn, request Request, f Failure) {
	if !n.retriesElsewhere(c, f) {
		n.backOff(c)
	}
	switch request.(type) {
	case VoteRequest:
		if f == UnsupportedByPeer && n.role == Prospective {
			n.becomeCandidate() // that peer does not support pre-vote
		}
	case FetchRequest, FetchSnapshotRequest:
		n.onFetchFailure(c, f)
	case ApiVersionsRequest:
		n.onApiVersions(c, nil, nil, f)
	case BeginQuorumEpochRequest:
		n.onTargetProbed(c, false)
	case UpdateRaftVoterRequest, AddRaftVoterRequest, RemoveRaftVoterRequest:
		if f == UnsupportedByPeer {
			n.follower.updated = true // this leader is too old for these requests, so do not send them again
			c.failures, c.notBefore = 0, 0
		}
	default: // the back-off is enough
	}
}

// onCommon applies the rules that hold for every type of response. It returns true if the caller
// should go on to handle the response: it is of the current epoch, and has no error that onCommon has
// handled.
func (n *Node) onCommon(c *conn, h *Header) bool {
	switch {
	// Check both fields, because UpdateRaftVoter has only one error code, which may arrive in either.
	case h.TopError == ClusterAuthorization, h.Error == ClusterAuthorization:
		n.refused(c, NotAuthorized, "CLUSTER_AUTHORIZATION_FAILED: let node %d read and write the cluster's metadata")
		return false
	case h.TopError != NoError:
		n.backOff(c)
		return false
	}
	if h.Epoch < n.state.Epoch || h.Error == UnknownLeaderEpoch {
		return false
	}
	if n.tooFarAhead(h.Epoch, answerLeap) && !n.newcomer() || h.Leader < None {
		n.backOff(c)
		return false
	}
	endpoints := h.LeaderEndpoints
	if len(endpoints) == 0 {
		endpoints = n.endpointsOf(h.Leader)
	}
	if n.misinformed(c, h) && n.mayElect() {
		n.becomeUnattached(h.Epoch+1, None) // a replica cannot change leaders within an epoch, so force a new one
		return false
	}
	inTime := h.Epoch == n.state.Epoch && h.Error != FencedLeaderEpoch && h.Error != NotLeaderOrFollower
	if !n.observe(h.Epoch, h.Leader, endpoints) {
		n.backOff(c)
		return false
	}
	switch {
	case !inTime:
	case h.Error == BrokerNotAvailable:
		n.backOff(c)
	case h.Error == InvalidRequest:
		n.refused(c, InconsistentState, "INVALID_REQUEST: it and node %d do not agree on the protocol")
	case h.Error != InvalidVoterKey:
		return true
	}
	return false
}

// misinformed reports whether the supposed leader names a different leader for this epoch. The replica
// must then have learned the wrong leader from another quorum with the same cluster id. If the log
// already has records of the epoch, it is this response that comes from the other quorum.
func (n *Node) misinformed(c *conn, h *Header) bool {
	return n.role == Follower && c.id == n.state.Leader && h.Epoch == n.state.Epoch && n.log.lastEpoch() < h.Epoch &&
		h.Leader != None && h.Leader != c.id && h.Leader != n.cfg.Self.ID
}

// refused handles a rejection that a retry would not change. Such a rejection is fatal in principle,
// but the address may have led to an unrelated server. So the process exits only if the leader rejects
// every request for a whole fetch timeout, at all of its addresses.
func (n *Node) refused(c *conn, reason FatalReason, why string) {
	n.backOff(c)
	if c.id != n.state.Leader {
		return
	}
	// Two requests to the leader are normally separated by a back-off and one request to a bootstrap
	// server. After a longer pause, this replica cannot know whether the leader kept rejecting, so the
	// pause does not count towards the fetch timeout.
	usual := max(n.cfg.safeFetchPause(), 3*n.cfg.backoffMax())
	if pause := time.Duration(n.now - n.refusedLast); pause > usual && n.refusedSince != Instant(Unknown) {
		n.refusedSince = n.refusedSince.Add(pause)
	}
	n.refusedLast = n.now
	if n.role != Follower {
		return
	}
	if n.refusedSince == Instant(Unknown) {
		n.refusedSince = n.now
	}
	if !n.hasAlternative(c) && n.now >= n.refusedSince.Add(n.cfg.FetchTimeout) {
		n.fatal(reason, "leader %d refuses our requests with "+why, c.id, n.cfg.Self.ID)
	}
}

// acceptResponse is onCommon for requests that are retried until they succeed. It backs off after a
// response that changes nothing, for example from a peer in an older epoch, because an immediate retry
// would get the same response.
func (n *Node) acceptResponse(c *conn, h *Header) bool {
	role, epoch := n.role, n.state.Epoch
	if n.onCommon(c, h) {
		return true
	}
	if n.role == role && n.state.Epoch == epoch && c.failures == 0 {
		n.backOff(c)
	}
	return false
}

// sendToVoter sends a request to another voter, if the voter set has an endpoint for it.
func (n *Node) sendToVoter(v Voter, r Request) {
	e, ok := Find(v.Endpoints, n.cfg.Listener)
	if c := n.conn(v.Key.ID); ok && n.idle(c) {
		n.transmit(c, n.reach(v.Key.ID, e), r)
	}
}

// endpointsOf looks a node up in the voter set.
func (n *Node) endpointsOf(id NodeID) []Endpoint {
	if id == None {
		return nil
	}
	v, _ := n.voters.current().ByID(id)
	return v.Endpoints
}
