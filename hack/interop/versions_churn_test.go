//go:build interop

package interop

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"
)

var (
	churnSeeds = flag.Uint64("seeds", 20, "the number of seeds of TestVersionsSurviveChurn")
	churnFrom  = flag.Uint64("from", 1, "its first seed")
)

const (
	delayLimit    = 15 * time.Second
	strandedAfter = time.Minute
	churnRounds   = 3
	// Seeds share a quorum and its consumers, one after the other. That tests old consumers, and saves the CPU of starting new ones.
	seedsPerQuorum = 5
	quorumsAtOnce  = 4 // a seed mostly waits
)

// TestVersionsSurviveChurn changes the members at random, while consumers with default settings are busy, idle or paused. After a
// connection closes, each must have the next record within delayLimit. A seed fixes the events, but not the clients' timing.
func TestVersionsSurviveChurn(t *testing.T) {
	all := needVersions(t)
	t.Parallel()
	results := &churnResults{longest: map[cell]time.Duration{}, late: map[string]int{}, stranded: map[string]int{}, events: map[eventKind]int{}}
	t.Cleanup(func() { t.Logf("interop: %s", results.table(all)) })
	turns := make(chan struct{}, quorumsAtOnce)
	end := *churnFrom + *churnSeeds
	for first := *churnFrom; first < end; first += seedsPerQuorum {
		last, variant := min(first+seedsPerQuorum, end)-1, first/seedsPerQuorum
		t.Run(fmt.Sprintf("seeds=%d-%d", first, last), func(t *testing.T) {
			t.Parallel()
			turns <- struct{}{}
			t.Cleanup(func() { <-turns })
			var env []string
			if variant%2 == 0 {
				env = []string{"CLIENT_ACQUAINTED=1"}
			}
			some := all
			if variant%4 != 0 { // only every fourth quorum has consumers with a rack, which saves CPU
				some = slices.DeleteFunc(slices.Clone(all), func(v clientVersion) bool { return v.rack })
			}
			c := &churn{audience: startAudience(t, some, env...)}
			c.run(first, last)
			results.add(c)
		})
	}
}

type eventKind string

const (
	addObserver    eventKind = "add" // a new observer, or one that was stopped or killed
	stopObserver   eventKind = "stop"
	killObserver   eventKind = "kill"
	removeObserver eventKind = "remove" // it stops, and never returns
	handOff        eventKind = "handoff"
	stopLeader     eventKind = "stop leader"
	killLeader     eventKind = "kill leader"
)

var eventKinds = []eventKind{addObserver, stopObserver, killObserver, removeObserver, handOff, stopLeader, killLeader}

type event struct {
	kind eventKind
	at   time.Time
}

// churn runs seeds on one quorum.
type churn struct {
	*audience
	random           *rand.Rand
	running, stopped []*member // observers
	created          int

	seeds    int // that have run
	events   []event
	pauses   [][2]time.Time // when the applications stopped polling, and when they resumed
	stranded []*consumer
	starved  time.Duration // the most by which a sleep of the test overran
}

// run runs the seeds from first to last, but stops when a consumer is stranded.
func (c *churn) run(first, last uint64) {
	for seed := first; seed <= last && c.stranded == nil; seed++ {
		c.t.Logf("%s seed %d", clock(time.Now()), seed)
		c.random = rand.New(rand.NewPCG(seed, 0))
		c.seeds++
		if len(c.running) == 0 {
			c.apply(addObserver)
		}
		for i := 0; i < churnRounds && c.stranded == nil; i++ {
			c.round()
		}
	}
	// A consumer can also stall when it is redirected after the last event.
	if c.stranded == nil {
		c.sleep(10 * time.Second)
		c.stranded = c.await(c.written.last(), strandedAfter)
	}
	c.checkOrder()
}

// round applies up to three events, and waits until the consumers have a later record.
func (c *churn) round() {
	c.sleep(c.upTo(12 * time.Second))
	state, began := []string{"busy", "busy", "idle", "paused"}[c.random.IntN(4)], time.Now()
	c.t.Logf("%s the consumers are %s", clock(began), state)
	c.idle.Store(state == "idle")
	if state == "paused" {
		c.check(os.WriteFile(c.pauseFile, nil, 0o600))
	}
	if state != "busy" {
		c.sleep(12 * time.Second) // members no longer count a paused reader
	}
	for range 1 + c.random.IntN(3) {
		c.sleep(c.upTo(4 * time.Second))
		c.apply(c.choose())
	}
	if state != "busy" {
		c.sleep(c.upTo(4 * time.Second))
	}
	c.idle.Store(false)
	if state == "paused" {
		c.check(os.Remove(c.pauseFile))
		c.pauses = append(c.pauses, [2]time.Time{began, time.Now()})
	}
	c.stranded = c.await(c.written.last(), strandedAfter)
}

func (c *churn) choose() eventKind {
	choices := []eventKind{handOff, stopLeader, killLeader}
	if len(c.running) < 3 {
		choices = append(choices, slices.Repeat([]eventKind{addObserver}, 8-3*len(c.running))...)
	}
	if len(c.running) > 0 {
		choices = append(choices, stopObserver, stopObserver, killObserver, killObserver, killObserver, removeObserver, removeObserver)
	}
	return choices[c.random.IntN(len(choices))]
}

