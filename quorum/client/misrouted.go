package client

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// While a DNS cache is outdated, the leader's name may lead to another member of the same quorum. That member rejects each
// request and names the leader, whose name the client has already dialed. Only a new connection resolves the name again.

// misroutedAfter is how long a connection for the leader may get only NOT_LEADER_OR_FOLLOWER. It is longer than an election,
// during which a client should keep its connections.
const misroutedAfter = 3 * time.Second

// rejectionStreak is a run of those responses on one connection. It belongs to the goroutine that reads the responses.
type rejectionStreak struct{ first, last time.Time }

// seemsMisrouted accounts for a response, and reports whether the connection should be replaced.
func (c *monitoredConn) seemsMisrouted(resp kmsg.Response) bool {
	c.mu.Lock()
	needsLeader := c.needsLeader
	c.mu.Unlock()

	code, onlyLeaderServes := leaderErrorOf(resp)
	if !needsLeader || !onlyLeaderServes {
		return false
	}
	if code != raft.NotLeaderOrFollower {
		c.rejections = rejectionStreak{}
		return false
	}

	now := time.Now()
	if now.Sub(c.rejections.last) > keepIdleFor { // a spare connection has outlasted an earlier election
		c.rejections.first = now
	}
	c.rejections.last = now
	return now.Sub(c.rejections.first) > misroutedAfter
}

// leaderErrorOf returns the error code of a response to a request that only the leader serves.
func leaderErrorOf(resp kmsg.Response) (code raft.ErrorCode, ok bool) {
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		if len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
			return raft.ErrorCode(r.Topics[0].Partitions[0].ErrorCode), true
		}
	case *kmsg.ListOffsetsResponse:
		if len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
			return raft.ErrorCode(r.Topics[0].Partitions[0].ErrorCode), true
		}
	}
	return raft.NoError, false
}
