package client_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

var cachedUpdates = flag.Uint64("cached-updates", 4, "how many seeds TestTablesKeepContactThroughAnUpdateBehindADNSCache runs")

// cachingDialer dials as a client does whose DNS cache has the old address of a replaced Pod: nothing responds.
type cachingDialer struct {
	network dialCounter

	mu       sync.Mutex
	oldUntil map[string]time.Time
}

func (d *cachingDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	d.mu.Lock()
	isOld := time.Now().Before(d.oldUntil[address])
	d.mu.Unlock()
	if isOld {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return d.network.dial(ctx, network, address)
}

// replace restarts a member with the operator's default waits. The cache keeps its old address for a while after it has stopped.
func (d *cachingDialer) replace(m *memquorum.Member, cachedFor time.Duration) {
	const untilSignal, podStart, minReady = 5 * time.Second, 3 * time.Second, 10 * time.Second
	time.Sleep(untilSignal)
	m.Stop()
	d.mu.Lock()
	d.oldUntil[m.Address(config.Client)] = time.Now().Add(cachedFor)
	d.mu.Unlock()
	time.Sleep(podStart)
	m.Start()
	time.Sleep(minReady)
}

// A seed draws how long each old address stays in the cache. New connections take 3 s, as when a fleet connects to one member, so
// a table needs its next one before its member stops.
func TestTablesKeepContactThroughAnUpdateBehindADNSCache(t *testing.T) {
	need.Long(t)
	for seed := range *cachedUpdates {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
				random := rand.New(rand.NewPCG(seed, 0))
				cachedFor := func() time.Duration { return time.Duration(15_000+random.IntN(15_000)) * time.Millisecond }
				d := &cachingDialer{network: dialCounter{q: q}, oldUntil: map[string]time.Time{}}
				time.Sleep(6 * time.Second) // until the leader redirects readers
				var tables []*client.Table
				for range 20 {
					tables = append(tables, openTable(t, q, d.dial, "k"))
					time.Sleep(50 * time.Millisecond)
				}
				time.Sleep(15 * time.Second)
				d.network.queueTime.Store(int64(3 * time.Second))
				var watching sync.WaitGroup
				t.Cleanup(watching.Wait)
				watching.Go(func() { wantContact(t, tables, 2500*time.Millisecond) })

				leader := q.Leader()
				followers := slices.DeleteFunc(slices.Clone(q.Members), func(m *memquorum.Member) bool { return m == leader })
				for _, m := range followers {
					d.replace(m, cachedFor())
				}
				time.Sleep(2 * time.Second) // until the first follower has had its address for 30 s
				handOff(t, q)
				time.Sleep(10 * time.Second) // the trial
				d.replace(leader, cachedFor())
				time.Sleep(20 * time.Second)
			})
		})
	}
}

// wantContact watches the tables until the test ends.
func wantContact(t *testing.T, tables []*client.Table, limit time.Duration) {
	began := time.Now()
	var longest, at time.Duration
	for ; t.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
		for _, table := range tables {
			if silence := time.Since(table.Status().LastContact); silence > longest {
				longest, at = silence, time.Since(began)
			}
		}
	}
	if longest > limit {
		t.Errorf("%v after the start, a table had had no contact for %v, want at most %v", at, longest, limit)
	}
}
