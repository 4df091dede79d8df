package client_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func TestASmallChangeCostsATableNoRequest(t *testing.T) {
	for _, prefix := range []string{"k", ""} {
		for _, observers := range []int{0, 1} {
			t.Run(fmt.Sprintf("prefix %q with %d observers", prefix, observers), func(t *testing.T) {
				withQuorum(t, memquorum.Options{Voters: 3, Observers: observers}, func(t *testing.T, q *memquorum.Quorum) {
					var tr traffic
					writer, table := openTable(t, q, q.Net.Dial, ""), openTable(t, q, tr.count(q.Net.Dial), prefix)
					events := watched(t, table)
					time.Sleep(20 * time.Second) // until the table has found its member
					events()

					tr.fetches.Store(0)
					for i := range 40 {
						write(t, writer, fmt.Sprint("k=", i))
						time.Sleep(50 * time.Millisecond)
						if got, want := events(), fmt.Sprint("put k ", i); got != want {
							t.Fatalf("50 ms after a write the Watch has yielded %q, want %q", got, want)
						}
						time.Sleep(50 * time.Millisecond)
					}
					if got := tr.fetches.Load(); got > 10 {
						t.Errorf("the table has sent %d Fetches for 40 changes in four seconds, want about one a second", got)
					}
				})
			})
		}
	}
}

func TestASyncBetweenPartsDoesNotWaitForTheFetchToEnd(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3, Observers: 1}, func(t *testing.T, q *memquorum.Quorum) {
		writer, table := openTable(t, q, q.Net.Dial, ""), openTable(t, q, q.Net.Dial, "k")
		time.Sleep(20 * time.Second)

		for i := range 10 {
			write(t, writer, fmt.Sprint("k=", i))
			time.Sleep(70 * time.Millisecond)
			write(t, writer, "other=v")

			began := time.Now()
			mustSync(t, table)
			if took := time.Since(began); took > 50*time.Millisecond {
				t.Errorf("Sync %d took %v", i, took)
			}
			time.Sleep(70 * time.Millisecond)
		}
	})
}

// The deletion arrives as a part, and lets the omitted values fit again.
func TestALoadAfterAPartKeepsItsConnectionAndMissesNothing(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3, Observers: 1}, func(t *testing.T, q *memquorum.Quorum) {
		writer, dials := openTable(t, q, q.Net.Dial, ""), &dialCounter{q: q}
		table, err := (&client.Client{Dial: dials.dial}).OpenTable(t.Context(), q.Addresses(config.Client), client.TableOptions{MaxBytes: 10_000})
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		large := strings.Repeat("x", 6000)
		write(t, writer, "a="+large, "b="+large)
		time.Sleep(30 * time.Second)
		dials.take()

		write(t, writer, "a")
		for _, key := range []string{"c", "d"} {
			time.Sleep(20 * time.Millisecond)
			write(t, writer, key+"=1")
		}
		time.Sleep(1100 * time.Millisecond)

		wantContent(t, table, "", "b="+large+" c=1 d=1")
		if n, to := dials.take(); n > 0 {
			t.Errorf("the table has dialed %v", to)
		}
	})
}

// awaitNextFetch returns early in a Fetch of an idle table.
func awaitNextFetch(q *memquorum.Quorum, table *client.Table) {
	contact := table.Status().LastContact
	q.Await("the table's next Fetch", func() bool { return table.Status().LastContact.After(contact) })
}

// A session closes a former leader's connection if a response is overdue on it.
func TestATableKeepsItsConnectionIfTheLeaderChangesBetweenParts(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
		old := q.Leader().Address(config.Client)
		var closed atomic.Int32
		c := &client.Client{Bootstrap: []string{old}, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := q.Net.Dial(ctx, network, address)
			if err != nil || address != old {
				return conn, err
			}
			return closeCounter{Conn: conn, closed: &closed}, nil
		}}
		var tables [2]*client.Table
		for i, prefix := range []string{"", "k"} {
			var err error
			if tables[i], err = c.OpenTable(t.Context(), nil, client.TableOptions{Prefix: prefix}); err != nil {
				t.Fatal(err)
			}
			defer tables[i].Close()
		}
		writer, table := tables[0], tables[1]
		time.Sleep(20 * time.Second)
		closed.Store(0)

		awaitNextFetch(q, table)
		handOff(t, q)
		write(t, writer, "k=1")
		time.Sleep(3 * time.Second)

		wantContent(t, table, "", "k=1")
		if n := closed.Load(); n > 0 {
			t.Errorf("the client has closed %d connections to the former leader", n)
		}
	})
}

