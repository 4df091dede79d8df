package group

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// classic is the state of a group that uses the classic protocol, in which the members assign the
// partitions themselves.
//
//	empty ──join──► joining ──all have rejoined, or timeout──► syncing ──the leader has assigned──► stable
//	                   ▲                                          │                                    │
//	                   └──────── a member joins, leaves or changes its subscription ───────────────────┘
type classic struct {
	phase        phase
	until        raft.Instant // deadline of the joining or syncing phase; members that miss it are removed
	notBefore    raft.Instant // an empty group's next generation waits until then (FirstJoinDelay)
	protocolType string
	protocol     string                  // the assignment strategy of the current generation
	leader       string                  // the group leader: the member that computes the assignment
	pendingIDs   map[string]raft.Instant // member ids that were issued but not yet used to join, with their expiry
}

type phase uint8

const (
	empty phase = iota
	joining
	syncing
	stable
)

// classicMember is the state of one member of a classic group.
type classicMember struct {
	protocols  []Protocol
	assignment []byte
	join       raft.RequestID // the member's Join request that awaits its response, or 0
	sync       raft.RequestID // the member's Sync request that awaits its response, or 0
}

func (m *member) waits() bool { return m.join != 0 || m.sync != 0 }

// metadata returns the member's metadata for a protocol.
func (m *member) metadata(protocol string) []byte {
	for _, p := range m.protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}

func (c *Coordinator) join(id raft.RequestID, r Join) {
	refuse := func(code raft.ErrorCode) { c.answer(id, Joined{Error: code, Member: r.Member, Generation: -1}) }
	switch {
	case r.Group == "":
		refuse(InvalidGroupID)
		return
	case r.SessionTimeout < minSession || r.SessionTimeout > maxSession:
		refuse(InvalidSessionTimeout)
		return
	case len(r.Protocols) == 0 || r.ProtocolType == "":
		refuse(InconsistentGroupProtocol)
		return
	}
	g := c.groups[r.Group]
	if g == nil && r.Member != "" {
		refuse(UnknownMemberID)
		return
	}
	if g == nil {
		g = c.createGroup(r.Group, r.UserPrefix)
		if g == nil {
			refuse(GroupMaxSizeReached)
			return
		}
	}
	if !g.supports(r) {
		refuse(InconsistentGroupProtocol)
		return
	}
	if r.Member == "" {
		if s := g.static(r.Instance); s != nil {
			c.replace(g, s, id, r)
			return
		}
	} else if m, code := g.lookupMember(r.Member, r.Instance); code == raft.NoError {
		c.rejoin(g, m, id, r)
		return
	} else if _, named := g.pendingIDs[r.Member]; !named || code != UnknownMemberID {
		refuse(code)
		return
	}
	if len(g.members) >= maxMembers {
		refuse(GroupMaxSizeReached)
		return
	}
	name := r.Member
	if name == "" {
		name = c.newMemberID()
	}
	if r.Member == "" && r.Instance == "" && r.WantsMemberIDOnly {
		if len(g.members)+len(g.pendingIDs) >= maxMembers {
			refuse(GroupMaxSizeReached)
			return
		}
		if g.pendingIDs == nil {
			g.pendingIDs = map[string]raft.Instant{}
		}
		g.pendingIDs[name] = c.now.Add(r.SessionTimeout)
		c.scheduleTick(g.pendingIDs[name])
		c.answer(id, Joined{Error: MemberIDRequired, Member: name, Generation: -1})
		return
	}
	delete(g.pendingIDs, name)
	if len(g.members) == 0 {
		g.notBefore = c.now.Add(c.o.FirstJoinDelay)
	}
	m := &member{id: name, instance: r.Instance}
	g.members = append(g.members, m)
	g.kind = classics
	g.protocolType = r.ProtocolType
	g.emptySince = 0
	m.updateFromJoin(r)
	c.parkJoin(m, id)
	c.rebalance(g)
}

