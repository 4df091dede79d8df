package group

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// Options are what a Coordinator is told at birth.
type Options struct {
	Epoch     raft.Epoch    // in which its member leads
	Rand      *rand.Rand    // for the ids of members: nobody else has ever had the same
	Topic     string        // the one that there is
	Retention time.Duration // how long a group without members keeps its offset (offsets.retention.minutes)
	// FirstJoinDelay is how long the first member of an empty classic group waits for its generation to begin.
	FirstJoinDelay time.Duration
}

// FirstJoinDelay is what a member sets Options.FirstJoinDelay to. Kafka waits 3 s (group.initial.rebalance.delay.ms).
//
// kafka-python 3.0 relies on a wait. Without one it assigns before it has the topic's metadata, gets nothing, and joins again. If a
// poll ends during that second join, it never takes up the result, and reads nothing.
const FirstJoinDelay = time.Second

// Limits. What is beyond them is refused.
const (
	maxGroups      = 1000
	maxMembers     = 250     // of one group
	maxRecordBytes = 1 << 20 // bytes of all notes, which every checkpoint and every full repeat holds
	maxMetadata    = 4 << 10 // bytes that a client may commit beside an offset (offset.metadata.max.bytes)

	minSession = 6 * time.Second // as in Kafka (group.min.session.timeout.ms, group.max.session.timeout.ms)
	maxSession = 30 * time.Minute
)

// Coordinator decides for all groups while its member leads.
type Coordinator struct {
	o      Options
	groups map[string]*state
	sizes  map[string]int // of each note
	size   int            // of all
	lastID uint32         // of the members that it has named
	next   raft.Instant   // no later than the first thing that happens by itself

	now  raft.Instant // of the Step under way
	wall int64        // milliseconds since 1970, of the Step under way
	out  Output
}

// Output is what came of a Step.
type Output struct {
	Answers []Answer
	Records []record.GroupRecord // to be written to the log
}

// Answer answers the request with that id.
type Answer struct {
	ID       raft.RequestID
	Response Response
	// Settled: it may leave only once all notes are committed that were written up to this Step.
	AfterCommit bool
}

// state is one group.
type state struct {
	name       string
	kind       kind
	generation int32 // of classic members; the epoch of the others' group
	members    []*member
	emptySince int64 // by the calendar, while it has no members

	position  Position
	committed int64 // when, by the calendar

	classic
}

// kind is the protocol that a group's members speak. Without members it has none, and a new one may bring another.
type kind string

const (
	none      kind = ""
	classics  kind = "classic"
	consumers kind = "consumer" // see consumer.go
)

// member is one of a group's.
type member struct {
	id               string
	instance         string // of a static member; else empty
	client           Client
	session          time.Duration
	rebalanceTimeout time.Duration // how long it may take to join again, or to give the partition back
	expires          raft.Instant  // when it is given up, unless it is heard of before

	classicMember
	consumer
}

// New makes the coordinator of a new leader from the notes of those before. Every member has a whole session from now on.
func New(o Options, now raft.Instant, wall time.Time, notes []record.GroupRecord) *Coordinator {
	c := &Coordinator{o: o, groups: map[string]*state{}, sizes: map[string]int{}, next: raft.Never, now: now, wall: wall.UnixMilli()}
	for _, n := range notes {
		c.load(n)
	}
	for _, g := range c.groups {
		c.renewSessions(g)
	}
	c.scheduleTick(now.Add(idleEvery))
	return c
}

// renewSessions gives all members of a group that was loaded a whole session.
func (c *Coordinator) renewSessions(g *state) {
	for _, m := range g.members {
		c.renewSession(m)
	}
}

// Revert takes back what was decided for the groups of these notes, which are not in the log and never will be. The groups go on
// from their notes that are: value is what the log says. Whoever waits for other members of them asks again. No other group notices.
func (c *Coordinator) Revert(now raft.Instant, wall time.Time, refused []record.GroupRecord, value func(key string) []byte) Output {
	c.now, c.wall, c.out = now, wall.UnixMilli(), Output{}
	for _, n := range refused {
		name := Of(n)
		if g := c.groups[name]; g != nil {
			for _, m := range g.members {
				if m.join != 0 {
					c.answer(m.join, Joined{Error: NotCoordinator, Member: m.id, Generation: -1})
				}
				if m.sync != 0 {
					c.answer(m.sync, Synced{Error: NotCoordinator})
				}
			}
			delete(c.groups, name)
		}
		for _, key := range []string{groupKey(name), offsetKey(name)} {
			c.trackSize(key, nil)
			if v := value(key); v != nil {
				c.load(record.GroupRecord{Key: []byte(key), Value: v})
			}
		}
		if g := c.groups[name]; g != nil {
			c.renewSessions(g)
		}
	}
	return c.out
}

