package session

import (
	"runtime"
	"time"
)

// A leader that loses power or its network closes no connections, so its clients would wait for their timeouts, long after
// the other voters have elected a new leader. Shorter timeouts would break slow networks. Instead, while a request gets no
// response, the client asks the other voters who leads, and gives the request up once they name another member.
//
// Such a question is a probe (lookup.go), and a stall is a reason for one. Two things can be overdue:
//   - A request, after StallAfter without a byte of its response. Its stallWatch is then marked, and
//     member.overdue counts the marked watches of a member.
//   - A new connection that is not open in time (member.openingState in opening.go). It is accepted
//     if the TCP handshake has succeeded, and only TLS or the login is slow.
//
// A spare is an idle connection to another voter (spares.go).

const (
	StallAfter    = 300 * time.Millisecond // a request is overdue after this long without a byte of its response
	probeInterval = 100 * time.Millisecond
	// probeEagerlyFor covers an election. A member that is silent for longer while it still leads is probably overloaded, so
	// the probes of its many clients back off.
	probeEagerlyFor = 3 * time.Second
	// trustLeaderFor is how long after a member has named the leader a slow handshake with it counts as overload.
	trustLeaderFor = 10 * time.Second
)

// afterSilence is time.AfterFunc for a timer that blames a member for its silence. In a process that lacks CPU time, the response
// may have arrived long ago, and the goroutine that reads it may still wait for its turn. So the timer first lets that one run.
func afterSilence(d time.Duration, f func()) *time.Timer {
	const noticeable, maxTurns = 10 * time.Millisecond, 4
	return time.AfterFunc(d, func() {
		for range maxTurns {
			began := time.Now()
			runtime.Gosched()
			lag := time.Since(began)
			if lag < noticeable {
				break
			}
			time.Sleep(lag)
		}
		f()
	})
}

// stall is a reason to ask the other members who leads.
type stall uint8

const (
	noStall       stall = iota
	slowHandshake       // the leader has accepted a connection, so it is more likely overloaded than gone
	silentMember        // a request or a TCP connection gets no response
)

// stall returns the most urgent stall. The caller holds mu.
func (s *session) stall() stall {
	worst := noStall
	for _, m := range s.members {
		worst = max(worst, s.stallOf(m))
	}
	return worst
}

func (s *session) stallOf(m *member) stall {
	overdue, accepted := m.openingState()
	awaited := m.awaitedFor(forLeader)
	switch {
	case m.overdue > 0 || (awaited && overdue && !accepted):
		return silentMember
	// The leader may have restarted, and a spare connection makes it cheap to find out.
	case awaited && (overdue || s.hasSpare()):
		return slowHandshake
	}
	return noStall
}

func (s *session) isStalled(m *member) bool { return s.stallOf(m) != noStall }

// probeMayDial reports whether a stall is worth a new connection. A slow handshake with a leader that a member has just
// named is not: that is what every client of a fleet sees after an election.
func (s *session) probeMayDial() bool {
	return s.stall() == silentMember || time.Since(s.confirmedAt) > trustLeaderFor
}

// abortIfReplaced closes the connections to a member that does not lead, if it has left a request or a dial unanswered. The caller holds mu.
func (s *session) abortIfReplaced(m *member, elected bool) {
	if m.address == s.known.Leader {
		// Before its election, the member may have forwarded a request to the old leader, and still be waiting for the response.
		// Only members before 0.18.0 do that.
		for w := range m.watches {
			if elected && w.overdue && w.forwardable {
				w.abort()
			}
		}
		return
	}
	dialOverdue, accepted := m.openingState()
	if m.overdue == 0 && (!dialOverdue || accepted) {
		return
	}
	m.budget.silent = true // see dialBudget in opening.go
	m.closeIdle()          // they would stall next
	for w := range m.watches {
		w.abort()
	}
}

// stallWatch detects that a request which needs the leader gets no response in time. The session's mutex guards it.
type stallWatch struct {
	session *session
	address string
	abort   func() // closes the connection without blocking

	timer       *time.Timer
	due         time.Time // when the response becomes overdue; zero: no response is expected
	overdue     bool
	forwardable bool // a member that does not lead forwards the request
}

// expect starts or restarts the wait for a response. 0: no response is expected.
func (w *stallWatch) expect(within time.Duration, forwardable bool) {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	m := w.session.member(w.address)
	if w.overdue {
		w.overdue = false
		m.overdue--
	}
	if within == 0 {
		delete(m.watches, w)
		w.due = time.Time{}
		if w.timer != nil {
			w.timer.Stop()
		}
		return
	}
	m.watches[w] = struct{}{}
	w.due, w.forwardable = time.Now().Add(within), forwardable
	if w.timer == nil {
		w.timer = afterSilence(within, w.expire)
	} else {
		w.timer.Reset(within)
	}
}

func (w *stallWatch) expire() {
	w.session.mu.Lock()
	defer w.session.mu.Unlock()
	if w.overdue || w.due.IsZero() || time.Now().Before(w.due) {
		return // expect was called while the timer fired
	}
	w.overdue = true
	w.session.member(w.address).overdue++
	w.session.startSearch()
}
