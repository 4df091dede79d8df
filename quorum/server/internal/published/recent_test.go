package published

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestRecentTellsWhatChanged(t *testing.T) {
	at := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	voters := func(ids ...raft.NodeID) raft.VoterSet {
		var set []raft.Voter
		for _, id := range ids {
			set = append(set, raft.Voter{Key: raft.ReplicaKey{ID: id}})
		}
		s, err := raft.NewVoterSet(set...)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	look := func(epoch raft.Epoch, leader raft.NodeID, set raft.VoterSet, h raft.HandoffStatus) *View {
		v := &View{ActiveEpoch: 4}
		v.Election.Epoch, v.Leader, v.Voters, v.Handoff = epoch, leader, set, h
		return v
	}
	three, four := voters(0, 1, 2), voters(0, 1, 2, 3)
	moved := raft.HandoffStatus{Phase: status.Succeeded, From: 0, To: 1, Target: raft.ReplicaKey{ID: 1}, FromEpoch: 4, ToEpoch: 5, MeasuredBy: "old-leader"}
	measured := moved
	measured.WriteGap = 7 * time.Millisecond
	refused := raft.HandoffStatus{Phase: status.Aborted, From: 1, To: raft.None, Target: raft.ReplicaKey{ID: 2}, FromEpoch: 5, Message: "it is far behind"}

	transferred := status.Event{At: at, Kind: status.LeadershipTransferred, Epoch: 5, NodeID: 1, Message: "node 0 handed its leadership to node 1", MeasuredBy: "old-leader"}
	withGap := transferred
	withGap.WriteGap = status.Duration(7 * time.Millisecond)
	for _, tc := range []struct {
		name        string
		before, now *View
		want        []status.Event
	}{
		{"nothing", look(4, 0, three, raft.HandoffStatus{}), look(4, 0, three, raft.HandoffStatus{}), nil},
		{"an election that nobody has won", look(4, 0, three, raft.HandoffStatus{}), look(5, raft.None, three, raft.HandoffStatus{}), nil},
		{
			"a leader", look(5, raft.None, three, raft.HandoffStatus{}), look(5, 2, three, raft.HandoffStatus{}),
			[]status.Event{{At: at, Kind: status.LeaderElected, Epoch: 5, NodeID: 2, Message: "node 2 leads epoch 5"}},
		},
		{"the same leader again", look(4, raft.None, three, raft.HandoffStatus{}), look(4, 0, three, raft.HandoffStatus{}), nil},
		{"the first leader that a new process hears of", &View{}, look(5, 2, three, raft.HandoffStatus{}), nil},
		{"the first voter set of an empty log", look(4, 0, nil, raft.HandoffStatus{}), look(4, 0, three, raft.HandoffStatus{}), nil},
		{
			"a new voter", look(4, 0, three, raft.HandoffStatus{}), look(4, 0, four, raft.HandoffStatus{}),
			[]status.Event{{At: at, Kind: status.VoterAdded, Epoch: 4, NodeID: 3, Message: "node 3 became a voter"}},
		},
		{
			"a removed voter", look(4, 0, four, raft.HandoffStatus{}), look(4, 0, three, raft.HandoffStatus{}),
			[]status.Event{{At: at, Kind: status.VoterRemoved, Epoch: 4, NodeID: 3, Message: "node 3 is no longer a voter"}},
		},
		{
			"a disk that went back", look(4, 0, three, raft.HandoffStatus{}),
			func() *View {
				v := look(4, 0, three, raft.HandoffStatus{})
				v.WentBack = &raft.WentBack{Voter: raft.ReplicaKey{ID: 2}, Acknowledged: 90, End: 40}
				return v
			}(),
			[]status.Event{{At: at, Kind: status.DiskWentBack, Epoch: 4, NodeID: 2, Message: "node 2 restarted with a log that ends at offset 40, although it had acknowledged records up to offset 90"}},
		},
		{"a handoff", look(5, 1, three, raft.HandoffStatus{Phase: status.Resigned}), look(5, 1, three, moved), []status.Event{transferred}},
		{
			"a handoff that is told again with its gap",
			func() *View { v := look(5, 1, three, moved); v.Recent = []status.Event{transferred}; return v }(),
			look(5, 1, three, measured),
			[]status.Event{withGap},
		},
		{
			"a handoff that was given up", look(5, 1, three, raft.HandoffStatus{Phase: status.Pausing}), look(5, 1, three, refused),
			[]status.Event{{At: at, Kind: status.HandoffFailed, Epoch: 5, NodeID: 1, Message: "node 1 did not hand its leadership to node 2: it is far behind"}},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := RecentEvents(tc.before, tc.now, at.In(time.FixedZone("here", 3600)))
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
			for _, e := range got {
				if zone := e.At.Location(); zone != time.UTC {
					t.Errorf("the time of an event is that of zone %s: members may have others", zone)
				}
			}
		})
	}
}

func TestRecentIsBounded(t *testing.T) {
	v := &View{}
	for epoch := range raft.Epoch(3 * maxRecent) {
		next := &View{}
		next.Role = raft.Leader
		next.Election.Epoch, next.Leader = epoch+1, 1
		next.Recent = RecentEvents(v, next, time.Time{})
		v = next
	}
	if n := len(v.Recent); n != maxRecent || v.Recent[n-1].Epoch != 3*maxRecent {
		t.Errorf("%d events, the last of epoch %d; want the last %d", n, v.Recent[n-1].Epoch, maxRecent)
	}
}
