package session

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
)

// keepIdleFor is how long an idle connection stays open. It is short because most tables only read, and a member accepts a
// limited number of connections.
const keepIdleFor = 10 * time.Second

// member is a session's state for one address. The session's mutex guards it.
type member struct {
	address string
	cluster string      // what a bootstrap server told before the session found its first leader
	relays  bool        // as of its last Metadata response
	idle    []*idleConn // by the responder, whatever was dialed; the most recently used last
	waiters []*waiter   // the oldest first; empty unless idle is

	openings []*opening
	budget   dialBudget
	watches  map[*stallWatch]struct{} // the connections whose requests need the leader
	overdue  int                      // how many of those have an overdue request
	question question
	alias    alias // zero if the address leads to the member that advertises it

	standbyFailures standbyFailures
	calledAt        time.Time // see kept.go
}

// idleConn is a connection that is not in use. The timer expires it.
type idleConn struct {
	*Conn
	timer *time.Timer
}

// purpose is why a caller wants a connection. It decides how long the caller waits for one.
type purpose uint8

const (
	forLookup purpose = iota // wait until the connection is open; a new one has already asked for the topology
	forProbe                 // likewise, but a failure is not reported as the reason of a timeout
	forLeader                // give up when another member leads
	forMove                  // wait until the connection is open, even if the leader changes
	forCopy                  // likewise, for a stale read
)

// acceptsAnyMember reports whether the caller may ask for a bootstrap address.
func (p purpose) acceptsAnyMember() bool { return p != forLeader && p != forMove }

var errReplaced = errors.New("is no longer the leader")

// waiter is a request for a connection.
type waiter struct {
	address string
	purpose purpose
	result  chan acquired // has room for the only result
}

type acquired struct {
	conn *Conn
	told Topology // replaces conn for a lookup or probe that has waited for a new connection
	err  error
}

// member returns the state for an address. The caller holds mu.
func (s *session) member(address string) *member {
	m := s.members[address]
	if m == nil {
		m = &member{address: address, watches: map[*stallWatch]struct{}{}}
		s.members[address] = m
	}
	return m
}

// acquire returns an idle connection to the address, or the next one that is released or opened.
func (s *session) acquire(ctx context.Context, address string, p purpose) (*Conn, error) {
	got := s.awaitResult(ctx, s.request(address, p))
	return got.conn, got.err
}

// awaitResult is the wait of acquire.
func (s *session) awaitResult(ctx context.Context, w *waiter) acquired {
	if len(w.result) > 0 {
		return <-w.result
	}
	select {
	case got := <-w.result:
		return got
	case <-ctx.Done():
		s.abandon(w)
		return acquired{err: failure.WithAddress(w.address, context.Cause(ctx))}
	}
}

// request is acquire without the wait. The caller must receive the result, or call abandon.
func (s *session) request(address string, p purpose) *waiter {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, w := s.member(address), &waiter{address: address, purpose: p, result: make(chan acquired, 1)}
	k := m.takeIdle()
	if k == nil && p.acceptsAnyMember() {
		k = s.takeIdleBehind(m.alias)
	}
	if k != nil {
		w.result <- acquired{conn: k}
		return w
	}
	m.waiters = append(m.waiters, w)
	s.openForWaiters(m)
	s.review(m)
	return w
}

func (s *session) abandon(w *waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.member(w.address)
	m.waiters = slices.DeleteFunc(m.waiters, func(other *waiter) bool { return other == w })
	if len(w.result) > 0 {
		if got := <-w.result; got.conn != nil {
			s.put(got.conn)
		}
	}
}

// idleNeeded returns how many idle connections a member should have. The standby is not among them,
// because it has its own schedule. The caller holds mu.
func (s *session) idleNeeded(m *member) int {
	switch {
	case s.needsSpares(m) && m.address != s.known.Leader:
		return sparesPerVoter
	case m.expectsCall():
		return 1
	}
	return 0
}

// openIdle opens the idle connections that a member lacks, unless a dial there has just failed. claimed
// is the number of idle connections that a reader is about to take. The caller holds mu.
func (s *session) openIdle(m *member, claimed int) {
	if !time.Now().After(m.budget.retryAt) {
		return
	}
	for range s.idleNeeded(m) + claimed - len(m.idle) - len(m.openings) {
		s.open(m)
	}
}

// takeIdle returns the idle connection that was used last, or nil.
func (m *member) takeIdle() *Conn {
	n := len(m.idle)
	if n == 0 {
		return nil
	}
	idle := m.idle[n-1]
	m.idle = slices.Delete(m.idle, n-1, n)
	idle.timer.Stop()
	return idle.Conn
}

