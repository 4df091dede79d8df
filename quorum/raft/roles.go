package raft

import "fmt"

// Only the become… functions change the role. The transitions are (KIP-595, KIP-996):
//
//	any         --higher epoch, leader unknown-->            Unattached
//	any         --higher epoch or same without a leader-->   Follower
//	Unattached  --election timer-->  Prospective  --majority of pre-votes-->  Candidate  --majority of votes-->  Leader
//	Prospective --rejected or timed out-->  Follower (leader and endpoint known) or Unattached
//	Candidate   --election timer-->  Prospective
//	Follower    --fetch timer, or the leader resigned or died-->  Prospective
//	Leader      --silent majority, handoff, shutdown, own removal-->  Resigned
//	Resigned    --election timer-->  Unattached of the next epoch, or of the same if it is no longer a voter

// start chooses the role after a restart.
func (n *Node) start() {
	switch s := n.state; {
	case s.Epoch < n.log.lastEpoch():
		n.state = ElectionState{Epoch: n.log.lastEpoch(), Leader: None, Voted: NoReplica}
		n.role, n.election = Unattached, n.unattachedTimer()
	case s.Leader == n.cfg.Self.ID && s.Leader != None:
		// A restarted leader must not continue its epoch: it may have lost unflushed records, and their
		// offsets must not be reused. It must also remember that it led, so that it votes for no other
		// candidate in that epoch.
		n.role, n.election = Unattached, Never
		if n.electable() {
			n.becomeResigned(nil)
		}
	case s.votedFor(n.cfg.Self) && s.Leader == None && n.fitToLead():
		n.standForElection()
	case s.Leader != None && len(n.endpointsOf(s.Leader)) > 0:
		n.becomeFollower(s.Epoch, s.Leader, n.endpointsOf(s.Leader))
	default:
		n.role, n.election = Unattached, n.unattachedTimer()
		n.fetch = fetchState{notBefore: n.now}
	}
	if n.alone() && !n.full && n.reaches(n.missingCommitted) {
		switch n.role {
		case Candidate:
			n.maybeWin()
		case Unattached, Follower, Resigned:
			n.becomeProspective(causeTimer)
		case Prospective, Leader:
		}
	}
}

// setRole changes the role and discards the old role's state. The caller has already updated the
// election state.
func (n *Node) setRole(r Role) {
	old := n.role
	n.role, n.since = r, n.now
	n.forgetConns()
	n.tally = nil
	n.fetch = fetchState{}
	n.dropDownload()
	if old == Leader && r != Leader {
		n.endLeadership()
	}
}

func (n *Node) unattachedTimer() Instant {
	if !n.electable() {
		return Never
	}
	return n.randomElectionTimeout()
}

func (s ElectionState) votedFor(replica ReplicaKey) bool {
	return s.Voted.ID != None && s.Voted.names(replica)
}

func (r Role) followerOrProspective() bool { return r == Follower || r == Prospective }

// observe applies the epoch, and the leader if any, that a message names. Lower epochs are ignored. It
// returns false if the message contradicts what is known about the epoch. Its sender then belongs to
// another quorum or uses a duplicate id, and the caller must ignore the whole message.
func (n *Node) observe(epoch Epoch, leader NodeID, endpoints []Endpoint) bool {
	leaderless := leader == None
	namesThisNode := leader != None && leader == n.cfg.Self.ID
	isNews := epoch > n.state.Epoch || (epoch == n.state.Epoch && n.state.Leader != leader)
	if namesThisNode && isNews {
		if n.electable() {
			return n.onNamedLeader(epoch)
		}
		leader, endpoints = None, nil // the message means an earlier replica with this node id, whose disk is gone
	}
	switch {
	case epoch > n.state.Epoch && leaderless && !n.electable():
		// An observer ignores an epoch without a leader. The epoch may belong to a candidate that is cut off
		// from the other voters. If the observer entered it, the real leader would reject the observer's
		// fetches (UNKNOWN_LEADER_EPOCH), and an observer cannot move the quorum to a new epoch. A replica
		// that does not know yet that it is a voter enters the epoch when it is asked for its vote.
	case epoch > n.state.Epoch && leader != None && len(endpoints) > 0:
		n.becomeFollower(epoch, leader, endpoints)
	case epoch > n.state.Epoch:
		n.becomeUnattached(epoch, leader)
	case epoch < n.state.Epoch || leader == None || leader == n.cfg.Self.ID:
	case n.state.Leader == None && len(endpoints) > 0:
		n.becomeFollower(epoch, leader, endpoints)
	case n.state.Leader == None:
		// Only the leader's id is known. Remember it, so that no other node is accepted as leader of this
		// epoch, and look for its address.
		n.state.Leader = leader
		if n.role == Prospective || n.role == Candidate {
			n.becomeUnattached(epoch, leader)
		}
	case n.state.Leader != leader:
		n.foreignLeader = fmt.Sprintf("a peer names node %d as leader of epoch %d, which node %d leads: "+
			"it belongs to another quorum with this cluster id, or was formatted with other initial controllers",
			leader, epoch, n.state.Leader)
		return false
	case n.role == Unattached && len(endpoints) > 0 && n.now >= n.distrustUntil:
		n.becomeFollower(epoch, leader, endpoints)
	case n.role == Follower && len(endpoints) > len(n.leaderEndpoints):
		n.leaderEndpoints = endpoints
	case n.role == Prospective && len(endpoints) > len(n.leaderEndpoints) && n.now >= n.distrustUntil:
		n.leaderEndpoints = endpoints
	}
	return true
}

