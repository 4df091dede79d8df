package raft

import (
	"strings"
	"testing"
	"time"
)

// announceStop gives the leader a Fetch whose sender is stopping.
func announceStop(m *member, from NodeID, offset int64) []Answer {
	n := m.node
	return do(m, Inbound{ID: RequestID(from), Conn: ConnID(from), Request: FetchRequest{
		ClusterID: testCluster, Replica: testKey(from), Epoch: n.state.Epoch, Offset: offset, LastFetchedEpoch: n.log.lastEpoch(),
		HighWatermark: n.highWatermark, MaxWait: 500 * time.Millisecond, MaxBytes: 1 << 20, Stopping: true,
	}}).answers
}

func wantRefusalForStop(t *testing.T, answer any) {
	t.Helper()
	r, conditional := answer.(ChangeVotersResult)
	if !conditional {
		r.Error, r.Message = changeResult(answer)
	}
	if r.Error != RequestTimedOut || !strings.Contains(r.Message, "stopping") {
		t.Errorf("the response is %+v, want a refusal that names the stop", answer)
	}
}

func conditionalChange(n *Node, kind ChangeKind, id NodeID) ChangeVoters {
	return ChangeVoters{
		ID: 60, Kind: kind, Voter: Voter{Key: testKey(id), Endpoints: testEndpoints(id)},
		ExpectEpoch: n.state.Epoch, ExpectVoters: n.voters.offset(),
	}
}

// Node 1 leads voters 1, 2 and 3, and node 4 is an observer. All have caught up.
func TestVoterChangeWaitsForTheRestartOfAStoppingMember(t *testing.T) {
	for name, c := range map[string]struct {
		kind            ChangeKind
		voter, stopping NodeID
		refused         bool
	}{
		"remove another voter":        {kind: ChangeRemove, voter: 3, stopping: 2, refused: true},
		"remove the stopping voter":   {kind: ChangeRemove, voter: 2, stopping: 2},
		"add beside a stopping voter": {kind: ChangeAdd, voter: 4, stopping: 2, refused: true},
		"add a stopping observer":     {kind: ChangeAdd, voter: 4, stopping: 4, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			m, n := leaderAnd(t, 4)
			announceStop(m, c.stopping, n.log.end)

			change := conditionalChange(n, c.kind, c.voter)
			if c.refused {
				wantRefusalForStop(t, answerTo(do(m, change).answers, 60))
				fetch(m, c.stopping, 9, n.log.end)
			}
			if out := do(m, change); n.leader.change == nil {
				t.Errorf("no change has begun: %+v", out.answers)
			}
		})
	}
}

func TestSecondVoterThatStopsWhileItCatchesUpIsNotAdded(t *testing.T) {
	l := newJoiningLeader(t)
	l.add(addition(4))

	wantRefusalForStop(t, answerTo(announceStop(l.member, 4, l.node.log.end), 60))
	if l.joined() {
		t.Error("the stopping observer is a voter")
	}
}

func TestLeaderThatStopsDuringTheProbeDoesNotCountItself(t *testing.T) {
	m, n := leaderAnd(t, 4)
	do(m, conditionalChange(n, ChangeAdd, 4))
	do(m, Shutdown{})

	out := outcome(t, m, 4, ApiVersionsResponse{KRaft: &VersionRange{Max: 1}})
	wantRefusalForStop(t, answerTo(out.answers, 60))
}

// The probe of a voter's new address delays the handoff, and would give way to a removal.
func TestStoppingLeaderBeginsNoRemoval(t *testing.T) {
	m, n := leaderOf(t)
	moved := Voter{Key: testKey(2), Endpoints: testEndpoints(9), KRaft: VersionRange{Max: 1}}
	do(m, Inbound{ID: 59, Request: UpdateRaftVoterRequest{ClusterID: testCluster, Epoch: n.state.Epoch, Voter: moved}})
	do(m, Shutdown{})

	wantRefusalForStop(t, answerTo(do(m, Inbound{ID: 60, Request: removal(3)}).answers, 60))
}

func TestOnlyDescribeQuorumWithholdsTheCatchUpTimeOfAStoppingVoter(t *testing.T) {
	m, n := leaderOf(t)
	announceStop(m, 2, n.log.end)
	actual := ReplicaProgress{Key: testKey(2), LogEnd: n.log.end, LastFetch: n.now, LastCaughtUp: n.now}
	withheld := actual
	withheld.LastCaughtUp = Instant(Unknown)

	if got := n.describe().Voters[1]; got != withheld {
		t.Errorf("DescribeQuorum has %+v, want %+v", got, withheld)
	}
	if got := n.Status().Progress[1]; got != actual {
		t.Errorf("the status has %+v, want %+v", got, actual)
	}

	n.now = n.now.Add(stopShownFor)
	if got := n.describe().Voters[1]; got != actual {
		t.Errorf("after the exit, DescribeQuorum has %+v, want %+v", got, actual)
	}
}

func TestStoppingLeaderLetsAStoppingVoterCatchUpIfAllAreStopping(t *testing.T) {
	m, n := leaderOf(t)
	announceStop(m, 2, n.log.end)
	announceStop(m, 3, n.log.end)
	appendAndFlush(m, 50)

	do(m, Shutdown{})
	if h := n.Status().Handoff; n.role != Leader || h.Phase != HandoffConverging {
		t.Fatalf("the node is %s with the handoff %+v, want a leader that waits for its target", n.role, h)
	}

	outcome(t, m, 2, BeginQuorumEpochResponse{Header{Epoch: 1, Leader: 1}})
	announceStop(m, 2, n.log.end)
	if h := n.Status().Handoff; h.Phase != HandoffResigned || h.Target.ID != 2 {
		t.Errorf("the handoff is %+v, want a resignation for node 2", h)
	}
}
