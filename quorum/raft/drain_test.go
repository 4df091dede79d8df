package raft

import (
	"testing"
	"time"
)

// observerFetch fetches as observer 1000, which has the log up to offset and knows that high watermark.
func observerFetch(m *member, epoch Epoch, offset, highWatermark int64) (r FetchResponse, stopped bool) {
	out := do(m, Inbound{ID: 1000, Conn: 1000, Request: FetchRequest{
		ClusterID: testCluster, Replica: testKey(1000), Epoch: epoch, Offset: offset, LastFetchedEpoch: min(epoch, m.node.log.epochBefore(offset)),
		HighWatermark: highWatermark, MaxBytes: 1 << 20,
	}})
	for _, a := range out.answers {
		if a.ID == 1000 {
			r = a.Result.(FetchResponse)
		}
	}
	return r, out.ready.Stopped
}

// aheadOfObserver returns a leader that has committed one record since the last Fetch of its observer, and
// that observer's offset.
func aheadOfObserver(t *testing.T, voters ...NodeID) (*member, *Node, int64) {
	t.Helper()
	m, n := leaderOfSet(t, voters...)
	seen := n.log.end
	observerFetch(m, 1, seen, seen)
	do(m, Propose{ID: 50, Records: 1, Bytes: 10})
	do(m, m.flushed())
	for _, id := range voters[1:] {
		fetch(m, id, ConnID(id), n.log.end)
	}
	return m, n, seen
}

func TestAStoppingLeaderDrainsObserversAfterItHasResigned(t *testing.T) {
	m, n, seen := aheadOfObserver(t, 1, 2, 3)
	committed := n.highWatermark
	do(m, Propose{ID: 51, Records: 1, Bytes: 10}) // never committed
	do(m, m.flushed())
	n.now = n.now.Add(n.cfg.FetchTimeout) // no voter can take over
	do(m, Shutdown{})
	check := func(when string) {
		if r, _ := observerFetch(m, 1, seen, seen); r.Error != NoError || r.Epoch != 1 || r.End != committed || r.HighWatermark != committed {
			t.Errorf("%s, an observer that lacks a record gets %+v, want the records up to %d", when, r, committed)
		}
		if r, _ := observerFetch(m, 1, n.log.end, seen); r.Error != NoError || r.End != r.Offset || r.HighWatermark != committed {
			t.Errorf("%s, an observer that has all records gets %+v, want only high watermark %d", when, r, committed)
		}
		if r, _ := observerFetch(m, 1, committed, committed); r.Error == NoError {
			t.Errorf("%s, an observer that has everything gets %+v, want an error", when, r)
		}
		if r, _ := observerFetch(m, 0, 0, Unknown); r.Error != FencedLeaderEpoch || r.Epoch != 1 || r.Leader != 1 {
			t.Errorf("%s, an observer of an earlier epoch gets %+v, want leader 1 of epoch 1", when, r)
		}
		voter := FetchRequest{ClusterID: testCluster, Replica: testKey(2), Epoch: 1, Offset: seen, LastFetchedEpoch: 1}
		if r := ask(t, m, voter).(FetchResponse); r.Error == NoError {
			t.Errorf("%s, a voter gets %+v, want an error", when, r)
		}
	}
	check("after the resignation")
	ask(t, m, VoteRequest{ClusterID: testCluster, Replica: testKey(2), Voter: testKey(1), Epoch: 2, Last: n.log.position()})
	if n.state.Epoch != 2 {
		t.Fatalf("the epoch is %d, want 2", n.state.Epoch)
	}
	check("during an election")
	ask(t, m, BeginQuorumEpochRequest{ClusterID: testCluster, Voter: testKey(1), Leader: 2, Epoch: 2, Endpoints: testEndpoints(2)})
	if r, _ := observerFetch(m, 1, seen, seen); r.Error != FencedLeaderEpoch || r.Leader != 2 {
		t.Errorf("with a successor, an observer gets %+v, want leader 2", r)
	}
}