// newMemberID returns a member id that was never issued before. It consists of the epoch, a counter
// and a random part.
//
// The epoch and the counter alone could repeat: a coordinator may be recreated within an epoch, and a
// quorum that has lost its log restarts at epoch 1 while clients still hold their old ids.
//
// Later ids sort after earlier ones, even across leaders. So assignors that order members by id leave
// the partition with the member that has had it longest.
func (c *Coordinator) newMemberID() string {
	c.lastID++
	return fmt.Sprintf("%08x-%08x-%016x", uint32(c.o.Epoch), c.lastID, c.o.Rand.Uint64())
}

// supports reports whether the joining client has a protocol in common with all current members.
func (g *state) supports(r Join) bool {
	if len(g.members) == 0 {
		return true
	}
	return g.kind == classics && g.protocolType == r.ProtocolType && slices.ContainsFunc(r.Protocols, func(p Protocol) bool {
		return !slices.ContainsFunc(g.members, func(m *member) bool { return m.id != r.Member && !m.supportsProtocol(p.Name) })
	})
}

func (m *member) supportsProtocol(protocol string) bool {
	return slices.ContainsFunc(m.protocols, func(p Protocol) bool { return p.Name == protocol })
}

// updateFromJoin stores the settings that the member sent in its Join.
func (m *member) updateFromJoin(r Join) {
	m.client = r.Client
	m.protocols = r.Protocols
	m.session = r.SessionTimeout
	m.rebalanceTimeout = r.RebalanceTimeout
}

func sameProtocols(a, b []Protocol) bool {
	return slices.EqualFunc(a, b, func(a, b Protocol) bool { return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata) })
}

// parkJoin holds a Join without a response until the next generation begins. If an earlier Join of the
// same member is still waiting, the client has abandoned its connection, and that Join gets an error.
func (c *Coordinator) parkJoin(m *member, id raft.RequestID) {
	if m.join != 0 {
		c.answer(m.join, Joined{Error: RebalanceInProgress, Member: m.id, Generation: -1})
	}
	m.join = id
}

// rejoin handles the Join of an existing member.
func (c *Coordinator) rejoin(g *state, m *member, id raft.RequestID, r Join) {
	same := sameProtocols(m.protocols, r.Protocols)
	m.updateFromJoin(r)
	c.renewSession(m)
	if same && (g.phase == syncing || g.phase == stable && g.leader != m.id) {
		c.answer(id, g.joined(m)) // nothing has changed, so repeat the response that the member missed
		return
	}
	// The member's protocols have changed, a rebalance is under way, or the group leader has rejoined to
	// trigger a new assignment.
	c.parkJoin(m, id)
	c.rebalance(g)
}

// replace hands a static member's place to its restarted process. In a stable group the new process
// keeps the assignment, and no rebalance happens unless the members now prefer another protocol.
func (c *Coordinator) replace(g *state, m *member, id raft.RequestID, r Join) {
	if m.join != 0 {
		c.answer(m.join, Joined{Error: FencedInstanceID, Member: m.id, Generation: -1})
	}
	if m.sync != 0 {
		c.answer(m.sync, Synced{Error: FencedInstanceID})
	}
	m.join, m.sync = 0, 0
	leader, before := g.leader, m.id
	m.id = c.newMemberID()
	m.updateFromJoin(r)
	c.renewSession(m)
	if g.leader == before {
		g.leader = m.id
	}
	if g.phase == stable && g.chooseProtocol() == g.protocol {
		c.saveGroup(g)
		joined := g.joined(m)
		// Name the group leader by its id from before the replacement. If the new process saw itself as the group
		// leader, it would compute a new assignment.
		joined.Leader, joined.Members = leader, nil
		c.answerAfterCommit(id, joined)
		return
	}
	c.parkJoin(m, id)
	c.rebalance(g)
}

// joined builds the member's response to Join.
func (g *state) joined(m *member) Joined {
	j := Joined{Member: m.id, Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.leader}
	if m.id == g.leader {
		for _, each := range g.members {
			j.Members = append(j.Members, JoinedMember{Member: each.id, Instance: each.instance, Metadata: each.metadata(g.protocol)})
		}
	}
	return j
}

