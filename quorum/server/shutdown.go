package server

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// A graceful stop has two phases. A follower or an observer with readers first drains them: it
// leaves the pool, and replicates and votes as usual while they move. Then the replica shuts down,
// for which a leader hands off. See ADR 47.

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
)

type shutdownPhase uint8

const (
	notStopping shutdownPhase = iota
	drainingReaders
	stoppingReplica
)

// shutdownState is the progress of a graceful stop.
type shutdownState struct {
	phase shutdownPhase
	began raft.Instant
	// deadline ends the whole stop. It is Never unless shutdown.timeout.ms is set.
	deadline raft.Instant
	timeout  time.Duration // of the phase stoppingReplica

	nextCheck    raft.Instant
	lackedLeader bool // at the last check
	awaitsTables bool // the drain has outlasted readerDrainTime
}

// Stop begins a graceful shutdown.
func (l *Loop) Stop() {
	now, role := l.now(), l.replica.Status().Role
	l.Log.Info("Stopping", "role", role.String(), "epoch", l.epoch)
	if n, _ := l.readers.Load(); n == 0 || role != raft.Follower {
		l.stopReplica(l.cfg.ShutdownTimeout)
		return
	}

	l.shutdown = shutdownState{phase: drainingReaders, began: now, deadline: raft.Never, nextCheck: now}
	if _, explicit := l.cfg.Set["shutdown.timeout.ms"]; explicit {
		l.shutdown.deadline = now.Add(l.cfg.ShutdownTimeout)
	}
	l.readers.SetDraining(true)
}

// drainDue returns when continueDrain must run next.
func (l *Loop) drainDue() raft.Instant {
	switch {
	case l.shutdown.phase != drainingReaders:
		return raft.Never
	case l.leads:
		return l.now()
	}
	return min(l.shutdown.nextCheck, l.shutdown.deadline)
}

// continueDrain ends the drain if the readers have no more use for it.
func (l *Loop) continueDrain() {
	s := &l.shutdown
	if due := l.drainDue(); l.now() < due {
		return
	}
	now := l.now()
	s.nextCheck = now.Add(drainCheckEvery)

	// One check is not enough, because each handoff leaves a member without a leader for a moment.
	lacksLeader := l.fetchFailed || l.replica.Leader() == raft.None || l.lastView.Role != raft.Follower
	lostLeader := lacksLeader && s.lackedLeader
	s.lackedLeader = lacksLeader

	tables := l.readers.TablesWithoutNext(now)
	switch {
	case l.leads:
		l.endDrain(tables, "this member was elected")
	case now >= min(s.deadline, s.began.Add(tableDrainTime)):
		l.endDrain(tables, "the time limit has passed")
	case now < s.began.Add(readerDrainTime):
	case tables == 0:
		l.endDrain(tables, "all have their next connection")
	case lostLeader:
		l.endDrain(tables, "this member has no leader")
	case l.lastView.DiskLow || now > l.currentAt.Add(l.maxReaderLag()):
		l.endDrain(tables, "this member lags")
	case !l.readers.OthersHaveRoom():
		l.endDrain(tables, "no other member can take them")
	case !s.awaitsTables:
		s.awaitsTables = true
		l.Log.Info("Delayed the stop until Tables and sidecars have their next connection", "tables", tables)
	}
}

func (l *Loop) endDrain(tablesLeft int, reason string) {
	s, now := &l.shutdown, l.now()
	if s.awaitsTables {
		l.Log.Info("Ended the wait for Tables and sidecars",
			"reason", reason, "tables", tablesLeft, "duration", time.Duration(now-s.began))
	}

	l.readers.SetDraining(false)
	left := max(time.Duration(s.deadline-now), time.Millisecond) // the core takes 0 for its default
	if s.awaitsTables && !l.leads {
		left = min(left, voteTimeAfterWait)
	}
	l.stopReplica(min(l.cfg.ShutdownTimeout, left))
}

// stopReplica makes a leader hand off, or else let its observers fetch the last commits. A
// follower or an observer stops immediately.
func (l *Loop) stopReplica(timeout time.Duration) {
	l.shutdown.phase = stoppingReplica
	l.shutdown.timeout = timeout
	l.step(replica.Core{Event: raft.Shutdown{Timeout: timeout}})
}