// When all voters stop, a successor that loses its majority before its first commit serves no observer.
func TestAStoppingVoterStaysForTheFirstCommitOfANewLeader(t *testing.T) {
	m, _ := nodeOf(t, ElectionState{Epoch: 3, Leader: None, Voted: testKey(1)})
	do(m, Shutdown{})

	ask(t, m, begin(2, 4, testEndpoints(2)))
	if n := m.node; n.role != Follower || n.stopped {
		t.Errorf("the role is %v and stopped is %t, want a follower that still runs", n.role, n.stopped)
	}
}

func TestAStoppingSoleVoterWaitsForItsObserver(t *testing.T) {
	m, n, seen := aheadOfObserver(t, 1)
	if do(m, Shutdown{}).ready.Stopped {
		t.Fatal("stopped before the observer had the last record")
	}
	if r, stopped := observerFetch(m, 1, seen, seen); stopped || r.End != n.log.end || r.HighWatermark != n.log.end {
		t.Fatalf("the observer gets %+v; stopped: %v", r, stopped)
	}
	if _, stopped := observerFetch(m, 1, n.log.end, n.log.end); !stopped {
		t.Error("still runs, although the observer has everything")
	}
}

func TestOnlyAnActiveObserverDelaysAShutdown(t *testing.T) {
	for silence, want := range map[time.Duration]time.Duration{time.Second: 5 * time.Second, 2 * time.Second: 0} {
		m, n, _ := aheadOfObserver(t, 1)
		n.now = n.now.Add(silence)
		began := n.now
		for stopped := do(m, Shutdown{Timeout: 5 * time.Second}).ready.Stopped; !stopped; stopped = m.take().ready.Stopped {
			n.Step(n.Deadline(), Deadline{})
		}
		if took := time.Duration(n.now - began); took != want {
			t.Errorf("with an observer that was silent for %v, it stopped after %v, want %v", silence, took, want)
		}
	}
}

func TestAFormerLeaderDrainsOnlyItsOwnLogAndEpochWhileItStops(t *testing.T) {
	for name, c := range map[string]struct {
		truncated, stops, served bool
		epoch                    Epoch // of the observer
	}{
		"it stops":                         {stops: true, epoch: 1, served: true},
		"it keeps running":                 {epoch: 1},
		"a successor has truncated it":     {stops: true, epoch: 1, truncated: true},
		"the observer is in a later epoch": {stops: true, epoch: 2},
	} {
		m, n, seen := aheadOfObserver(t, 1, 2, 3)
		committed := n.log.position()
		appendAndFlush(m, 51)

		if c.truncated {
			ask(t, m, begin(2, 2, testEndpoints(2)))
			respond(m, FetchResponse{Diverging: &committed, HighWatermark: Unknown})
		}
		ask(t, m, VoteRequest{ClusterID: testCluster, Replica: testKey(3), Voter: testKey(1), Epoch: 3})
		if c.stops {
			do(m, Shutdown{})
		}

		if r, _ := observerFetch(m, c.epoch, seen, seen); r.succeeded() != c.served {
			t.Errorf("%s: the observer gets %+v, want records: %t", name, r, c.served)
		}
	}
}

func TestADrainSendsNoRecordsThatDoNotContinueTheObserversLog(t *testing.T) {
	m, n, _ := aheadOfObserver(t, 1)
	created, _ := m.snapshotAt(n.log.end)
	do(m, created)
	do(m, Shutdown{})

	if r, _ := observerFetch(m, 1, 0, Unknown); r.Snapshot == nil || r.End > r.Offset {
		t.Errorf("an empty observer gets %+v, want only a snapshot", r)
	}

	longer := FetchRequest{
		ClusterID: testCluster, Replica: testKey(1000), Epoch: 1,
		Offset: n.log.end + 1, LastFetchedEpoch: 1, HighWatermark: n.log.end,
	}
	if r := ask(t, m, longer).(FetchResponse); r.Diverging == nil {
		t.Errorf("an observer with a longer log gets %+v, want the position at which it diverges", r)
	}
}
