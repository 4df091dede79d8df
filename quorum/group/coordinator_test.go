package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// fakeLeader stands in for the quorum's leader: it collects the responses, and stores the group records as
// the log would.
type fakeLeader struct {
	t       testing.TB
	c       *Coordinator
	rand    *rand.Rand
	epoch   raft.Epoch
	now     raft.Instant
	delay   time.Duration // of the first join
	lastID  raft.RequestID
	answers map[raft.RequestID]Answer
	notes   map[string][]byte
}

func newBoard(t testing.TB) *fakeLeader {
	b := &fakeLeader{t: t, rand: rand.New(rand.NewPCG(1, 1)), now: raft.Instant(time.Hour), answers: map[raft.RequestID]Answer{}, notes: map[string][]byte{}}
	b.lead()
	return b
}

// lead starts the next leader's coordinator from the stored records.
func (b *fakeLeader) lead() {
	b.epoch++
	b.recreate()
}

// recreate creates another coordinator in the same epoch.
func (b *fakeLeader) recreate() {
	var notes []record.GroupRecord
	for key, value := range b.notes {
		notes = append(notes, record.GroupRecord{Key: []byte(key), Value: value})
	}
	b.c = New(Options{Epoch: b.epoch, Rand: b.rand, Topic: "topic", Retention: 7 * 24 * time.Hour, FirstJoinDelay: b.delay}, b.now, b.wall(), notes)
}

func (b *fakeLeader) wall() time.Time {
	return time.UnixMilli(1_700_000_000_000).Add(time.Duration(b.now))
}

func (b *fakeLeader) take(out Output) {
	b.t.Helper()
	for _, n := range out.Records {
		if n.Value == nil {
			delete(b.notes, string(n.Key))
		} else {
			b.notes[string(n.Key)] = n.Value
		}
	}
	for _, a := range out.Answers {
		if _, twice := b.answers[a.ID]; twice {
			b.t.Fatalf("request %d is answered twice", a.ID)
		}
		b.answers[a.ID] = a
	}
}

// ask sends a request; its answer may come later.
func (b *fakeLeader) ask(r Request) raft.RequestID {
	b.t.Helper()
	b.lastID++
	b.take(b.c.Step(b.now, b.wall(), b.lastID, r))
	return b.lastID
}

// pass advances the time and calls Tick at each deadline.
func (b *fakeLeader) pass(d time.Duration) {
	b.t.Helper()
	for until := b.now.Add(d); ; {
		if next := b.c.Deadline(); next > until {
			b.now = until
			return
		} else if next > b.now {
			b.now = next
		}
		before := b.c.Deadline()
		b.take(b.c.Tick(b.now, b.wall()))
		if b.c.Deadline() <= before && b.c.Deadline() <= b.now {
			b.t.Fatalf("a tick at its deadline changes nothing: %v", b.c.Deadline())
		}
	}
}

// got returns a response that must have been sent by now.
func got[T Response](b *fakeLeader, id raft.RequestID) T {
	b.t.Helper()
	r, ok := b.answers[id].Response.(T)
	if !ok {
		b.t.Fatalf("request %d was answered with %+v, want %T", id, b.answers[id], r)
	}
	return r
}

func (b *fakeLeader) waits(id raft.RequestID) bool { _, answered := b.answers[id]; return !answered }

func join(member string) Join {
	return Join{
		Group: "g", Member: member, SessionTimeout: 10 * time.Second, RebalanceTimeout: time.Minute, ProtocolType: "consumer",
		Protocols: []Protocol{{"range", []byte("topic")}},
	}
}

// enter joins a new member, as clients do from version 4 on. The other members rejoin when a heartbeat
// tells them to.
func (b *fakeLeader) enter(others ...string) (id string) {
	b.t.Helper()
	first := join("")
	first.WantsMemberIDOnly = true
	named := got[Joined](b, b.ask(first))
	if named.Error != MemberIDRequired || named.Member == "" {
		b.t.Fatalf("a new member is answered %+v", named)
	}
	joined := []raft.RequestID{b.ask(join(named.Member))}
	for _, other := range others {
		if beat := got[Beat](b, b.ask(Heartbeat{Group: "g", Member: other, Generation: b.generation()})); beat.Error != RebalanceInProgress {
			b.t.Fatalf("%s gets %+v while another joins", other, beat)
		}
		joined = append(joined, b.ask(join(other)))
	}
	b.share(joined...)
	return named.Member
}

