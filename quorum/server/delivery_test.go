package server

import (
	"context"
	goflag "flag"
	"fmt"
	"io"
	"math"
	mathrand "math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

var flagDeliveries = goflag.Int("deliveries", 4, "how many seeds TestDelivery runs from 1 on, besides slowLeaderSeeds")

// slowLeaderSeeds draw a leader at 20 Mbit/s that commits while many Tables receive its previous write. The queue is shared in
// 215 and 251.
var slowLeaderSeeds = []uint64{108, 215, 251}

const (
	freeLink = 10_000 * memnet.MbitPerSecond
	// deliverySlack is what the last receiver may need beyond 1.5 times the bound: the time in which the scheduler doubles its turns.
	deliverySlack = 1500 * time.Millisecond
	// commitSlack is what a commit may need beyond 1.5 times the voters' copies: a full queue, a retransmission timeout, and the
	// rounds in which the scheduler finds the link full.
	commitSlack = 600 * time.Millisecond
	// smallCommitTime is what nine in ten small commits may need: two full queues, and less than a retransmission timeout.
	smallCommitTime = 200 * time.Millisecond
)

// sender is the role of the member whose link the receivers share.
type sender string

const (
	leaderOfThree sender = "leader"
	onlyVoter     sender = "only voter"
	oneObserver   sender = "observer"
)

// deliveryPlan is one point of the space that TestDelivery covers. Limited rates and sizes are a tenth of real ones.
type deliveryPlan struct {
	sender   sender
	rate     memnet.Rate
	queue    memnet.Queue
	neighbor bool // another program uploads through the sender's link all the time

	tables, observers int
	frozenEvery       int             // every nth Table stops acknowledging before the first write; 0: none does
	roundTrips        []time.Duration // each receiver draws one
	ownRates          []memnet.Rate   // the same; 0 is no limit

	size, writes int
}

func (p deliveryPlan) String() string {
	var mbits []memnet.Rate
	for _, rate := range p.ownRates {
		mbits = append(mbits, rate/memnet.MbitPerSecond)
	}
	return fmt.Sprintf("%s at %d Mbit/s (shared queue: %t, neighbor: %t); %d Tables (frozen: every %d) and %d observers at %v with %v Mbit/s; %d × %d KiB",
		p.sender, p.rate/memnet.MbitPerSecond, p.queue == memnet.Shared, p.neighbor, p.tables, p.frozenEvery, p.observers, p.roundTrips, mbits,
		p.writes, p.size>>10)
}

func oneOf[T any](random *mathrand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func drawDelivery(random *mathrand.Rand) deliveryPlan {
	const ms, mbit, maxBytes = time.Millisecond, memnet.MbitPerSecond, 32 << 20
	p := deliveryPlan{
		sender: oneOf(random, leaderOfThree, leaderOfThree, onlyVoter, oneObserver),
		rate:   oneOf(random, 20*mbit, 20*mbit, 100*mbit, freeLink, freeLink),
		queue:  oneOf(random, memnet.Shared, memnet.PerConnection),

		tables:      oneOf(random, 10, 30, 80, 150),
		frozenEvery: oneOf(random, 0, 0, 3, 10),
		roundTrips:  oneOf(random, []time.Duration{ms / 5}, []time.Duration{ms / 5}, []time.Duration{10 * ms}, []time.Duration{40 * ms}, []time.Duration{ms / 5, 10 * ms, 100 * ms}),
		ownRates:    oneOf(random, []memnet.Rate{0}, []memnet.Rate{0}, []memnet.Rate{5 * mbit}, []memnet.Rate{0, 5 * mbit, mbit}),

		size:   oneOf(random, 40<<10, 100<<10, 500<<10, largeSize),
		writes: oneOf(random, 1, 2, 3),
	}
	p.neighbor = p.rate != freeLink && random.IntN(4) == 0
	if p.sender == leaderOfThree {
		p.observers = oneOf(random, 0, 0, 4)
	}
	if slices.Contains(p.ownRates, mbit) {
		// The scheduler does not know which receivers are slow. If one is last, its own time adds to the link's, which the slack must cover.
		p.size = min(p.size, 100<<10)
	}
	p.tables = min(p.tables, maxBytes/(p.size*p.writes)) // keeps the test cheap
	return p
}

// TestDelivery writes to a quorum whose receivers all depend on one member's link. Whatever the link and the receivers are like, there
// must be no election and no second copy, commits must not wait for the receivers, and the receivers must not wait for the scheduler.
//
// A seed fixes the plan, but not the order of goroutines. Repeat one with -run 'TestDelivery/^7$' -deliveries=7 -v.
//
// A rare plan with many distant receivers exceeds the bound for commits, which is a limit of the scheduler (ADR 45). Such receivers
// acknowledge only after a round, so the scheduler may double its turns once more on a link that is full. Their medium responses are
// then in the kernel, where they cannot pause, and a fair queue gives each of them the same share as a voter's copy.
func TestDelivery(t *testing.T) {
	if testing.Short() {
		t.Skip("the race detector makes so many receivers very slow")
	}
	const ms, mbit = time.Millisecond, memnet.MbitPerSecond
	near, unlimited := []time.Duration{ms / 5}, []memnet.Rate{0}
	plans := map[string]deliveryPlan{
		"distant": {sender: leaderOfThree, rate: freeLink, tables: 150, roundTrips: []time.Duration{40 * ms}, ownRates: unlimited, size: 100 << 10, writes: 1},
		"slow":    {sender: leaderOfThree, rate: freeLink, tables: 80, roundTrips: near, ownRates: []memnet.Rate{5 * mbit}, size: 500 << 10, writes: 1},
		"near":    {sender: leaderOfThree, rate: slowLink, tables: 50, roundTrips: near, ownRates: unlimited, size: 100 << 10, writes: 1},
		"full":    {sender: leaderOfThree, rate: slowLink, tables: 20, roundTrips: near, ownRates: unlimited, size: largeSize, writes: 2},
	}
	for name, p := range plans {
		for queueName, queue := range map[string]memnet.Queue{"shared": memnet.Shared, "fair": memnet.PerConnection} {
			p.queue = queue
			t.Run(name+"-"+queueName, func(t *testing.T) { runDelivery(t, p, mathrand.New(mathrand.NewPCG(0, 0))) })
		}
	}
	seeds := slices.Clone(slowLeaderSeeds)
	for seed := range uint64(*flagDeliveries) {
		seeds = append(seeds, seed+1)
	}
	slices.Sort(seeds)
	for _, seed := range slices.Compact(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := mathrand.New(mathrand.NewPCG(seed, 0))
			runDelivery(t, drawDelivery(random), random)
		})
	}
}

