package plan

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
)

// This file has what all families of random histories share.

var (
	histories    = flag.Uint64("histories", 100, "how many histories a family plays, or four times as many if they are long")
	exhaustive   = flag.Bool("exhaustive", false, "also run the slow cases of TestKilledAnywhereInARecovery")
	firstHistory = flag.Uint64("first-history", 0, "the seed of the first one")
)

// longHistories returns the count for a family whose histories take much longer than the others.
func longHistories() uint64 { return (*histories + 3) / 4 }

// playAll plays this many histories, and reports the first failures. The families run in parallel.
func playAll(t *testing.T, count uint64, play func(seed uint64) (failure string)) {
	t.Helper()
	t.Parallel()
	if testing.Short() {
		count = min(count, 10)
	}

	failed := 0
	for i := uint64(0); i < count && failed < 5; i++ {
		if i > 0 && i%5000 == 0 {
			t.Logf("%d of %d", i, count)
		}
		if failure := play(*firstHistory + i); failure != "" {
			t.Errorf("-first-history=%d -histories=1: %s", *firstHistory+i, failure)
			failed++
		}
	}
}

// violation is the value of the panic with which abort ends a history.
type violation string

func abort(format string, args ...any) { panic(violation(fmt.Sprintf(format, args...))) }

// recoverFailure stores the message of abort. It must be deferred.
func recoverFailure(failure *string) {
	switch v := recover().(type) {
	case nil:
	case violation:
		*failure = string(v)
	default:
		panic(v)
	}
}

// environment has the sources for what surrounds a history. They are separate from its own, so that
// it draws the same events in any environment. The zero value is a young quorum without drains.
type environment struct {
	ages   *rand.Rand
	drains *rand.Rand // also for the DNS cache
}

func environmentOf(seed uint64) environment {
	return environment{ages: agesOf(seed), drains: rand.New(rand.NewPCG(seed, 8))}
}

// runningQuorum returns a model whose quorum is up to date, and whose nodes are being drained.
func (e environment) runningQuorum(voters, observers int) *model {
	m := newModel(int32(voters), int32(observers), abort)
	m.plan = Next
	m.settle(300)
	m.growOld(e.ages)
	m.startDrains(e.drains)
	return m
}
