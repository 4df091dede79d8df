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
