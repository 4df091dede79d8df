package raft

import (
	"strings"
	"testing"
	"time"
)

// TestRefusedHandoffShows: the status keeps a rejected handoff and its reason.
func TestRefusedHandoffShows(t *testing.T) {
	_, n := leaderOf(t)
	n.Step(n.now, Handoff{ID: 60, Target: ReplicaKey{ID: 9}, DryRun: true})
	n.Ready()
	n.Advance()
	if got := n.Status().Handoff.Phase; got != HandoffNone {
		t.Errorf("a dry run shows as %s", got)
	}
	n.Step(n.now, Handoff{ID: 61, Target: ReplicaKey{ID: 9}})
	n.Ready()
	n.Advance()
	if h := n.Status().Handoff; h.ID != 61 || h.Phase != HandoffAborted || h.Target.ID != 9 || !strings.Contains(h.Message, "node 9 is not a voter") {
		t.Errorf("%+v", h)
	}
	n.Step(n.now, Handoff{ID: 62, Target: NoReplica})
	n.Ready()
	n.Advance()
	n.Step(n.now, Handoff{ID: 63, Target: NoReplica})
	if h := n.Status().Handoff; h.ID != 62 || h.Phase != HandoffConverging {
		t.Errorf("a second handoff took the place of the first: %+v", h)
	}
}

// A leader that has lost its majority also names successors. The first successor cannot distinguish
// that from a handoff, so it must not report a failed handoff if another voter wins.
func TestResignationIsNoFailedHandoff(t *testing.T) {
	m, n := followerOf(t)
	ask(t, m, EndQuorumEpochRequest{ClusterID: testCluster, Leader: 2, Epoch: 7, Successors: []ReplicaKey{testKey(1), testKey(3)}, Endpoints: testEndpoints(2)})
	if h := n.Status().Handoff; h.Phase != HandoffResigned {
		t.Fatalf("%+v", h)
	}
	ask(t, m, BeginQuorumEpochRequest{ClusterID: testCluster, Voter: testKey(1), Leader: 3, Epoch: 9, Endpoints: testEndpoints(3)})
	if h := n.Status().Handoff; h.Phase != HandoffNone {
		t.Errorf("%+v", h)
	}
}

// The target's address leads to another disk with the same node id, which rejects each probe at once.
// The leader backs off between probes, and soon aborts the handoff.
func TestHandoffToADuplicateNodeIsAborted(t *testing.T) {
	m, n := leaderOf(t)
	out := do(m, Handoff{ID: 60, Target: testKey(2)})
	asked, began := 0, n.now
	for n.Status().Handoff.Phase == HandoffConverging && asked < 100 {
		for _, s := range out.sends {
			if _, ok := s.Request.(BeginQuorumEpochRequest); ok && s.To.ID == 2 {
				asked++
			}
		}
		if c := n.conn(2); c.correlation != 0 {
			out = do(m, Outcome{Correlation: c.correlation, Response: BeginQuorumEpochResponse{Header{Error: InvalidVoterKey, Epoch: 1, Leader: 1}}})
			continue
		}
		n.now = max(n.now, n.Deadline())
		out = do(m, Deadline{})
	}
	h := n.Status().Handoff
	if h.Phase != HandoffAborted || !strings.Contains(h.Message, "does not answer") || asked > maxTargetProbes+1 || n.now == began || n.role != Leader {
		t.Errorf("%s, asked %d times in %v: %+v", n.role, asked, time.Duration(n.now-began), h)
	}
}

// Clients may still have the old address of a voter that has just restarted. Voter 2 has the whole log, and comes first by its ID.
func TestHandoffPrefersTheVoterThatHasRunForLongest(t *testing.T) {
	stop := Shutdown{Timeout: 5 * time.Second}
	for name, c := range map[string]struct {
		uptime2, uptime3 time.Duration
		behind3          time.Duration // how long voter 3 has lacked two writes
		event            Event
		want             NodeID
	}{
		"the first has restarted":    {uptime2: time.Second, uptime3: time.Hour, event: stop, want: 3},
		"the second has restarted":   {uptime2: time.Hour, uptime3: time.Second, event: stop, want: 2},
		"both started together":      {uptime2: time.Hour, uptime3: time.Hour + time.Millisecond, event: stop, want: 2},
		"the second reports no age":  {uptime2: time.Second, event: stop, want: 2},
		"the older is a moment late": {uptime2: time.Second, uptime3: time.Hour, behind3: 10 * time.Millisecond, event: stop, want: 3},
		"the older is far behind":    {uptime2: time.Second, uptime3: time.Hour, behind3: 300 * time.Millisecond, event: stop, want: 2},
		"a request names no voter":   {uptime2: time.Second, uptime3: time.Hour, event: Handoff{ID: 60, Target: NoReplica}, want: 3},
		"a request names a candidate": {
			uptime2: time.Second, uptime3: time.Hour, event: Handoff{ID: 60, Target: NoReplica, Candidates: []ReplicaKey{testKey(2)}}, want: 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, n := leaderOf(t)
			fetchAll := func(id NodeID, uptime time.Duration) {
				do(m, Inbound{ID: RequestID(id), Conn: ConnID(id), Request: FetchRequest{
					ClusterID: testCluster, Replica: testKey(id), Epoch: 1, Offset: n.log.end, LastFetchedEpoch: 1, MaxBytes: 1 << 20, Uptime: uptime,
				}})
			}
			fetchAll(3, c.uptime3)
			if c.behind3 > 0 {
				appendAndFlush(m, 50)
				fetchAll(2, c.uptime2)
				appendAndFlush(m, 51)
				n.now = n.now.Add(c.behind3)
			}
			fetchAll(2, c.uptime2)
			if first := n.leader.successors(n, nil)[0]; first.ID != 2 {
				t.Errorf("a resignation would name node %d first, want 2", first.ID)
			}
			do(m, c.event)
			if got := n.Status().Handoff.Target.ID; got != c.want {
				t.Errorf("the target is node %d, want %d", got, c.want)
			}
		})
	}
}
