package raft

import "testing"

// Only the first high watermark of a process is written down: each write takes two fsyncs.
func TestWhatALogLacksIsWrittenDownOnce(t *testing.T) {
	m, n := followerOf(t)
	for _, step := range []struct {
		highWatermark int64
		want          OffsetAndEpoch
	}{
		{40, OffsetAndEpoch{40, 7}},
		{50, OffsetAndEpoch{40, 7}},
		{n.log.end, OffsetAndEpoch{}}, // the first two came from another quorum
		{60, OffsetAndEpoch{}},
	} {
		if respond(m, FetchResponse{HighWatermark: step.highWatermark}); n.savedLacks != step.want {
			t.Errorf("after high watermark %d it has written %+v, want %+v", step.highWatermark, n.savedLacks, step.want)
		}
	}
}

func TestLateAnswerOfTheLeaderEndsACampaignWithoutCommittedRecords(t *testing.T) {
	m, n := followerOf(t)
	late := Outcome{Correlation: n.fetch.correlation, Response: FetchResponse{Header: n.header(NoError), HighWatermark: 40}}
	n.Step(n.follower.timeout, Deadline{})
	if m.take(); n.role != Prospective {
		t.Fatalf("it is %v, want Prospective", n.role)
	}
	if n.Step(n.now, late); n.role != Follower || n.savedLacks.Offset != 40 {
		t.Errorf("it is %v and has written that it lacks %+v, want a Follower that lacks offset 40", n.role, n.savedLacks)
	}
}
