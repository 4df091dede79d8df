package raft

import "time"

// This file decides when the leader makes an observer a voter.

// refuseNewcomer returns why a replica cannot become a voter. A new voter counts at once, and commits
// may have to wait until it has caught up. So it must have been caught up within the last fetch
// timeout. In Kafka it is enough to have been caught up once.
func (n *Node) refuseNewcomer(key ReplicaKey) refusal {
	i, known := n.leader.observer(key)
	if !known {
		return refuse(RequestTimedOut, "node %s has not fetched from this leader: start it as an observer and wait until it has caught up", key)
	}
	switch p := &n.leader.observers[i]; {
	case p.stopping:
		return refuseStoppingNewcomer(key)
	case n.waitsForMore(key):
	case n.now > p.lastFetch.Add(n.cfg.FetchTimeout):
		return refuse(RequestTimedOut, "node %s has not fetched for %v: expected at most %v", key,
			time.Duration(n.now-p.lastFetch).Round(time.Millisecond), n.cfg.FetchTimeout)
	case p.lastCaughtUp == Instant(Unknown) || n.now > p.lastCaughtUp.Add(n.cfg.FetchTimeout):
		return refuse(RequestTimedOut, "node %s is %d offsets behind and was not caught up within the last %v: wait until it has caught up", key,
			n.log.end-p.end, n.cfg.FetchTimeout)
	}
	return refusal{}
}

func refuseStoppingNewcomer(key ReplicaKey) refusal {
	return refuse(RequestTimedOut, "node %s is stopping: retry when it has restarted", key)
}

// catchUpGrace is the longest that the second voter tries to reach the end of the log. Under constant writes it never does.
const catchUpGrace = 500 * time.Millisecond

// awaitsCatchUp delays the addition of a second voter that lacks records, and reports whether it did. Every commit will need
// that voter, so writes would wait for its current transfer, which has an observer's low priority. The wait is part of the
// request timeout. A replica that adds itself cannot wait, because it does not fetch until it has the response.
func (n *Node) awaitsCatchUp(c *change) bool {
	i, _ := n.leader.observer(c.voter.Key) // refuseNewcomer has found it
	if !n.alone() || c.early || n.leader.observers[i].end >= n.log.end {
		return false
	}
	c.catchingUp = true
	c.graceEnd = n.now.Add(min(catchUpGrace, time.Duration(c.deadline-n.now)/4))
	return true
}

// continueAddition is called before a Fetch is recorded. It queues a delayed addition once the replica has the
// whole log, or completes a transfer after the grace period.
func (n *Node) continueAddition(p *progress, r FetchRequest) {
	c := n.leader.change
	if c == nil || !c.catchingUp || c.voter.Key != p.key {
		return
	}
	switch {
	case r.Stopping:
		n.endChange(refuseStoppingNewcomer(p.key))
	case r.Offset >= n.log.end || (r.Offset > p.end && n.now >= c.graceEnd):
		c.catchingUp = false
		n.queueChange(c)
	}
}
