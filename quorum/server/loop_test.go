package server

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// A request that was handed in just as the loop ended is turned away at once. It was once left lying, and then its client
// waited for the end of the drain, a whole second, while the next leader was there after four milliseconds.
func TestRequestPostedAsTheLoopEndsIsRejected(t *testing.T) {
	ended, end := context.WithCancel(t.Context())
	p := &process{server: &server{done: ended.Done()}, inbox: make(chan func(*Loop), inboxSize)}
	l := &Loop{server: p.server, waiting: map[raft.RequestID]waiter{}}
	dropped := make(chan struct{})
	request := func(l *Loop) {
		l.ask(1, waiter{
			reply: func(any) { t.Error("answered by a replica that has stopped") },
			drop:  func() { close(dropped) },
		}, replica.Tick{}) // panics if it comes to the replica: there is none
	}
	if err := p.Post(request); err != nil {
		t.Fatalf("not taken while the loop runs: %v", err)
	}
	end()
	l.End()
	for range 100 {
		if p.Post(func(*Loop) {}) == nil {
			t.Fatal("taken after the loop has ended")
		}
	}
	p.rejectPosted(l, dropped) // returns once the request was let go
}

// PR-36: who is woken late, by a disk that holds up the loop or for want of processor time, can be told from one that was not.
func TestLateTicksAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		c.stop(m)
		var slow atomic.Bool
		m.fs = vfs.WithFaults(c.disk, func(call vfs.Call) error {
			if slow.Load() && call.Op == vfs.OpWrite && strings.HasSuffix(call.Path, ".log") {
				time.Sleep(beatEvery + 2*lateAfter) // no deadline is later than that
			}
			return nil
		})
		c.start(m)
		c.leader()
		before := c.metric(m, "quorum_late_ticks_total")
		if before < 0 {
			t.Fatal("the metric is missing")
		}
		slow.Store(true)
		c.append(c.client(), keyed("k", "v"))
		c.await("the late tick to be counted", func() bool { return c.metric(m, "quorum_late_ticks_total") > before })
	})
}

// One deadline that was missed is one late tick, however often the loop comes round before it looks at its timers.
func TestLateTickCountsOnce(t *testing.T) {
	p := &process{server: &server{began: time.Now().Add(-time.Hour)}}
	p.host = p
	l := &Loop{server: p.server}
	now := p.Now()
	for _, late := range []time.Duration{lateAfter / 2, 2 * lateAfter, 2 * lateAfter, 3 * lateAfter} {
		l.recordWakeup(now, now.Add(-late))
	}
	if got := p.metrics.LateTicks.Load(); got != 2 {
		t.Errorf("counted %d late ticks, want 2", got)
	}
}
