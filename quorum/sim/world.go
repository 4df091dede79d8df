package sim

import (
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// world is one simulated run: its clock, members, clients and network.
type world struct {
	plan  plan
	plant *plant
	now   time.Duration
	queue queue
	seq   uint64

	members   []*member // voters, observers, spares; the index is the host number
	admin     *admin
	asked     []asked
	healed    []bool // by host: whether heal has ended that member's faults; nil before heal
	initial   raft.VoterSet
	lostDisks []lostDisk
	clients   []*client
	net       *network
	names     *names
	rollback  *rollback // the disk rollback in progress; nil if none
	rot       *rot      // the corruption that is not repaired yet; nil if none
	over      bool      // the run has ended early, and neither passes nor fails
	oracle    *oracle
	history   history
	trace     *trace // nil: no trace is written

	// loss and duplicate are the current rates of lost and duplicated messages, and chaotic is true while
	// faults are injected. The method heal clears all three.
	loss, duplicate float64
	chaotic         bool

	focusDice dice
	healDue   bool // a focused run has reached the change of state at which it heals

	events  int
	counts  counts
	failure *violation
}

// counts records what happened in a run, so that tests can check their own coverage.
type counts struct {
	faults    [faultKinds]int
	coverage  [coveragePoints]int
	elections int
	committed int // committed batches
	acked     int
	reads     int
	updated   int // transactions of updaters that were acknowledged
	conflicts int // transactions of updaters that were rejected

	operations int // operations in the clients' histories
	unknown    int // histories for which the linearizability check timed out

	commitAfter time.Duration // the longest that a healed quorum took to commit a new append
}

func (c *counts) add(o counts) {
	for k := range c.faults {
		c.faults[k] += o.faults[k]
	}
	for k := range c.coverage {
		c.coverage[k] += o.coverage[k]
	}
	c.elections += o.elections
	c.committed += o.committed
	c.acked += o.acked
	c.reads += o.reads
	c.updated += o.updated
	c.conflicts += o.conflicts
	c.operations += o.operations
	c.unknown += o.unknown
	c.commitAfter = max(c.commitAfter, o.commitAfter)
}

// violation describes a broken invariant.
type violation struct {
	invariant string
	message   string
	at        time.Duration
}

func (v *violation) Error() string {
	return fmt.Sprintf("%s, %v into the run: %s", v.invariant, v.at.Round(time.Microsecond), v.message)
}

func newWorld(p plan, bug *plant, t *trace) *world {
	w := &world{plan: p, plant: bug, trace: t, loss: p.loss, duplicate: p.duplicate}
	w.focusDice = newDice(p.seed, "focus")
	w.names = &names{w: w}
	w.net = newNetwork(w, p.voters+p.observers+p.spares+p.clients+1+p.consumers)
	w.oracle = newOracle(w)
	for i := range p.voters {
		w.members = append(w.members, newMember(w, raft.NodeID(i), i, true))
	}
	for i := range p.observers {
		w.members = append(w.members, newMember(w, raft.NodeID(1000+i), p.voters+i, false))
	}
	w.initial = w.plannedVoters()
	for i := range p.spares {
		w.members = append(w.members, newMember(w, raft.NodeID(p.voters+i), len(w.members), true))
	}
	for i := range p.clients {
		w.clients = append(w.clients, newClient(w, i))
	}
	w.admin = newAdmin(w, len(w.members)+len(w.clients))
	return w
}

// run injects faults, heals the world, and checks that the quorum recovers and that the history is
// linearizable.
func (w *world) run() *violation {
	defer w.abortJobs()
	w.boot()
	w.startChaos()
	w.until(w.plan.chaos)
	w.awaitStateChange()
	w.heal()
	if w.failure == nil {
		w.history.check(w)
		w.checkRecovery()
		w.checkStopOfAll()
	}
	return w.failure
}

// boot formats all directories and starts all processes at slightly different times.
func (w *world) boot() {
	d := newDice(w.plan.seed, "boot")
	for _, m := range w.members {
		m.format()
		w.in(d.between(0, 50*time.Millisecond), m.start)
	}
	for _, c := range w.clients {
		w.in(d.between(0, time.Second), c.nextOperation)
		if w.plan.updaters {
			w.in(time.Second, newUpdater(c).nextOperation)
		}
	}
	if w.plan.table && len(w.clients) > 0 {
		w.in(time.Second, newSlowTable(w.clients[0]).fetch)
	}
	w.in(time.Second, w.sweep)
}

// sweep checks once a second for requests that were never answered.
func (w *world) sweep() {
	for _, m := range w.members {
		w.oracle.checkUnanswered(m)
	}
	w.rot.check()
	w.in(time.Second, w.sweep)
}

// at schedules the function do to run at simulation time t.
func (w *world) at(t time.Duration, do func()) {
	w.seq++
	w.queue.push(event{at: max(t, w.now), seq: w.seq, do: do})
}

func (w *world) in(d time.Duration, do func()) { w.at(w.now+d, do) }

// until runs all events up to time t.
func (w *world) until(t time.Duration) {
	w.untilIs(t, func() bool { return false })
}

// untilIs runs events until done returns true or time t is reached. It reports whether done returned
// true.
func (w *world) untilIs(t time.Duration, done func() bool) bool {
	for w.failure == nil && !w.over && !done() {
		if len(w.queue) == 0 || w.queue[0].at > t {
			w.now = t
			return done()
		}
		e := w.queue.pop()
		w.now = max(w.now, e.at)
		if e.to != nil {
			if e.to.life != e.life || !e.to.up {
				continue
			}
			if e.to.paused() {
				e.to.held = append(e.to.held, e)
				continue
			}
		}
		w.runEvent(e)
	}
	return w.failure == nil && !w.over
}

// runEvent runs one event. A panic is a failed assertion in the code under test, and counts as a
// violation.
func (w *world) runEvent(e event) {
	defer func() {
		p := recover()
		if d, ok := p.(died); ok {
			w.diedAtDisk(d.d)
		} else if p != nil {
			w.violate("NoIllegalState", "panic: %v\n%s", p, debug.Stack())
		}
	}()
	w.events++
	e.do()
}

// diedAtDisk handles a process that crashed between two file system calls.
func (w *world) diedAtDisk(d *disk) {
	for _, m := range w.members {
		if m.disk == d {
			power := m.io.chance(0.5)
			w.saw(diedInside)
			w.trace.member(m, "dies inside a step, power cut %v", power)
			m.die(power)
			w.in(m.io.about(w.plan.down), m.start)
		}
	}
}

// violate ends the run. Only the first violation is kept.
func (w *world) violate(invariant, format string, args ...any) {
	if w.failure == nil && !w.over && !slices.Contains(w.oracle.ignored, invariant) {
		w.failure = &violation{invariant: invariant, message: fmt.Sprintf(format, args...), at: w.now}
		w.trace.note(w, "VIOLATION %v", w.failure)
	}
}
