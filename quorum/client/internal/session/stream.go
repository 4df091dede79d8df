package session

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// FetchWait is the longest wait of a Fetch. A response that takes longer is overdue.
const FetchWait = time.Second

// Stream holds the connection on which one reader fetches, and opens its next one when the reader
// moves. The reader decides when to move, and the Stream knows which connections are at hand.
//
// One goroutine owns a Stream. Others may call Hurry, ExpectSync and RelayAside.
type Stream struct {
	requester *Requester
	session   *session
	ofTable   bool  // the session keeps a standby connection for it
	conn      *Conn // nil: it is disconnected
	move      *move // nil unless a connection to the next member is on its way

	lastSync atomic.Pointer[time.Time] // when the Table last asked for the end of the log
	// patientWait is the connection of the Fetch in flight, unless that is eager (see wire.Filter).
	patientWait atomic.Pointer[Conn]
}

// NewStream returns a disconnected Stream. At most one of a Requester's Streams may be that of a Table.
func (q *Requester) NewStream(ofTable bool) *Stream {
	return &Stream{requester: q, session: q.session, ofTable: ofTable}
}

// Member returns the address of the Stream's member, or "" if it is disconnected.
func (s *Stream) Member() string {
	if s.conn == nil {
		return ""
	}
	return s.conn.member
}

// LedLast reports whether the Stream's member is the last known leader.
func (s *Stream) LedLast() bool { return s.conn.member == s.session.lastKnownLeader() }

// RoundTrip returns how long the member's last Metadata response took.
func (s *Stream) RoundTrip() time.Duration { return s.conn.roundTrip }

// InParts reports whether the last response was a part, so that its Fetch is still in flight.
func (s *Stream) InParts() bool { return s.conn != nil && s.conn.inParts }

// Pin gives a disconnected Stream the connection that FindCopy has returned.
func (s *Stream) Pin(k *Conn) { s.conn = k }

// Disconnect closes the connection, and cancels a move. The Stream can connect again.
func (s *Stream) Disconnect() {
	s.CancelMove()
	if s.conn != nil {
		_ = s.conn.Close()
		s.conn = nil
	}
}

// release gives the connection back to the session.
func (s *Stream) release() {
	if s.conn != nil {
		s.session.release(s.conn)
		s.conn = nil
	}
}

// Do calls f with the Stream's connection, which it closes if the context ends meanwhile. If the
// requests need the leader, an overdue response makes the session ask who leads.
func (s *Stream) Do(ctx context.Context, needsLeader bool, f func(*Conn) error) error {
	k := s.conn
	if !k.inParts {
		k.monitored.assign(s.requester.Monitor, needsLeader)
	}
	return k.during(ctx, func() error { return f(k) })
}

// AtLeader connects the Stream to the leader, and calls f once. After a failure the Stream is
// disconnected, and the session searches for the leader again.
func (s *Stream) AtLeader(ctx context.Context, f func(*Conn, Topology) error) error {
	t, err := s.session.leader(ctx)
	if err != nil {
		return err
	}
	if err = s.connectToLeader(ctx, t); err == nil {
		err = s.Do(ctx, true, func(k *Conn) error { return f(k, t) })
	}

	switch {
	case err == nil:
	case errors.Is(context.Cause(ctx), context.Canceled):
		s.Disconnect() // the leader has not failed, so the session's other users keep it and their connections
	default:
		s.release() // the lookup asks this member first
		s.session.forget(t)
	}
	return err
}

// connectToLeader keeps the old connection until it has the new one.
func (s *Stream) connectToLeader(ctx context.Context, t Topology) error {
	if s.conn != nil && s.conn.broken {
		s.release()
	}
	if s.conn == nil || s.conn.member != t.Leader {
		if s.move != nil && s.move.address == t.Leader {
			s.CancelMove() // it would take the connection that is on its way, and the reader would wait for a second one
		}
		k, err := s.requester.acquire(ctx, t.Leader, forLeader)
		if err != nil {
			return err
		}
		s.use(k)
	}
	return s.checkCluster(t.Cluster)
}

// Failed tells the session that the Stream's member has failed a request. It reports whether that member
// is the leader of the topology that was known before the request.
func (s *Stream) Failed(known Topology) (leads bool) {
	leads = s.conn.member == known.Leader
	if leads || s.conn.broken {
		s.release() // if the connection works, the lookup asks this member first
	}
	if leads {
		s.session.forget(known)
	}
	return leads
}

// FindsLaterLeader asks the other members whether there is a leader in a later epoch than the one in
// which the Stream's member has led.
func (s *Stream) FindsLaterLeader(ctx context.Context, epoch int32) bool {
	s.session.forget(Topology{Leader: s.conn.member, Epoch: epoch})
	ctx, cancel := context.WithTimeout(ctx, StallAfter)
	defer cancel()
	t, err := s.session.leader(ctx)
	return err == nil && t.Epoch > epoch
}

// Fetch waits for the next response to a filtered Fetch, and adds extra to its timeout. It sends the
// request, unless the last one is still in flight. Call it within Do or AtLeader.
//
// It adds the standby to the filter, and keeps DeferMove only while the session defers connections.
// isUrgent closes the gap in which a call of Hurry finds no Fetch in flight yet.
func (s *Stream) Fetch(req *kmsg.FetchRequest, filter wire.Filter, extra time.Duration, resp kmsg.Response, isUrgent func() bool) error {
	k := s.conn
	if !k.inParts {
		filter.DeferMove = filter.DeferMove && s.session.defersMoves()
		if id, ok := s.session.standbyNode(); ok {
			filter.Standby, filter.HasStandby = raft.NodeID(id), true
		}
		wire.SetFilter(req, filter)
		if err := k.send(req, req.Version, req.Version); err != nil {
			return err
		}

		if !filter.Eager {
			s.patientWait.Store(k)
			if isUrgent() {
				s.Hurry()
			}
		}
	}

	err := k.receive(req, extra, resp)
	if !k.inParts {
		s.patientWait.Store(nil)
	}
	return err
}

// Hurry lets any record end the wait of the Fetch in flight at once.
func (s *Stream) Hurry() {
	if k := s.patientWait.Swap(nil); k != nil {
		k.hurry()
	}
}

// Served tells the session that the Stream's member has served a Fetch. A Table's standby is due
// once the Table has loaded.
func (s *Stream) Served(loading bool) {
	if s.ofTable {
		s.session.readsAt(s.requester, s.conn, loading)
	}
}

// ReviewStandby opens or moves a Table's standby connection, if that is due. It may send a request,
// and adds extra to its timeout. Call it within Do or AtLeader.
func (s *Stream) ReviewStandby(extra time.Duration) error {
	if !s.ofTable || s.move != nil { // the review would not see a connection that is ready for the move
		return nil
	}
	return s.session.reviewStandby(s.conn, extra)
}
