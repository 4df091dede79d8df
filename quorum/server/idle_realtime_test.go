//go:build unix && realtime

package server

import (
	flags "flag"
	"syscall"
	"testing"
	"time"
)

var idleFor = flags.Duration("idle", 3*time.Second, "how long TestRealTimeIdleMembersUseLittleCPU watches, each of two times")

// PR-20: idle members use almost no CPU, both with a leader and without one.
func TestRealTimeIdleMembersUseLittleCPU(t *testing.T) {
	inOwnProcess(t, func() { testIdleMembers(t) })
}

func testIdleMembers(t *testing.T) {
	c := newSocketCluster(t, 3, 1)
	leader := c.leader()
	idle := func(what string) {
		t.Helper()
		watched, share := *idleFor, 0.02 // of one CPU, per member
		if watched >= time.Minute {
			share = 0.01 // startup costs matter less in a long run
		}
		running := 0
		for _, m := range c.members {
			if m.Running() {
				running++
			}
		}
		before := processorTime(t)
		time.Sleep(watched) // the measured interval
		used := processorTime(t) - before
		t.Logf("%s: %d members took %v of processor time in %v", what, running, used, watched)
		if most := time.Duration(float64(running) * share * float64(watched)); used > most {
			t.Errorf("%s: %d members took %v of processor time in %v, want %v at most", what, running, used, watched, most)
		}
		for _, m := range c.members {
			if m.Running() {
				c.await("an idle ratio of 0.95", func() bool { return c.metric(m, "kafka_server_raft_metrics_poll_idle_ratio_avg") > 0.95 })
			}
		}
	}
	idle("with a leader")
	kept := 0
	for _, m := range c.members[:3] {
		if m == leader || kept > 0 {
			c.killMember(m)
		} else {
			kept++
		}
	}
	idle("without a leader")
}

func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
