package raft

import (
	"testing"
	"time"
)

// TestDuplicateOfAVoter: a second process runs with a voter's node id on another disk. It rejects requests
// meant for the voter. Its fetches count as an observer's, for neither commits nor check-quorum, and
// leave the voter's progress unchanged.
//
// Covers MB-11 of the conformance index.
func TestDuplicateOfAVoter(t *testing.T) {
	m, n := leaderOf(t)
	twin := ReplicaKey{2, UUID{9}}
	fetchOfTwin := func() {
		t.Helper()
		r := ask(t, m, FetchRequest{ClusterID: testCluster, Replica: twin, Epoch: 1, Offset: n.log.end, LastFetchedEpoch: 1, HighWatermark: NoHighWatermark})
		if got := r.(FetchResponse); got.Error != NoError {
			t.Fatalf("%+v", got)
		}
	}
	before := n.highWatermark
	appendAndFlush(m, 50)
	fetchOfTwin()
	if n.highWatermark != before {
		t.Errorf("high watermark %d by the fetch of a twin", n.highWatermark)
	}
	if p := n.leader.voter(testKey(2)); p.end != before || p.lastFetch != 0 {
		t.Errorf("the voter is booked as %+v after its twin's fetch", p)
	}
	listed := 0
	for _, p := range n.Status().Progress {
		if p.Key == twin {
			listed++
		}
	}
	if listed != 1 {
		t.Errorf("the twin is listed %d times", listed)
	}
	for n.role == Leader && n.now < Instant(time.Minute) {
		fetchOfTwin()
		m.ends(n.now.Add(500 * time.Millisecond))
	}
	if n.now > Instant(2*n.cfg.FetchTimeout) {
		t.Errorf("led for %v by the fetches of a twin", time.Duration(n.now))
	}

	// The twin is an observer by its own voter set, and rejects a request meant for the voter.
	cfg := testConfig(2, testVoters(1, 2, 3))
	cfg.Self = twin
	other := newMember(cfg, dynamic(testVoters(1, 2, 3)))
	if err := other.boot(0); err != nil {
		t.Fatal(err)
	}
	other.take()
	if v := ask(t, other, VoteRequest{ClusterID: testCluster, Voter: testKey(2), Replica: testKey(1), Epoch: 1}).(VoteResponse); v.Error != InvalidVoterKey || v.Granted {
		t.Errorf("vote asked of the twin: %+v", v)
	}
	b := BeginQuorumEpochRequest{ClusterID: testCluster, Voter: testKey(2), Leader: 1, Epoch: 1, Endpoints: testEndpoints(1)}
	if r := ask(t, other, b).(BeginQuorumEpochResponse); r.Error != InvalidVoterKey {
		t.Errorf("BeginQuorumEpoch to the twin: %+v", r)
	}
}

// A new leader has seen no voter yet. Each has exactly one fetch timeout to find it.
func TestSilenceCountsFromTheElection(t *testing.T) {
	for _, lives := range []bool{true, false} {
		m, n := nodeOf(t, ElectionState{0, None, NoReplica})
		m.ends(n.now.Add(time.Minute))
		win(n)
		m.take()
		do(m, m.flushed())
		fetch(m, 3, 3, n.log.end)
		end := n.now.Add(n.cfg.FetchTimeout)

		m.ends(n.now.Add(n.cfg.FetchTimeout / 2))
		do(m, Inbound{ID: 20, Conn: 99, From: &Peer{Key: ReplicaKey{2, UUID{9}}}, Request: removal(2)})
		if m.ends(end - 1); !n.voters.current().Contains(testKey(2)) {
			t.Fatal("voter 2 has lost its place to a twin within the first fetch timeout after the election")
		}
		if lives {
			fetch(m, 2, 2, n.log.end)
		}
		if m.ends(end); n.voters.current().Contains(testKey(2)) != lives {
			t.Errorf("voter 2 lives: %t, and the voters are %v", lives, n.voters.current())
		}
	}
}
