package fencing

import (
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// sessions records, on the leader, which replica fetches on each connection. It distinguishes a
// replica that has reconnected from two processes with the same node id.
//
// An older connection that is still open proves nothing, because its other end may have crashed. But a
// replica has one Fetch in flight and never returns to a connection that it has given up, so at most
// one more request arrives there. A Kafka replica does return to a bootstrap server's connection, but
// only after its leader has timed out. So two connections belong to two processes if fetches switch
// back to each of them twice, each time within a fetch timeout.
type sessions struct {
	timeout time.Duration // the fetch timeout
	byConn  map[raft.ConnID]*session
	last    map[raft.NodeID]*session // the session of each node's newest Fetch
}

type session struct {
	key       raft.ReplicaKey
	remote    fmt.Stringer
	address   raft.Endpoint // where the replica listens; the host is empty if it does not identify itself
	started   raft.Instant  // when its process started, by the leader's clock
	lastFetch raft.Instant
	verified  bool // the replica's fingerprint has been checked against the leader's log
	resumed   int  // how often in a row its node id's fetches have quickly switched back to this session

	// The session and the address that were last reported as conflicting with this session. They are kept
	// so that each conflict is logged once.
	rival    *session
	rejected raft.Endpoint
}

func newSessions(timeout time.Duration) sessions {
	return sessions{timeout: timeout, byConn: map[raft.ConnID]*session{}, last: map[raft.NodeID]*session{}}
}

// OnFetch records a replica's Fetch that the leader has admitted. The verdict never rejects it, but may report a conflict.
func (g *Guard) OnFetch(now raft.Instant, c Caller, key raft.ReplicaKey) Verdict {
	s, rival := g.sessions.fetched(now, c, key)
	if c.From != nil && c.From.Key == key {
		s.address = c.From.Address
	}
	s.verified = s.verified || c.Tag != nil && c.Tag.Fingerprint.Next <= g.log.End()
	if rival == nil {
		return Verdict{}
	}
	repeated := s.rival == rival || rival.rival == s
	s.rival, rival.rival = rival, s
	return Verdict{Conflict: Alternating, Repeated: repeated, Member: key, Other: rival.key, OtherAddress: rival.remote.String()}
}

// OnClose forgets a connection.
func (g *Guard) OnClose(conn raft.ConnID) { g.sessions.closed(conn) }

// checkDuplicate runs on the leader, and rejects the newer of two processes with one node id, which
// may be the leader's own. Otherwise the two would be counted as one replica, and one would get the
// other's address. Only a process with the same directory id gets DUPLICATE_VOTER, which makes it
// exit. One with another directory id gets INCONSISTENT_CLUSTER_ID, because it may be a healthy member
// of another quorum.
func (g *Guard) checkDuplicate(now raft.Instant, c Caller) Verdict {
	if c.From == nil {
		return Verdict{}
	}
	v := Verdict{Member: c.From.Key, Other: g.self}
	if c.From.Key.ID != g.self.ID {
		older := g.sessions.older(now, c)
		if older == nil {
			return Verdict{}
		}
		v.Conflict = SecondProcess
		v.Other = older.key
		v.OtherAddress = older.remote.String()
		v.Repeated, older.rejected = older.rejected == c.From.Address, c.From.Address
	}
	v.Code = raft.InconsistentClusterID
	if v.Member == v.Other {
		v.Code = raft.DuplicateVoter
	}
	return v
}

// checkCloneOfLeader rejects a second process with the leader's directory id while the leader is
// active. Like any restarted leader, the clone would announce its resignation and then vote. It could
// help one voter to become a new leader, while the real leader went on committing with another voter.
func (g *Guard) checkCloneOfLeader(now raft.Instant, c Caller, epoch raft.Epoch) Verdict {
	leader := g.leader.peer
	if c.From == nil || c.From.Key != leader.Key || g.leader.peerEpoch != epoch || leader.Key.ID != g.member.Leader() {
		return Verdict{}
	}
	elsewhere := c.From.Address.Host != "" && leader.Address.Host != "" && c.From.Address != leader.Address
	if !elsewhere || !g.leaderIsActive(now, epoch) {
		return Verdict{}
	}
	return Verdict{Code: raft.DuplicateVoter, Conflict: CloneOfLeader, Member: leader.Key, Other: leader.Key, OtherAddress: leader.Address.Host}
}

// fetched records a Fetch. It returns its session, and the session of another process that alternates with it, if any.
func (all *sessions) fetched(now raft.Instant, c Caller, key raft.ReplicaKey) (s, rival *session) {
	s = all.byConn[c.Conn]
	switch previous := all.last[key.ID]; {
	case s == nil || s.key != key:
		all.closed(c.Conn)
		s = &session{key: key, remote: c.Remote, started: c.started(now)}
		all.byConn[c.Conn] = s
	case previous == nil || previous == s:
	case now >= s.lastFetch.Add(all.timeout):
		s.resumed = 0
	default:
		s.resumed++
		if min(s.resumed, previous.resumed) >= 2 {
			rival = previous
		}
	}
	s.lastFetch, all.last[key.ID] = now, s
	return s, rival
}

// older returns the session of an older process with the caller's node id that is still fetching from another address, or
// nil. A member that has restarted has none: either its address is unchanged, or its old connection is closed or idle.
func (all *sessions) older(now raft.Instant, c Caller) *session {
	other := all.last[c.From.Key.ID]
	own := all.byConn[c.Conn]
	started := c.started(now)
	if own != nil {
		started = own.started
	}
	if other == nil || other == own || c.From.Address.Host == "" || other.address.Host == "" || other.address == c.From.Address {
		return nil
	}
	if now >= other.lastFetch.Add(all.timeout) || started < other.started {
		return nil
	}
	return other
}

func (all *sessions) verified(conn raft.ConnID) bool {
	s := all.byConn[conn]
	return s != nil && s.verified
}

func (all *sessions) closed(conn raft.ConnID) {
	s := all.byConn[conn]
	delete(all.byConn, conn)
	if s != nil && all.last[s.key.ID] == s {
		delete(all.last, s.key.ID)
	}
}

// started returns when the caller's process started. One that does not report its uptime counts as the newest.
func (c Caller) started(now raft.Instant) raft.Instant {
	if c.Tag == nil {
		return now
	}
	return now.Add(-c.Tag.Uptime)
}
