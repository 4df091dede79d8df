package group

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// commit stores a group's offset. The response is sent once the record is committed.
func (c *Coordinator) commit(id raft.RequestID, r Commit) {
	refuse := func(code raft.ErrorCode) { c.answer(id, Committed{code}) }
	if len(r.Position.Metadata) > maxMetadata {
		refuse(OffsetMetadataTooLarge)
		return
	}
	g := c.groups[r.Group]
	if g == nil && r.Generation >= 0 {
		if r.OldVersion {
			refuse(IllegalGeneration)
		} else {
			refuse(GroupIDNotFound)
		}
		return
	}
	if g == nil {
		g = c.createGroup(r.Group, r.UserPrefix)
		if g == nil {
			refuse(InvalidCommitOffsetSize)
			return
		}
	}
	if code := c.mayCommit(g, r); code != raft.NoError {
		refuse(code)
		return
	}
	g.used = c.wall
	// Do not write an unchanged offset, because a client may commit it every few seconds forever. The
	// exception is a group without members: only the stored commit time shows that it is in use, so write
	// the offset again once per refreshEvery to keep the group from expiring.
	stale := len(g.members) == 0 && c.wall-g.committed >= refreshEvery.Milliseconds()
	if r.Position != g.position || stale {
		if c.size >= maxRecordBytes && c.sizes[offsetKey(g.name)] == 0 {
			refuse(InvalidCommitOffsetSize)
			return
		}
		g.position, g.committed = r.Position, c.wall
		c.saveOffset(g)
	}
	c.answerAfterCommit(id, Committed{})
}

// refreshEvery is how often an unchanged commit renews the commit time of a group without members.
const refreshEvery = time.Hour

// mayCommit checks that the client may commit: it is a member of the current generation, or the group
// has no members.
func (c *Coordinator) mayCommit(g *state, r Commit) raft.ErrorCode {
	if len(g.members) == 0 && r.Generation < 0 {
		return raft.NoError
	}
	m, code := g.lookupMember(r.Member, r.Instance)
	switch {
	case code != raft.NoError:
		return code
	case g.kind == consumers && r.OldVersion:
		return raft.UnsupportedVersion
	case g.kind == consumers && !m.mayCommitIn(r.Generation):
		return StaleMemberEpoch // the client retries with the epoch from its next heartbeat
	case g.kind == classics && r.Generation != g.generation:
		return IllegalGeneration
	case g.phase == syncing:
		return RebalanceInProgress
	}
	c.renewSession(m)
	return raft.NoError
}

// Fetched returns the committed positions that a Fetch asks for. The argument value returns the
// committed value of a group record by its key. The caller must have confirmed, after the Fetch
// arrived, that it is still the quorum's leader.
func (c *Coordinator) Fetched(r Fetch, value func(key string) []byte) Fetched {
	var f Fetched
	for _, asked := range r.Groups {
		if code := c.mayFetch(asked); code != raft.NoError {
			f.Groups = append(f.Groups, FetchedGroup{Error: code, Position: NoPosition})
			continue
		}
		f.Groups = append(f.Groups, FetchedGroup{Position: PositionOf(value(offsetKey(asked.Group)))})
	}
	return f
}

// mayFetch checks the epoch of members that use the consumer protocol. Other clients may always fetch.
func (c *Coordinator) mayFetch(r FetchGroup) raft.ErrorCode {
	g := c.groups[r.Group]
	if g == nil || g.kind != consumers || r.Member == "" && r.Epoch < 0 {
		return raft.NoError
	}
	m := g.find(r.Member)
	switch {
	case m == nil:
		return UnknownMemberID
	case m.epoch != r.Epoch:
		return StaleMemberEpoch
	}
	return raft.NoError
}
