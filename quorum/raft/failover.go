package raft

import "time"

// A failover is the period of one election timeout that begins when a follower gives up on its leader,
// for whatever reason. The other followers give up at about the same time, but in no fixed order, and
// their logs may differ. So during a failover no rejection is final, and the best candidate goes first
// (ADR 23):
//
//   - A rejected pre-vote is retried, because that voter is about to give up on the leader too.
//   - A prospective that grants a pre-vote to a better candidate pauses its own round, so that they do
//     not split the vote.
//   - A candidate that a majority has answered without electing it starts a new round soon.
//
// Afterwards the ordinary randomized timers apply. So if only one voter cannot reach the leader, that
// voter soon stops its rapid retries.

// electionCause is why a campaign began. It selects the counter in ElectionCounts.
type electionCause uint8

const (
	causeTimer electionCause = iota
	causeResign
	causeFailover
)

// campaign is the state of a replica's attempt to get elected. The attempt begins when the replica
// gives up on its leader, and ends when a leader responds or another candidate starts a new epoch.
type campaign struct {
	cause       electionCause
	failoverEnd Instant
}

func (n *Node) inFailover() bool { return n.now < n.campaign.failoverEnd }

// startFailover makes a follower give up on its leader and ask for pre-votes.
func (n *Node) startFailover() {
	n.campaign.failoverEnd = n.now.Add(n.cfg.ElectionTimeout)
	n.becomeProspective(n.campaign.cause)
}

// suspectLeader makes a follower grant pre-votes from now on, and start its campaign by the given
// instant.
func (n *Node) suspectLeader(cause electionCause, at Instant) {
	n.follower.hasFetched, n.campaign.cause = false, cause
	n.election = min(n.election, at)
}

// onLeaderExited starts a fast failover when the leader refuses connections. It does so only once until the leader responds
// again, because the leader may be alive and unreachable only from here.
func (n *Node) onLeaderExited() {
	if n.campaign.cause == causeFailover || !n.electable() {
		n.follower.hasFetched = false
		return
	}
	n.suspectLeader(causeFailover, n.campaignAt(delayInput{trigger: leaderExited}))
	if n.mayElect() && n.now >= n.election {
		n.startFailover()
	}
}

// retryPreVote handles a rejected pre-vote. It returns false if the rejection is final. A rejection by the leader itself
// shows that it is alive, and ends the failover.
func (n *Node) retryPreVote(c *conn) bool {
	if c.id == n.state.Leader {
		n.campaign.failoverEnd = n.now
	}
	if !n.inFailover() {
		return false
	}
	age := n.cfg.ElectionTimeout - time.Duration(n.campaign.failoverEnd-n.now)
	c.notBefore = n.now.Add(n.cfg.preVoteRetry(age))
	return true
}

// yieldTo is called after granting a pre-vote. If the sender has a longer log, or an equal log and a
// lower id, this replica discards the pre-votes that it has collected and gives the sender time to
// win. Of any two voters exactly one is better by this rule, so they never both yield.
func (n *Node) yieldTo(r VoteRequest) {
	if order := r.Last.Compare(n.log.position()); order == 0 && r.Replica.ID > n.cfg.Self.ID {
		return
	}
	if n.role == Follower && n.mayElect() && n.now >= n.election {
		n.startFailover() // the fetch timer has expired, but its Deadline event has not arrived yet
	}
	if n.role != Prospective || !n.inFailover() {
		return
	}
	n.tally = newTally(n.voters.current(), n.cfg.Self)
	for _, v := range n.voters.current() {
		c := n.conn(v.Key.ID)
		c.abandon()
		c.notBefore = n.now.Add(n.cfg.usualElection())
	}
}

// resumeFailover is called after rejecting a pre-vote. If this replica gave up on the leader long
// before the sender did, its own failover has already ended. But the rejection means that this replica
// has the longer log, so it starts a new failover.
func (n *Node) resumeFailover() {
	gaveUp := n.campaign.failoverEnd != 0 && (n.role == Prospective || n.role == Follower && !n.follower.hasFetched)
	if gaveUp && !n.inFailover() && n.mayElect() {
		n.startFailover()
	}
}

// retrySplitVote shortens the timer of a candidate that is still not elected after the response on c. The voters that have
// not responded probably include the old leader, so waiting for them would cost a whole election timeout.
func (n *Node) retrySplitVote(c *conn) {
	if n.role == Candidate && n.inFailover() && n.tally.count(granted)+n.tally.count(rejected) >= n.tally.majority() {
		n.election = min(n.election, n.campaignAt(delayInput{trigger: splitVote, roundTrip: time.Duration(n.now - c.sent)}))
	}
}
