package raft

import (
	"math/rand/v2"
	"time"
)

// This file has every timeout that is derived from the configuration. The values in the comments are for Kafka's defaults.

// checkQuorumWindow is how long a leader keeps leading without requests from a majority (3 s).
func (c *Config) checkQuorumWindow() time.Duration { return c.FetchTimeout * 3 / 2 }

// announceInterval is how often a leader sends BeginQuorumEpoch to a voter that does not fetch (1 s).
func (c *Config) announceInterval() time.Duration { return c.FetchTimeout / 2 }

// keepAliveInterval is how often a follower that is busy with its disk contacts the leader (500 ms).
func (c *Config) keepAliveInterval() time.Duration { return c.FetchTimeout / 4 }

// safeFetchPause is the longest that a follower delays its next Fetch (1 s), well within the fetch
// timeout.
func (c *Config) safeFetchPause() time.Duration { return c.FetchTimeout / 2 }

// slowRetry is the pause before retrying something that is unlikely to succeed sooner, such as a voter change, a distrusted
// leader or an unreachable handoff target (4 s).
func (c *Config) slowRetry() time.Duration { return 2 * c.FetchTimeout }

// usualElection is the time within which an uncontested election normally ends (100 ms).
func (c *Config) usualElection() time.Duration { return 5 * c.RetryBackoff }

// longestElection is the upper bound of an ordinary election timer (2 s).
func (c *Config) longestElection() time.Duration { return 2 * c.ElectionTimeout }

// backoffMax caps the back-off of a failing destination (200 ms). At this value, a voter that reaches
// none of its peers handles fewer than 50 events a second.
func (c *Config) backoffMax() time.Duration { return 10 * c.RetryBackoff }

// backoff is the pause after that many consecutive failures.
func (c *Config) backoff(failures int) time.Duration {
	return min(c.RetryBackoff<<min(failures-1, 8), c.backoffMax())
}

// preVoteRetry is the pause before a rejected pre-vote is sent again (2 to 20 ms). It grows with age,
// the time since the failover began. It starts short, because all followers notice the exit of the
// leader's process at almost the same time.
func (c *Config) preVoteRetry(age time.Duration) time.Duration {
	return min(max(age/4, c.RetryBackoff/10), c.RetryBackoff)
}

// trigger is the situation in which a voter sets the timer for its next campaign.
type trigger uint8

const (
	leaderActive   trigger = iota // the leader has just responded, or was just learned of
	leaderExited                  // the leader refuses connections, or its machine is dead
	leaderResigned                // the leader has sent EndQuorumEpoch
	noLeader                      // the voter knows no active leader, or has started an election round
	splitVote                     // in a failover, a majority has responded to the candidate without electing it
)

// delayInput is everything that the delay before a campaign depends on.
type delayInput struct {
	trigger trigger
	lowDisk bool          // free space is below the reserve, and there are other voters
	persist time.Duration // how long the last write of quorum-state took, if it was slow

	// For leaderResigned, place is the voter's index in the list of successors, or -1, and successors is the
	// length of that list.
	place, successors int
	roundTrip         time.Duration // for splitVote: how long the last Vote request took
}

// electionDelay returns how long a voter waits before it campaigns. A voter that is low on disk space lets the others go
// first, but still campaigns. After a slow write of quorum-state it assumes that the others need as long to store a vote.
func (c *Config) electionDelay(in delayInput, random *rand.Rand) time.Duration {
	upToTwice := func(d time.Duration) time.Duration { return d + time.Duration(random.Int64N(int64(d))) }
	var usual, lowDisk time.Duration
	switch in.trigger {
	case leaderActive:
		usual, lowDisk = c.FetchTimeout, 2*c.FetchTimeout
	case leaderExited:
		usual, lowDisk = 0, c.usualElection()
	case leaderResigned:
		if in.successors > 0 { // the leader has already put voters that are low on space last
			return successorDelay(c.ElectionBackoffMax, in.place, in.successors)
		}
		usual, lowDisk = 0, c.usualElection()
	case noLeader:
		usual = upToTwice(c.ElectionTimeout + 2*in.persist)
		lowDisk = 4 * usual
	case splitVote:
		usual = in.roundTrip + 2*in.persist + upToTwice(c.RetryBackoff)
		lowDisk = usual + c.usualElection()
	}
	if in.lowDisk {
		return lowDisk
	}
	return usual
}

// successorDelay is Kafka's formula: the first successor starts at once, and each further one waits twice as long as the
// one before. A voter that is not on the list waits longest.
func successorDelay(longest time.Duration, place, count int) time.Duration {
	switch {
	case place == 0:
		return 0
	case place < 0 || count > 32:
		return longest
	}
	return time.Duration(longest.Milliseconds()>>(count-1)<<(place-1)) * time.Millisecond
}

// campaignAt returns when this replica should start its next campaign. It adds the state of the local
// disk to the given input.
func (n *Node) campaignAt(in delayInput) Instant {
	in.lowDisk, in.persist = n.belowReserve && !n.alone(), n.persistTook
	return n.now.Add(n.cfg.electionDelay(in, n.cfg.Rand))
}

// fetchTimeout returns when a follower gives up on a leader that is silent from now on.
func (n *Node) fetchTimeout() Instant { return n.campaignAt(delayInput{trigger: leaderActive}) }

// randomElectionTimeout draws the election timer of a voter without an active leader.
func (n *Node) randomElectionTimeout() Instant { return n.campaignAt(delayInput{trigger: noLeader}) }

// shortenElectionTimer is called when a slow or nearly full disk has recovered. The running timer was
// lengthened because of that disk, and is cut back to the normal duration.
func (n *Node) shortenElectionTimer() {
	switch {
	case !n.electable() || n.role == Leader:
	case n.role == Follower:
		n.election = min(n.election, n.fetchTimeout())
	default:
		n.election = min(n.election, n.randomElectionTimeout())
	}
}
