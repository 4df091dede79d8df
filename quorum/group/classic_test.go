package group

import (
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// followerSync starts a generation of two members, and returns the Sync of the one that must wait for the assignment.
func (b *fakeLeader) followerSync() Sync {
	b.t.Helper()
	leader, joining := b.enter(), b.ask(join(""))
	b.ask(join(leader))
	j := got[Joined](b, joining)
	return Sync{Group: "g", Member: j.Member, Generation: j.Generation}
}

func TestARepeatedSyncCannotChangeTheAssignment(t *testing.T) {
	b := newBoard(t)
	id := b.enter()
	again := Sync{Group: "g", Member: id, Generation: b.generation(), ProtocolType: "consumer", Assignments: []Assignment{{id, []byte("nothing")}}}
	for range 2 { // also at the next leader
		if s := got[Synced](b, b.ask(again)); s.Error != raft.NoError || string(s.Assignment) != "everything" {
			t.Errorf("in epoch %d, got error %d and the assignment %q", b.epoch, s.Error, s.Assignment)
		}
		b.lead()
	}
	b.ask(join(""))
	b.expect(RebalanceInProgress, again)
}

func TestAnAbandonedSyncGetsAResponse(t *testing.T) {
	b := newBoard(t)
	r := b.followerSync()
	abandoned := b.ask(r)
	b.ask(r)
	if s := got[Synced](b, abandoned); s.Error != RebalanceInProgress {
		t.Errorf("got %+v", s)
	}
}

func TestRevertMakesWaitingMembersRetry(t *testing.T) {
	b := newBoard(t)
	for _, r := range []Request{b.followerSync(), join("")} {
		waiting := b.ask(r)
		b.revert()
		if code := errorOf(b.answers[waiting].Response); code != NotCoordinator {
			t.Errorf("%T gets error %d, want %d", r, code, NotCoordinator)
		}
	}
}
