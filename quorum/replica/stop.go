package replica

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// A graceful stop has three phases. A follower or an observer with readers first drains them: it
// leaves the pool, and replicates and votes as usual while they move. Then the core shuts down,
// for which a leader hands off. Last, a member that has just led delays its exit, so that its
// clients can ask it for the successor. See ADR 62.

const (
	// readerDrainTime is the usual length of a drain. In that time the leader takes the member out
	// of the pool, and so does not send its readers back.
	readerDrainTime = time.Second
	// tableDrainTime is the longest drain, for Tables that have no next connection yet. With the
	// preStop sleep and a handoff, it fits into a Pod's default grace period.
	tableDrainTime  = 30 * time.Second
	drainCheckEvery = 100 * time.Millisecond
	// voteTimeAfterWait is how long a voter that has waited for Tables still stays for an election.
	// When all members stop, the waiting voters lead in turn, and that must not delay the last exit.
	voteTimeAfterWait = 3 * time.Second
	// stayAfterHandoff is how long a former leader stays once it knows its successor. A producer
	// often has no other connection, and Java's keeps dialing a leader whose address drops packets.
	stayAfterHandoff = 2 * time.Second
)

// Readers reports on the clients that read at a stopping member. Step calls its methods, so they
// must do no I/O.
type Readers interface {
	// TablesWithoutNext counts the Tables that would wait for a connection if the member exited now.
	TablesWithoutNext(now raft.Instant) int
	// OthersHaveRoom reports whether a member that is not stopping can take Tables.
	OthersHaveRoom() bool
}

// Drain reports that the drain of the readers has begun, was extended for Tables, or has ended.
type Drain struct {
	Extended  bool
	EndReason string // empty while the drain lasts
	Tables    int    // those without a next connection
	Duration  time.Duration
}

type stopPhase uint8

const (
	notStopping stopPhase = iota
	drainingReaders
	stoppingCore
	delayingExit
	stopped
)

// stopState is the progress of a graceful stop.
type stopState struct {
	phase    stopPhase
	readers  Readers
	began    raft.Instant
	deadline raft.Instant  // of the whole stop; it may be Never during the drain
	timeout  time.Duration // of the phases after the drain

	hasClients bool

	nextCheck    raft.Instant
	lackedLeader bool // at the last check
	extended     bool // the drain has outlasted readerDrainTime
}

// succession follows the end of this member's leadership. It is kept outside a stop too, because
// the handoff may come just before the signal.
type succession struct {
	pending   bool         // this member leads, or has led and knows no successor yet
	stayUntil raft.Instant // 0 if this process has never had a successor
}

// Stopping reports whether a graceful stop has begun. The driver announces that with each Fetch.
func (r *Replica) Stopping() bool { return r.stop.phase != notStopping }

// ShutdownTimeout returns the time limit of a stop after its drain, and whether the drain is over.
func (r *Replica) ShutdownTimeout() (time.Duration, bool) {
	return r.stop.timeout, r.stop.phase >= stoppingCore
}

// MaxReaderLag is how long a member may lag behind the leader before it loses its readers.
func MaxReaderLag(fetchTimeout time.Duration) time.Duration { return 2 * fetchTimeout }

func (r *Replica) beginStop(e Stop) {
	switch r.stop.phase {
	case drainingReaders:
		return
	case stoppingCore, delayingExit, stopped:
		r.stopCore(e.Timeout)
		return
	case notStopping:
	}

	r.stop = stopState{
		phase: drainingReaders, readers: e.Readers, hasClients: e.HasClients,
		began: r.now, deadline: raft.Never, timeout: e.Timeout, nextCheck: r.now,
	}
	if e.Readers == nil || r.node.Status().Role != raft.Follower {
		r.stopCore(e.Timeout)
		return
	}

	if e.TimeoutIncludesDrain {
		r.stop.deadline = r.now.Add(e.Timeout)
	}
	r.out.Drain = &Drain{}
}

