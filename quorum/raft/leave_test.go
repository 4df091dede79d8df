package raft

import (
	"slices"
	"testing"
	"time"
)

// TestRemovedLeaderGoes: a leader steps down once its removal is committed, even without an eligible
// successor or after the request has timed out.
//
// Covers MB-02 of the conformance index.
func TestRemovedLeaderGoes(t *testing.T) {
	removed := func(t *testing.T, full bool) (*member, takeover) {
		m, n := leaderOf(t)
		n.Step(n.now, Inbound{ID: 60, Request: removal(1)})
		m.take()
		n.Step(n.now, m.flushed()) // its own disk does not count
		m.take()
		var last takeover
		for _, id := range []NodeID{2, 3} {
			if n.role != Leader || n.highWatermark != 3 {
				t.Fatalf("%s with high watermark %d before both voters have the record", n.role, n.highWatermark)
			}
			n.Step(n.now, Inbound{ID: RequestID(id), Conn: ConnID(id), Request: FetchRequest{
				ClusterID: testCluster, Replica: testKey(id), Epoch: 1, Offset: 4, LastFetchedEpoch: 1, HighWatermark: 3,
				MaxWait: 500 * time.Millisecond, MaxBytes: 1 << 20, BelowReserve: full,
			}})
			last = m.take()
		}
		if code, message := changeResult(answerTo(last.answers, 60)); code != NoError || message != "" {
			t.Errorf("answer %d %q", code, message)
		}
		return m, last
	}
	t.Run("hands over", func(t *testing.T) {
		m, _ := removed(t, false)
		if s := m.node.Status(); s.Role != Leader || s.IsVoter || s.Handoff.Phase != HandoffConverging || len(s.Progress) != 3 {
			t.Fatalf("%+v", s)
		}
		reply(m, 2, BeginQuorumEpochResponse{Header{Epoch: 1, Leader: 1}})
		fetch(m, 2, 2, 4)
		if s := m.node.Status(); s.Role != Resigned || s.Handoff.Target != testKey(2) {
			t.Errorf("%s, %+v", s.Role, s.Handoff)
		}
	})
	t.Run("nobody comes", func(t *testing.T) {
		m, _ := removed(t, false)
		m.node.Step(m.node.now.Add(m.node.cfg.FetchTimeout), Deadline{})
		if s := m.node.Status(); s.Role != Resigned || s.Handoff.Phase != HandoffAborted {
			t.Errorf("%s, %+v", s.Role, s.Handoff)
		}
	})
	t.Run("no voter has space", func(t *testing.T) {
		m, out := removed(t, true)
		if m.node.role != Resigned || len(out.sends) != 2 {
			t.Fatalf("%s, sends %+v", m.node.role, out.sends)
		}
		// No leader announces itself to an observer, so it fetches in its old epoch. It stays Resigned no
		// longer than a voter.
		m.node.Step(m.node.now.Add(5*m.node.cfg.RetryBackoff), Deadline{})
		if sends := m.take().sends; !slices.ContainsFunc(sends, func(s Send) bool { _, ok := s.Request.(FetchRequest); return ok }) {
			t.Errorf("sends %+v, want a Fetch", sends)
		}
		for i := 0; m.node.role == Resigned && i < 100; i++ {
			m.node.Step(m.node.Deadline(), Deadline{})
			m.take()
		}
		if n := m.node; n.role != Unattached || n.state != (ElectionState{1, 1, NoReplica}) || n.Status().Leader != None {
			t.Errorf("%s %+v", n.role, n.state)
		}
		// A peer that still names it as the leader changes nothing.
		ask(t, m, BeginQuorumEpochRequest{ClusterID: testCluster, Voter: testKey(1), Leader: 1, Epoch: 1, Endpoints: testEndpoints(1)})
		if m.node.role != Unattached {
			t.Errorf("follows itself as %s", m.node.role)
		}
	})
}

// The leader voted for itself in that epoch. A second vote could elect a second leader, because other
// members may still count it as a voter.
func TestRemovedLeaderDoesNotVoteInItsEpoch(t *testing.T) {
	set := testVoters(2, 3)
	m := newMember(testConfig(1, set), dynamic(set))
	m.state = ElectionState{7, 1, NoReplica}
	if err := m.boot(0); err != nil {
		t.Fatal(err)
	}
	m.take()
	r := ask(t, m, VoteRequest{ClusterID: testCluster, Voter: testKey(1), Replica: testKey(3), Epoch: 7, Last: OffsetAndEpoch{9, 6}}).(VoteResponse)
	if r.Granted || m.state.Voted.ID != None || m.state.Leader != 1 {
		t.Errorf("granted %v, %+v", r.Granted, m.state)
	}
}
