package replica

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// readThrottle limits how often many tailing consumers get a response. If every commit triggered a
// response to each of them, the member would have little time left for appends. So after it has
// responded to many consumers at once, those that are caught up wait for a short time. Consumers that
// are still catching up never wait, and neither does a read that a caller waits for (Read.Awaited).
type readThrottle struct {
	end   int64        // end of the topic at the last round of responses
	until raft.Instant // caught-up consumers get no newer records before this time
	waits bool         // at least one consumer is being held back although it has new records
}

const (
	// The pause lasts one FetchLinger for every readersPerLinger consumers, and at most lingersMax times
	// FetchLinger. Fewer than readersPerLinger consumers are never throttled.
	readersPerLinger = 20
	lingersMax       = 10
)

// PauseAfterReads is how long tailing consumers wait after that many have had a response. A member that can never vote
// does not throttle, because no commit waits for it.
func PauseAfterReads(readers int, linger time.Duration, observerOnly bool) time.Duration {
	if readers < readersPerLinger || observerOnly {
		return 0
	}
	return min(linger*time.Duration(readers)/readersPerLinger, lingersMax*linger)
}

// answered starts a pause if enough consumers got a response.
func (c *readThrottle) answered(readers int, end int64, now raft.Instant, cfg *raft.Config) {
	if pause := PauseAfterReads(readers, cfg.FetchLinger, cfg.ObserverOnly); pause > 0 && now >= c.until {
		c.end, c.until = end, now.Add(pause)
	}
}

// holds reports whether a consumer at this offset must wait.
func (c *readThrottle) holds(offset int64, now raft.Instant) bool {
	held := now < c.until && offset >= c.end
	c.waits = c.waits || held
	return held
}

// due is when the waiting consumers get their records.
func (c *readThrottle) due() raft.Instant {
	if c.waits {
		return c.until
	}
	return raft.Never
}