func (b *fakeLeader) generation() int32 { return b.c.groups["g"].generation }

// share syncs all members. The group leader assigns the partition to the lowest id, as the range
// assignor does.
func (b *fakeLeader) share(joined ...raft.RequestID) {
	b.t.Helper()
	var leader Sync
	var syncs []raft.RequestID
	for _, id := range joined {
		j := got[Joined](b, id)
		s := Sync{Group: "g", Member: j.Member, Generation: j.Generation, Protocol: j.Protocol}
		if j.Leader != j.Member {
			syncs = append(syncs, b.ask(s))
			continue
		}
		members := j.Members
		slices.SortFunc(members, func(a, b JoinedMember) int { return strings.Compare(a.Member, b.Member) })
		for i, m := range members {
			share := "nothing"
			if i == 0 {
				share = "everything"
			}
			s.Assignments = append(s.Assignments, Assignment{m.Member, []byte(share)})
		}
		leader = s
	}
	syncs = append(syncs, b.ask(leader))
	for _, id := range syncs {
		if s := got[Synced](b, id); s.Error != raft.NoError || !b.answers[id].AfterCommit {
			b.t.Fatalf("sync is answered %+v", b.answers[id])
		}
	}
}

// owner returns the member that has the partition.
func (b *fakeLeader) owner() string {
	b.t.Helper()
	owner := ""
	for _, m := range b.c.groups["g"].members {
		if string(m.assignment) == "everything" || m.has {
			if owner != "" {
				b.t.Fatalf("%s and %s both have the partition", owner, m.id)
			}
			owner = m.id
		}
	}
	return owner
}

func (b *fakeLeader) beat(member string) raft.ErrorCode {
	b.t.Helper()
	return got[Beat](b, b.ask(Heartbeat{Group: "g", Member: member, Generation: b.generation()})).Error
}

// The first member has the partition at once. Others stand by, and the oldest of them gets it when it leaves or falls silent.
func TestClassicPartitionMovesToTheNextMember(t *testing.T) {
	b := newBoard(t)
	one := b.enter()
	two := b.enter(one)
	three := b.enter(one, two)
	if got := b.owner(); got != one {
		t.Fatalf("%s has the partition, want the first member, %s", got, one)
	}
	left := got[Left](b, b.ask(Leave{Group: "g", Members: []Leaver{{Member: one}}}))
	if diff := cmp.Diff(Left{Members: []Leaver{{Member: one}}}, left); diff != "" {
		t.Errorf("leaving (-want +got)\n%s", diff)
	}
	if got := b.beat(two); got != RebalanceInProgress {
		t.Errorf("the next member gets %d", got)
	}
	first := b.ask(join(two))
	if !b.waits(first) {
		t.Error("a generation began without a member that is there")
	}
	b.share(first, b.ask(join(three)))
	if got := b.owner(); got != two {
		t.Fatalf("%s has the partition, want %s", got, two)
	}
	for range 3 { // the second falls silent
		b.pass(4 * time.Second)
		b.beat(three)
	}
	b.share(b.ask(join(three)))
	if got := b.owner(); got != three {
		t.Errorf("%s has the partition, want %s", got, three)
	}
	if got := b.beat(two); got != UnknownMemberID {
		t.Errorf("one that was given up gets %d", got)
	}
	b.ask(Leave{Group: "g", Members: []Leaver{{Member: three}}})
	if g := b.c.groups["g"]; g.stateName() != "Empty" || len(g.members) > 0 {
		t.Errorf("without members the group is %s", g.stateName())
	}
}