// Step lets a client ask something. What it is answered may come with the Output of a later Step.
func (c *Coordinator) Step(now raft.Instant, wall time.Time, id raft.RequestID, r Request) Output {
	c.now, c.wall, c.out = now, wall.UnixMilli(), Output{}
	switch r := r.(type) {
	case Join:
		c.join(id, r)
	case Sync:
		c.sync(id, r)
	case Heartbeat:
		c.heartbeat(id, r)
	case Leave:
		c.leave(id, r)
	case Commit:
		c.commit(id, r)
	case ConsumerHeartbeat:
		c.consumerHeartbeat(id, r)
	case List:
		c.list(id, r)
	case Describe:
		c.describe(id, r)
	case Delete:
		c.delete(id, r)
	case Fetch:
		panic("group: a Fetch is answered by Fetched")
	}
	return c.out
}

// Len is how many groups there are.
func (c *Coordinator) Len() int { return len(c.groups) }

// Deadline is when Tick has something to do.
func (c *Coordinator) Deadline() raft.Instant { return c.next }

// scheduleTick sees to a Tick no later than that.
func (c *Coordinator) scheduleTick(t raft.Instant) { c.next = min(c.next, t) }

// idleEvery is how often groups without members are looked at.
const idleEvery = 10 * time.Minute

// Tick lets the time pass: members are given up, joins end, idle groups are forgotten.
func (c *Coordinator) Tick(now raft.Instant, wall time.Time) Output {
	c.now, c.wall, c.out = now, wall.UnixMilli(), Output{}
	if now < c.next {
		return c.out
	}
	c.next = now.Add(idleEvery)
	for _, name := range slices.Sorted(maps.Keys(c.groups)) { // sorted: the same happens each time
		g := c.groups[name]
		c.expireMembers(g)
		if len(g.members) == 0 {
			c.expireGroup(g)
		}
	}
	return c.out
}

// group finds a group, or makes it. Nil: there are too many.
func (c *Coordinator) group(name string) *state {
	g := c.groups[name]
	if g == nil && len(c.groups) < maxGroups && c.size < maxRecordBytes {
		g = &state{name: name, position: NoPosition, emptySince: c.wall}
		c.groups[name] = g
	}
	return g
}

// expireGroup forgets a group without members that has done nothing for so long, or has never done anything.
func (c *Coordinator) expireGroup(g *state) {
	if len(g.pendingIDs) > 0 {
		return
	}
	last := max(g.emptySince, g.committed)
	if c.sizes[groupKey(g.name)]+c.sizes[offsetKey(g.name)] > 0 && c.wall-last < c.o.Retention.Milliseconds() {
		return
	}
	c.deleteGroup(g)
}

func (c *Coordinator) deleteGroup(g *state) {
	delete(c.groups, g.name)
	c.deleteRecord(groupKey(g.name))
	c.deleteRecord(offsetKey(g.name))
}

// renewSession gives a member another session.
func (c *Coordinator) renewSession(m *member) {
	m.expires = c.now.Add(m.session)
	c.scheduleTick(m.expires)
}

func (g *state) find(id string) *member {
	for _, m := range g.members {
		if m.id == id {
			return m
		}
	}
	return nil
}

// static finds the member with an instance id; nil if it is empty.
func (g *state) static(instance string) *member {
	for _, m := range g.members {
		if instance != "" && m.instance == instance {
			return m
		}
	}
	return nil
}

// lookupMember finds who a request says it is from.
func (g *state) lookupMember(id, instance string) (*member, raft.ErrorCode) {
	if instance != "" {
		if s := g.static(instance); s != nil && s.id != id {
			return nil, FencedInstanceID // another process has its place
		}
	}
	m := g.find(id)
	if m == nil || instance != "" && m.instance != instance {
		return nil, UnknownMemberID
	}
	return m, raft.NoError
}

func (c *Coordinator) answer(id raft.RequestID, r Response) {
	c.out.Answers = append(c.out.Answers, Answer{ID: id, Response: r})
}

// answerAfterCommit answers once everything that was decided up to now cannot be taken back any more.
func (c *Coordinator) answerAfterCommit(id raft.RequestID, r Response) {
	c.out.Answers = append(c.out.Answers, Answer{ID: id, Response: r, AfterCommit: true})
}