// rebalance starts a rebalance, and begins the next generation once all members have rejoined.
func (c *Coordinator) rebalance(g *state) {
	if g.phase != joining {
		for _, m := range g.members {
			if m.sync != 0 {
				c.answer(m.sync, Synced{Error: RebalanceInProgress})
				m.sync = 0
				c.renewSession(m)
			}
		}
		c.enter(g, joining)
	}
	switch {
	case slices.ContainsFunc(g.members, func(m *member) bool { return m.join == 0 }):
	case c.now < g.notBefore:
		g.until = min(g.until, g.notBefore)
		c.scheduleTick(g.until)
	default:
		c.beginGeneration(g)
	}
}

// enter changes the phase. Joining and syncing time out after the longest rebalance timeout of any
// member.
func (c *Coordinator) enter(g *state, p phase) {
	g.phase, g.until = p, raft.Never
	if p == joining || p == syncing {
		g.until = c.now
		for _, m := range g.members {
			g.until = max(g.until, c.now.Add(m.rebalanceTimeout))
		}
		c.scheduleTick(g.until)
	}
}

// beginGeneration starts a generation with the members that have joined, and removes the others.
func (c *Coordinator) beginGeneration(g *state) {
	g.members = slices.DeleteFunc(g.members, func(m *member) bool { return m.join == 0 })
	if len(g.members) == 0 {
		c.emptied(g)
		return
	}
	if g.find(g.leader) == nil {
		g.leader = g.members[0].id
	}
	g.generation = max(g.generation, 0) + 1
	g.protocol = g.chooseProtocol()
	c.enter(g, syncing)
	for _, m := range g.members {
		c.answer(m.join, g.joined(m))
		m.join, m.assignment = 0, nil
		c.renewSession(m)
	}
}

// chooseProtocol returns the protocol that most members prefer, among those that all members support.
func (g *state) chooseProtocol() string {
	votes := map[string]int{}
	best := ""
	for _, m := range g.members {
		for _, p := range m.protocols {
			if slices.ContainsFunc(g.members, func(m *member) bool { return !m.supportsProtocol(p.Name) }) {
				continue
			}
			votes[p.Name]++
			if votes[p.Name] > votes[best] {
				best = p.Name
			}
			break
		}
	}
	return best
}

// emptied resets a group whose last member has gone.
func (c *Coordinator) emptied(g *state) {
	c.enter(g, empty)
	if g.kind == classics {
		g.kind = none
	}
	g.leader = ""
	g.protocol = ""
	g.emptySince = c.wall
	c.saveGroup(g)
}

func (c *Coordinator) sync(id raft.RequestID, r Sync) {
	refuse := func(code raft.ErrorCode) { c.answer(id, Synced{Error: code}) }
	m, g, code := c.member(r.Group, r.Member, r.Instance, r.Generation)
	switch {
	case code != raft.NoError:
		refuse(code)
		return
	case r.ProtocolType != "" && r.ProtocolType != g.protocolType, r.Protocol != "" && r.Protocol != g.protocol:
		refuse(InconsistentGroupProtocol)
		return
	case g.phase == joining:
		refuse(RebalanceInProgress)
		return
	}
	c.renewSession(m)
	if g.phase == stable {
		c.answerAfterCommit(id, g.synced(m))
		return
	}
	if m.sync != 0 { // an earlier Sync, from a connection that the client has abandoned
		c.answer(m.sync, Synced{Error: RebalanceInProgress})
	}
	m.sync = id
	if m.id != g.leader {
		return
	}
	for _, a := range r.Assignments {
		if to := g.find(a.Member); to != nil {
			to.assignment = a.Assignment
		}
	}
	c.enter(g, stable)
	c.saveGroup(g)
	for _, m := range g.members {
		if m.sync != 0 {
			c.answerAfterCommit(m.sync, g.synced(m))
			m.sync = 0
			c.renewSession(m)
		}
	}
}