// A member that does not rejoin in time is removed, and no longer blocks the others.
func TestClassicRebalanceDoesNotWaitForEver(t *testing.T) {
	b := newBoard(t)
	one := b.enter()
	named := b.ask(join(""))
	if !b.waits(named) {
		t.Fatal("a generation began without the first member")
	}
	for range 7 { // it is alive, but busy
		b.pass(9 * time.Second)
		b.beat(one)
	}
	b.share(named)
	if got := b.owner(); got == one || got == "" {
		t.Errorf("%q has the partition, want the second member", got)
	}
	if got := b.beat(one); got != UnknownMemberID {
		t.Errorf("the busy one gets %d", got)
	}
}

// A group leader that joins and never syncs does not block the group forever either.
func TestClassicSyncDoesNotWaitForEver(t *testing.T) {
	b := newBoard(t)
	silent := got[Joined](b, b.ask(join("")))
	second := b.ask(join(""))
	again := b.ask(join(silent.Member))
	j := got[Joined](b, second)
	sync := b.ask(Sync{Group: "g", Member: j.Member, Generation: j.Generation})
	if got[Joined](b, again).Leader != silent.Member || !b.waits(sync) {
		t.Fatal("want the first member to lead, and the second to wait for it")
	}
	b.pass(11 * time.Second)
	if got := got[Synced](b, sync); got.Error != RebalanceInProgress {
		t.Errorf("told %+v", got)
	}
	b.share(b.ask(join(j.Member)))
	if got := b.owner(); got != j.Member {
		t.Errorf("%s has the partition, want %s", got, j.Member)
	}
}

// A request with an unknown or outdated member id, instance id or generation gets Kafka's error.
func TestClassicFencing(t *testing.T) {
	b := newBoard(t)
	one := b.enter()
	generation := b.generation()
	for what, test := range map[string]struct {
		r    Request
		want raft.ErrorCode
	}{
		"heartbeat of an unknown member":     {Heartbeat{Group: "g", Member: "x", Generation: generation}, UnknownMemberID},
		"heartbeat to an unknown group":      {Heartbeat{Group: "h", Member: one, Generation: generation}, UnknownMemberID},
		"heartbeat of a former generation":   {Heartbeat{Group: "g", Member: one, Generation: generation - 1}, IllegalGeneration},
		"join of an unknown member":          {join("x"), UnknownMemberID},
		"sync of a former generation":        {Sync{Group: "g", Member: one, Generation: generation - 1}, IllegalGeneration},
		"sync for another protocol":          {Sync{Group: "g", Member: one, Generation: generation, Protocol: "sticky"}, InconsistentGroupProtocol},
		"commit of an unknown member":        {Commit{Group: "g", Member: "x", Generation: generation}, UnknownMemberID},
		"commit of a former generation":      {Commit{Group: "g", Member: one, Generation: generation - 1}, IllegalGeneration},
		"commit without a member":            {Commit{Group: "g", Generation: -1}, UnknownMemberID},
		"commit to an unknown group":         {Commit{Group: "h", Member: one, Generation: 1}, GroupIDNotFound},
		"… by an old client":                 {Commit{Group: "h", Member: one, Generation: 1, OldVersion: true}, IllegalGeneration},
		"commit with much metadata":          {Commit{Group: "g", Member: one, Generation: generation, Position: Position{Metadata: string(make([]byte, 5000))}}, OffsetMetadataTooLarge},
		"join without a group":               {func() Join { j := join(""); j.Group = ""; return j }(), InvalidGroupID},
		"join with a short session":          {func() Join { j := join(""); j.SessionTimeout = time.Second; return j }(), InvalidSessionTimeout},
		"join with another kind of protocol": {func() Join { j := join(""); j.ProtocolType = "connect"; return j }(), InconsistentGroupProtocol},
		"join without a common protocol":     {func() Join { j := join(""); j.Protocols = []Protocol{{Name: "sticky"}}; return j }(), InconsistentGroupProtocol},
		"the other protocol":                 {ConsumerHeartbeat{Group: "g", Member: "x", Topics: []string{}, RebalanceTimeout: time.Minute}, GroupIDNotFound},
		"delete a group that reads":          {Delete{Groups: []string{"g"}}, NonEmptyGroup},
		"delete the offset of one":           {Delete{Groups: []string{"g"}, OffsetsOnly: true}, GroupSubscribedToTopic},
		"delete an unknown group":            {Delete{Groups: []string{"h"}}, GroupIDNotFound},
	} {
		if got := errorOf(b.answers[b.ask(test.r)].Response); got != test.want {
			t.Errorf("%s: error %d, want %d", what, got, test.want)
		}
	}
	if got := b.beat(one); got != raft.NoError {
		t.Errorf("after all that the member gets %d", got)
	}
	if len(b.c.groups) != 1 {
		t.Errorf("%d groups were made on the way", len(b.c.groups)-1)
	}
}

