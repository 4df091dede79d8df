package raft

import (
	"testing"
	"time"
)

// TestNotAuthorizedIsFatal: C-056. The error is fatal only if the replica's own leader returns it for
// a whole fetch timeout. A bootstrap address may lead to an unrelated server.
func TestNotAuthorizedIsFatal(t *testing.T) {
	m, n := followerOf(t)
	refusal := FetchResponse{Header: topError(ClusterAuthorization), HighWatermark: Unknown}
	if f := respond(m, refusal).ready.Fatal; f != nil {
		t.Fatalf("one refusal is fatal: %+v", f)
	}
	strangers := 0
	for began := n.now; n.now < began.Add(20*n.cfg.FetchTimeout); {
		n.Step(max(n.Deadline(), n.now), Deadline{})
		out := m.take()
		for _, s := range out.sends {
			if s.To.ID < 0 {
				strangers++
			}
			n.Step(n.now, Outcome{Correlation: s.Correlation, Response: refusedAs(s.Request)})
			if f := m.take().ready.Fatal; f != nil {
				if took := time.Duration(n.now - began); f.Reason != NotAuthorized || s.To.ID != 2 || took < n.cfg.FetchTimeout {
					t.Errorf("%+v after %v by %+v, want %s by the leader after a fetch timeout", f, took, s.To, NotAuthorized)
				}
				return
			}
		}
	}
	t.Errorf("refused by all peers, %d times at bootstrap servers, but it never exits", strangers)
}

// The leader's address may sometimes lead to an unrelated server while the leader is unreachable.
func TestRefusalsWithSilenceBetweenAreNotFatal(t *testing.T) {
	m, n := followerOf(t)
	respond(m, FetchResponse{Header: topError(ClusterAuthorization), HighWatermark: Unknown})
	asked := 0
	for began := n.now; n.now < began.Add(20*n.cfg.FetchTimeout); {
		n.Step(max(n.Deadline(), n.now), Deadline{})
		for sends := m.take().sends; len(sends) > 0; sends = sends[1:] {
			s := sends[0]
			o := Outcome{Correlation: s.Correlation, Failure: Disconnected}
			if s.To.ID == 2 {
				if asked++; asked%2 == 0 {
					o = Outcome{Correlation: s.Correlation, Response: refusedAs(s.Request)}
				}
			}
			n.Step(n.now, o)
			out := m.take()
			if sends = append(sends, out.sends...); out.ready.Fatal != nil {
				t.Fatalf("after %d requests to the leader, each second one refused: %+v", asked, out.ready.Fatal)
			}
		}
	}
	if asked < 10 {
		t.Errorf("the leader was asked %d times, want 10 or more", asked)
	}
}

// Between two rejections, a member may wait a long time for silent bootstrap servers. That time must
// not count as rejected.
func TestRefusalsFarApartAreNotFatal(t *testing.T) {
	_, n := followerOf(t)
	for range 3 {
		n.refused(n.conn(2), NotAuthorized, "node %d")
		if n.ready.Fatal != nil {
			t.Fatalf("%+v", n.ready.Fatal)
		}
		n.now = n.now.Add(n.cfg.RequestTimeout)
	}
}

// A silent bootstrap server causes long pauses. The member must still detect that it is rejected
// permanently.
func TestNotAuthorizedIsFatalDespiteASilentServer(t *testing.T) {
	m, n := followerOf(t)
	sends := respond(m, FetchResponse{Header: topError(ClusterAuthorization), HighWatermark: Unknown}).sends
	for began := n.now; n.now < began.Add(20*n.cfg.FetchTimeout); {
		if len(sends) == 0 {
			n.Step(max(n.Deadline(), n.now), Deadline{})
		} else if s := sends[0]; s.To.Host != testEndpoints(3)[0].Host {
			answer := refusedAs(s.Request)
			if isProbe(s.Request) {
				answer = ApiVersionsResponse{}
			}
			n.Step(n.now, Outcome{Correlation: s.Correlation, Response: answer})
		}
		out := m.take()
		if out.ready.Fatal != nil {
			return
		}
		sends = append(sends[min(1, len(sends)):], out.sends...)
	}
	t.Error("it never exits")
}

func refusedAs(r Request) Response {
	if _, vote := r.(VoteRequest); vote {
		return VoteResponse{Header: topError(ClusterAuthorization)}
	}
	return FetchResponse{Header: topError(ClusterAuthorization), HighWatermark: Unknown}
}

// updating is voter 1, which has just sent UpdateRaftVoter to leader 2 of epoch 7.
func updating(t *testing.T) (*member, NodeID) {
	t.Helper()
	m, n := followerOf(t)
	respond(m, FetchResponse{Batches: []Batch{batch(3, 7)}, HighWatermark: 3})
	n.Step(n.now, m.flushed())
	m.take()
	out := respond(m, FetchResponse{HighWatermark: 4})
	if len(out.sends) != 1 {
		t.Fatalf("sent %+v, want UpdateRaftVoter", out.sends)
	}
	if _, ok := out.sends[0].Request.(UpdateRaftVoterRequest); !ok {
		t.Fatalf("sent %T, want UpdateRaftVoter", out.sends[0].Request)
	}
	return m, 2
}