type closeCounter struct {
	net.Conn
	closed *atomic.Int32
}

func (c closeCounter) Close() error {
	c.closed.Add(1)
	return c.Conn.Close()
}

// A recovery removes keys without tombstones, so a Table that was interrupted during an election
// does not trust a gap. Parts that have waited in its socket must not hide the interruption.
func TestAPartIsOnlyAsRecentAsItsFetch(t *testing.T) {
	o := memquorum.Options{Voters: 3, Observers: 1, Properties: []string{"metadata.log.max.snapshot.interval.ms=5000", "min.compaction.lag.ms=0"}}
	withQuorum(t, o, func(t *testing.T, q *memquorum.Quorum) {
		writer := openTable(t, q, q.Net.Dial, "")
		write(t, writer, "first=1")
		var loads atomic.Int32
		freeze := sync.OnceFunc(func() { time.Sleep(20 * time.Second) })
		table, err := openLimited(t, q, client.TableOptions{KeepValue: func(key string) bool {
			switch key {
			case "first":
				loads.Add(1)
			case "freeze":
				freeze()
			}
			return true
		}})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		write(t, writer, "early=1") // it causes a snapshot, so the next records stay in the log for a while
		time.Sleep(100 * time.Millisecond)
		before := loads.Load()

		awaitNextFetch(q, table)
		write(t, writer, "freeze=1")
		time.Sleep(50 * time.Millisecond)
		write(t, writer, "waiting=1")
		time.Sleep(2 * time.Second)
		handOff(t, q)
		write(t, writer, "last=1")
		time.Sleep(30 * time.Second)

		wantContent(t, table, "", "early=1 first=1 freeze=1 last=1 waiting=1")
		if loads.Load() == before {
			t.Error("the table has not loaded again")
		}
	})
}

// withoutParts clears the flag InParts in the Fetches of a Table with the prefix "k".
type withoutParts struct{ net.Conn }

func (c withoutParts) Write(p []byte) (int, error) {
	if prefixAt := bytes.LastIndex(p, []byte("\x02k")); prefixAt > 6 && p[4] == 0 && p[5] == 1 {
		p = slices.Clone(p)
		p[prefixAt-1] &^= 1 << 7
	}
	return c.Conn.Write(p)
}

// deliveryOnLink returns how long a small write takes on average until a Table has it, if the Tables
// share their observer's link.
func deliveryOnLink(t *testing.T, rate memnet.Rate, wrap func(net.Conn) net.Conn) (mean time.Duration) {
	const tables, writes = 10, 100
	withQuorum(t, memquorum.Options{Voters: 1, Observers: 1}, func(t *testing.T, q *memquorum.Quorum) {
		time.Sleep(6 * time.Second) // until the leader redirects readers
		writer := openTable(t, q, q.Net.Dial, "k")
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := q.Net.Dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return wrap(c), nil
		}

		var delivered, delays atomic.Int64
		for range tables {
			table := openTable(t, q, dial, "k")
			go func() {
				for e, err := range table.Watch(t.Context()) {
					if err != nil {
						return
					}
					if began, err := strconv.ParseInt(string(e.Value), 10, 64); err == nil {
						delays.Add(time.Now().UnixNano() - began)
						delivered.Add(1)
					}
				}
			}()
		}
		time.Sleep(time.Second)
		q.Net.SetRate(q.Members[1].IP, rate)

		for range writes {
			next := time.Now().Add(50 * time.Millisecond)
			write(t, writer, fmt.Sprint("k=", time.Now().UnixNano()))
			time.Sleep(time.Until(next))
		}
		q.Await("all deliveries", func() bool { return delivered.Load() == tables*writes })
		mean = time.Duration(delays.Load() / (tables * writes))
	})
	return mean
}

// The responses need about 50,000 bytes a second, unless they hold several commits each.
func TestPartsDoNotSlowDownAFullLink(t *testing.T) {
	for _, rate := range []memnet.Rate{20_000, 40_000} {
		var inParts, plain traffic
		with := deliveryOnLink(t, rate, func(c net.Conn) net.Conn { return countedConn{Conn: c, traffic: &inParts} })
		without := deliveryOnLink(t, rate, func(c net.Conn) net.Conn { return countedConn{Conn: withoutParts{c}, traffic: &plain} })
		if with > without*5/4 || inParts.fetches.Load() >= plain.fetches.Load() {
			t.Errorf("at %d bytes a second, a write takes %v in parts and %v without, with %d and %d Fetches",
				rate, with, without, inParts.fetches.Load(), plain.fetches.Load())
		}
	}
}