func errorOf(r Response) raft.ErrorCode {
	switch r := r.(type) {
	case Joined:
		return r.Error
	case Synced:
		return r.Error
	case Beat:
		return r.Error
	case Committed:
		return r.Error
	case ConsumerBeat:
		return r.Error
	case Deleted:
		return r.Errors[0]
	default:
		return -1
	}
}

// A returning static member keeps its assignment without a rebalance. Its previous process is fenced.
func TestStaticMemberComesBack(t *testing.T) {
	b := newBoard(t)
	static := join("")
	static.Instance, static.WantsMemberIDOnly = "i", true
	joined := b.ask(static)
	before := got[Joined](b, joined)
	b.share(joined)
	two := join("")
	second := b.ask(two)
	static.Member = before.Member
	b.share(b.ask(static), second)
	generation := b.generation()

	static.Member = ""
	after := got[Joined](b, b.ask(static))
	if after.Error != raft.NoError || after.Member == before.Member || after.Generation != generation || after.Leader == after.Member {
		t.Fatalf("coming back it is answered %+v in generation %d", after, generation)
	}
	synced := got[Synced](b, b.ask(Sync{Group: "g", Member: after.Member, Instance: "i", Generation: generation}))
	if string(synced.Assignment) != "everything" {
		t.Errorf("its share is %q", synced.Assignment)
	}
	if got := b.beat(got[Joined](b, second).Member); got != raft.NoError {
		t.Errorf("the other member gets %d", got)
	}
	if got := got[Beat](b, b.ask(Heartbeat{Group: "g", Member: before.Member, Instance: "i", Generation: generation})); got.Error != FencedInstanceID {
		t.Errorf("the process before gets %+v", got)
	}
	gone := got[Left](b, b.ask(Leave{Group: "g", Members: []Leaver{{Instance: "i"}}})) // an administrator's
	if gone.Members[0].Error != raft.NoError || len(b.c.groups["g"].members) != 1 {
		t.Errorf("removed by its instance id: %+v", gone)
	}
}

// The next leader knows the members, the generation and the offset, so heartbeats and commits continue
// to work.
func TestNextLeaderContinues(t *testing.T) {
	b := newBoard(t)
	one := b.enter()
	two := b.enter(one)
	commit := Commit{Group: "g", Member: one, Generation: b.generation(), Position: Position{Offset: 42, Epoch: 3, Metadata: "m"}}
	if a := b.answers[b.ask(commit)]; !a.AfterCommit || a.Response != (Committed{}) {
		t.Fatalf("a commit is answered %+v", a)
	}
	b.lead()
	if got := b.position("g"); got != commit.Position {
		t.Errorf("the position is %+v", got)
	}
	b.pass(9 * time.Second) // less than a session since the change of leader
	if x, y := b.beat(one), b.beat(two); x != raft.NoError || y != raft.NoError || b.owner() != one {
		t.Errorf("the members are told %d and %d, and %s has the partition", x, y, b.owner())
	}
	commit.Position.Offset++
	b.ask(commit)
	three := b.enter(one, two)
	if got := b.owner(); got != one || three < two {
		t.Errorf("%s has the partition after %s joined, want %s", got, three, one)
	}
	if got := b.position("g"); got.Offset != 43 {
		t.Errorf("the position is %+v", got)
	}
}

