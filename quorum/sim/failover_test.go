package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// TestFailoversTakeTheirExpectedTime measures the time from a leader's failure to the election of the next one, in quorums
// that are idle or busy, with one voter per quorum sometimes lagging. Handoffs have their own tests.
func TestFailoversTakeTheirExpectedTime(t *testing.T) {
	need.Long(t)
	const margin = 150 * time.Millisecond
	fetchTimeout := quiet(0, 3).fetchTimeout
	quorums := 12
	if *flagLong {
		quorums = 200
	}
	for _, c := range []struct {
		name   string
		fail   func(w *world, leader *member)
		within time.Duration
	}{
		{"killed", func(_ *world, l *member) { l.die(false) }, 100 * time.Millisecond}, // allows for a split vote
		{"killed, unnoticed by one voter", func(w *world, l *member) {
			w.net.cut(l.host, w.follower().host, time.Hour)
			l.die(false)
		}, fetchTimeout/2 + margin},
		{"power failure", func(_ *world, l *member) { l.die(true) }, fetchTimeout/2 + margin},
		{"power failure, without the check for dead machines", func(w *world, l *member) {
			w.plan.checksMachines = false
			w.until(w.now + time.Second) // until the fetches that are checked have ended
			l.die(true)
		}, time.Second + fetchTimeout + margin},
		{"partitioned", func(w *world, l *member) { w.isolates(l, true, true, time.Hour) }, fetchTimeout/2 + margin},
		{"frozen", func(_ *world, l *member) { l.pause(time.Hour) }, fetchTimeout + margin},
	} {
		for _, voters := range []int{3, 5} {
			t.Run(fmt.Sprintf("%s, %d voters", c.name, voters), func(t *testing.T) {
				var took []time.Duration
				for seed := range uint64(quorums) {
					took = append(took, failOver(t, seed, voters, c.fail))
				}
				slowest := slices.Index(took, slices.Max(took))
				slices.Sort(took)
				p99 := took[(quorums*99+99)/100-1]
				t.Logf("%d failovers: median %v, p99 %v, longest %v (seed %d)", quorums, took[quorums/2], p99, took[quorums-1], slowest)
				if p99 > c.within {
					t.Errorf("the 99th percentile is %v, want at most %v", p99, c.within)
				}
			})
		}
	}
}

// A stall and an outage of the same length look the same on an open connection.
func TestAnOutageCausesAnElectionAndAStallDoesNot(t *testing.T) {
	const length = 1300 * time.Millisecond
	for seed := range uint64(12) {
		p := quiet(seed, 3+2*int(seed%2))
		d := newDice(seed, "stall")
		p.operations = oneOf(d, 0, 1000)
		w := settled(t, p)
		w.until(w.now + d.between(100*time.Millisecond, 700*time.Millisecond))
		leader, epoch := w.leader(), w.leader().seen.epoch
		leader.pause(length)
		w.until(w.now + 3*time.Second)
		if w.leader() != leader || leader.seen.epoch != epoch {
			t.Fatalf("seed %d: a stall of %v caused an election: %s", seed, length, w.situation())
		}
		w.isolates(leader, true, true, length)
		w.until(w.now + length)
		if w.leader() == leader {
			t.Errorf("seed %d: an outage of %v caused no election: %s", seed, length, w.situation())
		}
		w.holds(t)
	}
}

// failOver makes the leader of a new quorum fail, and returns the time until the next one is elected.
func failOver(t *testing.T, seed uint64, voters int, fail func(*world, *member)) time.Duration {
	t.Helper()
	p := quiet(seed, voters)
	d := newDice(seed, "failover")
	p.operations, p.think = oneOf(d, 0, 1000, 1000), 10*time.Millisecond
	w := settled(t, p)
	w.until(w.now + d.between(100*time.Millisecond, 700*time.Millisecond))
	old := w.leader()
	if lagging := w.members[d.IntN(voters)]; lagging != old && d.chance(0.5) {
		lag := d.between(0, 30*time.Millisecond)
		lagging.pause(lag) // it fetches nothing meanwhile, so its log is shorter
		w.until(w.now + lag)
	}
	epoch, began := old.seen.epoch, w.now
	fail(w, old)
	for _, c := range w.clients {
		c.closed = true
	}
	if !w.untilIs(w.now+10*time.Second, func() bool { l := w.leader(); return l != nil && l.seen.epoch > epoch }) {
		w.holds(t)
		t.Fatalf("seed %d: no new leader within 10s: %s", seed, w.situation())
	}
	return w.now - began
}
