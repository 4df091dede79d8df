package backup

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

var seeds = flag.Int("seeds", 3, "how many random histories TestEveryMarkRestoresTheModel runs")

// Random appends, deletes, commits, elections, compactions, and faults of the backup and its store. Afterwards every stored mark
// must restore to what the quorum had acknowledged.
func TestEveryMarkRestoresTheModel(t *testing.T) {
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inWorld(t, memquorum.Options{Voters: 3, Properties: compacting}, func(w *world) {
				w.runRandomHistory(rand.New(rand.NewPCG(seed, 1)))
				marks, snapshots := w.restoreEveryMark()
				if marks < 50 || snapshots == 0 {
					w.Errorf("the history is too dull: %d marks, %d chains with a snapshot", marks, snapshots)
				}
				w.restoreAll()
			})
		})
	}
}

func (w *world) runRandomHistory(rng *rand.Rand) {
	start := func() *running {
		return w.startBackup(func(o *Options) { o.limits.chainObjects, o.limits.keepBytes, o.Interval = 8, 1<<16, 2*time.Second })
	}
	b := start()
	for step := range 250 {
		switch n := rng.IntN(100); {
		case n < 55:
			w.put(fmt.Sprint("key-", rng.IntN(12)), fmt.Sprint("value-", step))
		case n < 65:
			w.put(fmt.Sprint("key-", rng.IntN(12)), "")
		case n < 80:
			w.commit(int64(step))
		case n < 83:
			leader := w.q.Leader()
			leader.Kill()
			w.put("during", fmt.Sprint("election-", step))
			leader.Start()
		case n < 85:
			b.sigkill()
			b = start()
		case n < 86:
			_ = b.sigterm() // fails if the store is down
			b = start()
		case n < 88:
			b.store.fail("", "the store is down")
		case n < 91:
			b.store.intercept(unreliable(time.Duration(rng.IntN(8000)) * time.Millisecond))
		default:
			b.store.heal()
		}
		time.Sleep(time.Duration(rng.IntN(800)) * time.Millisecond)
	}
	b.store.heal()
	time.Sleep(5 * time.Second)
	must(w, b.sigterm())
	time.Sleep(10 * time.Second) // for late puts
}

// unreliable reports every second put as failed, but lets it land after a delay.
func unreliable(delay time.Duration) func(context.Context, string, string, func() error) error {
	var puts atomic.Int64
	return func(_ context.Context, op, _ string, do func() error) error {
		if op != "put" || puts.Add(1)%2 == 0 {
			return do()
		}
		time.AfterFunc(delay+time.Millisecond, func() { _ = do() })
		return errors.New("timeout")
	}
}

// restoreEveryMark restores each mark by its time, and each chain's end by its offset.
func (w *world) restoreEveryMark() (marks, snapshots int) {
	w.Helper()
	for _, h := range w.catalog().Histories {
		for _, c := range h.Chains {
			if c.damage != nil {
				w.Fatal(c.damage)
			}
			snapshots += min(c.manifest.SnapshotPieces, 1)
			previous := int64(0)
			for i := range c.log {
				o, err := fetch(w.Context(), w.store, c.logName(i))
				must(w, err)
				for _, m := range o.Marks {
					if m.Offset == previous {
						continue
					}
					if result, _ := w.restore(Request{ToTime: unixMilli(m.Time), Chain: c.Name}); result.Offset != m.Offset {
						w.Errorf("mark %+v was restored as offset %d", m, result.Offset)
					}
					marks, previous = marks+1, m.Offset
				}
			}
			if result, _ := w.restore(Request{ToOffset: c.ToOffset}); result.Offset != c.ToOffset {
				w.Errorf("offset %d was restored as %d", c.ToOffset, result.Offset)
			}
			w.restore(Request{ToTime: c.To})
		}
	}
	return marks, snapshots
}