// TestUpdateVoterAnswers: C-241, C-242. It checks the effect of each response on the voter, and when
// the voter retries.
func TestUpdateVoterAnswers(t *testing.T) {
	for name, c := range map[string]struct {
		response UpdateRaftVoterResponse
		failure  Failure
		role     Role
		epoch    Epoch
		leader   NodeID
		updated  bool
		again    time.Duration // when the voter retries; 0: never
	}{
		"done":                         {UpdateRaftVoterResponse{Header{Epoch: 7, Leader: 2}}, 0, Follower, 7, 2, true, 0},
		"a leader that cannot":         {UpdateRaftVoterResponse{Header{Error: UnsupportedVersion, Epoch: 7, Leader: 2}}, 0, Follower, 7, 2, true, 0},
		"a leader too old":             {UpdateRaftVoterResponse{}, UnsupportedByPeer, Follower, 7, 2, true, 0},
		"another change is under way":  {UpdateRaftVoterResponse{Header{Error: RequestTimedOut, Epoch: 7, Leader: 2}}, 0, Follower, 7, 2, false, 500 * time.Millisecond},
		"not to the leader's liking":   {UpdateRaftVoterResponse{Header{Error: InvalidRequest, Epoch: 7, Leader: 2}}, 0, Follower, 7, 2, false, 4 * time.Second},
		"not a voter":                  {UpdateRaftVoterResponse{Header{Error: VoterNotFound, Epoch: 7, Leader: 2}}, 0, Follower, 7, 2, false, 4 * time.Second},
		"another cluster":              {UpdateRaftVoterResponse{topError(InconsistentClusterID)}, 0, Follower, 7, 2, false, 4 * time.Second},
		"a newer epoch (C-242)":        {UpdateRaftVoterResponse{Header{Error: FencedLeaderEpoch, Epoch: 8, Leader: None}}, 0, Unattached, 8, None, false, 0},
		"a newer epoch, with a leader": {UpdateRaftVoterResponse{Header{Error: NotLeaderOrFollower, Epoch: 8, Leader: 3}}, 0, Follower, 8, 3, false, 0},
		"a newer epoch without error":  {UpdateRaftVoterResponse{Header{Epoch: 8, Leader: 3}}, 0, Follower, 8, 3, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			m, to := updating(t)
			n := m.node
			at := n.now
			var out takeover
			if c.failure == NoFailure {
				out = reply(m, to, c.response)
			} else {
				n.Step(n.now, Outcome{Correlation: n.conn(to).correlation, Failure: c.failure})
				out = m.take()
			}
			if out.ready.Fatal != nil {
				t.Fatalf("fatal %+v", out.ready.Fatal)
			}
			if n.role != c.role || n.state.Epoch != c.epoch || n.state.Leader != c.leader || n.follower.updated != c.updated {
				t.Errorf("%s of epoch %d, leader %d, updated %v; want %s of %d, leader %d, %v", n.role, n.state.Epoch, n.state.Leader, n.follower.updated, c.role, c.epoch, c.leader, c.updated)
			}
			if c.again > 0 && n.follower.update != at.Add(c.again) {
				t.Errorf("asks again after %v, want %v", time.Duration(n.follower.update-at), c.again)
			}
		})
	}
}

// TestANewEpochForgetsThePreviousLeadersRejections: a new epoch forgets the previous leader's rejections and
// contradictions.
func TestANewEpochForgetsThePreviousLeadersRejections(t *testing.T) {
	refusal := FetchResponse{Header: topError(ClusterAuthorization), HighWatermark: Unknown}
	for name, elect := range map[string]func(*member){
		"hears of the leader at once": func(*member) {},
		"is asked for its vote before": func(m *member) {
			ask(t, m, VoteRequest{ClusterID: testCluster, Voter: testKey(1), Replica: testKey(3), Epoch: 8, Last: OffsetAndEpoch{9, 7}})
		},
	} {
		m, n := followerOf(t)
		respond(m, refusal)
		n.now = n.now.Add(n.cfg.FetchTimeout)
		elect(m)
		ask(t, m, begin(3, 8, testEndpoints(3)))
		if n.role != Follower || n.fetch.to != 3 {
			t.Fatalf("%s: %s, fetches from %d", name, n.role, n.fetch.to)
		}
		if f := respond(m, refusal).ready.Fatal; f != nil {
			t.Errorf("%s: the first refusal by leader 3 is fatal: %s", name, f.Message)
		}

		m, n = followerOf(t)
		respond(m, FetchResponse{HighWatermark: 3})
		respond(m, FetchResponse{HighWatermark: 2})
		if n.Status().Contradiction == "" {
			t.Fatalf("%s: a lowered high watermark is not treated as a contradiction", name)
		}
		elect(m)
		ask(t, m, begin(3, 8, testEndpoints(3)))
		if got := n.Status().Contradiction; got != "" {
			t.Errorf("%s: in epoch %d the status still says: %s", name, n.state.Epoch, got)
		}
	}
}
