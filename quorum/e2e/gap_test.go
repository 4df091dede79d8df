//go:build e2e

package e2e

import (
	"flag"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// Goals for the median write gap. They are enforced only if the gap without faults stays below
// calmGap. On a busier machine the figures are only printed.
const (
	killGap = 100 * time.Millisecond
	stopGap = 30 * time.Millisecond
	calmGap = 15 * time.Millisecond
)

// On a shared machine, milliseconds measure its other users. The simulation holds the same limits in virtual
// time (TestHandoffStatistics, TestFailoversTakeTheirExpectedTime).
var shared = flag.Bool("shared-machine", false, "require only that no leader change waits for a timeout, instead of the goals for write gaps")

// judge prints both distributions and compares the median with the goal.
func judge(t *testing.T, what string, calm, gaps []time.Duration, goal time.Duration) {
	t.Helper()
	quiet := distribution(t, "as long before it, without a fault", calm)
	median := distribution(t, what, gaps)
	switch {
	case median > time.Second:
		t.Errorf("%s: median gap %v, so the leader change waited for a timeout", what, median)
	case *shared:
	case quiet > calmGap:
		t.Logf("the machine is busy: without a fault clients waited %v already, so the goal of %v is not judged", quiet, goal)
	case median > goal:
		t.Errorf("%s: median gap %v, want at most %v", what, median, goal)
	}
}

// measureGaps ends and restarts the leader repeatedly under load, and judges the write gaps. check gets the leader's view
// before and after each run.
func measureGaps(t *testing.T, what string, goal time.Duration, end func(*process), check func(run int, before, after *status.Member)) {
	q := start(t, 3)
	q.settled()
	l := begin(t, q.bootstrap(), *writers)
	var gaps, calm []time.Duration
	for i := range *runs {
		leader, before := q.settled()
		began := time.Now()
		l.run(*steady)
		from := time.Now()
		calm = append(calm, l.GapBetween(began, from))
		end(leader)
		l.run(*steady)
		gap := l.GapBetween(from, time.Now())
		gaps = append(gaps, gap)
		q.explain(gap, from)
		leader.start()
		_, after := q.settled()
		t.Logf("run %d: node %d ended, gap %v, epoch %d to %d", i, before.NodeID, gap, before.Epoch, after.Epoch)
		check(i, before, after)
	}
	l.end()
	judge(t, what, calm, gaps, goal)
}

// The leader is killed under load. The followers notice the refused connection and elect a leader at
// once.
func TestKillOfTheLeader(t *testing.T) {
	measureGaps(t, "SIGKILL of the leader", killGap, (*process).kill, func(i int, before, after *status.Member) {
		if after.Epoch <= before.Epoch || after.NodeID == before.NodeID {
			t.Errorf("run %d: node %d in epoch %d, then node %d in epoch %d", i, before.NodeID, before.Epoch, after.NodeID, after.Epoch)
		}
	})
}

// The leader gets SIGTERM under load. It hands off: there is one election, and its preferred successor
// wins.
func TestStopOfTheLeader(t *testing.T) {
	measureGaps(t, "SIGTERM of the leader", stopGap, (*process).terminate, func(i int, before, after *status.Member) {
		if after.Epoch != before.Epoch+1 {
			t.Errorf("run %d: epoch %d, then %d: want one election", i, before.Epoch, after.Epoch)
		}
		h := after.Handoff
		if h == nil || h.From != before.NodeID || h.Target != after.NodeID || h.ToEpoch != after.Epoch {
			t.Errorf("run %d: node %d leads epoch %d and tells of handoff %+v: want itself as the preferred successor of node %d", i, after.NodeID, after.Epoch, h, before.NodeID)
			return
		}
		t.Logf("run %d: the successor measured %v", i, h.WriteGap)
	})
}
