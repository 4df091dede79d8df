package raft

import (
	"slices"
	"testing"
	"time"
)

const testLinger = 10 * time.Millisecond

// lingering is a busy leader of three with a linger. Voters 2 and 3 and observers 8 and 9 have just been answered, and wait for more.
func lingering(t *testing.T) (*member, *Node) {
	t.Helper()
	m, n := leaderOf(t)
	for range 2 {
		appendOne(m)
		for _, id := range []NodeID{2, 2, 3, 8, 9} {
			fetch(m, id, ConnID(id), n.log.end)
		}
	}
	n.cfg.FetchLinger = testLinger
	makeBusy(n)
	return m, n
}

func makeBusy(n *Node) {
	for range burstAppends + 1 {
		n.leader.countAppend(n)
	}
}

// appendOne appends and flushes a record, and returns the answers that this causes.
func appendOne(m *member) []Answer {
	m.node.Step(m.node.now, Propose{ID: 100, Records: 1, Bytes: 10})
	answers := m.take().answers
	m.node.Step(m.node.now, m.flushed())
	return append(answers, m.take().answers...)
}

func wantAnswers(t *testing.T, when string, answers []Answer, want ...RequestID) {
	t.Helper()
	var got []RequestID
	for _, a := range answers {
		got = append(got, a.ID)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("%s: answered %v, want %v", when, got, want)
	}
}

func TestOnlyUpdatesThatNoCommitNeedsLinger(t *testing.T) {
	m, n := lingering(t)
	for range 3 {
		wantAnswers(t, "an append", appendOne(m), 2, 3)
		wantAnswers(t, "its commit", fetch(m, 2, 2, n.log.end), 100)
		wantAnswers(t, "the third voter has it", fetch(m, 3, 3, n.log.end))
	}
	if left := time.Duration(n.Deadline() - n.now); left > testLinger {
		t.Fatalf("the next deadline is in %v, want at most %v", left, testLinger)
	}
	n.Step(n.now.Add(testLinger), Deadline{})
	answers := m.take().answers
	wantAnswers(t, "the linger is over", answers, 2, 8, 9)
	for _, a := range answers {
		if r := a.Result.(FetchResponse); r.HighWatermark != n.log.end || r.End != n.log.end {
			t.Errorf("node %d got %+v, want all up to %d", a.ID, r, n.log.end)
		}
	}
}

func TestManyObserversAreAnsweredLessOften(t *testing.T) {
	for observers, want := range map[int]int{20: 30, 21: 15, 100: 6, 300: 3} {
		m, n := leaderOf(t)
		n.cfg.FetchLinger = testLinger
		rounds := 0
		ask := func() {
			for id := range observers {
				fetch(m, NodeID(1000+id), ConnID(1000+id), n.log.end)
			}
		}
		ask()
		n.Step(n.now.Add(2*lingersMax*testLinger), Deadline{})
		makeBusy(n)
		for range 30 {
			answers := appendOne(m)
			answers = append(answers, fetch(m, 2, 2, n.log.end)...)
			n.Step(n.now.Add(testLinger), Deadline{})
			if slices.ContainsFunc(append(answers, m.take().answers...), func(a Answer) bool { return a.ID == 1000 }) {
				rounds++
				ask()
			}
		}
		if rounds < want || rounds > want+1 { // the first answer is at once
			t.Errorf("%d observers were answered %d times in 30 lingers, want %d", observers, rounds, want)
		}
	}
}

func TestCommitsAfterAQuietPeriodDoNotLinger(t *testing.T) {
	m, n := lingering(t)
	n.Step(n.now.Add((burstAppends+1)*testLinger), Deadline{})
	wantAnswers(t, "no news", m.take().answers)
	for range burstAppends {
		wantAnswers(t, "an append", appendOne(m), 2, 3)
		answers := fetch(m, 2, 2, n.log.end)
		for _, a := range answers {
			if r, ok := a.Result.(FetchResponse); ok && (r.HighWatermark != n.log.end || r.End != n.log.end) {
				t.Errorf("node %d got %+v, want all up to %d", a.ID, r, n.log.end)
			}
		}
		wantAnswers(t, "its commit", answers, 2, 8, 9, 100)
		for _, id := range []NodeID{2, 3, 8, 9} {
			wantAnswers(t, "it has everything", fetch(m, id, ConnID(id), n.log.end))
		}
	}
	wantAnswers(t, "one append more than a burst", appendOne(m), 2, 3)
	wantAnswers(t, "its commit", fetch(m, 2, 2, n.log.end), 100)
}

