package server_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/server"
)

var flagUpdates = flag.Uint64("updates", 0,
	"how many random updates TestFleetStaysCurrentThroughAnUpdate runs; any number also adds the full fixed ones")

// What a member with one core pays for a client.
const (
	handshakeCost = 2 * time.Millisecond
	responseCost  = 40 * time.Microsecond
)

// The pace of an update on Pods, and the longest time for which a stopping member serves Tables.
const (
	podStart     = 2 * time.Second
	minReady     = 10 * time.Second
	untilSignal  = 5 * time.Second // after minReady; members lack the operator's longer shutdown delay
	longestDrain = 30 * time.Second
)

// restart is one step of an update.
type restart struct {
	member int // 0 is the first leader, 1 and 2 are its followers, and the observers come next
	crash  bool
}

// fleetUpdate describes a fleet of readers, its quorum, and the restarts that they go through.
type fleetUpdate struct {
	readers               int
	weight                int // how many readers each Table stands for
	observers             int
	observerCPU, voterCPU int // millicores
	restarts              []restart
}

// sizedUpdate has 5,000 readers, two observers, and voters that get only their default request.
func sizedUpdate(weight, observerCPU int, order ...int) fleetUpdate {
	u := fleetUpdate{readers: 5000, weight: weight, observers: 2, observerCPU: observerCPU, voterCPU: 100}
	for _, member := range order {
		u.restarts = append(u.restarts, restart{member: member})
	}
	return u
}

func randomUpdate(seed uint64) fleetUpdate {
	random := rand.New(rand.NewPCG(seed, 0))
	u := fleetUpdate{
		readers:     1000 * (1 + random.IntN(5)),
		weight:      20,
		observers:   2 + random.IntN(3),
		observerCPU: 500 + 250*random.IntN(3),
		voterCPU:    100 << random.IntN(4),
	}
	for _, member := range random.Perm(3 + u.observers) {
		u.restarts = append(u.restarts, restart{member: member, crash: random.IntN(4) == 0})
	}
	return u
}

// reconnectTime is how long a restarted observer needs for the handshakes of its share of the
// connections. They get about 40% of its CPU time.
func (u fleetUpdate) reconnectTime() time.Duration {
	connections := 2 * u.readers / u.observers
	return time.Duration(connections) * costAt(handshakeCost, u.observerCPU) * 5 / 2
}

func TestFleetStaysCurrentThroughAnUpdate(t *testing.T) {
	need.Long(t)
	t.Parallel()
	updates := map[string]fleetUpdate{"only observers": sizedUpdate(50, 1000, 3, 4)}
	if *flagUpdates > 0 {
		updates["observers first"] = sizedUpdate(20, 750, 3, 4, 1, 2, 0)
		updates["observers first, with too little CPU"] = sizedUpdate(20, 500, 3, 4)
		updates["order of the operator"] = sizedUpdate(20, 500, 3, 1, 2, 0, 4)
		crash := sizedUpdate(20, 1000, 3, 4, 1, 2)
		crash.restarts[1].crash = true
		updates["crash before the standbys are back"] = crash
	}
	for seed := range *flagUpdates {
		updates[fmt.Sprint("seed ", seed)] = randomUpdate(seed)
	}

	for name, u := range updates {
		t.Run(name, func(t *testing.T) {
			t.Logf("%+v", u)
			synctest.Test(t, func(t *testing.T) { startUpdatedFleet(t, u).update() })
		})
	}
}

// updatedFleet is a fleetUpdate that runs. Each member and each Table has a host of its own.
type updatedFleet struct {
	fleetUpdate
	t     *testing.T
	q     *memquorum.Quorum
	hosts []netip.Addr

	mu      sync.Mutex
	written []time.Time // when each write was acknowledged; its value is its index
	seen    []int       // by Table: how many of the writes it has
	stale   time.Duration
}

