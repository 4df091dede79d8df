package sim

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// clock is the monotonic clock of one process. It starts at a random value, and runs slightly too fast
// or too slow. Simulation time itself is a Duration since the start of the run.
type clock struct {
	origin time.Duration // simulation time when the process started
	base   raft.Instant  // the clock's value at that time
	ppm    int64         // its speed in millionths of simulation time; 1,000,000 is exact
}

// read returns the clock's value at a simulation time.
func (c clock) read(now time.Duration) raft.Instant {
	return c.base + raft.Instant(int64(now-c.origin)/1000*c.ppm/1000)
}

// when returns the first simulation time at which the clock shows at least i.
func (c clock) when(i raft.Instant) time.Duration {
	left := int64(i - c.base)
	if left <= 0 {
		return c.origin
	}
	t := c.origin + time.Duration((left*1000+c.ppm-1)/c.ppm*1000)
	for c.read(t) < i {
		t += time.Microsecond
	}
	return t
}
