package group

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// Options configure a Coordinator.
type Options struct {
	Epoch     raft.Epoch    // the leader's epoch
	Rand      *rand.Rand    // makes member ids unique
	Topic     string        // the quorum's only topic
	Retention time.Duration // how long a group without members keeps its offset (offsets.retention.minutes)
	// FirstJoinDelay is how long the first member of an empty classic group waits for its generation to begin.
	FirstJoinDelay time.Duration
}

// FirstJoinDelay is the server's value for Options.FirstJoinDelay. Kafka waits 3 s
// (group.initial.rebalance.delay.ms).
//
// kafka-python 3.0 relies on a delay. Without one it computes the assignment before it has the topic's
// metadata, gets nothing, and joins again. If a poll returns during that second join, the client never
// applies the result and reads nothing.
const FirstJoinDelay = time.Second

// Limits. Requests that exceed them are refused.
const (
	maxGroups  = 1000
	maxMembers = 250 // per group
	// maxRecordBytes limits the total size of all group records. It is small because every snapshot holds them
	// all, as does the single batch in which a leader rewrites them to the log.
	maxRecordBytes = 1 << 20
	maxMetadata    = 4 << 10 // bytes of metadata that a client may commit with an offset (offset.metadata.max.bytes)

	minSession = 6 * time.Second // as in Kafka (group.min.session.timeout.ms, group.max.session.timeout.ms)
	maxSession = 30 * time.Minute
)

// Coordinator manages all groups. It exists only on the quorum's leader.
type Coordinator struct {
	o       Options
	groups  map[string]*state
	sizes   map[string]int // size of each group record, by key
	size    int            // sum of sizes
	evicted int            // how many groups the method evict has deleted
	lastID  uint32         // counter for member ids
	next    raft.Instant   // when Tick must run next; no timeout expires earlier

	now  raft.Instant // time of the current Step
	wall int64        // wall-clock time of the current Step, in Unix milliseconds
	out  Output
}

// Output is the result of a Step.
type Output struct {
	Answers []Answer
	Records []record.GroupRecord // to be appended to the log
}

// Answer is the response to the request with that ID.
type Answer struct {
	ID       raft.RequestID
	Response Response
	// AfterCommit delays the response until all group records written up to this Step are committed.
	AfterCommit bool
}

// state is one group.
type state struct {
	name       string
	kind       kind
	generation int32 // generation of a classic group, or group epoch of a consumer group
	members    []*member
	emptySince int64 // Unix milliseconds at which the last member left

	// used is the time of the last accepted commit request in Unix milliseconds, even if that request did not
	// change the offset. It is not stored in the log.
	used      int64
	position  Position
	committed int64 // when the offset was last written to the log, in Unix milliseconds

	classic
}

// kind is the protocol that a group's members use. The first member to join an empty group chooses it. Until
// then the group has none, but as in Kafka a former consumer group stays one, so that tools list it by that type.
type kind string

const (
	none      kind = ""
	classics  kind = "classic"
	consumers kind = "consumer" // the consumer protocol of KIP-848; see consumer.go
)

// member is a member of a group.
type member struct {
	id               string
	instance         string // instance id of a static member, otherwise empty
	client           Client
	session          time.Duration
	rebalanceTimeout time.Duration // time allowed to rejoin, or to release the partition
	expires          raft.Instant  // end of the session, unless a request renews it

	classicMember
	consumer
}

// New creates a new leader's coordinator from the group records of earlier leaders. Every member
// starts with a full session.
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

// renewSessions gives each member of a newly loaded group a full session.
func (c *Coordinator) renewSessions(g *state) {
	for _, m := range g.members {
		c.renewSession(m)
	}
}

// Revert undoes the changes to the groups whose records (refused) could not be appended to the log. It
// reloads each of those groups with the function value, which returns the value that the log has for a
// record key. Their waiting Join and Sync requests get an error that makes the client retry. Other
// groups are not affected.
func (c *Coordinator) Revert(now raft.Instant, wall time.Time, refused []record.GroupRecord, value func(key string) []byte) Output {
	c.now = now
	c.wall = wall.UnixMilli()
	c.out = Output{}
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

// Step handles a client's request. The response may be in the Output of a later Step.
func (c *Coordinator) Step(now raft.Instant, wall time.Time, id raft.RequestID, r Request) Output {
	c.now = now
	c.wall = wall.UnixMilli()
	c.out = Output{}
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

// Len returns the number of groups.
func (c *Coordinator) Len() int { return len(c.groups) }

// Deadline returns when Tick must be called next.
func (c *Coordinator) Deadline() raft.Instant { return c.next }

// scheduleTick makes sure that Tick is called no later than t.
func (c *Coordinator) scheduleTick(t raft.Instant) { c.next = min(c.next, t) }

// idleEvery is how often empty groups are checked for expiry.
const idleEvery = time.Minute

// Tick handles timeouts: it expires members, ends joining phases and deletes idle groups.
func (c *Coordinator) Tick(now raft.Instant, wall time.Time) Output {
	c.now = now
	c.wall = wall.UnixMilli()
	c.out = Output{}
	if now < c.next {
		return c.out
	}
	c.next = now.Add(idleEvery)
	for _, name := range slices.Sorted(maps.Keys(c.groups)) { // sorted, to be deterministic
		g := c.groups[name]
		c.expireMembers(g)
		if len(g.members) == 0 {
			c.expireGroup(g)
		}
	}
	return c.out
}

func (c *Coordinator) deleteGroup(g *state) {
	delete(c.groups, g.name)
	c.deleteRecord(groupKey(g.name))
	c.deleteRecord(offsetKey(g.name))
}

// renewSession restarts a member's session timeout.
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

// static returns the member with the instance id, or nil if there is none or the id is empty.
func (g *state) static(instance string) *member {
	for _, m := range g.members {
		if instance != "" && m.instance == instance {
			return m
		}
	}
	return nil
}

// lookupMember returns the member that a request identifies by member id and instance id.
func (g *state) lookupMember(id, instance string) (*member, raft.ErrorCode) {
	if instance != "" {
		if s := g.static(instance); s != nil && s.id != id {
			return nil, FencedInstanceID // another process has taken over the instance id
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

// answerAfterCommit responds once all changes made so far are committed.
func (c *Coordinator) answerAfterCommit(id raft.RequestID, r Response) {
	c.out.Answers = append(c.out.Answers, Answer{ID: id, Response: r, AfterCommit: true})
}
