package raft

import "slices"

// What a follower does for the voter set: a voter tells the leader when its own entry is wrong, an observer with AutoJoin
// asks to be made a voter, and all tell the leader when they have found it where its entry does not say. That goes before a
// Fetch, one at a time, and not more often than every two fetch timeouts.

// sendMembership sends what is due, if anything.
func (n *Node) sendMembership() bool {
	if n.role != Follower || !n.follower.hasFetched || n.cfg.Self.ID == None {
		return false
	}
	if n.fetch.misses > 0 {
		return false // the leader may be gone, and the search for the next one must not wait for this request
	}
	r := n.membershipRequest()
	if r == nil && !n.leaderMoved() {
		return false
	}
	// Before the leader's epoch is committed it could only refuse, and our voter set may be an old one.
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
		if r = n.confirmEndpoint(); r == nil {
			return false
		}
	}
	e, ok := Find(n.leaderEndpoints, n.cfg.Listener)
	c := n.conn(n.state.Leader)
	if !ok || !n.idle(c) {
		return false
	}
	f.update = n.now.Add(2 * n.cfg.FetchTimeout)
	n.transmit(c, n.reach(c.id, e), r)
	return true
}

// membershipRequest is what the leader should hear from this follower; nil if nothing.
func (n *Node) membershipRequest() Request {
	entry, known := n.voters.current().ByID(n.cfg.Self.ID)
	switch version := n.voters.version(); {
	case n.isVoter && version == 0:
		// Static voters have no entry to correct. But the leader must know who we are before kraft.version can be raised.
		if n.follower.updated || n.cfg.Self.DirectoryID.IsZero() {
			return nil
		}
	case n.isVoter:
		if n.follower.updated || sameVoter(entry, n.ownEntry()) {
			return nil
		}
	case version == 0 || !n.cfg.AutoJoin || n.cfg.ObserverOnly || n.voters.had(n.cfg.Self):
		// One that was a voter with this directory was removed by somebody, who would not like to see it back (KAFKA-19850).
		return nil
	case known:
		// Our place, under the directory of a disk that we lost.
		return RemoveRaftVoterRequest{ClusterID: n.clusterID, Voter: entry.Key}
	default:
		// The answer comes when the record is appended: our next Fetch may be what commits it.
		return AddRaftVoterRequest{ClusterID: n.clusterID, Voter: n.cfg.Self, Endpoints: n.cfg.Endpoints}
	}
	return UpdateRaftVoterRequest{ClusterID: n.clusterID, Epoch: n.state.Epoch, Voter: n.ownEntry()}
}

// leaderMoved reports whether the leader says that it is elsewhere than its entry in the voter set does.
func (n *Node) leaderMoved() bool {
	entry, voter := n.voters.current().ByID(n.state.Leader)
	said, ok := Find(n.leaderEndpoints, n.cfg.Listener)
	known, _ := Find(entry.Endpoints, n.cfg.Listener)
	return voter && ok && !said.same(known) && n.voters.version() > 0
}

// endpointProbe is the connection that is only used to find out who answers at an address.
const endpointProbe NodeID = -1 << 30

// confirmEndpoint is the leader's entry as it should be, once the leader has been found at the address that it advertises. Until then
// that address is looked at, beside the one where the leader answers.
func (n *Node) confirmEndpoint() Request {
	entry, _ := n.voters.current().ByID(n.state.Leader)
	said, _ := Find(n.leaderEndpoints, n.cfg.Listener)
	if n.proven(n.state.Leader, said) {
		entry.Endpoints = moved(entry.Endpoints, said)
		return UpdateRaftVoterRequest{ClusterID: n.clusterID, Epoch: n.state.Epoch, Voter: entry}
	}
	if c := n.conn(endpointProbe); n.now >= n.follower.probeAt && n.idle(c) {
		n.follower.probeAt = n.now.Add(2 * n.cfg.FetchTimeout)
		n.transmit(c, said, ApiVersionsRequest{})
	}
	return nil
}

// moved is a member's endpoints with another address for one listener.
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
		r.Error, r.TopError = r.TopError, NoError // this RPC has one error code for both levels
	}
	if r.Error == InvalidRequest {
		return // our endpoints are not to the leader's liking: no reason to die
	}
	if !n.onCommon(c, &r.Header) || n.role != Follower {
		return
	}
	switch r.Error {
	case NoError:
		// The record comes with the next fetches; if it is lost with its leader, the next one is told.
		n.follower.updated = true
		n.follower.hasFetched = true
		n.follower.timeout = n.fetchTimeout()
	case UnsupportedVersion:
		n.follower.updated = true
		n.follower.timeout = n.fetchTimeout()
	case RequestTimedOut: // another change is under way, which takes a moment
		n.follower.update = min(n.follower.update, n.now.Add(n.cfg.FetchTimeout/4))
	default: // again when it is time; the next Fetch need not wait for that
	}
}
