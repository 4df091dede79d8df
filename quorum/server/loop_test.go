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

// A request that is posted just as the loop ends is rejected at once. Otherwise its client would wait
// a whole second for the drain, while the next leader is there within milliseconds.
func TestRequestPostedAsTheLoopEndsIsRejected(t *testing.T) {
	ended, end := context.WithCancel(t.Context())
	p := &process{server: &server{done: ended.Done()}, inbox: make(chan func(*Loop), inboxSize)}
	l := &Loop{server: p.server, waiting: map[raft.RequestID]waiter{}}
	dropped := make(chan struct{})
	request := func(l *Loop) {
		l.ask(1, waiter{
			reply: func(any) { t.Error("answered by a replica that has stopped") },
			drop:  func() { close(dropped) },
		}, replica.Tick{}) // panics if it reaches the replica, which is nil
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
	p.rejectPosted(l, dropped) // returns once the request is dropped
}

// PR-36: a metric shows when the loop misses a deadline, for example because of a slow disk or a lack
// of CPU.
func TestLateTicksAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		c.stop(m)
		var slow atomic.Bool
		m.Disk = vfs.WithFaults(c.disk, func(call vfs.Call) error {
			if slow.Load() && call.Op == vfs.OpWrite && strings.HasSuffix(call.Path, ".log") {
				time.Sleep(beatEvery + 2*lateAfter) // longer than any deadline of the loop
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

// A process can be frozen in the middle of an event. The event may then move the deadline that passed
// meanwhile, as a Fetch does, and the stall must still be counted.
func TestStallDuringAnEventIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		before := c.metric(m, "quorum_late_ticks_total")
		if err := m.process.Post(func(l *Loop) { time.Sleep(beatEvery + 2*lateAfter); l.Tick() }); err != nil {
			t.Fatal(err)
		}
		c.await("the stall to be counted", func() bool { return c.metric(m, "quorum_late_ticks_total") == before+1 })
	})
}

// A missed deadline counts once, however often the loop wakes up before it handles its timers.
func TestLateTickCountsOnce(t *testing.T) {
	p := &process{server: &server{began: time.Now().Add(-time.Hour)}}
	p.host = p
	l := &Loop{server: p.server}
	now := p.Now()
	for _, late := range []time.Duration{lateAfter / 2, 2 * lateAfter, 2 * lateAfter, 3 * lateAfter} {
		l.countIfLate(now, now.Add(-late))
	}
	if got := p.metrics.LateTicks.Load(); got != 2 {
		t.Errorf("counted %d late ticks, want 2", got)
	}
}
