package raft

import (
	"math"
	"testing"
	"time"
)

func TestNoRequestUsesUpTheEpochs(t *testing.T) {
	for _, c := range []struct{ own, told, want Epoch }{
		{7, maxEpoch, 7},
		{7, math.MinInt32, 7},
		{7, freeEpochs + requestLeap, freeEpochs + requestLeap},
		{7, freeEpochs + requestLeap + 1, 7},
		{maxEpoch - 500, maxEpoch - 500 + requestLeap, maxEpoch - 500 + requestLeap},
		{maxEpoch - 500, maxEpoch, maxEpoch - 500},
	} {
		for _, r := range []Request{
			VoteRequest{ClusterID: testCluster, Voter: NoReplica, Replica: testKey(77), Epoch: c.told},
			VoteRequest{ClusterID: testCluster, Voter: testKey(1), Replica: testKey(2), Epoch: c.told, PreVote: true},
			BeginQuorumEpochRequest{ClusterID: testCluster, Voter: testKey(1), Leader: 3, Epoch: c.told},
			EndQuorumEpochRequest{ClusterID: testCluster, Leader: 3, Epoch: c.told},
		} {
			m, _ := nodeOf(t, ElectionState{c.own, 2, NoReplica})
			h := headerOf(ask(t, m, r).(Response))
			if m.state.Epoch != c.want || (h.Error == NoError) != (c.want == c.told) {
				t.Errorf("%T%+v in epoch %d: error %d and epoch %d, want epoch %d", r, r, c.own, h.Error, m.state.Epoch, c.want)
			}
		}
	}
}

// A replica that is too far behind to accept an epoch from a request learns it from a response, even
// after a recovery.
func TestWhichAnswersTellOfALaterEpoch(t *testing.T) {
	for _, c := range []struct {
		own, told Epoch
		leader    NodeID
		believed  bool
	}{
		{7, freeEpochs + 10*requestLeap, 3, true},
		{7, freeEpochs + 10*requestLeap, None, true},
		{maxEpoch - 3_000_000, maxEpoch - 2_000_000, 3, true},
		{7, maxEpoch, 3, false},
		{7, maxEpoch - 1, None, false},
		{7, 8, -2, false},
	} {
		m, _ := nodeOf(t, ElectionState{c.own, 2, NoReplica})
		respond(m, FetchResponse{Header: Header{Error: FencedLeaderEpoch, Epoch: c.told, Leader: c.leader}, HighWatermark: Unknown})
		if (m.state.Epoch == c.told) != c.believed {
			t.Errorf("%+v: it is in epoch %d", c, m.state.Epoch)
		}
	}
}

func TestANewDiskJoinsInAnyEpoch(t *testing.T) {
	set := testVoters(1, 2, 3)
	m := newMember(testConfig(9, set), dynamic(set))
	if err := m.boot(0); err != nil {
		t.Fatal(err)
	}
	m.take()
	const epoch = freeEpochs + 2*answerLeap
	respond(m, FetchResponse{Header: Header{Error: FencedLeaderEpoch, Epoch: epoch, Leader: 3}, HighWatermark: Unknown})
	if m.state.Epoch != epoch || m.state.Leader != 3 {
		t.Errorf("it is at %+v, want a follower of 3 in epoch %d", m.state, epoch)
	}
}

func TestNoCampaignInTheLastEpoch(t *testing.T) {
	for _, voters := range []VoterSet{testVoters(1), testVoters(1, 2, 3)} {
		for _, state := range []ElectionState{{maxEpoch, None, NoReplica}, {maxEpoch, 1, NoReplica}, {maxEpoch - 1, 1, NoReplica}} {
			m := newMember(testConfig(1, voters), dynamic(voters))
			m.state = state
			if err := m.boot(0); err != nil {
				t.Fatal(err)
			}
			for n := m.node; n.now < Instant(time.Minute); n.Step(min(n.Deadline(), n.now.Add(time.Second)), Deadline{}) {
				for _, id := range votesAskedOf(m.take(), true) {
					reply(m, id, vote(n.state.Epoch, true))
				}
			}
			if m.state.Epoch != maxEpoch {
				t.Errorf("one of %d voters has gone from %+v to %+v", len(voters), state, m.state)
			}
		}
	}
}

func TestFollowerRejectsExtremeOffsetsAndEpochs(t *testing.T) {
	for _, r := range []FetchResponse{
		{Batches: []Batch{batch(math.MaxInt64-1, 7)}},
		{Batches: []Batch{{BaseOffset: 3, LastOffset: math.MaxInt64, Epoch: 7}}},
		{Snapshot: &OffsetAndEpoch{math.MaxInt64, 7}},
		{Snapshot: &OffsetAndEpoch{50, maxEpoch}}, // the next start would take its epoch from there
	} {
		m, n := followerOf(t)
		if respond(m, r); n.log.end != 3 || n.download != nil {
			t.Errorf("after %+v the log ends at %d, and it downloads %+v", r, n.log.end, n.download)
		}
	}
}