func TestObserversGetNoRecordsThatDoNotCommit(t *testing.T) {
	m, n := lingering(t)
	committed := n.log.end
	n.Step(n.now.Add((burstAppends+1)*testLinger), Deadline{})
	wantAnswers(t, "an append", appendOne(m), 2, 3)
	n.Step(n.now.Add(testLinger), Deadline{})
	wantAnswers(t, "the linger is over", m.take().answers)
	answers := fetch(m, 7, 7, committed-1)
	if r := answers[0].Result.(FetchResponse); r.End != committed || !r.Optional {
		t.Errorf("an observer that catches up got %+v, want optional records up to %d", r, committed)
	}
	wantAnswers(t, "the commit", fetch(m, 2, 2, n.log.end), 2, 8, 9, 100)
}

func TestOnlyAVotersNodeIDGoesFirst(t *testing.T) {
	m, n := leaderOf(t)
	if !fetch(m, 7, 7, n.log.end-1)[0].Result.(FetchResponse).Optional {
		t.Error("an observer's records are not optional")
	}
	if n.leader.optional(ReplicaKey{ID: 2, DirectoryID: UUID{0xff}}) {
		t.Error("the records for a voter's new disk are optional")
	}
}

func TestObserverThatCatchesUpDoesNotLinger(t *testing.T) {
	m, n := lingering(t)
	for offset := n.log.end - 2; offset < n.log.end; offset++ {
		wantAnswers(t, "it lacks what was there at its last answer", fetch(m, 7, 7, offset), 7)
	}
}

func TestStoppingLeaderSendsDelayedUpdates(t *testing.T) {
	m, n := lingering(t)
	appendOne(m)
	wantAnswers(t, "the commit", fetch(m, 2, 2, n.log.end), 100)
	n.Step(n.now, Shutdown{})
	answers := slices.DeleteFunc(m.take().answers, func(a Answer) bool { return a.ID == 2 })
	wantAnswers(t, "a stop", answers, 8, 9)
	if r := answers[0].Result.(FetchResponse); r.Error != NoError || r.End != n.log.end {
		t.Errorf("got %+v, want the records up to %d", r, n.log.end)
	}
}

func TestFetchLingersWhileItsRecordsAreCleanedAway(t *testing.T) {
	m, n := lingering(t)
	appendOne(m)
	fetch(m, 2, 2, n.log.end)
	n.Step(n.now, SnapshotCreated{Snapshot: n.log.position()}, Cleaned{Earliest: n.log.position()})
	m.take()
	n.Step(n.now.Add(testLinger), Deadline{})
	answers := m.take().answers
	wantAnswers(t, "the linger is over", answers, 2, 8, 9)
	for _, a := range answers {
		if r := a.Result.(FetchResponse); r.End > r.Offset {
			t.Errorf("node %d is to be sent %d to %d, and the log begins at %d", a.ID, r.Offset, r.End, n.log.start)
		}
	}
}

func TestFlushOfAnObserverLingers(t *testing.T) {
	for _, test := range []struct {
		name         string
		voters       VoterSet
		observerOnly bool
		bytes        int
		lingers      bool
	}{
		{"an observer for good", testVoters(2, 3), true, 10, true},
		{"one that catches up", testVoters(2, 3), true, 1 << 20, false},
		{"one that may become a voter", testVoters(2, 3), false, 10, false},
		{"one that still is a voter", testVoters(1, 2, 3), true, 10, false},
	} {
		m := newMember(testConfig(1, test.voters), dynamic(test.voters))
		m.cfg.ObserverOnly, m.cfg.FetchLinger = test.observerOnly, testLinger
		m.state = ElectionState{7, 2, NoReplica}
		if err := m.boot(0); err != nil {
			t.Fatal(err)
		}
		m.take()
		n := m.node
		respond(m, FetchResponse{Batches: []Batch{{Epoch: 7, Bytes: test.bytes}}})
		if n.flushing == test.lingers {
			t.Errorf("%s: flushes at once: %t", test.name, n.flushing)
		}
		if !test.lingers {
			continue
		}
		if n.Step(n.Deadline(), Deadline{}); !n.flushing || time.Duration(n.now) > lingersPerFlush*testLinger {
			t.Errorf("%s: after %v it flushes: %t", test.name, time.Duration(n.now), n.flushing)
		}
	}
}
