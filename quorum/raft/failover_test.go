package raft

import (
	"testing"
	"time"
)

func TestAVoterThatHasYetToNoticeIsAskedAgainAtOnce(t *testing.T) {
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
	if most := eagerTries + fastRetries + 1; soon != 3 || asked > most {
		t.Errorf("asked %d times within 5ms and %d times in all, want 3 and %d at most", soon, asked, most)
	}
}

func TestTheOnlyHeirDoesNotWaitForItsRank(t *testing.T) {
	for name, c := range map[string]struct {
		voters VoterSet
		gone   bool
		end    int64 // of the asker's log; ours ends at 2
		want   Role
	}{
		"the other has less":  {testVoters(1, 2, 3), true, 1, Prospective},
		"it has as much":      {testVoters(1, 2, 3), true, 2, Follower},
		"the leader is there": {testVoters(1, 2, 3), false, 1, Follower},
		"others may elect it": {testVoters(1, 2, 3, 4, 5), true, 1, Follower},
	} {
		m := newMember(testConfig(3, c.voters), dynamic(c.voters))
		m.state, m.log = ElectionState{7, 2, NoReplica}, []testBatch{{Batch: batch(0, 7)}, {Batch: batch(1, 7)}}
		if err := m.boot(0); err != nil {
			t.Fatal(err)
		}
		m.take()
		do(m, ConnectionLost{Peer: 2, Refused: c.gone})
		ask(t, m, VoteRequest{ClusterID: testCluster, Voter: testKey(3), Replica: testKey(1), Epoch: 7, Last: OffsetAndEpoch{c.end, 7}, PreVote: true})
		if do(m, Deadline{}); m.node.role != c.want {
			t.Errorf("%s: %s, want %s", name, m.node.role, c.want)
		}
	}
}

// Node 2 was killed, and leads again. It was seen coming from an address where nobody listens, as behind a NAT.
func TestARefusalFromBeforeARestartIsNoSignOfDeath(t *testing.T) {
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