// delivery is one run of a plan.
type delivery struct {
	*linked
	plan      deliveryPlan
	random    *mathrand.Rand
	from      *testMember
	receivers []*receiver // the healthy ones
}

type receiver struct {
	ip        netip.Addr
	roundTrip time.Duration
	rate      memnet.Rate
	has       func(key string, offset int64) bool
}

func runDelivery(t *testing.T, p deliveryPlan, random *mathrand.Rand) {
	t.Log(p)
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for the timers of closed clients
		d := &delivery{plan: p, random: random}
		d.startMembers(t)
		d.startTables()
		if p.neighbor {
			d.startNeighbor()
		}
		d.run()
	})
}

func (d *delivery) startMembers(t *testing.T) {
	p := d.plan
	switch p.sender {
	case leaderOfThree:
		d.linked = &linked{cluster: newLinkedCluster(t, freeLink, 3, p.observers, "client.read.replicas=leader")}
		d.from = d.leader()
	case onlyVoter:
		d.linked = &linked{cluster: newLinkedCluster(t, freeLink, 1, 0)}
		d.from = d.leader()
	case oneObserver:
		d.linked = &linked{cluster: newLinkedCluster(t, freeLink, 1, 1)}
		d.from = d.members[1]
	}
	time.Sleep(5 * time.Second) // until the leader has sent its pool
	d.reset()
	d.network().SetRate(d.from.IP, p.rate)
	d.network().SetQueue(d.from.IP, p.queue)
	for _, m := range d.members[len(d.members)-p.observers:] {
		r := d.place(m.IP)
		r.has = func(_ string, offset int64) bool { return m.view().LogEnd.Offset > offset }
		d.receivers = append(d.receivers, r)
	}
}

// place draws a receiver's distance and rate.
func (d *delivery) place(ip netip.Addr) *receiver {
	r := &receiver{ip: ip, roundTrip: oneOf(d.random, d.plan.roundTrips...), rate: oneOf(d.random, d.plan.ownRates...)}
	d.network().SetDelay(d.from.IP, ip, r.roundTrip/2)
	d.network().SetReceiveRate(ip, r.rate)
	return r
}