// A coordinator that starts empty in an epoch that was used before does not issue ids that clients may
// still hold.
func TestNoTwoMembersHaveOneID(t *testing.T) {
	b := newBoard(t)
	named := join("")
	named.WantsMemberIDOnly = true
	forgotten := got[Joined](b, b.ask(named)).Member
	b.recreate()
	one := b.enter()
	if one == forgotten {
		t.Fatalf("two clients are named %s", one)
	}
	if got := errorOf(b.answers[b.ask(Commit{Group: "g", Member: forgotten, Generation: b.generation()})].Response); got != UnknownMemberID {
		t.Errorf("a commit of the one that was forgotten gets %d", got)
	}
}

func (b *fakeLeader) position(group string) Position {
	b.t.Helper()
	f := b.c.Fetched(Fetch{Groups: []FetchGroup{{Group: group, Epoch: -1}}}, func(key string) []byte { return b.notes[key] })
	if f.Error != raft.NoError || f.Groups[0].Error != raft.NoError {
		b.t.Fatalf("fetch: %+v", f)
	}
	return f.Groups[0].Position
}

// A client that reads with assign() may commit under a group's name while the group has no members.
func TestCommitsWithoutMembers(t *testing.T) {
	b := newBoard(t)
	if got := b.position("g"); got != NoPosition {
		t.Errorf("before any commit: %+v", got)
	}
	commit := Commit{Group: "g", Generation: -1, Position: Position{Offset: 5, Epoch: -1}}
	written := 0
	for range 100 { // an idle client commits every five seconds
		before := b.notes[offsetKey("g")]
		if got := got[Committed](b, b.ask(commit)); got.Error != raft.NoError {
			t.Fatalf("told %+v", got)
		}
		if string(b.notes[offsetKey("g")]) != string(before) {
			written++
		}
		b.pass(5 * time.Minute)
	}
	if got := b.position("g"); got != commit.Position || written < 2 || written > 12 {
		t.Errorf("the position is %+v, written %d times in eight hours", got, written)
	}
	b.enter()
	if got := got[Committed](b, b.ask(commit)); got.Error != UnknownMemberID {
		t.Errorf("while the group has a member, it gets %+v", got)
	}
}

// An empty group is deleted after a week, or at once if it never stored anything.
func TestIdleGroupsAreForgotten(t *testing.T) {
	b := newBoard(t)
	one := b.enter()
	b.ask(Commit{Group: "g", Member: one, Generation: b.generation(), Position: Position{Offset: 5}})
	b.ask(Commit{Group: "h", Generation: -1, Position: Position{Offset: 5}})
	lone := join("")
	lone.Group, lone.WantsMemberIDOnly = "never", true
	b.ask(lone)
	for range 8 * 24 * 60 * 60 / 9 { // a live member keeps its group from expiring
		b.pass(9 * time.Second)
		b.beat(one)
	}
	if _, kept := b.notes[offsetKey("g")]; !kept || len(b.c.groups) != 1 {
		t.Fatalf("after a week there are %d groups and the notes %v", len(b.c.groups), b.notes)
	}
	b.pass(6 * 24 * time.Hour)
	b.lead()
	if got := b.position("g"); got.Offset != 5 {
		t.Errorf("six days after its last member left the position is %+v", got)
	}
	b.pass(2 * 24 * time.Hour)
	if len(b.notes) != 0 || len(b.c.groups) != 0 {
		t.Errorf("after eight days there are %d groups and the notes %v", len(b.c.groups), b.notes)
	}
}

