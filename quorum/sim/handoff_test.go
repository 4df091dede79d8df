package sim

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// TestHandoffsAreShort repeatedly moves leadership under load and without faults, both by request and
// by stopping the leader. Each handoff takes exactly one election, which the first named successor
// wins. In Kafka, the first successor never wins with 4 or more voters, and a handoff among 5 takes
// 132 ms.
func TestHandoffsAreShort(t *testing.T) {
	for _, voters := range []int{2, 3, 4, 5, 7} {
		for _, how := range []string{"handoff", "stop"} {
			t.Run(fmt.Sprintf("%d voters, %s", voters, how), func(t *testing.T) {
				rounds := 30
				if !*flagLong {
					rounds = 10
				}
				testHandoffs(t, voters, rounds, how == "stop")
			})
		}
	}
}

func testHandoffs(t *testing.T, voters, rounds int, stop bool) {
	p := quiet(uint64(voters), voters)
	p.operations, p.think = 1<<30, 40*time.Millisecond
	w := settled(t, p)
	d := newDice(p.seed, "handoffs")
	var took []time.Duration
	first := 0
	for range rounds {
		w.until(w.now + d.between(time.Second, 1500*time.Millisecond))
		if !w.untilIs(w.now+10*time.Second, w.followed) {
			w.holds(t)
			t.Fatalf("no rest before the handoff: %s", w.situation())
		}
		old := w.leader()
		epoch, before := old.seen.epoch, w.counts.elections
		if stop {
			old.gracefulStop(300 * time.Millisecond)
		} else {
			old.asks("hand over", func(id raft.RequestID) replica.Event {
				return replica.Core{Event: raft.Handoff{ID: id, Target: raft.NoReplica, ExpectEpoch: epoch, MaxPause: 250 * time.Millisecond, CatchUpTimeout: time.Second}}
			})
		}
		over := func() bool { l := w.leader(); return l != nil && l.seen.epoch > epoch && w.followed() }
		if !w.untilIs(w.now+5*time.Second, over) {
			w.holds(t)
			t.Fatalf("no new leader within 5s: %s", w.situation())
		}
		w.holds(t)
		r, resigned := w.oracle.resignations[epoch]
		e := w.oracle.elections[len(w.oracle.elections)-1]
		if !resigned || w.counts.elections != before+1 || e.epoch != epoch+1 {
			t.Fatalf("handoff from epoch %d: resigned %v, %d elections, now epoch %d; want one election, epoch %d", epoch, resigned, w.counts.elections-before, e.epoch, epoch+1)
		}
		took = append(took, e.at-r.at)
		if e.leader == r.successor {
			first++
		}
	}
	slices.Sort(took)
	t.Logf("%d handoffs: the first successor won %d; EndQuorumEpoch to new leader: median %v, longest %v",
		rounds, first, took[len(took)/2].Round(10*time.Microsecond), took[len(took)-1].Round(10*time.Microsecond))
	if first != rounds {
		t.Errorf("the first successor won %d of %d handoffs", first, rounds)
	}
	if longest := took[len(took)-1]; longest > 100*time.Millisecond {
		t.Errorf("the longest handoff took %v, want at most 100ms", longest)
	}
	w.history.check(w)
	w.holds(t)
}

var flagHandoffs = flag.Int("handoffs", 50, "how many quorums of each size hand over")

// TestHandoffStatistics runs one handoff each in many quorums of 3, 5 and 7 voters, under load, on 1
// ms links. The time from EndQuorumEpoch to the new leader must be the same for 7 voters as for 3.
// Kafka takes 6 ms with 3 voters. With more it takes 69 to 258 ms, and a voter other than the named
// one wins.
func TestHandoffStatistics(t *testing.T) {
	need.Long(t)
	for _, voters := range []int{3, 5, 7} {
		t.Run(fmt.Sprintf("%d voters", voters), func(t *testing.T) {
			n := *flagHandoffs
			results := make([]handoffResult, n)
			var next atomic.Int64
			var workers sync.WaitGroup
			for range runtime.GOMAXPROCS(0) {
				workers.Go(func() {
					for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
						results[i] = handOverOnce(uint64(i), voters)
					}
				})
			}
			workers.Wait()
			var took []time.Duration
			first, nextEpoch := 0, 0
			for i, r := range results {
				if r.failed != "" {
					t.Fatalf("seed %d: %s", i, r.failed)
				}
				took = append(took, r.took)
				if r.first {
					first++
				}
				if r.epochs == 1 {
					nextEpoch++
				}
			}
			slices.Sort(took)
			share := func(p float64) time.Duration {
				return took[int(p*float64(n-1))].Round(10 * time.Microsecond)
			}
			t.Logf("%d handoffs: the first successor won %d, the epoch grew by one in %d; EndQuorumEpoch to new leader: min %v, p50 %v, p90 %v, p99 %v, p99.9 %v, max %v",
				n, first, nextEpoch, share(0), share(0.5), share(0.9), share(0.99), share(0.999), share(1))
			if first*100 < n*99 || nextEpoch*100 < n*99 {
				t.Errorf("the first successor won %d of %d, and the epoch grew by one in %d; want 99%%", first, n, nextEpoch)
			}
			if p99 := share(0.99); p99 > 20*time.Millisecond {
				t.Errorf("one handoff in a hundred takes %v, want 20ms at most", p99)
			}
		})
	}
}

type handoffResult struct {
	took   time.Duration // from the first EndQuorumEpoch to the new leader, in simulation time
	first  bool          // the first successor won
	epochs raft.Epoch    // how far the epoch moved
	failed string
}

// handOverOnce asks the leader of a new quorum to hand off or to stop, while clients append.
func handOverOnce(seed uint64, voters int) handoffResult {
	p := quiet(seed, voters)
	p.delayMin, p.delayMean = 950*time.Microsecond, 50*time.Microsecond
	w := newWorld(p, nil, nil)
	w.boot()
	if !w.untilIs(10*time.Second, w.followed) {
		return handoffResult{failed: "no leader within 10s: " + w.situation()}
	}
	d := newDice(seed, "handoff")
	w.until(w.now + d.between(200*time.Millisecond, 700*time.Millisecond))
	old := w.leader()
	if old == nil || w.failure != nil {
		return handoffResult{failed: fmt.Sprintf("before the handoff: %v, %s", w.failure, w.situation())}
	}
	epoch := old.seen.epoch
	if d.chance(0.5) {
		old.gracefulStop(time.Second)
	} else {
		old.asks("hand over", func(id raft.RequestID) replica.Event {
			return replica.Core{Event: raft.Handoff{ID: id, Target: raft.NoReplica, MaxPause: 250 * time.Millisecond, CatchUpTimeout: time.Second}}
		})
	}
	if !w.untilIs(w.now+5*time.Second, func() bool { l := w.leader(); return l != nil && l.seen.epoch > epoch }) {
		return handoffResult{failed: fmt.Sprintf("no new leader within 5s: %v, %s", w.failure, w.situation())}
	}
	r, ok := w.oracle.resignations[epoch]
	if !ok {
		return handoffResult{failed: "a new leader without EndQuorumEpoch: " + w.situation()}
	}
	e := w.oracle.elections[len(w.oracle.elections)-1]
	return handoffResult{took: e.at - r.at, first: e.leader == r.successor, epochs: e.epoch - epoch}
}
