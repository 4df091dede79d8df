package group

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// expect sends a request, and checks the error code of its immediate response.
func (b *fakeLeader) expect(want raft.ErrorCode, r Request) {
	b.t.Helper()
	id := b.ask(r)
	if code := errorOf(b.answers[id].Response); code != want {
		b.t.Errorf("%T%+v gets error %d, want %d", r, r, code, want)
	}
}

func (b *fakeLeader) wantOffset(group string, want int64) {
	b.t.Helper()
	if offset := b.position(group).Offset; offset != want {
		b.t.Errorf("group %s is at offset %d, want %d", group, offset, want)
	}
}

func (b *fakeLeader) stored(key string) []byte { return b.notes[key] }

func commitAs(member string, generation int32, offset int64) Commit {
	return Commit{Group: "g", Member: member, Generation: generation, Position: Position{Offset: offset}}
}

func TestClassicMemberCommitsWithAnOldVersion(t *testing.T) {
	b := newBoard(t)
	r := commitAs(b.enter(), b.generation(), 7)
	r.OldVersion = true
	b.expect(raft.NoError, r)
	b.wantOffset("g", 7)
}

func TestOnlyAMemberWithItsAssignmentCommits(t *testing.T) {
	b := newBoard(t)
	joining := b.ask(join(""))
	j := got[Joined](b, joining)
	b.expect(RebalanceInProgress, commitAs(j.Member, j.Generation, 1))
	b.share(joining)
	b.expect(raft.NoError, commitAs(j.Member, j.Generation, 2))
	b.expect(UnknownMemberID, commitAs("", -1, 3))
	b.expect(UnknownMemberID, Commit{Group: "g", Member: j.Member, Instance: "unknown", Generation: j.Generation})
	b.ask(Leave{Group: "g", Members: []Leaver{{Member: j.Member}}})
	b.expect(UnknownMemberID, commitAs(j.Member, j.Generation, 4))
	b.wantOffset("g", 2)
}

func TestUnchangedOffsetOfAMemberIsWrittenOnce(t *testing.T) {
	b := newBoard(t)
	r := commitAs(b.enter(), b.generation(), 7)
	b.expect(raft.NoError, r)
	first := b.stored(offsetKey("g"))
	for range 2 * refreshEvery / minSession {
		b.pass(minSession)
		b.expect(raft.NoError, r)
	}
	if last := b.stored(offsetKey("g")); !bytes.Equal(first, last) {
		t.Errorf("the record has changed from %s to %s", first, last)
	}
}

func TestAGroupKeepsCommittingWhenOthersHaveUsedUpTheSpace(t *testing.T) {
	b := newBoard(t)
	b.expect(raft.NoError, commitAs("", -1, 1))
	for i := range maxRecordBytes / maxMetadata {
		b.ask(Commit{Group: fmt.Sprint(i), Generation: -1, Position: Position{Metadata: strings.Repeat("x", maxMetadata)}})
	}
	b.expect(InvalidCommitOffsetSize, Commit{Group: "new", Generation: -1})
	b.expect(raft.NoError, commitAs("", -1, 2))
	b.wantOffset("g", 2)
}

func TestFetchChecksOnlyMembersOfTheConsumerProtocol(t *testing.T) {
	classicGroup, consumerGroup := newBoard(t), newBoard(t)
	classicGroup.enter()
	(&newer{b: consumerGroup, id: "a"}).join("topic")
	for _, c := range []struct {
		b     *fakeLeader
		asked FetchGroup
		want  raft.ErrorCode
	}{
		{classicGroup, FetchGroup{Group: "g", Member: "unknown", Epoch: 1}, raft.NoError},
		{consumerGroup, FetchGroup{Group: "g", Epoch: -1}, raft.NoError},
		{consumerGroup, FetchGroup{Group: "g", Member: "a", Epoch: -1}, StaleMemberEpoch},
		{consumerGroup, FetchGroup{Group: "g", Epoch: 1}, UnknownMemberID},
	} {
		if code := c.b.c.Fetched(Fetch{Groups: []FetchGroup{c.asked}}, c.b.stored).Groups[0].Error; code != c.want {
			t.Errorf("%+v gets error %d, want %d", c.asked, code, c.want)
		}
	}
}

func TestOffsetsAreDeletedOnlyWithoutMembers(t *testing.T) {
	for protocolType, refusal := range map[string]raft.ErrorCode{"consumer": GroupSubscribedToTopic, "connect": NonEmptyGroup} {
		b, r, deletion := newBoard(t), join(""), Delete{Groups: []string{"g"}, OffsetsOnly: true}
		b.expect(raft.NoError, commitAs("", -1, 7))
		r.ProtocolType = protocolType
		j := got[Joined](b, b.ask(r))
		b.expect(refusal, deletion)
		b.wantOffset("g", 7)
		b.ask(Leave{Group: "g", Members: []Leaver{{Member: j.Member}}})
		b.expect(raft.NoError, deletion)
		b.wantOffset("g", NoPosition.Offset)
		if b.c.Len() != 1 {
			t.Error("the group was deleted with its offset")
		}
	}
}

func TestRecordsThatCannotBeDecodedAreSkipped(t *testing.T) {
	b := newBoard(t)
	b.notes[offsetKey("a")], b.notes[groupKey("b")] = []byte("a later format"), []byte("a later format")
	b.lead()
	if listed := got[Listed](b, b.ask(List{})); len(listed.Groups) > 0 {
		t.Errorf("got the groups %+v", listed.Groups)
	}
}

// revert tells the coordinator that the log has refused a record of the group "g".
func (b *fakeLeader) revert() {
	b.take(b.c.Revert(b.now, b.wall(), []record.GroupRecord{{Key: []byte(offsetKey("g"))}}, b.stored))
}

func TestACommitThatTheLogRefusedCanBeRetried(t *testing.T) {
	b := newBoard(t)
	r := commitAs(b.enter(), b.generation(), 7)
	b.pass(minSession)
	b.c.Step(b.now, b.wall(), 1000, r) // its record is not stored
	b.revert()
	b.pass(minSession)
	b.expect(raft.NoError, r)
	b.wantOffset("g", 7)
}
