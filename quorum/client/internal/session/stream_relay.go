package session

import (
	"context"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// A member relays a request for the end of the log to the leader, so that a fleet needs no connections
// to the leader (ADR 50). In this file, ask sends such a request.

// ConnectNearby gives a new Stream the connection on which the session has found the leader, or one to
// the member where another Table reads. It reports false if that member leads, does not relay, or cannot
// be reached or identified.
func (s *Stream) ConnectNearby(ctx context.Context) (bool, error) {
	err := s.requester.Retry(ctx, func() error {
		_, err := s.session.leader(ctx)
		return err
	})
	address := s.session.firstMember()
	if err != nil || address == "" {
		return false, err
	}

	if k, err := s.requester.acquireInTime(ctx, address); err == nil {
		if k.first.relays && k.member != s.session.lastKnownLeader() {
			s.use(k)
			return true, nil
		}
		s.session.release(k)
	}
	return false, nil
}

// Relay calls ask on the Stream's connection, if its member relays. It returns the last known leader,
// which may be outdated. If ask fails, the Stream is disconnected.
func (s *Stream) Relay(ctx context.Context, ask func(*Conn) error) (leader string, ok bool) {
	if !s.conn.first.relays {
		return "", false
	}
	if !s.requester.relay(ctx, s.conn, ask) {
		s.release()
		return "", false
	}
	return s.session.lastKnownLeader(), true
}

// ExpectSync records that the Table asks for the end of the log. When the Stream moves, the session
// then opens a second connection to the next member.
func (s *Stream) ExpectSync() { s.lastSync.Store(new(time.Now())) }

// RelayAside calls ask on a second connection to the Table's member, because a Fetch waits on the first.
// It reports false if that has failed, or if the Table had better ask the leader. position has the
// cluster and epoch up to which the Table has read.
//
// The member may wait long for a slow leader, so the request has no short timeout. It ends once
// untilSilent, the time until the member's response to a Fetch is overdue, has run out.
func (s *Stream) RelayAside(ctx context.Context, position Topology, untilSilent func() time.Duration, ask func(*Conn) error) bool {
	q := s.requester
	address := s.session.relayFor(q, position)
	if address == "" || untilSilent() <= 0 {
		return false
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		for untilSilent() > 0 && sleep.For(ctx, untilSilent()) {
		}
	}()

	ok := false
	acquire := func() (*Conn, error) { return q.acquireInTime(ctx, address) }
	err := q.withLiveConn(ctx, acquire, func(k *Conn) error {
		k.ExpectCalls()
		ok = q.relay(ctx, k, ask)
		return nil
	})
	return ok && err == nil
}

// relay calls ask, and reports whether it has got a response of the known cluster's leader.
func (q *Requester) relay(ctx context.Context, k *Conn, ask func(*Conn) error) bool {
	known := q.session.topology()
	k.monitored.assign(q.Monitor, false)
	err := k.during(ctx, func() error { return ask(k) })
	if k.broken || k.Cluster != known.Cluster {
		return false
	}

	if failure.HasCode(err, raft.NotLeaderOrFollower) {
		q.session.forget(known) // the member has lost the leader, so a lookup is faster than a dial that may get no response
	}
	return err == nil
}

// acquireInTime returns a connection to a member that the caller can do without. The handshake goes on if it takes too long.
func (q *Requester) acquireInTime(ctx context.Context, address string) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, q.session.settings.Timeout)
	defer cancel()
	return q.acquire(ctx, address, forMove)
}

// relayFor returns the address at which a Table reads, or "" if the Table had better ask the leader.
func (s *session) relayFor(r *Requester, position Topology) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	address := s.readers[r]
	missedElection := position.Cluster != s.known.Cluster || position.Epoch < s.known.Epoch
	keepsLeaderConnection := time.Now().Before(s.writes.steadyUntil)
	if !s.mayRelay(address) || missedElection || keepsLeaderConnection {
		return ""
	}
	return address
}

// firstMember returns the address at which a new Table should begin, or "" if that is the leader's.
func (s *session) firstMember() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	address := s.informant
	for _, address = range s.readers {
		break
	}
	if !s.mayRelay(address) {
		return ""
	}
	return address
}

// mayRelay reports whether an address is worth a connection for a relayed request. The caller holds mu.
func (s *session) mayRelay(address string) bool {
	m := s.members[address]
	return m != nil && m.relays && address != s.lastLeader
}