func (d *delivery) startTables() {
	var opening sync.WaitGroup
	var frozen []netip.Addr
	for i := range d.plan.tables {
		r := d.place(d.network().AddHost(fmt.Sprint("table-", i)))
		if every := d.plan.frozenEvery; every > 0 && i%every == 0 {
			frozen = append(frozen, r.ip)
		} else {
			d.receivers = append(d.receivers, r)
		}
		opening.Go(func() {
			c := &client.Client{Dial: d.network().DialFrom(r.ip)}
			table, err := c.OpenTable(context.Background(), d.bootstrap(d.lead), client.TableOptions{Prefix: "app/"})
			if err != nil {
				d.t.Error(err)
				return
			}
			d.t.Cleanup(table.Close)
			r.has = func(key string, _ int64) bool {
				_, found := table.Get(key)
				return found
			}
		})
	}
	opening.Wait()
	if d.t.Failed() {
		d.t.FailNow()
	}
	time.Sleep(3 * time.Second)
	d.await("all Tables to read at the sender", func() bool {
		readers, _ := d.from.process.readers.Load()
		return d.plan.sender != oneObserver || readers == d.plan.tables
	})
	for _, ip := range frozen {
		for _, m := range d.members {
			d.network().Cut(m.IP, ip, false)
		}
	}
}

func (d *delivery) startNeighbor() {
	sink := d.mustListen(d.network().AddHost("sink").String() + ":0")
	upload, err := d.network().DialFrom(d.from.IP)(d.t.Context(), "tcp", sink.Addr().String())
	if err != nil {
		d.t.Fatal(err)
	}
	download, err := sink.Accept()
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _, _, _ = upload.Close(), download.Close(), sink.Close() })
	go func() { _, _ = io.Copy(io.Discard, download) }()
	go func() {
		for chunk, err := make([]byte, 64<<10), error(nil); err == nil; {
			_, err = upload.Write(chunk)
		}
	}()
	time.Sleep(500 * time.Millisecond)
}

func (d *delivery) run() {
	p, began, sentBefore := d.plan, time.Now(), d.sentToReceivers()
	var key string
	var offset int64
	var large, small []time.Duration
	for i := range p.writes {
		var took time.Duration
		key = fmt.Sprint("app/", i)
		offset, took = d.write(key, p.size)
		large = append(large, took)
	}
	limit := d.bound()*3/2 + deliverySlack
	lacks := func(r *receiver) bool { return !r.has(key, offset) }
	for ; slices.ContainsFunc(d.receivers, lacks) && time.Since(began) < 2*limit; time.Sleep(50 * time.Millisecond) {
		_, took := d.write("small", 100)
		small = append(small, took)
	}
	took := time.Since(began)
	copies := float64(d.sentToReceivers()-sentBefore) / float64(len(d.receivers)*p.size*p.writes)
	slices.Sort(small)
	smallP90 := small[len(small)*9/10]
	d.t.Logf("all have all after %v (bound %v), %.2f copies; large commits %v; small commits: p90 %v, longest %v",
		took, d.bound(), copies, large, smallP90, slices.Max(small))

	if epoch := d.status(d.leader()).Epoch; epoch != d.epoch {
		d.t.Errorf("the epoch rose from %d to %d", d.epoch, epoch)
	}
	if copies > 1.1 {
		d.t.Errorf("each receiver got %.2f copies, want at most 1.1", copies)
	}
	if took > limit {
		d.t.Errorf("the last receiver had the write after %v or later, want at most %v", took, limit)
	}
	if allowed := d.share().Time(int64(d.followers()*p.size))*3/2 + commitSlack; slices.Max(large) > allowed {
		d.t.Errorf("the large commits took %v, want at most %v", large, allowed)
	}
	if smallP90 > smallCommitTime {
		d.t.Errorf("a tenth of the small commits took %v or more, want at most %v", smallP90, smallCommitTime)
	}
}

func (d *delivery) sentToReceivers() (bytes int64) {
	for _, r := range d.receivers {
		bytes += d.network().SentTo(d.from.IP, r.ip)
	}
	return bytes
}

// followers returns how many voters get their copies through the sender's link.
func (d *delivery) followers() int {
	if d.plan.sender == leaderOfThree {
		return 2
	}
	return 0
}

// share returns the sender's share of its link.
func (d *delivery) share() memnet.Rate {
	if d.plan.neighbor {
		return d.plan.rate / 2
	}
	return d.plan.rate
}

// bound returns the larger of the time that all copies need on the link, and the time that the slowest receiver needs alone.
func (d *delivery) bound() time.Duration {
	bytes := int64(d.plan.size * d.plan.writes)
	bound := d.share().Time(bytes * int64(len(d.receivers)+d.followers()))
	// TCP begins with ten segments, and doubles them in each round trip. Each later write takes one more Fetch.
	roundTrips := int(math.Ceil(math.Log2(float64(bytes)/14480+1))) + d.plan.writes - 1
	for _, r := range d.receivers {
		bound = max(bound, r.rate.Time(bytes), time.Duration(roundTrips)*r.roundTrip)
	}
	return bound
}
