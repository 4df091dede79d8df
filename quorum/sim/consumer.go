package sim

import (
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// team is a simulated consumer group, with the history needed to check the coordinator.
type team struct {
	w       *world
	members []*consumer
	// owners maps each generation to the member that was assigned the partition. There must be only one,
	// even across leader changes.
	owners map[int32]string
	names  map[string]bool // the member ids assigned so far; each must be unique
	// acked is the highest offset whose commit was acknowledged, or -1. No consumer may resume before it.
	acked int64
	// late holds the offsets of commit requests that reached the coordinator after the consumer had given
	// up on them. As in Kafka, the last commit to arrive wins within a generation, so a late commit may
	// move the offset back.
	late    map[int64]bool
	told    int32 // the newest generation that has assigned the partition; older ones must not commit
	commits int
	moves   int
}

// consumer is a member of the group. It reads no records: the coordinator only sees it resume from the
// committed offset and commit higher ones.
type consumer struct {
	team       *team
	dice       dice
	quick      []*caller // by member index: connections with a short timeout, for most requests
	patient    []*caller // the same with a longer timeout, for Join and Sync, which wait for other consumers
	at         int       // index of the member that it believes to be the coordinator
	id         string
	generation int32 // the group's generation or, with KIP-848, the member epoch
	owns       bool
	returns    bool  // KIP-848 only: the consumer has yet to report that it released the partition
	position   int64 // the offset that it last fetched or committed; -1: not fetched yet
	closed     bool
	turns      int // incremented on each rejoin, to cancel older callbacks
}

const (
	sessionTimeout   = 6 * time.Second // the minimum that the coordinator allows
	rebalanceTimeout = 2 * time.Second
)

// newTeam adds consumers to the world, which must already have hosts for them.
func newTeam(w *world, consumers int) *team {
	t := &team{w: w, owners: map[int32]string{}, names: map[string]bool{}, late: map[int64]bool{}, acked: -1}
	for i := range consumers {
		host := len(w.members) + len(w.clients) + 1 + i
		c := &consumer{team: t, dice: newDice(w.plan.seed, fmt.Sprintf("consumer %d", i)), position: -1}
		for _, m := range w.members {
			c.quick = append(c.quick, &caller{n: w.net, from: host, to: m, timeout: time.Second})
			c.patient = append(c.patient, &caller{n: w.net, from: host, to: m, timeout: rebalanceTimeout + time.Second})
		}
		t.members = append(t.members, c)
		w.in(c.dice.between(0, 2*time.Second), c.join)
	}
	return t
}

// ask sends a request to the coordinator. If there is no response, or that member is not the
// coordinator, it tries the next member.
func (c *consumer) ask(r group.Request, then func(group.Response)) {
	turn, abandoned := c.turns, false
	call := clientCall{what: fmt.Sprintf("%T", r), event: func(id raft.RequestID) replica.Event {
		if commit, ok := r.(group.Commit); ok && abandoned {
			c.team.late[commit.Position.Offset] = true
			c.team.w.trace.note(c.team.w, "the commit of offset %d arrives after its timeout", commit.Position.Offset)
		}
		return replica.Group{ID: id, Request: r}
	}}
	peers := c.quick
	switch r.(type) {
	case group.Join, group.Sync:
		peers = c.patient
	default:
	}
	peers[c.at].call(call, func(answer any, _ raft.Failure) {
		abandoned = answer == nil
		if turn != c.turns || c.closed {
			return
		}
		response, ok := answer.(group.Response)
		if !ok || codeOf(response) == group.NotCoordinator {
			c.at = (c.at + 1) % len(peers)
			c.later(c.dice.between(10*time.Millisecond, 200*time.Millisecond), func() { c.ask(r, then) })
			return
		}
		then(response)
	})
}

func codeOf(r group.Response) raft.ErrorCode {
	switch r := r.(type) {
	case group.Joined:
		return r.Error
	case group.Synced:
		return r.Error
	case group.Beat:
		return r.Error
	case group.ConsumerBeat:
		return r.Error
	case group.Committed:
		return r.Error
	case group.Fetched:
		return r.Groups[0].Error
	default:
		return raft.NoError
	}
}

func (c *consumer) join() {
	if c.closed {
		return
	}
	c.turns++
	c.owns, c.position = false, -1
	if c.team.w.plan.newer {
		c.joinNewer()
		return
	}
	c.ask(group.Join{
		Group: "team", Member: c.id, SessionTimeout: sessionTimeout, RebalanceTimeout: rebalanceTimeout, ProtocolType: "consumer",
		Protocols: []group.Protocol{{Name: "range", Metadata: []byte("topic")}}, WantsMemberIDOnly: true,
	}, func(response group.Response) {
		r := response.(group.Joined)
		switch r.Error {
		case raft.NoError:
			c.id, c.generation = r.Member, r.Generation
			c.sync(r)
		case group.MemberIDRequired:
			c.id = r.Member
			c.team.named(c.id)
			c.join()
		default:
			c.rejoin(r.Error)
		}
	})
}

// rejoin rejoins after an error that requires it.
func (c *consumer) rejoin(code raft.ErrorCode) {
	if code != group.RebalanceInProgress && !c.team.w.plan.newer {
		c.id = ""
	}
	c.turns++
	c.team.w.in(c.dice.between(time.Millisecond, 50*time.Millisecond), c.join)
}

func (c *consumer) sync(joined group.Joined) {
	s := group.Sync{Group: "team", Member: c.id, Generation: c.generation}
	oldest := c.id
	for _, m := range joined.Members {
		oldest = min(oldest, m.Member)
	}
	for _, m := range joined.Members {
		share := "nothing"
		if m.Member == oldest {
			share = "everything"
		}
		s.Assignments = append(s.Assignments, group.Assignment{Member: m.Member, Assignment: []byte(share)})
	}
	c.ask(s, func(response group.Response) {
		r := response.(group.Synced)
		if r.Error != raft.NoError {
			c.rejoin(r.Error)
			return
		}
		c.owns = string(r.Assignment) == "everything"
		if c.owns {
			c.team.owned(c)
		}
		c.poll()
	})
}

// named records an assigned member id.
func (t *team) named(id string) {
	if t.names[id] {
		t.w.violate("OneName", "two consumers were named %s", id)
	}
	t.names[id] = true
}

// owned records that a consumer was assigned the partition.
func (t *team) owned(c *consumer) {
	if before, known := t.owners[c.generation]; known && before != c.id {
		t.w.violate("OneOwner", "%s and %s were both told to read in generation %d", before, c.id, c.generation)
	} else if !known {
		t.moves++
	}
	t.owners[c.generation] = c.id
	t.told = max(t.told, c.generation)
}

// joinNewer joins with the KIP-848 protocol, in which a member chooses its own id and keeps it when it
// rejoins.
func (c *consumer) joinNewer() {
	if c.id == "" {
		c.id = fmt.Sprintf("%016x", c.dice.Uint64())
	}
	c.generation, c.returns = group.JoinEpoch, false
	c.beat()
}

// beat sends a KIP-848 heartbeat, which carries both subscription changes and assignments.
func (c *consumer) beat() {
	r := group.ConsumerHeartbeat{Group: "team", Member: c.id, Epoch: c.generation}
	switch {
	case c.generation == group.JoinEpoch:
		r.RebalanceTimeout = rebalanceTimeout
		r.Topics = []string{"topic"}
		r.Has = new(false)
	case c.returns:
		r.Topics, r.Has = []string{"topic"}, new(false)
	case c.owns && c.dice.chance(0.05): // briefly subscribe to another topic
		r.Topics = []string{"another"}
	}
	c.ask(r, func(response group.Response) {
		r := response.(group.ConsumerBeat)
		if r.Error != raft.NoError {
			c.rejoin(r.Error)
			return
		}
		c.generation, c.returns = r.Epoch, false
		if r.Has != nil && *r.Has != c.owns {
			c.returns = c.owns
			c.owns, c.position = *r.Has, -1
			if c.owns {
				c.team.owned(c)
			}
		}
		c.proceed()
	})
}

// poll sends a heartbeat, and then does any pending work.
func (c *consumer) poll() {
	if c.team.w.plan.newer {
		c.beat()
		return
	}
	if c.team.w.plan.busy && c.owns && c.position >= 0 && c.dice.chance(0.1) {
		c.later(c.dice.between(sessionTimeout, 2*sessionTimeout), c.work)
		return
	}
	c.ask(group.Heartbeat{Group: "team", Member: c.id, Generation: c.generation}, func(response group.Response) {
		if code := codeOf(response); code != raft.NoError {
			c.rejoin(code)
			return
		}
		c.proceed()
	})
}

// proceed chooses the consumer's next action after a heartbeat.
func (c *consumer) proceed() {
	leaves := 0.02
	if c.team.w.plan.newer { // leave more often, because with KIP-848 a joining member does not move the partition
		leaves = 0.06
	}
	switch {
	case c.dice.chance(leaves): // leave, and rejoin with a new member id
		leave := group.Request(group.Leave{Group: "team", Members: []group.Leaver{{Member: c.id}}})
		if c.team.w.plan.newer {
			leave = group.ConsumerHeartbeat{Group: "team", Member: c.id, Epoch: group.LeaveEpoch}
		}
		c.ask(leave, func(group.Response) {
			c.id = ""
			c.rejoin(group.UnknownMemberID)
		})
	case c.owns:
		c.work()
	default:
		c.rest()
	}
}

func (c *consumer) rest() { c.later(c.dice.about(300*time.Millisecond), c.poll) }

// later runs the function do after a delay, unless the consumer has rejoined or closed by then.
func (c *consumer) later(after time.Duration, do func()) {
	turn := c.turns
	c.team.w.in(after, func() {
		if turn == c.turns && !c.closed {
			do()
		}
	})
}

// work fetches the committed offset, or commits a higher one.
func (c *consumer) work() {
	if c.position < 0 {
		floor := c.team.acked
		who := group.FetchGroup{Group: "team", Epoch: -1}
		if c.team.w.plan.newer {
			who.Member, who.Epoch = c.id, c.generation
		}
		c.ask(group.Fetch{Groups: []group.FetchGroup{who}}, func(response group.Response) {
			if code := codeOf(response); code != raft.NoError {
				c.rejoin(code)
				return
			}
			at := response.(group.Fetched).Groups[0].Position.Offset
			if at < floor && c.team.late[at] {
				c.team.acked = at
			} else if at < floor {
				c.team.w.violate("CommittedOffset", "%s is told offset %d in generation %d, and %d was committed before it asked", c.id, at,
					c.generation, floor)
			}
			c.position = max(at, 0)
			c.rest()
		})
		return
	}
	next := c.position + 1 + int64(c.dice.IntN(3))
	told := c.team.told
	c.ask(group.Commit{Group: "team", Member: c.id, Generation: c.generation, Position: group.Position{Offset: next, Epoch: -1}},
		func(response group.Response) {
			if code := codeOf(response); code != raft.NoError {
				c.rejoin(code)
				return
			}
			if c.generation < told {
				c.team.w.violate("OldCommit", "%s committed for generation %d, but a member of generation %d was assigned the partition before", c.id, c.generation, told)
			}
			c.position = next
			c.team.commits++
			c.team.acked = max(c.team.acked, next)
			c.rest()
		})
}

// close ends all consumers, as a crash would.
func (t *team) close() {
	for _, c := range t.members {
		c.closed = true
	}
}
