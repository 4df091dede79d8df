package group

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// newer is a client of the consumer protocol. Like the Java client, it omits fields that have not
// changed.
type newer struct {
	b        *fakeLeader
	id       string
	instance string
	epoch    int32
	has      bool
}

func (n *newer) join(topics ...string) ConsumerBeat {
	n.b.t.Helper()
	n.epoch, n.has = JoinEpoch, false
	return n.beat(ConsumerHeartbeat{RebalanceTimeout: time.Minute, Topics: topics, Has: new(false)})
}

// stay sends a heartbeat without changes.
func (n *newer) stay() ConsumerBeat { n.b.t.Helper(); return n.beat(ConsumerHeartbeat{}) }

func (n *newer) beat(r ConsumerHeartbeat) ConsumerBeat {
	n.b.t.Helper()
	r.Group, r.Member, r.Instance = "g", n.id, n.instance
	if r.Epoch == 0 {
		r.Epoch = n.epoch
	}
	answer := got[ConsumerBeat](n.b, n.b.ask(r))
	if answer.Error == raft.NoError {
		n.epoch = answer.Epoch
		if answer.Has != nil {
			n.has = *answer.Has
		}
	}
	return answer
}

func TestConsumerPartitionMovesToTheNextMember(t *testing.T) {
	b := newBoard(t)
	one, two, three := &newer{b: b, id: "c"}, &newer{b: b, id: "b"}, &newer{b: b, id: "a"}
	for i, n := range []*newer{one, two, three} {
		if got := n.join("topic"); got.Error != raft.NoError || got.Epoch <= 0 || got.Interval <= 0 || got.Has == nil || n.has != (i == 0) {
			t.Fatalf("member %d joins and gets %+v", i, got)
		}
	}
	if got := one.stay(); got.Error != raft.NoError || got.Has != nil || got.Epoch != 1 {
		t.Errorf("that others came changes something for the owner: %+v", got)
	}
	if got := one.beat(ConsumerHeartbeat{Epoch: LeaveEpoch}); got.Error != raft.NoError || got.Epoch != LeaveEpoch {
		t.Errorf("leaving it gets %+v", got)
	}
	if three.stay(); three.has {
		t.Error("the youngest member got the partition")
	}
	if two.stay(); !two.has || b.owner() != two.id {
		t.Error("the next member has not got the partition with its first heartbeat")
	}
	for range 12 { // the second falls silent
		b.pass(4 * time.Second)
		three.stay()
	}
	if !three.has || b.owner() != three.id {
		t.Error("the last member has not got the partition from one that is silent")
	}
	if got := two.stay(); got.Error != UnknownMemberID {
		t.Errorf("the silent one gets %+v", got)
	}
	if two.join("topic"); two.has {
		t.Error("a returning member takes the partition away")
	}
}

// A member that unsubscribes must release the partition before another gets it, and is removed if it
// does not.
func TestConsumerGivesBackBeforeAnotherGets(t *testing.T) {
	for name, givesBack := range map[string]bool{"it does": true, "it does not": false} {
		t.Run(name, func(t *testing.T) {
			b := newBoard(t)
			one, two := &newer{b: b, id: "a"}, &newer{b: b, id: "b"}
			one.join("topic")
			two.join("topic")
			if got := one.beat(ConsumerHeartbeat{Topics: []string{"other"}}); got.Has == nil || *got.Has {
				t.Fatalf("without a subscription it gets %+v", got)
			}
			if two.stay(); two.has {
				t.Fatal("both have the partition")
			}
			if givesBack {
				one.beat(ConsumerHeartbeat{Has: new(false)})
			} else {
				for range 16 {
					b.pass(4 * time.Second)
					one.stay()
					two.stay()
				}
			}
			if two.stay(); !two.has {
				t.Error("no member has the partition")
			}
		})
	}
}

func TestConsumerSubscribesByRegularExpression(t *testing.T) {
	for regex, want := range map[string]bool{"to.*": true, "topic|other": true, "opic": false, "": false} {
		b := newBoard(t)
		one := &newer{b: b, id: "a"}
		got := one.beat(ConsumerHeartbeat{RebalanceTimeout: time.Minute, Regex: &regex, Has: new(false)})
		if got.Error != raft.NoError || one.has != want {
			t.Errorf("%q: %+v, has the partition: %v", regex, got, one.has)
		}
		b.lead()
		if one.stay(); one.has != want {
			t.Errorf("%q: after the next leader's first answer it has the partition: %v", regex, one.has)
		}
	}
	one := &newer{b: newBoard(t), id: "a"}
	if got := one.beat(ConsumerHeartbeat{RebalanceTimeout: time.Minute, Regex: new("(")}); got.Error != InvalidRegularExpression || got.Message == "" {
		t.Errorf("a bad expression: %+v", got)
	}
}

