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

// peer returns the key of a destination in the address book. All bootstrap servers share one key.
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

// onLocated records the addresses from which voters have connected. It also records the address of a
// leader that is unreachable and missing from the local voter set, because that set may be outdated or
// uncommitted.
func (n *Node) onLocated(l Located) {
	for _, p := range l.Members {
		id := p.Key.ID
		sought := id == n.state.Leader && n.endpointsOf(id) == nil && n.addrs.Lost(id.peer())
		if id != n.cfg.Self.ID && (sought || n.voters.current().Contains(p.Key)) {
			n.addrs.Seen(id.peer(), p.Address.addr())
		}
	}
}

// learnAddress updates the address book after a response on c. The response shows which member is at
// the address that the request went to.
func (n *Node) learnAddress(c *conn, o Outcome) {
	self := o.From != nil && o.From.Key == n.cfg.Self
	_, probed := o.Response.(ApiVersionsResponse)
	switch {
	case !c.isBootstrap():
	case self:
		n.addrs.Failed(addrbook.Bootstrap, c.to.addr())
	case probed && !n.addrs.Failing(addrbook.Bootstrap, c.to.addr()):
		// The server keeps its turn. Otherwise the slowest to respond would get every Fetch, even if it knows no leader.
	default:
		n.addrs.Responded(addrbook.Bootstrap, c.to.addr(), false)
	}
	switch h := headerOf(o.Response); {
	case self:
	case h.Error == InvalidVoterKey:
		n.missed(c) // the responder has the expected node id, but another directory id
	case o.From != nil && h.TopError != InconsistentClusterID:
		n.found(o.From.Key.ID, c, true)
	case c.id < 0:
	case o.Stranger():
		n.addrs.Failed(c.id.peer(), c.to.addr())
	default:
		n.found(c.id, c, false)
	}
}

// found records that member id has responded at the address of the conn on. If that is now the
// member's best address, an election request in flight to another of its addresses will probably time
// out, so found has it sent again. Other requests have their own retry timers.
func (n *Node) found(id NodeID, on *conn, identified bool) {
	at := on.to.addr()
	if on.isBootstrap() && len(n.cfg.Bootstrap) == 1 { // a sole server name may lead to any member, like a Service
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

// missed records that the request on c did not reach its destination. If a bootstrap server has the
// same address, that server is marked as failed too.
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

// retriesElsewhere reports whether a failed request to a member is retried at another of its addresses
// without back-off. That is done only after a refused or misdirected connection, which fails quickly,
// and only once for each address.
func (n *Node) retriesElsewhere(c *conn, f Failure) bool {
	return c.id >= 0 && (f == Refused || f == Misdirected) && n.hasAlternative(c)
}

// fetchTarget returns where the next Fetch goes: to the leader if leadersTurn says so, and otherwise
// to the best idle bootstrap server. It returns false if no Fetch can be sent now.
func (n *Node) fetchTarget() (*conn, Endpoint, bool) {
	if e, ok := Find(n.leaderEndpoints, n.cfg.Listener); ok && n.role == Follower && n.leadersTurn() {
		c := n.conn(n.state.Leader)
		if n.idle(c) {
			return c, n.reach(c.id, e), true
		}
		if c.correlation != 0 || n.fetch.misses == 0 {
			// Wait for the request in flight, or for the short back-off of a leader that served the last Fetch.
			// Trying a bootstrap server instead is risky: if it is down, the Fetch hangs until the fetch timer
			// expires.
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

// skipsOwnAddr reports whether bootstrap server s gets no Fetch because it has this replica's own
// address. If s is the only bootstrap server, it is not skipped, because its name may lead to other
// members too.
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
// leader to an observer. It returns to the leader once a bootstrap server has responded or all have
// failed. If a Fetch to the leader has timed out, the follower keeps asking responsive bootstrap
// servers for one election timeout.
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

// probeFailed checks from time to time whether the bootstrap servers that failed are back. It does so
// only after several fetches in a row have found no leader.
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
