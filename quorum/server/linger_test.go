package server

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// PR-29: an append that no other follows is acknowledged when its linger ends, not when something else next wakes the loop.
func TestLoneAppendIsAnsweredAfterItsLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const linger = 25 * time.Millisecond
		for _, voters := range []int{1, 3} {
			usual := loneAppends(newCluster(t, voters, 0))
			took := loneAppends(newCluster(t, voters, 0, fmt.Sprintf("controller.quorum.append.linger.ms=%d", linger.Milliseconds())))
			if slices.Min(took) < linger || slices.Max(took) > slices.Max(usual)+linger {
				t.Errorf("%d voters: appends took %v, want the linger of %v plus what they take without it, %v", voters, took, linger, usual)
			}
		}
	})
}

// loneAppends returns the latencies of twenty appends with pauses between them.
func loneAppends(c *cluster) (took []time.Duration) {
	c.t.Helper()
	w := newWire(c.t, c.settled())
	request := produceOf(batchOf(c.t, 1, 10))
	for i := range 20 {
		time.Sleep(time.Duration(i*7%50) * time.Millisecond)
		took = append(took, timed(func() { w.ask(request) }))
	}
	return took
}