// A static member that leaves temporarily keeps its place, which only its next process can take.
func TestConsumerStaticMemberComesBack(t *testing.T) {
	b := newBoard(t)
	one, two := &newer{b: b, id: "a", instance: "i"}, &newer{b: b, id: "b"}
	one.join("topic")
	two.join("topic")
	twin := &newer{b: b, id: "c", instance: "i"}
	if got := twin.join("topic"); got.Error != UnreleasedInstanceID {
		t.Errorf("a second process gets %+v", got)
	}
	one.beat(ConsumerHeartbeat{Epoch: AwayEpoch})
	b.lead()
	b.pass(40 * time.Second)
	if two.stay(); two.has {
		t.Error("another member has the partition of one that is away for a moment")
	}
	if got := twin.join("topic"); got.Error != raft.NoError || !twin.has {
		t.Errorf("the next process gets %+v", got)
	}
	if got := one.stay(); got.Error != FencedInstanceID && got.Error != UnknownMemberID {
		t.Errorf("the one before gets %+v", got)
	}
	twin.beat(ConsumerHeartbeat{Epoch: AwayEpoch})
	for range 12 {
		b.pass(4 * time.Second)
		two.stay()
	}
	if !two.has {
		t.Error("the place of one that stays away is kept forever")
	}
}

// Version 0 of the heartbeat joins without a member id. A static member that returns this way gets a
// new id, so that it can be told from the next one.
func TestConsumerStaticMemberComesBackWithoutAName(t *testing.T) {
	b := newBoard(t)
	one := &newer{b: b, id: "a", instance: "i"}
	one.join("topic")
	one.beat(ConsumerHeartbeat{Epoch: AwayEpoch})
	again, other := &newer{b: b, instance: "i"}, &newer{b: b}
	first, second := again.join("topic"), other.join("topic")
	if first.Error != raft.NoError || second.Error != raft.NoError || first.Member == "" || second.Member == "" || first.Member == second.Member {
		t.Errorf("two members are told %+v and %+v", first, second)
	}
	if !again.has || other.has {
		t.Errorf("the returning member has the partition: %v, the other one: %v", again.has, other.has)
	}
}

// Offset commits and fetches need the member's current epoch, also after a change of leader.
func TestConsumerEpochs(t *testing.T) {
	b := newBoard(t)
	one := &newer{b: b, id: "a"}
	one.join("topic")
	b.lead()
	if got := one.stay(); got.Error != raft.NoError || got.Epoch != one.epoch || !one.has {
		t.Errorf("the next leader tells it %+v", got)
	}
	commit := func(id string, epoch int32) raft.ErrorCode {
		return got[Committed](b, b.ask(Commit{Group: "g", Member: id, Generation: epoch, Position: Position{Offset: 7}})).Error
	}
	fetch := func(id string, epoch int32) raft.ErrorCode {
		return b.c.Fetched(Fetch{Groups: []FetchGroup{{Group: "g", Member: id, Epoch: epoch}}}, func(key string) []byte { return b.notes[key] }).Groups[0].Error
	}
	for _, test := range []struct {
		id    string
		epoch int32
		want  raft.ErrorCode
	}{
		{"a", one.epoch, raft.NoError}, {"a", one.epoch + 1, StaleMemberEpoch}, {"b", one.epoch, UnknownMemberID},
	} {
		if c, f := commit(test.id, test.epoch), fetch(test.id, test.epoch); c != test.want || f != test.want {
			t.Errorf("member %s in epoch %d: commit %d, fetch %d, want %d", test.id, test.epoch, c, f, test.want)
		}
	}
	if got := fetch("", -1); got != raft.NoError {
		t.Errorf("a tool's fetch: error %d", got)
	}
	one.epoch++
	if got := one.stay(); got.Error != FencedMemberEpoch {
		t.Errorf("with an epoch that was never assigned, it gets %+v", got)
	}
	d := got[Described](b, b.ask(Describe{Groups: []string{"g"}, Consumer: true})).Groups[0]
	if d.Type != "consumer" || d.State != "Stable" || len(d.Members) != 1 || !d.Members[0].Has || !d.Members[0].Target {
		t.Errorf("described as %+v", d)
	}
}

// A commit in flight survives a new member epoch, unless the partition was assigned after it was sent.
func TestConsumerCommitsWithAnEarlierEpoch(t *testing.T) {
	b := newBoard(t)
	one := &newer{b: b, id: "a"}
	without := one.join("other").Epoch
	with := one.beat(ConsumerHeartbeat{Topics: []string{"topic"}}).Epoch
	now := one.beat(ConsumerHeartbeat{Topics: []string{"topic", "other"}}).Epoch
	for epoch, want := range map[int32]raft.ErrorCode{without: StaleMemberEpoch, with: raft.NoError, now: raft.NoError, now + 1: StaleMemberEpoch} {
		if got := got[Committed](b, b.ask(Commit{Group: "g", Member: "a", Generation: epoch})).Error; got != want {
			t.Errorf("a commit in epoch %d gets %d, want %d; the member has had the partition from %d to %d", epoch, got, want, with, now)
		}
	}
}

