package sim

import (
	"bytes"
	"cmp"
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

var (
	flagSeed  = flag.Uint64("seed", 0, "run only this seed, with a trace")
	flagSeeds = flag.Int("seeds", 0, "how many fresh seeds to run; 0: the same few as always")
	flagFrom  = flag.Uint64("from", 0, "the first of those seeds; 0: a random one")
	flagHours = flag.Float64("hours", 0, "run fresh seeds for so long instead, or until one fails")
	flagLong  = flag.Bool("long", false, "run the scenarios with many seeds, and the tests that need many")
	flagBugs  = flag.Bool("bugs", false, "plant bugs and check that the simulation finds them")
)

// needs skips a slow test unless its flag is set.
func needs(t *testing.T, enabled *bool, target string) {
	t.Helper()
	if !*enabled {
		t.Skipf("slow: run it with %s", target)
	}
}

// firstSeed is random only when the flags ask for a search, so that a plain go test is repeatable.
func firstSeed() uint64 {
	if *flagFrom == 0 && (*flagSeeds > 0 || *flagHours > 0) {
		return rand.Uint64() >> 1
	}
	return cmp.Or(*flagFrom, 30_000)
}

// TestSimulation runs many seeds, or one.
//
// Scenarios: PR-01..PR-14, PR-20, PR-22, PR-23, PR-31, PR-34, PR-37, MB-02, MB-08, MB-16, ST-22 with random timing.
func TestSimulation(t *testing.T) {
	if *flagSeed != 0 {
		var trace bytes.Buffer
		w := newWorld(draw(*flagSeed), nil, newTrace(&trace))
		v := w.run()
		t.Logf("%v\n%s%s", w.plan, traceHead, &trace)
		if v != nil {
			t.Fatalf("%v", v)
		}
		return
	}
	first := firstSeed()
	if *flagHours > 0 {
		end := time.Now().Add(time.Duration(*flagHours * float64(time.Hour)))
		t.Logf("fresh seeds from %d until %s", first, end.Format(time.DateTime))
		runAll(t, func(i int) (plan, bool) { return draw(first + uint64(i)), time.Now().Before(end) && !t.Failed() })
		return
	}
	n := cmp.Or(*flagSeeds, 30)
	t.Logf("%d seeds from %d", n, first)
	runAll(t, drawn(first, n))
}

// TestEverythingHappens checks that the seeds reach every fault and every coverage point. It also uses
// seeds beyond those of TestSimulation.
func TestEverythingHappens(t *testing.T) {
	needs(t, flagLong, "make sim")
	suits := func(i int, p plan) bool { // the last plans are chosen for events that few plans can cause
		switch {
		case i >= 320:
			return p.interleaved && p.snapshots.bytes != 0 && p.snapshots.job >= 500*time.Millisecond && p.voters >= 3 && p.every[isolate] != 0
		case i >= 280:
			return p.every[fullDisk] != 0 && p.ballast != 0
		case i >= 200:
			return p.every[upgrade] != 0
		}
		return true
	}
	seed := uint64(20_000)
	total := runAll(t, func(i int) (plan, bool) {
		for !suits(i, draw(seed)) {
			seed++
		}
		seed++
		return draw(seed - 1), i < 600
	})
	for k, n := range total.counts.faults {
		if n < 10 {
			t.Errorf("fault %v happened %d times, want 10 at least", faultKind(k), n)
		}
	}
	for k, n := range total.counts.coverage {
		if n < 3 && coveragePoint(k) != flushedTooLate && coveragePoint(k) != nobodyElectable && coveragePoint(k) != notAuthorized { // they have tests of their own
			t.Errorf("%v: seen %d times, want 3 at least", coveragePoint(k), n)
		}
	}
}

// A lost disk leaves records that only an observer has, while a follower has a newer voter set in
// which that observer votes. Such a quorum is not required to recover, but the exemption must not
// apply to one that can elect a leader.
func TestLogsThatCannotElectALeader(t *testing.T) {
	// The order of events is too rare for a seed to keep it, so the test arranges the logs that it leaves.
	p := quiet(1, 3)
	p.observers = 1
	w := settled(t, p)
	lost, candidate, observer := w.members[0], w.members[1], w.members[3]
	w.lostDisks = append(w.lostDisks, lostDisk{key: lost.key, log: lost.disk.log})
	w.healed = make([]bool, len(w.members))
	w.healed[candidate.host], w.healed[observer.host] = true, true
	candidate.disk.log.sets = append(candidate.disk.log.sets, &batch{voters: raft.VoterSet{{Key: candidate.key}, {Key: observer.key}}})
	observer.disk.log.batches, observer.disk.log.end = candidate.disk.log.batches, candidate.disk.log.end+1
	if !w.leaderless() {
		t.Error("the candidate needs the vote of a longer log, but a voter can be elected")
	}
	observer.disk.log = shadow{}
	if w.leaderless() {
		t.Error("no log is longer than the candidate's, but no voter can be elected")
	}
}

// TestSameSeedSameTrace checks that a seed determines the whole run.
func TestSameSeedSameTrace(t *testing.T) {
	for seed := range uint64(10) {
		hash := func() uint64 {
			trace := newTrace(nil)
			_ = newWorld(draw(1000+seed), nil, trace).run()
			return trace.hash
		}
		if a, b := hash(), hash(); a != b {
			t.Errorf("seed %d: trace hash %x, then %x", 1000+seed, a, b)
		}
	}
}