// onNamedLeader handles a message that names this replica as the leader of an epoch, although it is not
// leading. For the current epoch, the peer must mean another process with the same node id. For a later
// epoch, there are two explanations: that, or this replica did lead and its disk was then restored from
// an older copy. Resigning is safe in both cases. detectOwnRollback later tells them apart by the log.
func (n *Node) onNamedLeader(epoch Epoch) bool {
	if epoch == n.state.Epoch {
		n.foreignLeader = fmt.Sprintf("a peer names node %d as leader of epoch %d, but this node %d is not: another process uses its id",
			n.cfg.Self.ID, epoch, n.cfg.Self.ID)
		return false
	}
	n.enter(ElectionState{Epoch: epoch, Leader: n.cfg.Self.ID, Voted: NoReplica})
	n.leaderEndpoints = nil
	n.campaign = campaign{}
	n.becomeResigned(nil)
	return true
}

// distrust stops following a leader that contradicts locally committed records. Either it leads
// another quorum or committed records were lost, and obeying it would lose more. The replica tries it
// again later.
func (n *Node) distrust(format string, args ...any) {
	n.contradiction = fmt.Sprintf(format, args...)
	n.distrustUntil = n.now.Add(n.cfg.slowRetry())
	n.becomeUnattached(n.state.Epoch, n.state.Leader)
}

// enter starts a later epoch, and forgets any distrust of the previous epoch's leader.
func (n *Node) enter(s ElectionState) {
	n.state = s
	n.distrustUntil = 0
	n.contradiction = ""
	n.refusedSince = Instant(Unknown)
}

// becomeUnattached moves to an epoch in which no reachable leader is known. If that is the current
// epoch, its recorded leader and vote are kept.
func (n *Node) becomeUnattached(epoch Epoch, leader NodeID) {
	if epoch > n.state.Epoch {
		n.enter(ElectionState{Epoch: epoch, Leader: leader, Voted: NoReplica})
		n.campaign = campaign{}
	}
	switch n.role {
	case Unattached, Prospective, Candidate, Resigned: // the running timer continues
	case Leader, Follower:
		n.election = n.randomElectionTimeout()
	}
	if !n.electable() {
		n.election = Never
	}
	n.setRole(Unattached)
	n.leaderEndpoints = nil
	if n.electable() {
		// An election is in progress and its winner will announce itself. Search for a leader only if none
		// does.
		n.fetch.notBefore = n.now.Add(n.cfg.usualElection())
	}
	n.onLeaderKnown()
}

// becomeProspective asks for pre-votes. Nothing durable changes, and a known leader stays known.
func (n *Node) becomeProspective(cause electionCause) {
	n.campaign.cause = cause
	n.setRole(Prospective)
	n.tally = newTally(n.voters.current(), n.cfg.Self)
	n.election = n.randomElectionTimeout()
	n.fetch.notBefore = n.now.Add(n.cfg.usualElection())
	n.maybeWin()
}

