package sim

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// changes retries a voter change at the leader until it succeeds, and returns the number of attempts.
func (w *world) changes(t *testing.T, change func(leader *member) raft.Request) int {
	t.Helper()
	asked, waiting, granted := 0, false, false
	if !w.untilIs(w.now+20*time.Second, func() bool {
		if l := w.leader(); l != nil && !waiting && !granted {
			waiting = true
			asked++
			w.admin.ask(l, change(l), func(code raft.ErrorCode) {
				granted = code == raft.NoError
				w.in(50*time.Millisecond, func() { waiting = false })
			})
		}
		return granted
	}) {
		w.holds(t)
		t.Fatalf("after %d requests and 20s a change of voters is not granted: %s", asked, w.situation())
	}
	return asked
}

func addition(m *member) raft.Request {
	return raft.AddRaftVoterRequest{Voter: m.key, Endpoints: m.endpoints(), AckWhenCommitted: true}
}

func removal(m *member) raft.Request { return raft.RemoveRaftVoterRequest{Voter: m.key} }

// commits waits until some more appends are acknowledged.
func (w *world) commits(t *testing.T, within time.Duration) {
	t.Helper()
	acked := w.counts.acked
	if !w.untilIs(w.now+within, func() bool { return w.counts.acked >= acked+5 }) {
		w.holds(t)
		t.Fatalf("appends are not acknowledged within %v: %s", within, w.situation())
	}
}

// MB-05 (zookeeper-operator 575): the voters go from 3 to 2, to 5 and to 1, one at a time, while one
// has a slow disk. Appends commit at every size, including even ones. With two voters, both are
// needed.
func TestEvenNumbersOfVoters(t *testing.T) {
	p := quiet(5, 3)
	p.spares, p.operations, p.think, p.stall = 3, 1<<30, 30*time.Millisecond, 100*time.Millisecond
	w := settled(t, p)
	w.members[1].slowUntil = time.Hour
	sizes := func(want int) {
		t.Helper()
		if set := w.votersOf(w.leader()); len(set) != want {
			t.Fatalf("%d voters %v, want %d", len(set), ids(set), want)
		}
		w.commits(t, 5*time.Second)
		w.holds(t)
	}
	gone := w.follower()
	w.changes(t, func(*member) raft.Request { return removal(gone) })
	sizes(2)

	other := w.holder(without(w.votersOf(w.leader()), w.leader().key)[0])
	other.die(false)
	w.until(w.now + 6*time.Second) // let the messages in flight arrive
	committed := w.oracle.committedEnd()
	w.until(w.now + 5*time.Second)
	if now := w.oracle.committedEnd(); now != committed {
		t.Errorf("one of two voters alone commits up to %d, from %d", now, committed)
	}
	other.start()
	w.commits(t, 10*time.Second)

	for i, m := range w.members[3:6] {
		w.changes(t, func(*member) raft.Request { return addition(m) })
		sizes(3 + i)
	}
	for left := 4; left >= 1; left-- {
		w.changes(t, removal) // always remove the leader itself
		if !w.untilIs(w.now+10*time.Second, func() bool { l := w.leader(); return l != nil && l.seen.voter && l.seen.highWatermark > 0 }) {
			t.Fatalf("%d voters, and none of them leads: %s", left, w.situation())
		}
		sizes(left)
	}
	w.history.check(w)
	w.holds(t)
}

