package server_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// One table here stands for about ten, so that the tests are cheap. Together their handshakes cost a member what those of 500
// cost at a CPU limit of 100m: more than the time after which a leader without fetches resigns.
const fleetSize = 60

var throttled = memnet.CPU{Handshake: 60 * time.Millisecond, Message: time.Millisecond}

func TestAFleetCostsNoElection(t *testing.T) {
	need.Long(t)
	t.Parallel()
	restartLeader := func(f *fleet) { f.restart(f.Leader()) }
	killLeader := func(f *fleet) {
		leader := f.Leader()
		leader.Kill()
		time.Sleep(time.Second)
		leader.Start()
	}
	const some = 2 * time.Second // less than the fleet's handshakes take
	for _, c := range []struct {
		name      string
		observers int
		passwords bool
		event     func(*fleet)
		want      fleetCost // at most
	}{
		{name: "leader restarts", event: restartLeader, want: fleetCost{elections: 1, dialsEach: 10, pause: some}},
		{name: "leader restarts beside observers", observers: 2, event: restartLeader, want: fleetCost{elections: 1, dialsEach: 0, pause: some}},
		{name: "leader is killed", event: killLeader, want: fleetCost{elections: 1, dialsEach: 10, pause: some}},
		{name: "rolling update", observers: 2, event: (*fleet).roll, want: fleetCost{elections: 1, dialsEach: 10, pause: some}},
		// The writer loses all its connections too, so it may be the last of the fleet to get a new one.
		{name: "power fails", observers: 2, event: (*fleet).failPower, want: fleetCost{elections: 0, dialsEach: 5 * 10, pause: 30 * time.Second}},
		{name: "CA is rotated", passwords: true, event: (*fleet).rotateCA, want: fleetCost{pause: some}},
		// The members close all connections with a certificate of the old CA, also the writer's.
		{name: "CA of the clients' certificates is rotated", event: (*fleet).rotateCA, want: fleetCost{dialsEach: 10, pause: 20 * time.Second}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if testing.Short() && !c.passwords {
				t.Skip("the race detector makes so many handshakes very slow, so it gets one rotation of the CA")
			}
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, c.observers, c.passwords)
				f.check("all start at once", (*fleet).openTables, fleetCost{dialsEach: 10, pause: some})
				time.Sleep(time.Minute)      // after a slow login, a table defers its other connections
				time.Sleep(15 * time.Second) // until the last tables have been placed, and have their standbys
				f.check(c.name, c.event, c.want)
			})
		})
	}
}

// fleetCost is what an event has cost by the time that every table is current again.
type fleetCost struct {
	elections int32
	dialsEach float64       // the average of the tables
	pause     time.Duration // the longest write
}

// fleet is a quorum with TLS and little CPU, a writer, and tables that each have their own Client and host.
type fleet struct {
	*memquorum.Quorum
	t         *testing.T
	ctx       context.Context
	running   sync.WaitGroup
	passwords bool
	security  atomic.Pointer[client.Security]
	writer    *client.Table
	hosts     []netip.Addr
	tables    [fleetSize]atomic.Pointer[client.Table]
	longest   atomic.Int64 // the longest write since the last check
	since     int32        // the epoch from which check counts elections
}

func newFleet(t *testing.T, observers int, passwords bool) *fleet {
	q := memquorum.Start(t, memquorum.Options{Voters: 3, Observers: observers, TLS: true})
	ctx, cancel := context.WithCancel(t.Context())
	f := &fleet{Quorum: q, t: t, ctx: ctx, passwords: passwords}
	f.renewCredentials()
	t.Cleanup(func() {
		cancel()
		f.running.Wait()
	})
	if f.writer = f.open(q.Net.AddHost("writer"), ""); f.writer == nil {
		t.FailNow()
	}
	f.running.Go(func() {
		for sleep.For(ctx, 250*time.Millisecond) {
			f.put("load")
		}
	})
	time.Sleep(5 * time.Second) // until the leader has put the observers into the pool
	for _, m := range q.Members {
		q.Net.SetCPU(m.IP, throttled)
	}
	return f
}

