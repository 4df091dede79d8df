package server

import (
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// claims is who says to be whom: for each connection that replicas fetch on, the key that is claimed there. By it the leader
// tells one replica that has connected anew from two processes that run with one node id.
//
// That an older connection is still open says nothing: its other end may have gone without a word. But a replica has one
// request under way at a time and does not go back to a connection that it gave up, so that one request at most still comes
// from there. To a bootstrap server it does go back, if it is Kafka's, but not before it has waited for its leader in vain. So
// if of two connections each has come back twice after the other, and soon, they are of two processes.
type claims struct {
	patience time.Duration // a replica's, with a silent leader
	byConn   map[raft.ConnID]*claim
	last     map[raft.NodeID]*claim // whose Fetch came last for that node
}

type claim struct {
	key     raft.ReplicaKey
	remote  string
	address raft.Endpoint // where it says that it listens; without a host it does not say
	began   raft.Instant  // when its process did, by our clock
	heard   raft.Instant  // its last Fetch
	ours    bool          // the log was long enough to compare its mark: it is of this quorum
	returns int           // how often in a row it soon fetched again after another
	rival   *claim        // that was reported last
	refused raft.Endpoint // the second process of it that was reported last
}

func newClaims(patience time.Duration) claims {
	return claims{patience: patience, byConn: map[raft.ConnID]*claim{}, last: map[raft.NodeID]*claim{}}
}

// fetched notes a Fetch. If it contradicts the claim of another process, rival is that.
func (c *claims) fetched(now raft.Instant, conn raft.ConnID, remote string, key raft.ReplicaKey) (mine, rival *claim) {
	mine = c.byConn[conn]
	before := c.last[key.ID]
	switch {
	case mine == nil || mine.key != key:
		c.closed(conn)
		mine = &claim{key: key, remote: remote}
		c.byConn[conn] = mine
	case before == nil || before == mine:
	case now >= mine.heard.Add(c.patience):
		mine.returns = 0
	default:
		mine.returns++
		if min(mine.returns, before.returns) >= 2 {
			rival = before
		}
	}
	mine.heard, c.last[key.ID] = now, mine
	return mine, rival
}

// first is the process that has the node id of somebody who runs elsewhere; nil: there is none. It is the older one, and is
// heard of all the time. So one that starts again is not taken for a second: where it is has not changed, or its old connection
// has ended.
func (c *claims) first(now raft.Instant, conn raft.ConnID, from *raft.Peer, began raft.Instant) *claim {
	if from == nil || from.Address.Host == "" {
		return nil
	}
	before, mine := c.last[from.Key.ID], c.byConn[conn]
	if mine != nil {
		began = mine.began
	}
	if before == nil || before == mine || before.address.Host == "" || before.address == from.Address || now >= before.heard.Add(c.patience) || began < before.began {
		return nil
	}
	return before
}

func (c *claims) closed(conn raft.ConnID) {
	gone := c.byConn[conn]
	if gone == nil {
		return
	}
	delete(c.byConn, conn)
	if c.last[gone.key.ID] == gone {
		delete(c.last, gone.key.ID)
	}
}

// beganOf is when the process of a replica began. One that does not say counts as the youngest.
func (l *Loop) beganOf(tag *wire.FetchTag) raft.Instant {
	if tag == nil {
		return l.now()
	}
	return l.now() - raft.Instant(tag.Uptime)
}

// claimed notes a Fetch of a replica, and says so if somebody else fetches as that one, too.
func (l *Loop) claimed(conn *transport.Conn, key raft.ReplicaKey, tag *wire.FetchTag) {
	remote := conn.Remote.String()
	mine, rival := l.claims.fetched(l.now(), raft.ConnID(conn.ID), remote, key)
	if from := conn.From.Load(); from != nil && from.Key == key {
		mine.address = from.Address
	}
	mine.ours = mine.ours || tag != nil && tag.Fingerprint.Next <= l.dir.Log.End()
	if mine.began == 0 {
		mine.began = l.beganOf(tag)
	}
	if rival == nil {
		return
	}
	l.metrics.KeyConflicts.Add(1)
	if mine.rival == rival || rival.rival == mine {
		return // said already
	}
	mine.rival, rival.rival = rival, mine
	if mine.key == rival.key {
		l.Log.Error("Two processes run on one directory or its copy: stop one, for both may vote", "member", key.String(),
			"peer", remote, "rival", rival.remote)
		return
	}
	l.Log.Error("Two processes run with one node id: stop one", "member", key.String(), "peer", remote,
		"otherMember", rival.key.String(), "rival", rival.remote)
}

// doubled refuses the second process that has a node id, this member's own included. Nothing that it says may count: the two
// would pass for one that has stored a record twice, and one of them would get the other's address. Only who has the same
// directory is told so, and ends: the others may be of another quorum, and have been led astray.
func (l *Loop) doubled(conn *transport.Conn, tag *wire.FetchTag) raft.ErrorCode {
	from, self := conn.From.Load(), l.members.self.Key
	first := l.claims.first(l.now(), raft.ConnID(conn.ID), from, l.beganOf(tag))
	switch {
	case from == nil:
		return raft.NoError
	case from.Key == self:
		return raft.DuplicateVoter
	case from.Key.ID == self.ID:
		return raft.InconsistentClusterID
	case first == nil:
		return raft.NoError
	}
	l.metrics.KeyConflicts.Add(1)
	told := first.refused == from.Address
	first.refused = from.Address
	if first.key == from.Key {
		if !told {
			l.Log.Error("Refused a second process on one directory or its copy: stop one of the two", "member", from.Key.String(),
				"peer", conn.Remote.String(), "rival", first.remote)
		}
		return raft.DuplicateVoter
	}
	if !told {
		l.Log.Error("Refused a second process with one node id: stop it, give it another, or see which quorum it belongs to", "member", from.Key.String(),
			"peer", conn.Remote.String(), "otherMember", first.key.String(), "rival", first.remote)
	}
	return raft.InconsistentClusterID
}

// doublesLeader refuses the second process of the leader's directory, as long as the leader answers. It would say that the leader
// resigns, and be asked for its vote: the leader could go on to commit with one voter, and the next one with another.
func (l *Loop) doublesLeader(conn *transport.Conn) raft.ErrorCode {
	from := conn.From.Load()
	if from == nil || from.Key != l.leaderFrom.Key || from.Address == l.leaderFrom.Address || from.Address.Host == "" || l.leaderFrom.Address.Host == "" ||
		l.leaderOf != l.epoch || from.Key.ID != l.view.Load().Leader || l.leaderContact < 0 || l.now() > l.leaderContact.Add(l.cfg.FetchTimeout/2) {
		return raft.NoError
	}
	if l.strangers.allow(l.now()) {
		l.Log.Error("Refused a second process on the leader's directory or its copy: stop one of the two", "member", from.Key.String(),
			"peer", conn.Remote.String(), "rival", l.leaderFrom.Address.Host)
	}
	return raft.DuplicateVoter
}

// heed takes in that others know another process of this directory. If they go on to say so for longer than they would remember
// one that has ended, there are two, and this one came later. It ends, as it could vote where the other has voted already.
func (l *Loop) heed(answer raft.Header) {
	if answer.TopError != raft.DuplicateVoter || l.leads {
		return
	}
	if l.refusedLast == 0 || l.now() > l.refusedLast.Add(l.cfg.FetchTimeout) {
		l.refusedSince = l.now()
	}
	l.refusedLast = l.now()
	if l.now() > l.refusedSince.Add(2*l.cfg.FetchTimeout) {
		l.endAsCopy()
	}
}

func (l *Loop) endAsCopy() {
	l.fail(&Fatal{Token: raft.FatalReason(storage.DirLocked), Message: fmt.Sprintf("another process runs on %s or on a copy of it, and others hear of node %d there: "+
		"stop one of the two. For a copy to be a member of its own, give it another node.id and an empty directory", l.cfg.LogDir, l.cfg.NodeID)})
}