func (g *state) synced(m *member) Synced {
	return Synced{ProtocolType: g.protocolType, Protocol: g.protocol, Assignment: m.assignment}
}

// member looks up a member of a classic group and checks its generation.
func (c *Coordinator) member(group, id, instance string, generation int32) (*member, *state, raft.ErrorCode) {
	g := c.groups[group]
	if g == nil || g.kind != classics {
		return nil, nil, UnknownMemberID
	}
	m, code := g.lookupMember(id, instance)
	if code == raft.NoError && generation != g.generation {
		code = IllegalGeneration
	}
	return m, g, code
}

func (c *Coordinator) heartbeat(id raft.RequestID, r Heartbeat) {
	m, g, code := c.member(r.Group, r.Member, r.Instance, r.Generation)
	if code == raft.NoError {
		c.renewSession(m)
		if g.phase == joining {
			code = RebalanceInProgress
		}
	}
	c.answer(id, Beat{code})
}

// leave removes members, or releases ids that were issued but never used to join.
func (c *Coordinator) leave(id raft.RequestID, r Leave) {
	left := Left{}
	g := c.groups[r.Group]
	gone := 0
	for _, l := range r.Members {
		l.Error = UnknownMemberID
		if g != nil {
			if _, named := g.pendingIDs[l.Member]; named {
				delete(g.pendingIDs, l.Member)
				l.Error = raft.NoError
			} else if m, code := g.leaver(l); code != raft.NoError {
				l.Error = code
			} else {
				l.Error = raft.NoError
				c.remove(g, m)
				gone++
			}
		}
		left.Members = append(left.Members, l)
	}
	c.answerAfterCommit(id, left)
	if gone > 0 {
		c.membersRemoved(g)
	}
}

// leaver looks up the member that is to leave. An administrator gives only the instance id, not the
// member id.
func (g *state) leaver(l Leaver) (*member, raft.ErrorCode) {
	if s := g.static(l.Instance); s != nil && l.Member == "" {
		return s, raft.NoError
	}
	return g.lookupMember(l.Member, l.Instance)
}

func (c *Coordinator) remove(g *state, m *member) {
	if m.join != 0 {
		c.answer(m.join, Joined{Error: UnknownMemberID, Generation: -1})
	}
	if m.sync != 0 {
		c.answer(m.sync, Synced{Error: UnknownMemberID})
	}
	g.members = slices.DeleteFunc(g.members, func(each *member) bool { return each == m })
}

// membersRemoved updates the group after members have left or expired.
func (c *Coordinator) membersRemoved(g *state) {
	switch {
	case len(g.members) == 0:
		c.emptied(g)
	case g.kind == consumers:
		c.bumpGroupEpoch(g)
	default:
		c.rebalance(g)
	}
}

// expireMembers removes members whose session or rebalance timeout has passed, and ends a joining
// phase that has timed out.
func (c *Coordinator) expireMembers(g *state) {
	for id, until := range g.pendingIDs {
		if until <= c.now {
			delete(g.pendingIDs, id)
			continue
		}
		c.scheduleTick(until)
	}
	gone := 0
	for _, m := range slices.Clone(g.members) {
		late := g.phase == syncing && g.until <= c.now && m.sync == 0 || m.revokeBy > 0 && m.revokeBy <= c.now
		if !m.waits() && m.expires <= c.now || late {
			c.remove(g, m)
			gone++
		}
	}
	switch {
	case gone > 0:
		c.membersRemoved(g)
	case g.phase == joining && g.until <= c.now:
		c.beginGeneration(g)
	}
	for _, m := range g.members {
		if !m.waits() {
			c.scheduleTick(m.expires)
		}
		if m.revokeBy > 0 {
			c.scheduleTick(m.revokeBy)
		}
	}
	if g.phase == joining || g.phase == syncing {
		c.scheduleTick(g.until)
	}
}
