package raft

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft/internal/addrbook"
)

// This file reports the results of requests to the address book, and chooses between the leader and the bootstrap servers.
// The book ranks the addresses.

func (e Endpoint) addr() addrbook.Addr    { return addrbook.Addr{Host: e.Host, Port: e.Port} }
func (d Destination) addr() addrbook.Addr { return addrbook.Addr{Host: d.Host, Port: d.Port} }
func (e Endpoint) same(o Endpoint) bool   { return e.addr() == o.addr() }

// peer is a destination's key in the address book. All bootstrap servers share one.
func (id NodeID) peer() addrbook.Peer { return max(addrbook.Peer(id), addrbook.Bootstrap) }

// addBootstrapServers fills the address book, in an order that depends on the node id so that replicas spread over the
// servers. This replica's own address starts as failed: it is used only if a probe finds another member there.
func (n *Node) addBootstrapServers() {
	if len(n.cfg.Bootstrap) == 0 {
		for i, v := range n.cfg.StaticVoters {
			if e, ok := Find(v.Endpoints, n.cfg.Listener); ok {
				n.cfg.Bootstrap = append(n.cfg.Bootstrap, Destination{ID: NodeID(-2 - i), Host: e.Host, Port: e.Port})
			}
		}
	}
	for i := range n.cfg.Bootstrap {
		n.addrs.Add(addrbook.Bootstrap, n.cfg.Bootstrap[(i+int(max(n.cfg.Self.ID, 0)))%len(n.cfg.Bootstrap)].addr())
	}
	n.addrs.Failed(addrbook.Bootstrap, n.ownAddr())
}

func (n *Node) ownAddr() addrbook.Addr {
	own, _ := Find(n.cfg.Endpoints, n.cfg.Listener)
	return own.addr()
}

// reach returns the address for the next request to a member that advertises the given endpoint.
func (n *Node) reach(id NodeID, advertised Endpoint) Endpoint {
	if entry, ok := Find(n.endpointsOf(id), n.cfg.Listener); ok {
		n.addrs.Add(id.peer(), entry.addr())
	}
	n.addrs.Add(id.peer(), advertised.addr())
	best, _ := n.addrs.Pick(id.peer())
	return Endpoint{Name: advertised.Name, Host: best.Host, Port: best.Port}
}

// onLocated records the addresses from which voters have connected. It also accepts one for an unreachable leader that the
// local voter set lacks, since that set may be outdated or uncommitted.
func (n *Node) onLocated(l Located) {
	for _, p := range l.Members {
		id := p.Key.ID
		sought := id == n.state.Leader && n.endpointsOf(id) == nil && n.addrs.Lost(id.peer())
		if id != n.cfg.Self.ID && (sought || n.voters.current().Contains(p.Key)) {
			n.addrs.Seen(id.peer(), p.Address.addr())
		}
	}
}

// learnAddress records which member a response shows to be at the address of c.
func (n *Node) learnAddress(c *conn, o Outcome) {
	self := o.From != nil && o.From.Key == n.cfg.Self
	switch {
	case !c.isBootstrap():
	case self:
		n.addrs.Failed(addrbook.Bootstrap, c.to.addr())
	default:
		n.addrs.Responded(addrbook.Bootstrap, c.to.addr(), false)
	}
	switch h := headerOf(o.Response); {
	case self:
	case h.Error == InvalidVoterKey:
		n.missed(c) // a process with that node id, but on another disk
	case o.From != nil && h.TopError != InconsistentClusterID:
		n.found(o.From.Key.ID, c, true)
	case c.id < 0:
	case o.Stranger():
		n.addrs.Failed(c.id.peer(), c.to.addr())
	default:
		n.found(c.id, c, false)
	}
}

// found records a member's response on a connection. If that address is now its best, an election request in flight to
// another one will probably time out, so it is sent again. Other requests have their own retry timers.
func (n *Node) found(id NodeID, on *conn, identified bool) {
	at := on.to.addr()
	if on.isBootstrap() && len(n.cfg.Bootstrap) == 1 { // the name may stand for all members, as a Service's does
		n.addrs.Shared(id.peer(), at)
	} else {
		n.addrs.Responded(id.peer(), at, identified)
	}
	best, _ := n.addrs.Pick(id.peer())
	if c := n.conn(id); best == at && c.to.addr() != at {
		switch c.request.(type) {
		case VoteRequest, BeginQuorumEpochRequest, EndQuorumEpochRequest:
			c.abandon()
			c.notBefore = n.now
		default:
		}
	}
}

// missed records that the request on c did not reach its destination, nor the bootstrap server with the same address.
func (n *Node) missed(c *conn) {
	if c.id == n.state.Leader {
		n.refusedSince = Instant(Unknown) // the earlier rejections may have come from an unrelated server
	}
	if c.id >= 0 {
		n.addrs.Failed(c.id.peer(), c.to.addr())
	}
	n.addrs.Failed(addrbook.Bootstrap, c.to.addr())
}