func (c *churn) apply(kind eventKind) {
	var m *member
	switch kind {
	case addObserver:
		m = c.nextObserver()
	case stopObserver, killObserver, removeObserver:
		i := c.random.IntN(len(c.running))
		m = c.running[i]
		c.running = slices.Delete(c.running, i, i+1)
	case handOff, stopLeader, killLeader:
		m = c.get(c.leader(-1).leader)
	}
	c.t.Logf("%s %s %d", clock(time.Now()), kind, m.id)
	c.events = append(c.events, event{kind, time.Now()})
	switch kind {
	case addObserver:
		c.start(m)
		c.running = append(c.running, m)
	case handOff:
		dev{controller: c.controllers()}.handOff(c.t)
	case stopObserver, removeObserver, stopLeader:
		m.process.Send(syscall.SIGTERM)
		<-m.process.Done
	case killObserver, killLeader:
		m.process.Kill()
	}
	if kind == stopObserver || kind == killObserver {
		c.stopped = append(c.stopped, m)
	}
	if kind == stopLeader || kind == killLeader {
		c.sleep(c.upTo(3 * time.Second))
		c.start(m)
	}
}

func (c *churn) nextObserver() *member {
	if c.random.IntN(3) > 0 && len(c.stopped) > 0 {
		m := c.stopped[0]
		c.stopped = c.stopped[1:]
		return m
	}
	c.created++
	return c.newObserver(999 + c.created)
}

func (c *churn) upTo(limit time.Duration) time.Duration {
	return time.Duration(c.random.Int64N(int64(limit)))
}

// sleep sleeps in short steps, and notes how late the machine ends them.
func (c *churn) sleep(d time.Duration) {
	const step = 100 * time.Millisecond
	for end := time.Now().Add(d); time.Now().Before(end); {
		began := time.Now()
		time.Sleep(step)
		c.starved = max(c.starved, time.Since(began)-step)
	}
}

func (c *churn) check(err error) {
	if err != nil {
		c.t.Fatal(err)
	}
}

// delays returns how long the consumer waited at most for an acknowledged record after each event. The wait begins anew when
// another member closes its connections, and excludes the time in which the application did not poll.
func (c *churn) delays(of *consumer) []time.Duration {
	longest := make([]time.Duration, len(c.events))
	for _, w := range c.written.all() {
		from, arrived := w.at, of.received.reached(w.offset)
		for _, pause := range c.pauses {
			if from.Before(pause[1]) && arrived.After(pause[0]) && pause[0].Sub(from) < delayLimit {
				from = pause[1]
			}
		}
		cause := -1
		for i, e := range c.events {
			switch {
			case e.at.Before(from):
				cause = i
			case cause >= 0 && e.at.Before(arrived) && e.kind != addObserver:
				longest[cause] = max(longest[cause], e.at.Sub(from))
				cause, from = i, e.at
			}
		}
		if cause >= 0 {
			longest[cause] = max(longest[cause], arrived.Sub(from))
		}
	}
	return longest
}

// churnResults sums up the seeds.
type churnResults struct {
	mu             sync.Mutex
	seeds          int
	events         map[eventKind]int
	longest        map[cell]time.Duration
	late, stranded map[string]int // quorums, by client
	starved        time.Duration
}

type cell struct {
	client string
	after  eventKind
}

// add adds the seeds of a quorum, and fails its test if a consumer was late or stranded.
func (r *churnResults) add(c *churn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seeds += c.seeds
	c.t.Logf("sleeps overran by up to %.1f s", c.starved.Seconds())
	r.starved = max(r.starved, c.starved)
	for _, e := range c.events {
		r.events[e.kind]++
	}
	for _, consumer := range c.consumers {
		delays := c.delays(consumer)
		for i, delay := range delays {
			at := cell{consumer.name, c.events[i].kind}
			r.longest[at] = max(r.longest[at], delay)
		}
		worst := slices.Max(delays)
		switch {
		case slices.Contains(c.stranded, consumer):
			r.stranded[consumer.name]++
		case worst > delayLimit:
			r.late[consumer.name]++
		default:
			continue
		}
		e := c.events[slices.Index(delays, worst)]
		c.t.Errorf("%s waited %.1f s after %q at %s, want at most %s. Its log ends:\n%s",
			consumer.name, worst.Seconds(), e.kind, clock(e.at), delayLimit, consumer.lastLines())
	}
}

func (r *churnResults) table(all []clientVersion) string {
	var table strings.Builder
	fmt.Fprintf(&table, "the longest wait for a record in seconds, by the event before it, in %d seeds\n", r.seeds)
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "client")
	for _, kind := range eventKinds {
		fmt.Fprintf(w, "\t%s (%d)", kind, r.events[kind])
	}
	fmt.Fprintln(w, "\tlate\tstranded")
	for _, v := range all {
		if _, ran := r.longest[cell{v.name, addObserver}]; !ran {
			continue
		}
		fmt.Fprint(w, v.name)
		for _, kind := range eventKinds {
			fmt.Fprintf(w, "\t%.1f", r.longest[cell{v.name, kind}].Seconds())
		}
		fmt.Fprintf(w, "\t%d\t%d\n", r.late[v.name], r.stranded[v.name])
	}
	w.Flush()
	fmt.Fprintf(&table, "late: quorums with a wait over %s. stranded: quorums with no record for %s. The test's sleeps overran by up to %.1f s.",
		delayLimit, strandedAfter, r.starved.Seconds())
	return table.String()
}