// review ends the waits that have become pointless, and starts a search if the leader is overdue. The caller holds mu.
func (s *session) review(m *member) {
	leads := m.address == s.known.Leader
	m.failWaiters(func(p purpose) error {
		if p == forLeader && s.known.Leader != "" && !leads {
			return failure.WithAddress(m.address, errReplaced)
		}
		return nil
	})
	if s.isStalled(m) {
		s.startSearch()
	}
}

// failWaiters ends the waits for which the function returns an error.
func (m *member) failWaiters(reason func(purpose) error) {
	m.waiters = slices.DeleteFunc(m.waiters, func(w *waiter) bool {
		err := reason(w.purpose)
		if err != nil {
			w.result <- acquired{err: err}
		}
		return err != nil
	})
}

// tellLookups ends the waits for which the first response of a new connection suffices. If they took the connection, the session
// would open a second one for the next caller.
func (m *member) tellLookups(t Topology) {
	m.waiters = slices.DeleteFunc(m.waiters, func(w *waiter) bool {
		asksForTopology := w.purpose == forLookup || w.purpose == forProbe
		if asksForTopology {
			w.result <- acquired{told: t}
		}
		return asksForTopology
	})
}

func (m *member) awaitedFor(purposes ...purpose) bool {
	return slices.ContainsFunc(m.waiters, func(w *waiter) bool { return slices.Contains(purposes, w.purpose) })
}

// release gives a connection back. The caller must not use it afterwards.
func (s *session) release(k *Conn) {
	if k.broken {
		_ = k.Close()
	} else {
		k.monitored.assign(nil, false)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.broken {
		s.member(k.member).closeIdle() // the other connections to that member are probably broken too
	} else {
		s.put(k)
	}
}

// put passes a working connection to the oldest waiter for its member, or keeps it. It closes one to
// an unknown member or another cluster. It returns nil unless it has kept it. The caller holds mu.
func (s *session) put(k *Conn) *idleConn {
	if k.member == "" || s.isOtherCluster(k.Cluster) || s.life.Err() != nil {
		k.monitored.discard()
		return nil
	}

	m := s.member(k.member)
	if m.passToWaiter(k) {
		return nil
	}

	idle := &idleConn{Conn: k}
	idle.timer = time.AfterFunc(keepIdleFor, func() { s.expire(m, idle) })
	m.idle = append(m.idle, idle)
	return idle
}

// passToWaiter gives a connection to the oldest waiter, and reports whether there was one.
func (m *member) passToWaiter(k *Conn) bool {
	if len(m.waiters) == 0 {
		return false
	}
	m.waiters[0].result <- acquired{conn: k}
	m.waiters = slices.Delete(m.waiters, 0, 1)
	return true
}

func (s *session) expire(m *member, idle *idleConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isSpare := s.needsSpares(m) && len(m.idle) <= sparesPerVoter
	isStandby, isKept := idle == s.standby.idle, m.keepsForCall(idle)
	if slices.Contains(m.idle, idle) && (isSpare || isStandby || isKept) {
		// The others are for the moment of a failover, when a slow member is no reason for a new handshake.
		idle.ping.due = isKept && !isStandby
		s.watchIdle(m, idle.Conn)
		idle.timer.Reset(keepIdleFor)
		return
	}
	m.drop(idle.Conn, idle)
}

// watchIdle drops an idle connection as soon as its member closes it. The caller holds mu.
func (s *session) watchIdle(m *member, k *Conn) {
	k.monitored.readAhead(func(err error) {
		if err == nil {
			k.ping.unanswered.Store(false)
		}

		s.mu.Lock()
		defer s.mu.Unlock()
		if slices.ContainsFunc(m.idle, func(idle *idleConn) bool { return idle.Conn == k }) {
			m.drop(k, nil)
			s.standbyClosed(k, err == nil)
		}
	})
}

// drop closes a connection if it is idle. If since is not nil, it must not have been used after that.
func (m *member) drop(k *Conn, since *idleConn) {
	m.idle = slices.DeleteFunc(m.idle, func(idle *idleConn) bool {
		matches := idle.Conn == k && (since == nil || since == idle)
		if matches {
			idle.close()
		}
		return matches
	})
}

func (m *member) closeIdle() {
	for _, idle := range m.idle {
		idle.close()
	}
	m.idle = nil
}

func (idle *idleConn) close() {
	idle.timer.Stop()
	idle.monitored.discard()
}
