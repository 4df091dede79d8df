package raft

type ballot uint8

const (
	undecided ballot = iota
	granted
	rejected
)

// tally counts the responses of one election round. It has a ballot for each voter, in the order of the voter set. That set
// cannot change during a round, because only a leader or follower changes its log.
type tally []ballot

// newTally starts with this replica's own vote, if it is a voter. A replica that is being removed
// needs a majority of the others.
func newTally(voters VoterSet, self ReplicaKey) tally {
	t := make(tally, len(voters))
	if voters.Contains(self) {
		t[voters.index(self.ID)] = granted
	}
	return t
}

func (t tally) count(b ballot) int {
	c := 0
	for _, x := range t {
		if x == b {
			c++
		}
	}
	return c
}

func (t tally) majority() int { return len(t)/2 + 1 }

func (t tally) won() bool { return t.count(granted) >= t.majority() }

// lost reports whether too many voters have rejected for a majority to be possible.
func (t tally) lost() bool { return len(t)-t.count(rejected) < t.majority() }

func (t tally) granting(voters VoterSet) []NodeID {
	var ids []NodeID
	for i, b := range t {
		if b == granted {
			ids = append(ids, voters[i].Key.ID)
		}
	}
	return ids
}

// maybeWin advances to the next role once a majority has granted. A sole voter goes from Prospective
// to Leader without any message.
func (n *Node) maybeWin() {
	if !n.tally.won() {
		return
	}
	switch n.role {
	case Prospective:
		n.becomeCandidate()
	case Candidate:
		n.becomeLeader()
	case Unattached, Leader, Follower, Resigned:
	}
}

// refuseVoterRPC is the check that Vote, BeginQuorumEpoch and EndQuorumEpoch share.
func (n *Node) refuseVoterRPC(epoch Epoch, sender NodeID) ErrorCode {
	switch {
	case epoch < n.state.Epoch:
		return FencedLeaderEpoch
	case sender < 0:
		return InvalidRequest
	case n.tooFarAhead(epoch, requestLeap):
		return UnknownLeaderEpoch
	}
	return NoError
}

// isMe reports whether a request's receiver is this replica. Old protocol versions name no receiver.
func (n *Node) isMe(k ReplicaKey) bool {
	return k.ID < 0 || k.names(n.cfg.Self)
}

// names reports whether k means the replica. A key without a directory id means any disk with that node id.
func (k ReplicaKey) names(replica ReplicaKey) bool {
	return k.ID == replica.ID && (k.DirectoryID.IsZero() || k.DirectoryID == replica.DirectoryID)
}

func (n *Node) onVote(r VoteRequest) VoteResponse {
	if code := n.refuseCluster(r.ClusterID); code != NoError {
		return VoteResponse{Header: topError(code)}
	}
	if n.hold.Elections {
		return VoteResponse{Header: topError(BrokerNotAvailable)}
	}
	negative := r.Last.Offset < 0 || r.Last.Epoch < 0
	// A candidate has just entered its epoch, and cannot have records of it. A pre-vote is sent before that.
	logTooNew := r.Last.Epoch > r.Epoch || (r.Last.Epoch == r.Epoch && !r.PreVote)
	if negative || logTooNew {
		return VoteResponse{Header: n.header(InvalidRequest)}
	}
	if code := n.refuseVoterRPC(r.Epoch, r.Replica.ID); code != NoError {
		return VoteResponse{Header: n.header(code)}
	}
	if r.Epoch > n.state.Epoch {
		mayGetRealVote := !r.PreVote && n.isMe(r.Voter) && r.Last.Compare(n.log.position()) >= 0
		if !n.electable() && !mayGetRealVote {
			return n.voteAsObserver(r)
		}
		n.becomeUnattached(r.Epoch, None)
	}
	if !n.isMe(r.Voter) {
		return VoteResponse{Header: n.header(InvalidVoterKey)}
	}
	grants := n.grants(r)
	if grants && !r.PreVote && n.state.Voted.ID == None {
		n.state.Voted = r.Replica
		if n.electable() {
			n.election = n.randomElectionTimeout()
		}
	}
	switch {
	case r.PreVote && grants:
		n.yieldTo(r)
	case r.PreVote:
		n.resumeFailover()
	}
	return VoteResponse{Header: n.header(NoError), Granted: grants}
}

