package readers

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// A client that may stall leaves the leader only for a member in its rack, or because the leader is full. The member must
// then be in its cached metadata. The balancer cannot see that cache: the client refreshes it on another connection, and
// from any member. So the balancer provokes a refresh, and waits.

const (
	// listedAfter is how long it takes until a new member appears in the Metadata responses of all members.
	listedAfter = 2 * time.Second
	// newFor is how long after joining the pool a member may be missing from a client's cached metadata.
	// franz-go can be configured to cache it for an hour.
	newFor = 65 * time.Minute
	// refreshTime is how long franz-go may need to refresh its metadata while it continues to fetch. It covers its
	// default timeouts at two silent members.
	refreshTime = 30 * time.Second
	// refreshTimeWhenFull replaces refreshTime for a reader that gets no records while it waits.
	refreshTimeWhenFull = 2 * time.Second
)

// knowledge says whether a client can follow a redirect to a member.
type knowledge uint8

const (
	known   knowledge = iota
	unknown           // the client must refresh its metadata first
	pending           // the member is too new for a refresh to find it, or the refresh may not have finished
)

// knowledge returns what the client of r knows about a member of the pool.
func (b *Balancer) knowledge(now raft.Instant, r *reader, f Fetch, id raft.NodeID) knowledge {
	since := b.pool.members[b.pool.index(id)].since
	toLeader := id == b.pool.leader
	// A sticky client that has missed an election must find the leader in the metadata. After a
	// redirect it would keep the leader as its preferred read replica, and wait for it after a crash.
	if toLeader && f.Sticky && f.OmitsEpoch && r.lastRefresh < since {
		return unknown
	}
	if toLeader || !f.MayStall {
		return known
	}

	listed := since.Add(listedAfter)
	wait := refreshTime
	if b.isFull(r) {
		wait = refreshTimeWhenFull
	}
	switch {
	case now >= since.Add(newFor):
		return known
	case now < listed:
		return pending
	case r.lastRefresh < listed:
		return unknown
	case now < r.lastRefresh.Add(wait):
		return pending
	}
	return known
}
