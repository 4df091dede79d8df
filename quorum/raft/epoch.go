package raft

import (
	"slices"
	"time"
)

// resignedState tracks the EndQuorumEpoch requests of a leader that has resigned.
type resignedState struct {
	successors []ReplicaKey
	told       []NodeID // voters that have responded
	again      Instant  // when to move the next successor to the front, unless a new epoch has started
}

// successorTimeout is how long a resigned leader waits for its first successor to start an election.
// It then sends EndQuorumEpoch again, with the next successor at the front of the list.
const successorTimeout = 150 * time.Millisecond

func newResignedState(n *Node, successors []ReplicaKey) resignedState {
	r := resignedState{successors: successors, again: Never}
	if len(successors) > 1 {
		r.again = n.now.Add(successorTimeout)
	}
	return r
}

// checkLeaderRequest validates a BeginQuorumEpoch or EndQuorumEpoch request and adopts its leader. If
// it rejects the request, it returns the response header and true.
func (n *Node) checkLeaderRequest(cluster *string, epoch Epoch, leader NodeID, endpoints []Endpoint) (Header, bool) {
	if code := n.refuseCluster(cluster); code != NoError {
		return topError(code), true
	}
	if code := n.refuseVoterRPC(epoch, leader); code != NoError {
		return n.header(code), true
	}
	if len(endpoints) == 0 {
		endpoints = n.endpointsOf(leader)
	}
	if !n.observe(epoch, leader, endpoints) {
		return n.header(UnknownLeaderEpoch), true // the only error that no receiver treats as fatal
	}
	return Header{}, false
}

func (n *Node) onBegin(r BeginQuorumEpochRequest) Header {
	if h, refused := n.checkLeaderRequest(r.ClusterID, r.Epoch, r.Leader, r.Endpoints); refused {
		return h
	}
	switch {
	case n.ready.Fatal != nil || n.state.Leader != r.Leader:
	case n.role == Prospective && len(n.leaderEndpoints) > 0:
		n.becomeFollower(n.state.Epoch, r.Leader, n.leaderEndpoints) // the leader is alive after all
	case n.role == Follower:
		n.leaderHeard()
	}
	if !n.isMe(r.Voter) {
		return n.header(InvalidVoterKey) // the request was meant for another replica, but its leader is adopted
	}
	return n.header(NoError)
}

// onEnd handles the leader's resignation. The epoch's leader id and vote stay unchanged. The replica
// stops rejecting pre-votes and brings its election timer forward.
func (n *Node) onEnd(r EndQuorumEpochRequest) Header {
	if h, refused := n.checkLeaderRequest(r.ClusterID, r.Epoch, r.Leader, r.Endpoints); refused {
		return h
	}
	fromOwnLeader := r.Leader == n.state.Leader && r.Epoch == n.state.Epoch && r.Leader != n.cfg.Self.ID
	if n.ready.Fatal != nil || !fromOwnLeader {
		return n.header(NoError)
	}
	place := slices.IndexFunc(r.Successors, func(k ReplicaKey) bool { return k.ID == n.cfg.Self.ID && n.isMe(k) })
	if place == 0 {
		n.handoff.succeed(n, r)
	}
	switch {
	case place == 0 && n.mayElect() && n.role.followerOrProspective():
		// The resigning leader has chosen this log as the best, so a pre-vote would only cost a round trip.
		if n.role == Follower {
			n.campaign.cause = causeResign
			n.startFailover()
		}
		if n.role == Prospective {
			n.becomeCandidate()
		}
	case n.role == Follower:
		n.suspectLeader(causeResign, n.campaignAt(delayInput{trigger: leaderResigned, place: place, successors: len(r.Successors)}))
	}
	return n.header(NoError)
}

// sendBegin announces the leader. Later it reminds voters that have not fetched for half a fetch
// timeout, because a restarted voter may know the leader's id but not its address.
func (l *leaderState) sendBegin(n *Node) {
	if n.now < l.begin {
		return
	}
	period := n.cfg.announceInterval()
	l.begin = n.now.Add(period)
	for i, v := range l.set {
		p := &l.voters[i]
		if v.Key.ID == n.cfg.Self.ID || p.lastFetch != Instant(Unknown) && n.now < p.lastFetch.Add(period) {
			continue
		}
		n.sendToVoter(v, BeginQuorumEpochRequest{
			ClusterID: &n.cfg.ClusterID, Voter: v.Key, Leader: n.cfg.Self.ID, Epoch: n.state.Epoch, Endpoints: n.cfg.Endpoints,
		})
	}
	l.forgetObservers(n.now)
}

// sendEnd sends EndQuorumEpoch to the other voters until each has responded.
func (n *Node) sendEnd() {
	if n.hold.Elections {
		return
	}
	r := &n.resigned
	if n.now >= r.again {
		r.successors = append(slices.Clone(r.successors[1:]), r.successors[0])
		r.told = nil
		r.again = n.now.Add(successorTimeout)
		n.forgetConns() // ignore responses to the old successor order
	}
	for _, v := range n.voters.current() {
		if v.Key.ID == n.cfg.Self.ID || slices.Contains(r.told, v.Key.ID) {
			continue
		}
		n.sendToVoter(v, EndQuorumEpochRequest{
			ClusterID: &n.cfg.ClusterID, Leader: n.cfg.Self.ID, Epoch: n.state.Epoch, Successors: r.successors, Endpoints: n.cfg.Endpoints,
		})
	}
	if n.role == Resigned {
		n.wake(r.again)
	}
}

func (n *Node) onEndResponse(c *conn, r EndQuorumEpochResponse) {
	if !n.acceptResponse(c, &r.Header) || n.role != Resigned {
		return
	}
	if r.Error != NoError {
		n.backOff(c)
		return
	}
	n.resigned.told = append(n.resigned.told, c.id)
}

// send queues the requests that are due in the current role.
func (n *Node) send() {
	switch n.role {
	case Unattached, Follower:
		n.sendFetch()
	case Prospective, Candidate:
		n.sendVotes()
		n.sendFetch()
	case Leader:
		n.leader.sendBegin(n)
	case Resigned:
		n.sendEnd()
		n.sendFetch() // a removed voter receives no BeginQuorumEpoch, so it searches for the leader
	}
}