// unhelpful records a Fetch response that brought nothing new, so that the next Fetch goes to another server.
func (n *Node) unhelpful(c *conn) {
	if c.id < 0 && !n.addrs.Failing(addrbook.Bootstrap, c.to.addr()) {
		n.addrs.Unhelpful(c.to.addr())
	}
}

// hasAlternative reports whether the destination of c has another address that has not failed.
func (n *Node) hasAlternative(c *conn) bool { return n.addrs.HasAlternative(c.id.peer(), c.to.addr()) }

// retriesElsewhere reports whether a failed request to a member is sent to another of its addresses without back-off. That
// applies to failures that are immediate, once for each address.
func (n *Node) retriesElsewhere(c *conn, f Failure) bool {
	return c.id >= 0 && (f == Refused || f == Misdirected) && n.hasAlternative(c)
}

// fetchTarget returns where the next Fetch goes: to the leader on its turn, else to the best bootstrap server that is idle.
func (n *Node) fetchTarget() (*conn, Endpoint, bool) {
	if e, ok := Find(n.leaderEndpoints, n.cfg.Listener); ok && n.role == Follower && n.leadersTurn() {
		c := n.conn(n.state.Leader)
		if n.idle(c) {
			return c, n.reach(c.id, e), true
		}
		if c.correlation != 0 || n.fetch.misses == 0 {
			// Wait for the request in flight, or for the short back-off of a leader that served the last Fetch. A bootstrap
			// server that is down would hold this Fetch until the fetch timer expires.
			return nil, Endpoint{}, false
		}
	}
	var busy []addrbook.Addr
	for _, s := range n.cfg.Bootstrap {
		if !n.idle(n.conn(s.ID)) || n.skipsOwnAddr(s) {
			busy = append(busy, s.addr())
		}
	}
	best, ok := n.addrs.Pick(addrbook.Bootstrap, busy...)
	if !ok {
		return nil, Endpoint{}, false
	}
	s := n.cfg.Bootstrap[slices.IndexFunc(n.cfg.Bootstrap, func(s Destination) bool { return s.addr() == best })]
	return n.conn(s.ID), Endpoint{Name: n.cfg.Listener, Host: s.Host, Port: s.Port}, true
}

// skipsOwnAddr reports whether s is this replica's own address and gets no Fetch. As the only bootstrap server it does get
// one, since the name may stand for all members.
func (n *Node) skipsOwnAddr(s Destination) bool {
	return s.addr() == n.ownAddr() && n.addrs.Failing(addrbook.Bootstrap, s.addr()) && (len(n.cfg.Bootstrap) > 1 || n.alone())
}

// hasBootstrapServers reports whether any bootstrap server has an address other than this replica's.
func (n *Node) hasBootstrapServers() bool {
	_, ok := n.addrs.Pick(addrbook.Bootstrap, n.ownAddr())
	return ok
}

// leadersTurn reports whether a follower's next Fetch goes to its leader. While fetches fail, the
// follower alternates between the leader and the bootstrap servers, because nothing announces a new
// leader to an observer. It stays with the servers until one of them responds or all have failed.
// After a timeout at the leader, it stays with them for as long as an election takes.
func (n *Node) leadersTurn() bool {
	f := &n.fetch
	switch last := n.conn(f.to); {
	case f.misses == 0 || !n.hasBootstrapServers():
		return true
	case f.to == n.state.Leader:
		return false
	case last.failures == 0:
		return n.now >= f.searchUntil
	default:
		return !n.hasAlternative(last)
	}
}

// probeBootstrap sends ApiVersions to all bootstrap servers after a Fetch has timed out. A server gets no Fetch while its
// probe is outstanding, so the next Fetch goes to a live one. Otherwise each dead machine would cost a request timeout.
func (n *Node) probeBootstrap() {
	if len(n.cfg.Bootstrap) < 2 {
		return
	}
	for _, s := range n.cfg.Bootstrap {
		if c := n.conn(s.ID); c.probing() {
			n.missed(c)
		}
		n.probeServer(s)
	}
}

// probeFailed checks now and then whether failed bootstrap servers are back, while the others know no leader.
func (n *Node) probeFailed() {
	if n.cfg.backoff(n.fetch.misses+1) < n.cfg.backoffMax() {
		return // an ordinary election is over before the back-off reaches its limit
	}
	for _, s := range n.cfg.Bootstrap {
		c := n.conn(s.ID)
		if c.unusedFor(n.now, n.cfg.safeFetchPause()) && c.correlation == 0 && n.addrs.Failing(addrbook.Bootstrap, s.addr()) {
			n.probeServer(s)
		}
	}
}

func (n *Node) probeServer(s Destination) {
	n.transmit(n.conn(s.ID), Endpoint{Name: n.cfg.Listener, Host: s.Host, Port: s.Port}, ApiVersionsRequest{})
}

// probing reports whether c is a bootstrap server with an outstanding probe.
func (c *conn) probing() bool {
	_, probe := c.request.(ApiVersionsRequest)
	return probe && c.isBootstrap()
}

func (c *conn) isBootstrap() bool { return c.id < 0 && c.id != endpointProbe }