func (f *fleet) renewCredentials() {
	s := &client.Security{TLS: f.ClientTLS(!f.passwords)}
	if f.passwords {
		s.User, s.Password = memquorum.User, memquorum.Password
	}
	f.security.Store(s)
}

func (f *fleet) rotateCA() { f.RotateCA(f.renewCredentials) }

// open returns a table that lives as long as the test, or nil if it cannot be opened.
func (f *fleet) open(host netip.Addr, prefix string) *client.Table {
	c := &client.Client{Dial: f.Net.DialFrom(host), GetSecurity: f.security.Load}
	table, err := c.OpenTable(f.ctx, f.Addresses(config.Client)[:len(f.Voters)], client.TableOptions{Prefix: prefix})
	if err != nil {
		f.t.Errorf("open a table: %v", err)
		return nil
	}
	f.running.Go(func() {
		<-f.ctx.Done()
		table.Close()
	})
	return table
}

func (f *fleet) openTables() {
	for i := range f.tables {
		host := f.Net.AddHost(fmt.Sprint("sidecar-", i))
		f.hosts = append(f.hosts, host)
		f.running.Go(func() { f.tables[i].Store(f.open(host, "marks/")) })
	}
}

func (f *fleet) put(key string) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(f.ctx, f.Timeout)
	defer cancel()
	if _, err := f.writer.Put(ctx, key, []byte("value")); err != nil && f.ctx.Err() == nil {
		f.t.Errorf("put %s: %v", key, err)
	}
	f.longest.Store(max(f.longest.Load(), int64(time.Since(began))))
}

func (f *fleet) restart(m *memquorum.Member) {
	m.Stop()
	m.Start()
}

// roll restarts the observers, the followers and the leader, without waiting for the readers.
func (f *fleet) roll() {
	leader := f.Leader()
	for _, m := range slices.Backward(f.Members) {
		if m != leader {
			f.restart(m)
			f.Leader()
			time.Sleep(time.Second)
		}
	}
	f.restart(leader)
}

func (f *fleet) failPower() {
	for _, m := range f.Members {
		m.Kill()
	}
	time.Sleep(5 * time.Second)
	for _, m := range f.Members {
		m.Start()
	}
	f.since = f.epoch() // voters that start together may split their votes, but the first leader must stay
}

// check causes an event, waits until every table has a later write, and compares the cost with the most that is allowed.
func (f *fleet) check(what string, event func(*fleet), most fleetCost) {
	f.t.Helper()
	f.since = f.epoch()
	dials, began := f.dials(), time.Now()
	f.longest.Store(0)
	event(f)
	mark := "marks/" + what
	f.put(mark)
	for i := range f.tables {
		f.Await(fmt.Sprintf("table %d to be current after: %s", i, what), func() bool {
			table := f.tables[i].Load()
			if table == nil {
				return false
			}
			_, found := table.Get(mark)
			return found
		})
	}
	took := time.Since(began)
	time.Sleep(3 * time.Second) // for late elections and dials
	got := fleetCost{elections: f.epoch() - f.since, dialsEach: float64(f.dials()-dials) / fleetSize, pause: time.Duration(f.longest.Load())}
	report := fmt.Sprintf("%s: all tables are current after %v, with %v", what, took, got)
	if got.elections > most.elections || got.dialsEach > most.dialsEach || got.pause > most.pause {
		f.t.Fatalf("%s; want at most %v", report, most)
	}
	f.t.Log(report)
}

func (c fleetCost) String() string {
	return fmt.Sprintf("%d elections, %.1f dials per table and a write of %v", c.elections, c.dialsEach, c.pause)
}

func (f *fleet) epoch() (epoch int32) {
	f.Await("the leader's status", func() bool {
		s := f.Leader().Status()
		if s != nil {
			epoch = s.Epoch
		}
		return s != nil
	})
	return epoch
}

func (f *fleet) dials() (sum int) {
	for _, host := range f.hosts {
		sum += f.Net.Usage(host).Dials
	}
	return sum
}
