package fencing

import (
	"net"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

const second = raft.Instant(time.Second)

func key(id raft.NodeID) raft.ReplicaKey {
	return raft.ReplicaKey{ID: id, DirectoryID: raft.UUID{byte(id)}}
}

// fake is node 1 in epoch 5. Its log has one committed and one uncommitted batch, of one record each.
type fake struct{ leader raft.NodeID }

func (f fake) Leads() (bool, raft.Epoch) { return f.leader == 1, 5 }
func (f fake) Leader() raft.NodeID       { return f.leader }
func (fake) Start() int64                { return 0 }
func (fake) Committed() int64            { return 1 }
func (fake) End() int64                  { return 2 }

func (fake) Status() raft.Status {
	return raft.Status{Self: key(1), Role: raft.Follower, Hold: raft.Hold{Elections: true}}
}

func (fake) Read(_ []byte, offset int64, _ int, _ int64) ([]byte, error) {
	b := record.NewBuilder(0, record.None)
	b.Append(0, nil, []byte{byte(offset)})
	return b.Build(offset, 5)
}

func newGuard(leader raft.NodeID) *Guard {
	servers := []raft.Destination{{ID: -2, Host: "a"}, {ID: -3, Host: "b"}}
	return New(fake{leader}, fake{}, raft.Config{FetchTimeout: 2 * time.Second, Bootstrap: servers})
}

func caller(conn raft.ConnID, k raft.ReplicaKey, host string, uptime time.Duration) Caller {
	from := &raft.Peer{Key: k, Address: raft.Endpoint{Host: host}}
	return Caller{Conn: conn, From: from, Remote: &net.TCPAddr{}, Tag: &wire.FetchTag{Uptime: uptime}}
}

func TestRoundsOfProbes(t *testing.T) {
	held := raft.Hold{Elections: true}
	for name, c := range map[string]struct {
		contact bool
		results [2]ProbeResult
		rounds  int // 200 ms apart
		hold    raft.Hold
		clone   bool
	}{
		"silence without a network":          {false, [2]ProbeResult{NoResponse, NoResponse}, 50, held, false},
		"silence after contact":              {true, [2]ProbeResult{NoResponse, NoResponse}, 1, raft.Hold{}, false},
		"one member knows no original":       {false, [2]ProbeResult{NoOriginal, NoResponse}, 1, raft.Hold{}, false},
		"another is undecided":               {true, [2]ProbeResult{NoOriginal, Undecided}, 50, held, false},
		"another has heard from one briefly": {true, [2]ProbeResult{NoOriginal, OriginalKnown}, 20, held, false},
		"another keeps hearing from one":     {true, [2]ProbeResult{NoOriginal, OriginalKnown}, 22, held, true},
		"the original responds":              {true, [2]ProbeResult{OriginalFound, NoOriginal}, 1, raft.Hold{Elections: true, Requests: true}, true},
	} {
		g, now := newGuard(raft.None), second
		if c.contact {
			g.OnOutcome(now, 2, raft.Outcome{Response: raft.ApiVersionsResponse{}})
		}
		for range c.rounds {
			now = max(now, g.Deadline())
			for i := range g.StartRound(now) {
				g.OnProbe(now, c.results[i])
			}
		}
		if hold, _ := g.Hold(); hold != c.hold || g.IsClone() != c.clone {
			t.Errorf("%s: hold %+v, clone %t; want %+v, %t", name, hold, g.IsClone(), c.hold, c.clone)
		}
	}
}

func TestLeaderRejectsOnlyTheNewerOfTwoProcesses(t *testing.T) {
	otherDisk := raft.ReplicaKey{ID: 2, DirectoryID: raft.UUID{9}}
	for name, c := range map[string]struct {
		after  raft.Instant // since the Fetch of node 2, which has run for a minute at host a
		caller Caller
		want   raft.ErrorCode
	}{
		"a restart at the same address":   {0, caller(2, key(2), "a", 0), raft.NoError},
		"a move after a fetch timeout":    {2 * second, caller(2, key(2), "b", 0), raft.NoError},
		"an older process":                {0, caller(2, key(2), "b", time.Hour), raft.NoError},
		"a clone":                         {0, caller(2, key(2), "b", 0), raft.DuplicateVoter},
		"the same node id, another disk":  {0, caller(2, otherDisk, "b", 0), raft.InconsistentClusterID},
		"a clone of the leader":           {0, caller(2, key(1), "b", 0), raft.DuplicateVoter},
		"a peer that has no introduction": {0, Caller{Conn: 2}, raft.NoError},
	} {
		g := newGuard(1)
		g.OnFetch(second, caller(1, key(2), "a", time.Minute), key(2))
		if got := g.Admit(second+c.after, c.caller, raft.FetchRequest{}); got.Code != c.want {
			t.Errorf("%s: %+v, want error %d", name, got, c.want)
		}
	}
}

func TestFollowerRejectsACloneWhileItsLeaderIsActive(t *testing.T) {
	g, leader, clone := newGuard(2), caller(1, key(2), "a", 0), caller(2, key(2), "b", 0)
	g.Admit(second, leader, raft.BeginQuorumEpochRequest{Leader: 2, Epoch: 5})
	g.OnOutcome(second, 2, raft.Outcome{From: leader.From, Response: raft.FetchResponse{Header: raft.Header{Epoch: 5, Leader: 2}}})
	for now, want := range map[raft.Instant]raft.ErrorCode{2 * second: raft.DuplicateVoter, 2*second + 1: raft.NoError} {
		end, probe := g.Admit(now, clone, raft.EndQuorumEpochRequest{}), g.AnswerProbe(now, clone)
		if end.Code != want || probe.Code != want {
			t.Errorf("at %v: errors %d and %d, want %d", time.Duration(now), end.Code, probe.Code, want)
		}
	}
	if got := g.Admit(second, leader, raft.EndQuorumEpochRequest{}); got.Code != raft.NoError {
		t.Errorf("the leader's own resignation: %+v", got)
	}
}

func TestOnlyADifferentBatchMakesAPeerForeign(t *testing.T) {
	for name, c := range map[string]struct {
		leader      raft.NodeID
		fingerprint wire.Fingerprint
		foreign     bool
	}{
		"none":                          {1, wire.Fingerprint{}, false},
		"the same batch":                {1, LastCommitted(fake{}), false},
		"another committed batch":       {2, wire.Fingerprint{Next: 1}, true},
		"in a follower's unsure tail":   {2, wire.Fingerprint{Next: 2}, false},
		"in the leader's own tail":      {1, wire.Fingerprint{Next: 2}, true},
		"beyond the end of the own log": {1, wire.Fingerprint{Next: 3}, false},
	} {
		from := Caller{Tag: &wire.FetchTag{Fingerprint: c.fingerprint}}
		if got := newGuard(c.leader).Admit(second, from, raft.FetchRequest{}); (got.Conflict == ForeignCluster) != c.foreign {
			t.Errorf("%s: %+v, want foreign: %t", name, got, c.foreign)
		}
	}
}