// PR-13 (KAFKA-17332): some members lose power in the step in which an observer becomes a voter,
// before that record is on disk. The record is then in the new voter's own log, or only in the
// leader's. No acknowledged record is lost, and no member reports an offset that is not durable.
func TestPowerCutAsAnObserverBecomesVoter(t *testing.T) {
	rounds := 60
	if !*flagLong {
		rounds = 6
	}
	p := quiet(1300, 3)
	p.spares, p.operations, p.think = 1, 1<<30, 20*time.Millisecond
	w := settled(t, p)
	d, spare := newDice(p.seed, "cuts"), w.members[3]
	unflushed, outlived := 0, 0
	for round := range rounds {
		added := func(m *member) bool { return m.up && has(w.votersOf(m), spare.key) }
		waiting := false
		if !w.untilIs(w.now+20*time.Second, func() bool {
			l := w.leader()
			if l != nil && !waiting && !added(l) {
				waiting = true
				w.admin.ask(l, addition(spare), func(raft.ErrorCode) { w.in(50*time.Millisecond, func() { waiting = false }) })
			}
			return l != nil && added(l) && (round%2 == 0 || added(spare))
		}) {
			w.holds(t)
			t.Fatalf("round %d: node %d becomes no voter: %s", round, spare.id, w.situation())
		}
		first := w.leader()
		if round%2 == 1 {
			first = spare
		}
		if first.disk.log.end > first.disk.log.durableEnd() {
			unflushed++
		}
		first.die(true)
		w.in(d.about(100*time.Millisecond), first.start)
		for _, i := range d.Perm(len(w.members))[:d.IntN(len(w.members))] {
			m := w.members[i]
			m.die(true)
			w.in(d.about(100*time.Millisecond), m.start)
		}
		w.untilIs(w.now+20*time.Second, w.followed)
		w.commits(t, 10*time.Second)
		if added(w.leader()) {
			outlived++
			w.changes(t, func(*member) raft.Request { return removal(spare) })
		}
		if !w.untilIs(w.now+5*time.Second, func() bool { return !added(spare) && w.followed() }) {
			w.holds(t)
			t.Fatalf("round %d: node %d is a voter by its log, and by that of its leader it is none: %s", round, spare.id, w.situation())
		}
		w.holds(t)
	}
	t.Logf("%d cuts, in %d of them the record was not on disk; %d additions outlived theirs", rounds, unflushed, outlived)
	if unflushed < rounds*3/4 || outlived == 0 || outlived == rounds {
		t.Errorf("in %d of %d cuts the record was not on disk, and %d additions outlived theirs: the test shows little", unflushed, rounds, outlived)
	}
	w.history.check(w)
	w.holds(t)
}

// MB-16 (etcd's learners, strimzi's proposal 203): an observer is promoted and demoted fifty times
// under load. Sometimes it was partitioned and must catch up first: from an empty log, by a few
// records, and once by 10,000. No round leaves state behind, and the epoch never changes.
func TestObserverBecomesVoterAndBack(t *testing.T) {
	p := quiet(16, 3)
	p.spares, p.operations, p.think = 1, 1<<30, 10*time.Millisecond
	w := settled(t, p)
	leader, epoch, spare := w.leader(), w.leader().seen.epoch, w.members[3]
	lag := func() int64 { return leader.disk.log.end - spare.disk.log.end }
	rounds, asked := 50, 0
	if !*flagLong {
		rounds = 5
	}
	d := newDice(p.seed, "rounds")
	even, few, many := 0, 0, 0
	for i := range rounds {
		switch {
		case i == 2:
			w.isolates(spare, true, true, time.Hour)
			if !w.untilIs(w.now+5*time.Minute, func() bool { return lag() >= 10_000 }) {
				t.Fatalf("cut off for 5m, and %d records behind", lag())
			}
			w.net.heal(func(int) bool { return true })
		case i%4 == 0:
			w.untilIs(w.now+time.Minute, func() bool { return lag() == 0 })
		case i%4 == 1:
			w.untilIs(w.now+time.Minute, func() bool { return lag() == 1 })
		case i%4 == 2:
			w.isolates(spare, true, true, time.Millisecond)
		default:
			w.isolates(spare, true, true, d.between(time.Second, 6*time.Second))
			w.until(w.now + d.between(0, 4*time.Second))
		}
		switch n := lag(); {
		case n == 0:
			even++
		case n == 1:
			few++
		case n >= 10_000:
			many++
		}
		asked += w.changes(t, func(*member) raft.Request { return addition(spare) })
		if set := w.votersOf(leader); len(set) != 4 || !has(set, spare.key) {
			t.Fatalf("round %d: after the addition of node %d the voters are %v", i, spare.id, ids(set))
		}
		w.commits(t, 2*time.Second)
		w.changes(t, func(*member) raft.Request { return removal(spare) })
		if !w.untilIs(w.now+3*time.Second, func() bool { return !spare.seen.voter && spare.seen.role == raft.Follower }) {
			w.holds(t)
			t.Fatalf("round %d: removed, node %d is not an observer: %s", i, spare.id, w.situation())
		}
		if leader.seen.role != raft.Leader || leader.seen.epoch != epoch {
			t.Fatalf("round %d has ended epoch %d of node %d: %s", i, epoch, leader.id, w.situation())
		}
		w.holds(t)
	}
	t.Logf("%d rounds; %d requests until all additions were granted; nothing behind %d times, one record %d, 10,000 %d", rounds, asked, even, few, many)
	if even == 0 || few == 0 || many == 0 {
		t.Errorf("nothing behind %d times, one record %d, 10,000 %d: want each", even, few, many)
	}
	if asked == rounds && *flagLong {
		t.Error("no addition was refused for a spare that was behind: the test shows nothing about that")
	}
	w.history.check(w)
	w.holds(t)
}
