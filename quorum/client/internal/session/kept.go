package session

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A call is a write or a Sync. A member that a call has used keeps one idle connection for the next
// call, which then needs no login. A Table that only follows the log makes no calls, and keeps none.
//
// A NAT may forget such a connection, or its member's machine may be gone. So its next request
// follows a ping, which a member answers at once however long the request takes. Without that
// answer, the client repeats the request on a new connection.

// keepAfterCallFor is half of the members' default of connections.max.idle.ms.
const keepAfterCallFor = 5 * time.Minute

// ExpectCalls records that a call uses this connection's member.
func (k *Conn) ExpectCalls() {
	s := k.monitored.session
	s.mu.Lock()
	defer s.mu.Unlock()
	s.member(k.member).calledAt = time.Now()
}

// PrepareWrite opens a connection to the known leader, besides the one that a new Table is about
// to take for its load.
func (q *Requester) PrepareWrite() {
	s := q.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known.Leader != "" {
		m := s.member(s.known.Leader)
		m.calledAt = time.Now()
		s.openIdle(m, min(len(m.idle), 1))
	}
}

// tookForReading replaces the connection for the next call, if a reader has taken the kept one. It also
// opens one if the reader's Table has synced lately, because its next Sync goes to this member.
func (s *session) tookForReading(taken *Conn, lastSync *time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.member(taken.member)
	wasKept := m.expectsCall() && !taken.opened.After(m.calledAt)
	syncs := lastSync != nil && time.Since(*lastSync) < keepAfterCallFor
	if syncs {
		m.calledAt = later(m.calledAt, *lastSync)
	}
	if wasKept || syncs {
		s.openIdle(m, 0)
	}
}

func (m *member) expectsCall() bool { return time.Since(m.calledAt) < keepAfterCallFor }

// keepsForCall reports whether the member's next call would take this connection.
func (m *member) keepsForCall(idle *idleConn) bool {
	return m.expectsCall() && len(m.idle) > 0 && m.idle[len(m.idle)-1] == idle
}

// ping is the check of a kept connection.
type ping struct {
	due        bool        // the next request must follow a ping; belongs to the connection's owner
	unanswered atomic.Bool // a ping was sent, and no byte has arrived since
}

// pingIfKept queues a ping, and closes the connection unless something arrives in time. The
// session's watchIdle notices that even while a large request is being written.
func (k *Conn) pingIfKept() {
	if !k.ping.due {
		return
	}

	k.ping.due = false
	k.ping.unanswered.Store(true)
	k.queued = formatRequest(kmsg.NewPtrApiVersionsRequest(), hurryCorrelation)
	afterSilence(StallAfter+k.roundTrip, func() {
		if k.ping.unanswered.Load() {
			k.monitored.discard()
		}
	})
}

// withLiveConn calls f with a connection from acquire, and releases it. If that was a kept one and
// is dead, it calls f again at once, because that says nothing about the member.
func (q *Requester) withLiveConn(ctx context.Context, acquire func() (*Conn, error), f func(*Conn) error) error {
	for {
		k, err := acquire()
		if err != nil {
			return err
		}

		err = f(k)
		wasDead := k.broken && k.ping.unanswered.Load()
		q.session.release(k) // after a dead one, it closes the member's other idle connections
		if !wasDead || ctx.Err() != nil {
			return err
		}
	}
}