func startUpdatedFleet(t *testing.T, u fleetUpdate) *updatedFleet {
	q := memquorum.Start(t, memquorum.Options{
		Voters: 3, Observers: u.observers, TLS: true, Run: server.RunScaled(u.weight),
		Properties: []string{"max.connections=8000"},
	})
	q.HTTP.Timeout = time.Minute
	f := &updatedFleet{fleetUpdate: u, t: t, q: q, seen: make([]int, u.readers/u.weight)}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	time.Sleep(6 * time.Second) // until the observers are in the pool

	security := &client.Security{TLS: q.ClientTLS(true)}
	security.TLS.InsecureSkipVerify = true // saves real CPU time
	open := func(host netip.Addr, first *memquorum.Member) *client.Table {
		c := &client.Client{Dial: q.Net.DialFrom(host), Security: security}
		addresses := append([]string{first.Address(config.Client)}, q.Addresses(config.Client)...)
		table, err := c.OpenTable(t.Context(), addresses, client.TableOptions{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(table.Close)
		return table
	}
	for i := range f.seen {
		host := q.Net.AddHost(fmt.Sprint("sidecar-", i))
		q.Net.SetWeight(host, u.weight)
		f.hosts = append(f.hosts, host)
		table := open(host, q.Members[3+i%u.observers])
		running.Go(func() { f.watch(t.Context(), i, table) })
	}
	q.Await("all standbys", func() bool {
		time.Sleep(time.Second)
		return f.standbys(q.Members[3:]) == len(f.seen)
	})

	// A Log, because a Table would have a standby too.
	c := &client.Client{Dial: q.Net.Dial, Security: security}
	writer, err := c.OpenLog(q.Addresses(config.Client), client.FromEarliest)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(writer.Close)
	running.Go(func() { f.write(t.Context(), writer) })

	for i, m := range q.Members {
		millicores := u.observerCPU
		if i < 3 {
			millicores = u.voterCPU
		}
		q.Net.SetCPU(m.IP, memnet.CPU{Handshake: costAt(handshakeCost, millicores), Message: costAt(responseCost, millicores)})
	}
	return f
}

func costAt(cost time.Duration, millicores int) time.Duration {
	return cost * 1000 / time.Duration(millicores)
}

// write appends a little more often than an idle Table polls, so that it adds almost no responses.
func (f *updatedFleet) write(ctx context.Context, writer *client.Log) {
	for i := 0; sleep.For(ctx, 900*time.Millisecond); i++ {
		if _, err := writer.Append(ctx, []byte("k"), fmt.Append(nil, i)); err != nil && ctx.Err() == nil {
			f.t.Errorf("write %d: %v", i, err)
		}
		f.mu.Lock()
		f.written = append(f.written, time.Now())
		f.mu.Unlock()
	}
}

func (f *updatedFleet) watch(ctx context.Context, reader int, table *client.Table) {
	for event, err := range table.Watch(ctx) {
		if err != nil {
			return // the Table's staleness grows from now on
		}
		if i, err := strconv.Atoi(string(event.Value)); err == nil {
			f.mu.Lock()
			f.noteStaleness(reader)
			f.seen[reader] = i + 1
			f.mu.Unlock()
		}
	}
}

// noteStaleness counts the age of the oldest write that a Table lacks. The caller holds mu.
func (f *updatedFleet) noteStaleness(reader int) {
	if next := f.seen[reader]; next < len(f.written) {
		f.stale = max(f.stale, time.Since(f.written[next]))
	}
}

// takeStaleness returns the worst staleness of any Table since its last call.
func (f *updatedFleet) takeStaleness() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	for reader := range f.seen {
		f.noteStaleness(reader)
	}
	stale := f.stale
	f.stale = 0
	return stale
}

// update restarts the members at the operator's pace, and checks the fleet after each.
func (f *updatedFleet) update() {
	members := slices.Clone(f.q.Members)
	leader := f.q.Leader().ID
	members[0], members[leader] = members[leader], members[0]
	before := f.handshakes()

	var reconnected time.Time // when the observer that restarted last can have all its connections
	limit := 2 * time.Second
	for _, r := range f.restarts {
		m, isObserver := members[r.member], r.member >= 3
		latestExit := time.Now()
		if !r.crash {
			latestExit = latestExit.Add(longestDrain)
		}
		if isObserver && latestExit.Before(reconnected) {
			// The leader gets the handshakes that are left, and computes them at its own speed.
			slowdown := max(float64(f.observerCPU)/float64(f.voterCPU), 1)
			limit += time.Duration(slowdown * float64(reconnected.Sub(latestExit)))
		}

		stop := f.restart(m, r.crash)
		if isObserver {
			reconnected = time.Now().Add(f.reconnectTime())
		}
		time.Sleep(minReady + untilSignal)

		stale, atVoters := f.takeStaleness(), f.standbys(members[:3])
		f.t.Logf("%s: stopped in %v, with a staleness of %v, and %d standbys at voters", m.Host, stop, stale, atVoters)
		if stale >= limit || atVoters > 0 {
			f.t.Errorf("%s: want a staleness under %v, and no standby at a voter", m.Host, limit)
		}
	}
	f.checkHandshakes(before)
}

// checkHandshakes allows each Table one handshake for each observer, and a few for the moves that
// even out the load.
func (f *updatedFleet) checkHandshakes(before []int) {
	total, most := 0, 0
	for i, n := range f.handshakes() {
		total += n - before[i]
		most = max(most, n-before[i])
	}

	mean := float64(total) / float64(len(before))
	f.t.Logf("handshakes for each Table: %.2f on average, and at most %d", mean, most)
	if meanMax, mostMax := f.observers+1, 2*f.observers+3; mean > float64(meanMax) || most > mostMax {
		f.t.Errorf("want at most %d handshakes on average, and %d for any Table", meanMax, mostMax)
	}
}

// restart returns how long the member took to stop.
func (f *updatedFleet) restart(m *memquorum.Member, crash bool) time.Duration {
	began := time.Now()
	if crash {
		m.Kill()
	} else {
		m.Stop()
	}
	took := time.Since(began)

	time.Sleep(podStart)
	m.Start()
	f.q.Await(m.Host+" to be ready", func() bool {
		time.Sleep(200 * time.Millisecond)
		code, _ := m.Get("/readyz")
		return code == http.StatusOK
	})
	return took
}

func (f *updatedFleet) standbys(members []*memquorum.Member) (sum int) {
	for _, m := range members {
		_, metrics := m.Get("/metrics")
		_, value, _ := strings.Cut(metrics, "\nquorum_standby_connections ")
		var n int
		if _, err := fmt.Sscan(value, &n); err != nil {
			f.t.Fatalf("read the standbys of %s: %v", m.Host, err)
		}
		sum += n
	}
	return sum
}

// handshakes returns how many handshakes the members have computed for each Table.
func (f *updatedFleet) handshakes() (counts []int) {
	for _, host := range f.hosts {
		counts = append(counts, f.q.Net.Usage(host).PeerHandshakes)
	}
	return counts
}