// voteAsObserver responds to a Vote of a later epoch without entering that epoch. An observer enters
// it only to grant a real vote. If the candidate failed, the quorum might never reach the epoch, and
// the leader would reject the observer's fetches (UNKNOWN_LEADER_EPOCH). The response carries the
// candidate's epoch, so that the candidate counts it.
func (n *Node) voteAsObserver(r VoteRequest) VoteResponse {
	h := Header{Epoch: r.Epoch, Leader: None}
	if !n.isMe(r.Voter) {
		h.Error = InvalidVoterKey
		return VoteResponse{Header: h}
	}
	return VoteResponse{Header: h, Granted: r.PreVote && n.grants(r)}
}

// grants decides whether to grant a vote or pre-vote. It changes no state.
func (n *Node) grants(r VoteRequest) bool {
	if n.cfg.Self.ID == None {
		return false // an anonymous reader cannot persist a vote
	}
	upToDate := r.Last.Compare(n.log.position()) >= 0 && r.Last.Compare(n.missingCommitted) >= 0
	if r.PreVote {
		switch n.role {
		case Leader:
			return false
		case Follower:
			// Grant the pre-vote unless the leader has served a Fetch within the fetch timeout. The timer is
			// checked here because a replica that does not know yet that it is a voter never campaigns. It would
			// stay a follower, and keep a dead leader in place.
			return (!n.follower.hasFetched || n.now >= n.election) && upToDate
		case Unattached, Prospective, Candidate, Resigned:
			return upToDate
		}
	}
	switch voted := n.state.Voted; {
	case n.role != Unattached && n.role != Prospective:
		return false
	case voted.ID != None:
		// This is a repeated request. Unlike Kafka, compare the logs again: the candidate may have lost power
		// since its first request, and now have a shorter log.
		return voted.names(r.Replica) && upToDate
	case n.state.Leader != None, n.mayHaveVoted():
		return false
	}
	return upToDate
}

// sendVotes sends Vote to every voter that has not responded yet, until the round is decided.
func (n *Node) sendVotes() {
	lost := n.role == Candidate && n.tally.lost()
	if n.hold.Elections || lost {
		return // wait until the driver allows elections again, or until the election timer expires
	}
	pre := n.role == Prospective
	if !pre && n.flushed < n.log.end {
		// Wait until the log is flushed. After a crash the replica would resume as a candidate, but without
		// its unflushed records. It could then win with votes that were granted to its longer log, and
		// committed records would be lost.
		return
	}
	epoch := n.state.Epoch
	for i, v := range n.voters.current() {
		if n.tally[i] == undecided {
			n.sendToVoter(v, VoteRequest{ClusterID: &n.cfg.ClusterID, Voter: v.Key, Replica: n.cfg.Self, Epoch: epoch, Last: n.log.position(), PreVote: pre})
		}
	}
}

func (n *Node) onVoteResponse(c *conn, r VoteResponse) {
	if r.TopError == UnsupportedVersion && n.role == Prospective {
		n.becomeCandidate() // that peer does not support pre-votes (KIP-996), so ask for real votes
		return
	}
	if !n.acceptResponse(c, &r.Header) || n.role != Prospective && n.role != Candidate {
		return
	}
	i := n.voters.current().index(c.id)
	if i < 0 || r.Error != NoError {
		n.backOff(c) // an error is not a rejection: retry
		return
	}
	switch {
	case r.Granted:
		n.tally[i] = granted
		n.maybeWin()
	case n.role == Prospective && n.retryPreVote(c):
	default:
		n.tally[i] = rejected
		if n.role == Prospective && n.tally.lost() {
			n.losePreVote(false)
		}
	}
	n.retrySplitVote(c)
}