// drainDue returns when continueDrain must run next.
func (r *Replica) drainDue() raft.Instant {
	switch {
	case r.stop.phase != drainingReaders:
		return raft.Never
	case r.leads:
		return r.now
	}
	return min(r.stop.nextCheck, r.stop.deadline)
}

// continueDrain ends the drain if the readers have no more use for it.
func (r *Replica) continueDrain() {
	if r.now < r.drainDue() || r.out.Fatal != nil {
		return
	}
	s := &r.stop
	s.nextCheck = r.now.Add(drainCheckEvery)

	// One check is not enough, because each handoff leaves a member without a leader for a moment.
	lacksLeader := r.contact.failed || r.leader == raft.None || r.node.Status().Role != raft.Follower
	lostLeader := lacksLeader && s.lackedLeader
	s.lackedLeader = lacksLeader

	tables := s.readers.TablesWithoutNext(r.now)
	switch {
	case r.leads:
		r.endDrain(tables, "this member was elected")
	case r.now >= min(s.deadline, s.began.Add(tableDrainTime)):
		r.endDrain(tables, "the time limit has passed")
	case r.now < s.began.Add(readerDrainTime):
	case tables == 0:
		r.endDrain(tables, "all have their next connection")
	case lostLeader:
		r.endDrain(tables, "this member has no leader")
	case r.reserve.Below || r.now > r.contact.currentAt.Add(MaxReaderLag(r.cfg.Raft.FetchTimeout)):
		r.endDrain(tables, "this member lags")
	case !s.readers.OthersHaveRoom():
		r.endDrain(tables, "no other member can take them")
	case !s.extended:
		s.extended = true
		r.out.Drain = &Drain{Extended: true, Tables: tables, Duration: time.Duration(r.now - s.began)}
	}
}

func (r *Replica) endDrain(tables int, reason string) {
	s := &r.stop
	r.out.Drain = &Drain{Extended: s.extended, EndReason: reason, Tables: tables, Duration: time.Duration(r.now - s.began)}

	left := max(time.Duration(s.deadline-r.now), time.Millisecond) // the core takes 0 for its default
	if s.extended && !r.leads {
		left = min(left, voteTimeAfterWait)
	}
	r.stopCore(min(s.timeout, left))
}

// stopCore makes a leader hand off, or else let its observers fetch the last commits. The core of a
// follower or an observer stops immediately.
func (r *Replica) stopCore(timeout time.Duration) {
	r.stop.phase = max(r.stop.phase, stoppingCore)
	r.stop.deadline = min(r.stop.deadline, r.now.Add(timeout))
	r.stop.timeout = timeout
	r.beforeAppend()
	r.feed(raft.Shutdown{Timeout: timeout})
}

// recordSuccession notes when a former leader learns who leads now.
func (r *Replica) recordSuccession() {
	switch {
	case r.leads:
		r.succession = succession{pending: true}
	case r.succession.pending && r.leader != raft.None && r.leader != r.cfg.Raft.Self.ID:
		r.succession = succession{stayUntil: r.now.Add(stayAfterHandoff)}
	}
}

// onCoreStopped ends the stop, unless clients still have to learn the successor. A core that has
// stopped still fetches and votes, but never campaigns.
func (r *Replica) onCoreStopped() {
	r.stop.phase = delayingExit
	if r.stop.hasClients && r.now < r.exitDue() {
		r.out.ExitDelay = time.Duration(r.exitDue() - r.now)
		return
	}
	r.exit()
}

// exitDue returns when a delayed exit must happen, or Never.
func (r *Replica) exitDue() raft.Instant {
	if r.stop.phase != delayingExit {
		return raft.Never
	}
	return min(r.succession.stayUntil, r.stop.deadline)
}

func (r *Replica) exit() {
	r.stop.phase = stopped
	r.out.Stopped = true
}
