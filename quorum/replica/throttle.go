package replica

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// readThrottle paces many readers that follow the log. If each commit answered them all, the member would have little time left for
// appends. So after it has answered many at once, those who have all up to there wait for a while. Who catches up never waits.
type readThrottle struct {
	end   int64        // of the topic when they were answered
	until raft.Instant // they get nothing newer before
	waits bool         // there are records for some of them
}

const (
	throttleMinReaders = 10 // fewer readers never wait
	readersPerLinger   = 20 // so many wait for one linger, twice as many for two
	lingersMax         = 10
)

// answered begins a pause if so many readers are a crowd. No commit waits for a member that can never vote, so that one makes none.
func (c *readThrottle) answered(readers int, end int64, now raft.Instant, cfg *raft.Config) {
	if readers >= throttleMinReaders && now >= c.until && !cfg.ObserverOnly {
		c.end, c.until = end, now.Add(min(cfg.FetchLinger*time.Duration(readers)/readersPerLinger, lingersMax*cfg.FetchLinger))
	}
}

// holds reports whether a reader has to wait for the records from that offset on.
func (c *readThrottle) holds(offset int64, now raft.Instant) bool {
	held := now < c.until && offset >= c.end
	c.waits = c.waits || held
	return held
}

// due is when those who wait get their records.
func (c *readThrottle) due() raft.Instant {
	if c.waits {
		return c.until
	}
	return raft.Never
}
