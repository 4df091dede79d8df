package raft

import (
	"slices"
	"testing"
	"time"
)

// TestResignationRelaxesPreVotes: EndQuorumEpoch, or NOT_LEADER_OR_FOLLOWER from the leader, makes a
// follower grant pre-votes. Its recorded leader and vote stay.
func TestResignationRelaxesPreVotes(t *testing.T) {
	preVote := VoteRequest{ClusterID: testCluster, Voter: testKey(1), Replica: testKey(3), Epoch: 7, Last: OffsetAndEpoch{3, 6}, PreVote: true}
	for name, resign := range map[string]func(m *member){
		"EndQuorumEpoch": func(m *member) {
			r := EndQuorumEpochRequest{ClusterID: testCluster, Leader: 2, Epoch: 7, Successors: []ReplicaKey{testKey(3), testKey(1)}}
			if got := ask(t, m, r).(EndQuorumEpochResponse); got.Error != NoError {
				t.Fatalf("%+v", got)
			}
		},
		"NOT_LEADER_OR_FOLLOWER": func(m *member) {
			respond(m, FetchResponse{Header: Header{Error: NotLeaderOrFollower, Epoch: 7, Leader: 2}})
		},
		"its process is gone": func(m *member) {
			m.node.belowReserve = true // so that it does not campaign at once
			m.node.Step(m.node.now, ConnectionLost{Peer: 2, Refused: true})
			m.take()
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, n := followerOf(t)
			respond(m, FetchResponse{HighWatermark: Unknown})
			if ask(t, m, preVote).(VoteResponse).Granted {
				t.Fatal("granted while the leader serves")
			}
			resign(m)
			state := n.state
			if !ask(t, m, preVote).(VoteResponse).Granted {
				t.Error("refused")
			}
			if n.state != state || n.state.Leader != 2 || n.role != Follower {
				t.Errorf("%s %+v", n.role, n.state)
			}
			standard := preVote
			standard.PreVote = false
			if ask(t, m, standard).(VoteResponse).Granted {
				t.Error("granted a vote in an epoch that has a leader")
			}
		})
	}
}

// TestSuccessorDelay checks Kafka's formula.
func TestSuccessorDelay(t *testing.T) {
	_, n := followerOf(t)
	for count, want := range map[int][]int{2: {0, 500}, 3: {0, 250, 500}, 4: {0, 125, 250, 500}, 6: {0, 31, 62, 124, 248, 496}} {
		var got []int
		for place := range count {
			got = append(got, int(successorDelay(n.cfg.ElectionBackoffMax, place, count)/time.Millisecond))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%d successors: %v, want %v", count, got, want)
		}
	}
	if got := successorDelay(n.cfg.ElectionBackoffMax, -1, 2); got != time.Second {
		t.Errorf("not listed: %v", got)
	}
	if got := successorDelay(n.cfg.ElectionBackoffMax, 80, 90); got != time.Second {
		t.Errorf("absurd list: %v", got)
	}
}

// No message changes the known leader of an epoch or makes this member exit. The error in the response
// is not fatal for Kafka or for our older releases either.
func TestLeadershipOfAnotherQuorum(t *testing.T) {
	for name, r := range map[string]Request{
		"begin: another leader": BeginQuorumEpochRequest{ClusterID: testCluster, Voter: testKey(1), Leader: 3, Epoch: 7, Endpoints: testEndpoints(3)},
		"begin: our own id":     BeginQuorumEpochRequest{ClusterID: testCluster, Voter: testKey(1), Leader: 1, Epoch: 7, Endpoints: testEndpoints(1)},
		"end: another leader":   EndQuorumEpochRequest{ClusterID: testCluster, Leader: 3, Epoch: 7, Successors: []ReplicaKey{testKey(1)}},
		"end: our own id":       EndQuorumEpochRequest{ClusterID: testCluster, Leader: 1, Epoch: 7, Successors: []ReplicaKey{testKey(1)}},
	} {
		t.Run(name, func(t *testing.T) {
			m, n := followerOf(t)
			state := n.state
			answer := ask(t, m, r)
			if h := headerOf(answer.(Response)); h.Error != UnknownLeaderEpoch {
				t.Errorf("answered %+v, want UNKNOWN_LEADER_EPOCH", h)
			}
			if n.role != Follower || n.state != state {
				t.Errorf("%s %+v, want the follower that it was", n.role, n.state)
			}
		})
	}
}