// The administrative requests.
func TestGroupsAreListedAndDescribed(t *testing.T) {
	b := newBoard(t)
	one := b.enter()
	b.ask(Commit{Group: "h", Generation: -1, Position: Position{Offset: 5}})
	want := []Info{{Group: "g", State: "Stable", Type: "classic", ProtocolType: "consumer"}, {Group: "h", State: "Empty", Type: "classic"}}
	if diff := cmp.Diff(want, got[Listed](b, b.ask(List{})).Groups); diff != "" {
		t.Errorf("all groups (-want +got)\n%s", diff)
	}
	if diff := cmp.Diff(want[:1], got[Listed](b, b.ask(List{States: []string{"stable"}, Types: []string{"classic"}})).Groups); diff != "" {
		t.Errorf("stable groups (-want +got)\n%s", diff)
	}
	d := got[Described](b, b.ask(Describe{Groups: []string{"g", "x"}})).Groups
	if d[0].Error != raft.NoError || d[0].Members[0].Member != one || string(d[0].Members[0].Assignment) != "everything" || d[1].Error != GroupIDNotFound || d[1].State != "Dead" {
		t.Errorf("described as %+v", d)
	}
	if d := got[Described](b, b.ask(Describe{Groups: []string{"g"}, Consumer: true})).Groups; d[0].Error != GroupIDNotFound {
		t.Errorf("as a group of the newer protocol: %+v", d)
	}
	b.ask(Delete{Groups: []string{"h"}})
	if got := b.position("h"); got != NoPosition || len(b.c.groups) != 1 {
		t.Errorf("deleted, its position is %+v", got)
	}
}

// The numbers of groups and members and the size of the records are limited, with errors that clients
// understand.
func TestGroupsAreBounded(t *testing.T) {
	b := newBoard(t)
	b.ask(Join{Group: "without protocols", SessionTimeout: 10 * time.Second})
	b.ask(Commit{Group: "with a book", Generation: -1, Position: Position{Metadata: strings.Repeat("x", maxMetadata+1)}})
	if n := b.c.Len(); n != 0 {
		t.Errorf("refused requests have left %d groups", n)
	}
	for i := range maxGroups {
		b.ask(Commit{Group: fmt.Sprint(i), Generation: -1})
	}
	if got := got[Committed](b, b.ask(Commit{Group: "one more", Generation: -1})); got.Error != InvalidCommitOffsetSize {
		t.Errorf("beyond %d groups a commit gets %+v", maxGroups, got)
	}
	if got := got[Joined](b, b.ask(join(""))); got.Error != GroupMaxSizeReached {
		t.Errorf("beyond %d groups a member gets %+v", maxGroups, got)
	}
	shy := newBoard(t)
	newcomer := join("")
	newcomer.WantsMemberIDOnly = true
	for range maxMembers {
		if got := got[Joined](shy, shy.ask(newcomer)); got.Error != MemberIDRequired {
			t.Fatalf("a newcomer gets %+v", got)
		}
	}
	if got := got[Joined](shy, shy.ask(newcomer)); got.Error != GroupMaxSizeReached {
		t.Errorf("beyond %d that were named and never joined, a newcomer gets %+v", maxMembers, got)
	}
	full := newBoard(t)
	metadata := string(make([]byte, maxMetadata))
	refused := 0
	for i := range 400 {
		if got := got[Committed](full, full.ask(Commit{Group: fmt.Sprint(i), Generation: -1, Position: Position{Metadata: metadata}})); got.Error != raft.NoError {
			refused++
		}
	}
	size := 0
	for key, value := range full.notes {
		size += len(key) + len(value)
	}
	if refused == 0 || size > maxRecordBytes+maxMetadata*8 || size != full.c.size {
		t.Errorf("%d commits were refused, and %d bytes are kept, counted as %d", refused, size, full.c.size)
	}
}

// Members that start together share the first generation. Later generations begin as soon as all have joined.
func TestFirstJoinWaits(t *testing.T) {
	b := newBoard(t)
	b.delay = FirstJoinDelay
	b.recreate()
	first := b.ask(join(""))
	b.pass(FirstJoinDelay - time.Millisecond)
	second := b.ask(join(""))
	if !b.waits(first) || !b.waits(second) {
		t.Fatalf("answered before the delay is over: %+v", b.answers)
	}
	b.pass(time.Millisecond)
	one, two := got[Joined](b, first), got[Joined](b, second)
	if one.Generation != 1 || len(one.Members) != 2 {
		t.Errorf("the first member gets %+v, want generation 1 with two members", one)
	}
	b.share(first, second)
	b.enter(one.Member, two.Member)
}
