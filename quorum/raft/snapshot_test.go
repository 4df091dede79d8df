package raft

import (
	"math/rand/v2"
	"testing"
)

// Trimming old voter sets after a snapshot changes neither the current set, nor whether the replica
// may count as a voter, nor whether it was one.
func TestForgettingOldVotersChangesNothing(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	leaving, was := 0, 0
	for range 5000 {
		self := testKey(1)
		h := voterHistory{}
		for offset := int64(-1); offset < 40; offset += 1 + rng.Int64N(20) {
			ids := []NodeID{2, 3}
			if rng.IntN(2) == 0 {
				ids = append(ids, 1)
			}
			h.add(offset, Voters{testVoters(ids...)})
			if rng.IntN(3) == 0 {
				h.add(offset, KRaftVersion{int16(len(h.versions))})
			}
		}
		committed := rng.Int64N(50)
		current, version, offset, had, may := h.current(), h.version(), h.offset(), h.had(self), h.mayCount(self, committed)
		for range 3 {
			h.trim(rng.Int64N(committed+1), self)
			if !sameSlice(h.current(), current) || h.version() != version || h.offset() != offset || h.had(self) != had || h.mayCount(self, committed) != may {
				t.Fatalf("with all up to %d committed, voters at %d, had %v, may %v became voters at %d, had %v, may %v: %+v",
					committed, offset, had, may, h.offset(), h.had(self), h.mayCount(self, committed), h)
			}
		}
		if may {
			leaving++
		}
		if had {
			was++
		}
	}
	if leaving == 0 || was == leaving {
		t.Errorf("%d were voters, %d may still be: the test shows nothing", was, leaving)
	}
}

func TestOnlyASnapshotOfOwnCommittedRecordsIsLearned(t *testing.T) {
	for id, want := range map[OffsetAndEpoch]bool{
		{Offset: 2, Epoch: 6}: true,
		{Offset: 3, Epoch: 6}: false, // not committed here
		{Offset: 2, Epoch: 5}: false, // of another log
	} {
		m, _ := followerOf(t)
		do(m, LearnSnapshot{})
		respond(m, FetchResponse{HighWatermark: 2})

		sends := respond(m, FetchResponse{HighWatermark: 2, Snapshot: &id}).sends
		if _, got := sends[0].Request.(FetchSnapshotRequest); got != want {
			t.Errorf("the follower downloads snapshot %+v: %t, want %t", id, got, want)
		}
	}
}

func TestTheVerificationOfAnEarlierDownloadInstallsNothing(t *testing.T) {
	m, n := followerOf(t)
	respond(m, FetchResponse{HighWatermark: 20, Snapshot: &OffsetAndEpoch{Offset: 20, Epoch: 7}})

	n.Step(n.now, SnapshotVerified{Snapshot: OffsetAndEpoch{Offset: 10, Epoch: 7}})
	if install := n.Ready().Install; install != nil {
		t.Errorf("the follower installs %+v, of which it has no byte", install)
	}
}

func TestAVoterThatLearnsOfItsRemovalFromASnapshotDoesNotRejoin(t *testing.T) {
	m, n := followerOf(t)
	n.cfg.AutoJoin = true
	respond(m, FetchResponse{Batches: []Batch{
		{BaseOffset: 3, LastOffset: 3, Epoch: 7, Bytes: 10, Control: []ControlRecord{Voters{testVoters(1, 2, 3)}}},
	}})
	do(m, m.flushed())

	for _, end := range []int64{10, 20} {
		id := OffsetAndEpoch{Offset: end, Epoch: 7}
		respond(m, FetchResponse{HighWatermark: end, Snapshot: &id})
		reply(m, 2, FetchSnapshotResponse{Header: Header{Epoch: 7, Leader: 2}, Snapshot: id, Size: 1, Bytes: 1})
		do(m, SnapshotVerified{Snapshot: id, Control: []ControlAt{
			{Offset: end - 1, Record: KRaftVersion{1}},
			{Offset: end - 1, Record: Voters{testVoters(2, 3)}},
		}})

		request := commitEpochStart(m)[0].Request
		if _, ok := request.(FetchRequest); !ok {
			t.Fatalf("after snapshot %+v, the removed voter sends a %T, want a Fetch", id, request)
		}
	}
}
