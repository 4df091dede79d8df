package group

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// consumer is the state of a member that uses the consumer protocol (KIP-848,
// group.protocol=consumer).
//
// There is only one partition, so assignment is simple: the current owner keeps it while it stays
// subscribed. After that the oldest subscribed member gets it, once the previous owner has released
// it.
type consumer struct {
	// epoch is the member epoch. It rises when the member joins, or its subscription or assignment changes.
	// The member's offset commits must carry it, or an earlier one since which the member has had the partition (KIP-1251).
	epoch      int32
	hasSince   int32 // the epoch in which the partition was assigned; a new leader assumes the current one
	topics     []string
	regex      string
	subscribed bool         // subscribed to the quorum's topic, by name or by regex
	has        bool         // the partition was assigned to the member, which has not released it
	away       bool         // this static member has left temporarily, and keeps its place
	revokeBy   raft.Instant // deadline for releasing the partition; 0 if it is not being revoked
}

const (
	heartbeatEvery = 3 * time.Second // the default heartbeat.interval.ms of classic clients
	// consumerSession is the default session.timeout.ms of classic clients, and the default of Kafka's
	// group.consumer.session.timeout.ms.
	consumerSession = 45 * time.Second
)

func (c *Coordinator) consumerHeartbeat(id raft.RequestID, r ConsumerHeartbeat) {
	refuse := func(code raft.ErrorCode, format string, args ...any) {
		c.answer(id, ConsumerBeat{Error: code, Message: fmt.Sprintf(format, args...), Member: r.Member, Epoch: r.Epoch})
	}
	g := c.groups[r.Group]
	switch {
	case r.Group == "":
		refuse(raft.InvalidRequest, "GroupId can't be empty.")
		return
	case r.Assignor != "" && r.Assignor != "uniform" && r.Assignor != "range":
		refuse(UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: uniform, range.", r.Assignor)
		return
	case g != nil && len(g.members) > 0 && g.kind != consumers:
		refuse(GroupIDNotFound, "Group %s is not a consumer group: its members speak the classic protocol.", r.Group)
		return
	}
	if r.Regex != nil && *r.Regex != "" {
		if _, err := regexp.Compile(*r.Regex); err != nil {
			refuse(InvalidRegularExpression, "SubscribedTopicRegex `%s` is not a valid regular expression: %v.", *r.Regex, err)
			return
		}
	}
	if g == nil && r.Epoch == JoinEpoch {
		g = c.createGroup(r.Group, r.UserPrefix)
		if g == nil {
			refuse(GroupMaxSizeReached, "A limit has been reached: there are %d groups, and their offsets take %d bytes.", len(c.groups), c.size)
			return
		}
	}
	m, code, why := c.consumerOf(g, r)
	switch {
	case code != raft.NoError:
		refuse(code, "%s", why)
	case r.Epoch == LeaveEpoch:
		c.remove(g, m)
		c.membersRemoved(g)
		c.answerAfterCommit(id, ConsumerBeat{Member: m.id, Epoch: LeaveEpoch})
	case r.Epoch == AwayEpoch:
		m.away = true // it keeps its assignment until its session expires
		c.renewSession(m)
		c.saveGroup(g)
		c.answerAfterCommit(id, ConsumerBeat{Member: m.id, Epoch: AwayEpoch})
	default:
		c.beat(id, g, m, r)
	}
}

// consumerOf returns the member that sent a heartbeat, and creates it if the heartbeat is a join.
func (c *Coordinator) consumerOf(g *state, r ConsumerHeartbeat) (m *member, code raft.ErrorCode, why string) {
	if g != nil {
		m = g.find(r.Member)
		s := g.static(r.Instance)
		switch {
		case s == nil || s == m:
		case r.Epoch != JoinEpoch:
			return nil, FencedInstanceID, fmt.Sprintf("Instance %s now belongs to member %s.", r.Instance, s.id)
		case !s.away:
			return nil, UnreleasedInstanceID, fmt.Sprintf("Instance %s is in use by member %s, which has not left.", r.Instance, s.id)
		default:
			// The returning static member takes the id in its request. It gets a new one if the request has none, as
			// in version 0, or if another member already uses that id.
			s.id = r.Member
			if s.id == "" || m != nil {
				s.id = c.newMemberID()
			}
			m = s // the static member returns to its place
		}
	}
	switch {
	case m != nil && r.Epoch > m.epoch:
		return nil, FencedMemberEpoch, fmt.Sprintf("Member %s has epoch %d, not %d.", m.id, m.epoch, r.Epoch)
	case m != nil:
		return m, raft.NoError, ""
	case r.Epoch != JoinEpoch:
		return nil, UnknownMemberID, fmt.Sprintf("Member %s is not a member of group %s.", r.Member, r.Group)
	case len(g.members) >= maxMembers:
		return nil, GroupMaxSizeReached, fmt.Sprintf("Group %s has reached the limit of %d members.", r.Group, maxMembers)
	}
	m = &member{id: r.Member, instance: r.Instance, session: consumerSession}
	if m.id == "" {
		m.id = c.newMemberID()
	}
	g.members = append(g.members, m)
	g.kind = consumers
	g.protocolType = "consumer"
	g.protocol = ""
	g.emptySince = 0
	return m, raft.NoError, ""
}

// beat applies a member's heartbeat, and responds with any change to its assignment.
func (c *Coordinator) beat(id raft.RequestID, g *state, m *member, r ConsumerHeartbeat) {
	changed := false
	if r.Epoch == JoinEpoch {
		m.client = r.Client
		m.away = false
		changed = true
	}
	if r.RebalanceTimeout > 0 {
		m.rebalanceTimeout = r.RebalanceTimeout
	}
	topics, regex := m.topics, m.regex
	if r.Topics != nil {
		topics = r.Topics
	}
	if r.Regex != nil {
		regex = *r.Regex
	}
	if regex != m.regex || !slices.Equal(topics, m.topics) {
		m.subscribe(topics, regex, c.o.Topic)
		changed = true
	}
	if released := m.revokeBy > 0 && r.Has != nil && !*r.Has; released {
		m.has, m.revokeBy = false, 0
		changed = true
	}
	c.renewSession(m)
	owner := g.owner()
	switch taken := slices.ContainsFunc(g.members, func(o *member) bool { return o.has }); {
	case m == owner && !m.has && !taken:
		m.has, changed = true, true
		m.hasSince = g.generation + 1
	case m == owner || !m.has:
		m.revokeBy = 0
	case m.revokeBy == 0:
		m.revokeBy, changed = c.now.Add(m.rebalanceTimeout), true
		c.scheduleTick(m.revokeBy)
	}
	shall := m.has && m.revokeBy == 0
	answer := ConsumerBeat{Member: m.id, Interval: heartbeatEvery}
	if changed {
		g.generation++
		m.epoch = g.generation
		c.saveGroup(g)
	}
	answer.Epoch = m.epoch
	if full := r.RebalanceTimeout > 0 && r.Has != nil; changed || full || r.Epoch < m.epoch {
		answer.Has = &shall
		c.answerAfterCommit(id, answer)
		return
	}
	c.answer(id, answer)
}

// mayCommitIn reports whether a commit may carry this member epoch.
func (m *consumer) mayCommitIn(epoch int32) bool {
	return epoch == m.epoch || (m.has && epoch >= m.hasSince && epoch < m.epoch)
}

// owner returns the member that should have the partition, or nil if no member is subscribed. Members
// are in order of joining.
func (g *state) owner() *member {
	var oldest *member
	for _, m := range g.members {
		if !m.subscribed {
			continue
		}
		if m.has {
			return m
		}
		if oldest == nil && !m.away {
			oldest = m
		}
	}
	return oldest
}

// subscribe stores a member's subscription. The regex is compiled only here, because most heartbeats
// do not change it.
func (m *member) subscribe(topics []string, regex, topic string) {
	m.topics = topics
	m.regex = regex
	m.subscribed = slices.Contains(topics, topic)
	if regex != "" && !m.subscribed {
		pattern, err := regexp.Compile("^(?:" + regex + ")$")
		m.subscribed = err == nil && pattern.MatchString(topic)
	}
}

// bumpGroupEpoch records that members have left a consumer group. The next owner gets the partition
// with its next heartbeat.
func (c *Coordinator) bumpGroupEpoch(g *state) {
	g.generation++
	c.saveGroup(g)
}
