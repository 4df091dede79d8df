package raft

import (
	"testing"
	"time"
)

func TestRejectedPreVoteIsRetriedInAFailover(t *testing.T) {
	m, n := followerOf(t)
	do(m, ConnectionLost{Peer: 2, Refused: true})
	asked, soon := 0, 0
	for n.role == Prospective {
		if n.conn(3).correlation != 0 {
			if asked++; n.now < Instant(5*time.Millisecond) {
				soon++
			}
			reply(m, 3, vote(7, false))
		}
		n.now = n.Deadline()
		do(m, Deadline{})
	}
	if most := 70; soon != 3 || asked > most {
		t.Errorf("asked %d times within 5ms and %d times in all, want 3 and %d at most", soon, asked, most)
	}
}

func TestProspectiveYieldsOnlyToABetterCandidate(t *testing.T) {
	for name, c := range map[string]struct {
		from NodeID
		end  int64 // of the sender's log; this replica's ends at 2
		want Role  // after the sender has granted this replica's pre-vote
	}{
		"a longer log":            {4, 3, Prospective},
		"an equal log, lower id":  {1, 2, Prospective},
		"an equal log, higher id": {4, 2, Candidate},
		"a shorter log":           {1, 1, Candidate},
	} {
		voters := testVoters(2, 3, c.from)
		m := newMember(testConfig(3, voters), dynamic(voters))
		m.state, m.log = ElectionState{7, 2, NoReplica}, []testBatch{{Batch: batch(0, 7)}, {Batch: batch(1, 7)}}
		if err := m.boot(0); err != nil {
			t.Fatal(err)
		}
		m.take()
		do(m, ConnectionLost{Peer: 2, Refused: true})
		n, asked := m.node, m.node.conn(c.from).correlation
		ask(t, m, VoteRequest{ClusterID: testCluster, Voter: testKey(3), Replica: testKey(c.from), Epoch: 7, Last: OffsetAndEpoch{c.end, 7}, PreVote: true})
		if do(m, Outcome{Correlation: asked, Response: vote(7, true)}); n.role != c.want {
			t.Errorf("%s: %s, want %s", name, n.role, c.want)
		}
		n.now = n.now.Add(n.cfg.usualElection())
		if do(m, Deadline{}); n.conn(c.from).correlation == 0 {
			t.Errorf("%s: no request to node %d after the time of an election", name, c.from)
		}
	}
}

// Node 2 was killed and leads again. It connects from an address that refuses connections, as behind a
// NAT.
func TestRefusalBeforeALeadersRestartCausesNoFailover(t *testing.T) {
	for _, failure := range []Failure{Refused, Disconnected} {
		m, n := followerOf(t)
		own := n.conn(2).to
		do(m, Outcome{Correlation: n.fetch.correlation, Failure: failure})
		if failure == Disconnected {
			do(m, ConnectionLost{Peer: 2, Refused: true})
		}
		do(m, Located{Members: []Peer{{Key: testKey(2), Address: Endpoint{"CONTROLLER", "nat", 9093}}}})
		ask(t, m, begin(2, 9, testEndpoints(2)))
		do(m, Outcome{Correlation: n.fetch.correlation, Failure: Refused})
		if c := n.conn(2); n.role != Follower || c.correlation == 0 || !c.to.same(own) {
			t.Errorf("%s that last asked at %+v, want a follower that fetches from %+v", n.role, c.to, own)
		}
	}
}

func TestAFalseAlarmDoesNotHoldUpTheFailoverOfOthers(t *testing.T) {
	m, _ := followerOf(t)
	do(m, ConnectionLost{Peer: 2, Refused: true})
	ask(t, m, begin(2, 7, testEndpoints(2)))
	respond(m, FetchResponse{HighWatermark: 3})
	do(m, ConnectionLost{Peer: 2, Refused: true})
	pre := VoteRequest{ClusterID: testCluster, Voter: testKey(1), Replica: testKey(3), Epoch: 7, Last: OffsetAndEpoch{3, 6}, PreVote: true}
	if !ask(t, m, pre).(VoteResponse).Granted {
		t.Error("refuses a pre-vote, though nothing listens at its leader's address")
	}
}