// becomeCandidate opens a new epoch with a vote for itself.
func (n *Node) becomeCandidate() {
	if n.state.Epoch == maxEpoch {
		n.becomeUnattached(n.state.Epoch, n.state.Leader)
		return
	}
	n.enter(ElectionState{Epoch: n.state.Epoch + 1, Leader: None, Voted: n.cfg.Self})
	n.leaderEndpoints = nil
	n.standForElection()
	switch n.campaign.cause {
	case causeTimer:
		n.elections.Timer++
	case causeResign:
		n.elections.Resign++
	case causeFailover:
		n.elections.FastFailover++
	}
	n.maybeWin()
}

// standForElection requests votes in the current epoch. If the election takes longer than usual, the
// candidate also starts fetching to search for a leader. A leader whose voter set lacks this replica
// never announces itself to it, and on a slow or nearly full disk the election timer may not expire
// for a long time.
func (n *Node) standForElection() {
	n.setRole(Candidate)
	n.tally = newTally(n.voters.current(), n.cfg.Self)
	n.election = n.randomElectionTimeout()
	n.fetch.notBefore = n.now.Add(n.cfg.longestElection())
}

// becomeLeader starts the epoch in the log with a control batch. Until that batch commits, the high
// watermark is Unknown.
func (n *Node) becomeLeader() {
	granting := n.tally.granting(n.voters.current())
	n.state = ElectionState{Epoch: n.state.Epoch, Leader: n.cfg.Self.ID, Voted: NoReplica}
	n.leaderEndpoints = n.cfg.Endpoints
	n.ownEpochs.epoch = n.state.Epoch
	n.setRole(Leader)
	n.campaign = campaign{}
	n.highWatermark = Unknown
	start := n.log.end
	n.log.assign(n.state.Epoch, start)
	n.ready.EpochStart = &OffsetAndEpoch{Offset: start, Epoch: n.state.Epoch}
	n.leader = newLeaderState(n, start)
	n.proposals.open(n, n.openingRecords(granting))
	n.onLeaderKnown()
}

// becomeFollower follows a leader. The vote of the epoch stays recorded.
func (n *Node) becomeFollower(epoch Epoch, leader NodeID, endpoints []Endpoint) {
	if epoch > n.state.Epoch || leader != n.state.Leader {
		n.campaign = campaign{}
	}
	if epoch > n.state.Epoch {
		n.enter(ElectionState{Epoch: epoch, Leader: leader, Voted: NoReplica})
	}
	n.state.Leader = leader
	n.leaderEndpoints = endpoints
	if e, ok := Find(endpoints, n.cfg.Listener); ok {
		n.addrs.Announced(leader.peer(), e.addr())
	}
	n.setRole(Follower)
	n.election = n.fetchTimeout()
	n.follower = followerState{keepAliveAt: n.now.Add(n.cfg.keepAliveInterval()), update: n.now}
	n.onLeaderKnown()
}

// becomeResigned gives up leadership without starting a new epoch. This node remains the recorded
// leader of the epoch.
func (n *Node) becomeResigned(successors []ReplicaKey) {
	n.setRole(Resigned)
	n.election = n.randomElectionTimeout()
	n.resigned = newResignedState(n, successors)
	n.fetch.notBefore = n.now.Add(n.cfg.longestElection()) // wait for the election first, as a candidate does
	if !n.electable() {
		n.fetch.notBefore = n.now.Add(n.cfg.usualElection())
	}
	n.onLeaderKnown()
}

// losePreVote ends a pre-vote round, and returns to the leader if its address is known.
func (n *Node) losePreVote(timedOut bool) {
	if n.state.Leader != None && len(n.leaderEndpoints) > 0 {
		n.becomeFollower(n.state.Epoch, n.state.Leader, n.leaderEndpoints)
		return
	}
	n.becomeUnattached(n.state.Epoch, n.state.Leader)
	if timedOut && n.mayElect() {
		n.becomeProspective(causeTimer)
		return
	}
	n.election = n.randomElectionTimeout()
}

// onLeaderKnown redirects the clients of waiting proposals to the leader, if this replica now follows
// one. Proposals that are already in the log keep waiting.
func (n *Node) onLeaderKnown() {
	if n.role == Follower {
		n.proposals.redirect(n)
	}
}
