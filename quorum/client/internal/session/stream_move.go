package session

import (
	"context"
	"fmt"
	"time"
)

// move is a reader's wait for a connection to its next member.
type move struct {
	*waiter
	pauseUntil time.Time // the reader fetches nowhere else until then
}

// MoveTo starts a connection to the node that a response has named, and keeps the present one meanwhile.
// ContinueMove waits for it until the pause has passed.
func (s *Stream) MoveTo(ctx context.Context, node int32, pause time.Duration) error {
	_, next, err := s.locate(ctx, node)
	if err == nil {
		s.startMove(next, pause)
	}
	return err
}

// LeaveFor is MoveTo for a reader that cannot stay at its member. It would read at the leader meanwhile,
// so the pause depends on what that costs. If the node leads, no move is needed.
func (s *Stream) LeaveFor(ctx context.Context, node int32) error {
	t, next, err := s.locate(ctx, node)
	switch {
	case err != nil:
		return err
	case s.move != nil && !s.session.hasStandbyAt(next):
		s.move.pauseUntil = time.Now().Add(s.session.settings.Timeout) // another target would need a second handshake
	case next == t.Leader:
		s.CancelMove()
	case s.conn.member == t.Leader:
		s.startMove(next, connectTimeout)
	default: // wait longer, so that the readers of a stopping observer do not all connect to the leader first
		s.startMove(next, s.session.settings.Timeout)
	}
	return nil
}

// FallBack starts a move away from a member that has failed: to the standby, or where another Table
// reads. It reports whether there is a member to try before the leader.
func (s *Stream) FallBack() bool {
	next, pause := "", s.session.settings.Timeout
	if s.ofTable {
		next = s.session.alternativeFor(s.requester)
	}

	switch {
	case next != "":
		s.startMove(next, pause)
	case s.move != nil:
		s.move.pauseUntil = time.Now().Add(pause)
	}
	return s.move != nil
}

// Moving reports whether a connection to the next member is on its way.
func (s *Stream) Moving() bool { return s.move != nil }

// CancelMove gives up the move, if there is one.
func (s *Stream) CancelMove() {
	if s.move != nil {
		s.session.abandon(s.move.waiter)
		s.move = nil
	}
}

// ContinueMove reports whether a move has ended, or ends during its pause. Without an error, the Stream
// is then at its next member. If that member belongs to another cluster, the Stream is disconnected.
func (s *Stream) ContinueMove(ctx context.Context, cluster string) (ended bool, err error) {
	if s.move == nil {
		return false, nil
	}
	got, ended := s.move.await(ctx, s.session)
	if !ended {
		return false, nil
	}

	s.move = nil
	if got.err != nil {
		return true, got.err
	}
	s.use(got.conn)
	return true, s.checkCluster(cluster)
}

// locate returns the current address of a node, which may have joined or have a new one.
func (s *Stream) locate(ctx context.Context, node int32) (t Topology, address string, err error) {
	t = s.session.topology()
	address = t.members[node]
	isCurrent := address != "" && (time.Since(s.conn.opened) <= FetchWait || s.session.hasStandbyAt(address))
	if !isCurrent {
		_ = s.conn.during(ctx, func() error {
			latest, err := s.conn.Metadata()
			if err == nil {
				t, address = latest, latest.members[node]
			}
			return err // a member that is stopping may not respond, and the known topology is then the best there is
		})
	}

	if address == "" {
		return t, "", fmt.Errorf("the address of node %d is not known", node)
	}
	return t, address, nil
}

func (s *Stream) startMove(address string, pause time.Duration) {
	s.CancelMove()
	s.session.cancelQueuedStandby(address)
	s.move = &move{waiter: s.session.request(address, forMove), pauseUntil: time.Now().Add(pause)}
}

// await waits through the move's pause, which is meant for a slow handshake. It gives up sooner if the member does not even accept
// a connection, as when a DNS cache has its old address. The move itself goes on.
func (m *move) await(ctx context.Context, s *session) (got acquired, done bool) {
	for len(m.result) == 0 {
		left := time.Until(m.pauseUntil)
		if left <= 0 || ctx.Err() != nil {
			return acquired{}, false
		}
		select {
		case got = <-m.result:
			return got, true
		case <-time.After(min(left, probeInterval)):
		case <-ctx.Done():
		}
		if s.dialIsOverdue(m.address) {
			m.pauseUntil = time.Now()
		}
	}
	return <-m.result, true
}

// use replaces the connection. The old one is not simply released, because its member would take the
// next reader on it for this one coming back. But it may be the next standby.
func (s *Stream) use(k *Conn) {
	old := s.conn
	s.conn = k
	s.session.tookForReading(k, s.lastSync.Load())
	if old != nil && (!s.ofTable || !s.session.keepAsStandby(old, s.requester, k.member)) {
		_ = old.Close()
	}
}

// checkCluster closes the connection if its member belongs to another cluster.
func (s *Stream) checkCluster(cluster string) error {
	if address := s.conn.member; s.conn.Cluster != cluster {
		s.Disconnect()
		return fmt.Errorf("%s is not a member of cluster %s", address, cluster)
	}
	return nil
}
