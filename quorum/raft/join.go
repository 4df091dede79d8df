package raft

import "slices"

// This file has the follower's side of voter set changes. A voter asks the leader to correct its own
// entry. An observer with AutoJoin asks to become a voter. Any follower that reaches the leader at a
// new address asks it to update its entry. These requests go before the next Fetch, one at a time, and
// at most once in two fetch timeouts.

// sendMembership sends a request about the voter set if one is due, and reports whether it did.
func (n *Node) sendMembership() bool {
	if n.role != Follower || !n.follower.hasFetched || n.cfg.Self.ID == None {
		return false
	}
	if n.fetch.misses > 0 {
		return false // the leader may be gone, and this request must not delay the search for the next one
	}
	r := n.membershipRequest()
	if r == nil && !n.leaderMoved() {
		return false
	}
	// Until the first record of its epoch commits, the leader would reject the request, and the local
	// voter set may be outdated.
	start, ok := n.log.startOf(n.state.Epoch)
	if !ok || n.highWatermark <= start {
		return false
	}
	f := &n.follower
	if n.now < f.update {
		n.wake(f.update)
		return false
	}
	if r == nil {
		r = n.confirmEndpoint()
		if r == nil {
			return false
		}
	}
	e, ok := Find(n.leaderEndpoints, n.cfg.Listener)
	c := n.conn(n.state.Leader)
	if !ok || !n.idle(c) {
		return false
	}
	f.update = n.now.Add(n.cfg.slowRetry())
	n.transmit(c, n.reach(c.id, e), r)
	return true
}

// membershipRequest returns the request that this follower has about its own entry, or nil.
func (n *Node) membershipRequest() Request {
	entry, known := n.voters.current().ByID(n.cfg.Self.ID)
	switch version := n.voters.version(); {
	case n.isVoter() && version == 0:
		// Static voters have no entry to correct, but the leader must know their directory ids before
		// kraft.version can be raised.
		if n.follower.updated || n.cfg.Self.DirectoryID.IsZero() {
			return nil
		}
	case n.isVoter():
		if n.follower.updated || sameVoter(entry, n.ownEntry()) {
			return nil
		}
	case version == 0 || !n.cfg.AutoJoin || n.cfg.ObserverOnly || n.voters.had(n.cfg.Self):
		// A replica that was a voter with this directory id was removed on purpose, and must not rejoin by
		// itself (KAFKA-19850).
		return nil
	case known:
		// The voter set has this node id with the directory id of a lost disk. Remove that entry first.
		return RemoveRaftVoterRequest{ClusterID: &n.cfg.ClusterID, Voter: entry.Key}
	default:
		// AckWhenCommitted stays false: this replica does not fetch while it waits for the response, and the
		// commit may need its next Fetch.
		return AddRaftVoterRequest{ClusterID: &n.cfg.ClusterID, Voter: n.cfg.Self, Endpoints: n.cfg.Endpoints}
	}
	return UpdateRaftVoterRequest{ClusterID: &n.cfg.ClusterID, Epoch: n.state.Epoch, Voter: n.ownEntry()}
}

// leaderMoved reports whether the leader advertises a different address than its entry in the voter
// set has.
func (n *Node) leaderMoved() bool {
	entry, voter := n.voters.current().ByID(n.state.Leader)
	said, ok := Find(n.leaderEndpoints, n.cfg.Listener)
	known, _ := Find(entry.Endpoints, n.cfg.Listener)
	return voter && ok && !said.same(known) && n.voters.version() > 0
}

// endpointProbe is the destination id of a separate connection, on which a follower checks that its
// leader responds at a newly advertised address.
const endpointProbe NodeID = -1 << 30

// confirmEndpoint returns a request that updates the leader's entry, once the leader has responded at
// its advertised address. Until then it probes that address on a separate connection and returns nil.
func (n *Node) confirmEndpoint() Request {
	entry, _ := n.voters.current().ByID(n.state.Leader)
	said, _ := Find(n.leaderEndpoints, n.cfg.Listener)
	if n.addrs.Confirmed(n.state.Leader.peer(), said.addr()) {
		entry.Endpoints = moved(entry.Endpoints, said)
		return UpdateRaftVoterRequest{ClusterID: &n.cfg.ClusterID, Epoch: n.state.Epoch, Voter: entry}
	}
	if c := n.conn(endpointProbe); c.unusedFor(n.now, n.cfg.slowRetry()) && n.idle(c) {
		n.transmit(c, said, ApiVersionsRequest{})
	}
	return nil
}

// moved returns a copy of endpoints with a new address for one listener.
func moved(endpoints []Endpoint, to Endpoint) []Endpoint {
	endpoints = slices.Clone(endpoints)
	for i := range endpoints {
		if endpoints[i].Name == to.Name {
			endpoints[i] = to
		}
	}
	return endpoints
}

func (n *Node) onUpdateVoterResponse(c *conn, r UpdateRaftVoterResponse) {
	if r.Error == NoError {
		// UpdateRaftVoter has only one error code, which may have arrived in either field. Keep it in Error.
		r.Error, r.TopError = r.TopError, NoError
	}
	if r.Error == InvalidRequest {
		return // the leader rejects these endpoints, which is not fatal
	}
	if !n.onCommon(c, &r.Header) || n.role != Follower {
		return
	}
	switch r.Error {
	case NoError:
		// The updated voter set arrives with a later Fetch. If the leader fails before that, this replica
		// sends the request again to the next leader.
		n.follower.updated = true
		n.follower.hasFetched = true
		n.election = n.fetchTimeout()
	case UnsupportedVersion:
		n.follower.updated = true
		n.election = n.fetchTimeout()
	case RequestTimedOut: // another change is in progress: retry soon
		n.follower.update = min(n.follower.update, n.now.Add(n.cfg.keepAliveInterval()))
	default: // retry at the usual interval, without delaying the next Fetch
	}
}