func TestEmptyConsumerGroupKeepsItsType(t *testing.T) {
	b := newBoard(t)
	one := &newer{b: b, id: "a"}
	one.join("topic")
	one.beat(ConsumerHeartbeat{Epoch: LeaveEpoch})
	b.lead()
	if l := got[Listed](b, b.ask(List{Types: []string{"consumer"}})); len(l.Groups) != 1 || l.Groups[0].State != "Empty" {
		t.Errorf("the consumer groups are %+v, want an empty one", l.Groups)
	}
}

func (b *fakeLeader) wantOwner(want string) {
	b.t.Helper()
	if owner := b.owner(); owner != want {
		b.t.Errorf("member %q has the partition, want %q", owner, want)
	}
}

func TestConsumerCommitsUntilItHasReleasedThePartition(t *testing.T) {
	b := newBoard(t)
	old, next := &newer{b: b, id: "old"}, &newer{b: b, id: "next"}
	assigned := old.join("topic").Epoch
	next.join("topic")
	old.beat(ConsumerHeartbeat{Has: new(false)}) // it has not taken up its assignment yet
	old.beat(ConsumerHeartbeat{Topics: []string{}})
	b.pass(10 * time.Second)
	old.beat(ConsumerHeartbeat{Has: new(true)})
	next.stay()
	b.wantOwner("old")
	b.expect(raft.NoError, commitAs(old.id, assigned, 1))
	old.beat(ConsumerHeartbeat{Has: new(false)})
	next.stay()
	b.wantOwner("next")
	b.expect(StaleMemberEpoch, commitAs(old.id, assigned, 2))
}

func TestConsumerKeepsThePartitionWhenAnOlderMemberSubscribes(t *testing.T) {
	b := newBoard(t)
	older, owner := &newer{b: b, id: "older"}, &newer{b: b, id: "owner"}
	older.join("other")
	owner.join("topic")
	older.beat(ConsumerHeartbeat{Topics: []string{"topic"}})
	owner.stay()
	if older.has || !owner.has {
		t.Errorf("the older member has the partition: %v, and its owner: %v", older.has, owner.has)
	}
}

func TestConsumerGetsThePartitionOnlyWhileItIsNotAway(t *testing.T) {
	b := newBoard(t)
	first, static, last := &newer{b: b, id: "first"}, &newer{b: b, id: "static", instance: "i"}, &newer{b: b, id: "last"}
	for _, n := range []*newer{first, static, last} {
		n.join("topic")
	}
	static.beat(ConsumerHeartbeat{Epoch: AwayEpoch})
	first.beat(ConsumerHeartbeat{Epoch: LeaveEpoch})
	last.stay()
	b.wantOwner("last")
	static.join("topic")
	last.beat(ConsumerHeartbeat{Epoch: LeaveEpoch})
	static.stay()
	b.wantOwner("static")
}

func TestConsumerGetsItsAssignmentAgainIfItMayHaveMissedIt(t *testing.T) {
	n := &newer{b: newBoard(t), id: "a"}
	earlier := n.join("other").Epoch
	n.beat(ConsumerHeartbeat{Topics: []string{"topic"}})
	for name, c := range map[string]struct {
		request ConsumerHeartbeat
		want    bool
	}{
		"an earlier epoch":    {ConsumerHeartbeat{Epoch: earlier}, true},
		"all fields":          {ConsumerHeartbeat{RebalanceTimeout: time.Minute, Has: new(true)}, true},
		"only its timeout":    {ConsumerHeartbeat{RebalanceTimeout: time.Minute}, false},
		"only its partitions": {ConsumerHeartbeat{Has: new(true)}, false},
	} {
		if sent := n.beat(c.request).Has != nil; sent != c.want {
			t.Errorf("after a heartbeat with %s, the assignment is sent: %v, want %v", name, sent, c.want)
		}
	}
}

func TestConsumerThatSubscribesAgainAsItReleasesGetsThePartitionBack(t *testing.T) {
	n := &newer{b: newBoard(t), id: "a"}
	n.join("topic")
	n.beat(ConsumerHeartbeat{Topics: []string{"other"}})
	n.beat(ConsumerHeartbeat{Topics: []string{"topic"}, Has: new(false)})
	for range 3 {
		n.stay()
	}
	if !n.has {
		t.Errorf("the member was never told of its assignment, and the coordinator has %q as the owner", n.b.owner())
	}
}
