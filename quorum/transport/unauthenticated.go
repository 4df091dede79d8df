package transport

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Unauthenticated bounds the connections of one listener whose callers have not shown yet who they are. Each may cost a handshake, and
// the memory for it. A nil *Strangers bounds nothing.
type Unauthenticated struct {
	// Max may be open at once. One more closes the oldest of the address that has the most.
	Max int
	// FailureRate is how many connections of one address may end in a second before their caller is known. Beyond that its new
	// ones are closed unread. To let them wait would make everybody wait behind them. Callers that get in never count, so any
	// number of those may share an address.
	FailureRate int
	// Refused is told of each connection that is closed here.
	Refused func(remote net.Addr, why string)

	mu       sync.Mutex
	open     []pendingConn // the oldest first
	failures map[netip.Addr]pacer
	swept    time.Time // when addresses without recent failures were last forgotten
}

type pendingConn struct {
	conn    net.Conn
	from    netip.Addr
	proceed chan struct{} // while its handshake waits: closed to end that
}

// Of the strangers of one address, so many shake hands at once. Each further one waits a step longer.
const (
	handshakesAtOnce = 16
	handshakeStep    = 5 * time.Millisecond
	handshakeWaitMax = 6 * time.Second // a listener must wait longer than this for a first request
)

// Enter counts a new connection, until Known or Ended is called for it. Or it closes the connection, and reports false.
func (s *Unauthenticated) Enter(conn net.Conn) bool {
	if s == nil {
		return true
	}
	loser, why := s.enter(pendingConn{conn: conn, from: addressOf(conn.RemoteAddr())}, time.Now())
	if loser != nil {
		if tcp, ok := loser.(interface{ SetLinger(seconds int) error }); ok {
			_ = tcp.SetLinger(0) // after an orderly close the kernel would remember it for a minute
		}
		_ = loser.Close()
		s.Refused(loser.RemoteAddr(), why)
	}
	return loser != conn
}

// enter returns the connection that has to be closed, if one has.
func (s *Unauthenticated) enter(newcomer pendingConn, now time.Time) (loser net.Conn, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if trial := s.failures[newcomer.from]; trial.take(now) > 0 { // a copy: it has not failed yet
		return newcomer.conn, fmt.Sprintf("%d connections a second from its address end without a certificate or a login", s.FailureRate)
	}
	if s.open = append(s.open, newcomer); len(s.open) <= s.Max {
		return nil, ""
	}
	count, most := map[netip.Addr]int{}, 0
	for _, each := range s.open {
		count[each.from]++
		most = max(most, count[each.from])
	}
	oldest := s.open[slices.IndexFunc(s.open, func(each pendingConn) bool { return count[each.from] == most })]
	s.remove(oldest.conn)
	s.fail(oldest.from, now)
	return oldest.conn, fmt.Sprintf("%d connections have shown no certificate and no login yet, and its address has the most", s.Max)
}

// Paced returns secure with a wait before the handshake of conn, if its address has many strangers already. Hundreds of handshakes
// at once would take the processors from the appends. Each caller that gets in ends the wait of the next one, and so does cancel.
func (s *Unauthenticated) Paced(secure Secure, conn net.Conn, cancel <-chan struct{}) Secure {
	return func(hello bool) (*tls.Config, error) {
		if s != nil && hello {
			s.wait(conn, cancel)
			if !s.dequeueHandshake(conn) {
				return nil, net.ErrClosed // its first message may be in memory, and is not worth an answer
			}
		}
		return secure(hello)
	}
}

// wait goes on for as long as the address floods. So most of a flood loses its place before it has cost a handshake.
func (s *Unauthenticated) wait(conn net.Conn, cancel <-chan struct{}) {
	wait, turn := s.enqueueHandshake(conn)
	for latest := time.Now().Add(handshakeWaitMax); wait > 0; wait = min(s.floodsFor(conn), time.Until(latest)) {
		select {
		case <-time.After(wait):
		case <-turn:
			return
		case <-cancel:
			return
		}
	}
}

// floodsFor is the time until the failures of a connection's address are forgotten, if it has used up half of what it may.
func (s *Unauthenticated) floodsFor(conn net.Conn) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if left := time.Until(s.failures[addressOf(conn.RemoteAddr())].full); left > time.Second/2 {
		return left
	}
	return 0
}

func (s *Unauthenticated) enqueueHandshake(conn net.Conn) (wait time.Duration, turn <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	from, place := addressOf(conn.RemoteAddr()), 0
	for i, each := range s.open {
		if each.from == from {
			place++
		}
		if each.conn == conn && place > handshakesAtOnce {
			s.open[i].proceed = make(chan struct{})
			return min(time.Duration(place-handshakesAtOnce)*handshakeStep, handshakeWaitMax), s.open[i].proceed
		}
	}
	return 0, nil
}

// dequeueHandshake reports whether the connection is still open.
func (s *Unauthenticated) dequeueHandshake(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakeOldest(on(conn))
	return slices.ContainsFunc(s.open, on(conn))
}

func on(conn net.Conn) func(pendingConn) bool {
	return func(each pendingConn) bool { return each.conn == conn }
}

// wakeOldest ends the wait of the oldest stranger that fits.
func (s *Unauthenticated) wakeOldest(fits func(pendingConn) bool) {
	if i := slices.IndexFunc(s.open, func(each pendingConn) bool { return each.proceed != nil && fits(each) }); i >= 0 {
		close(s.open[i].proceed)
		s.open[i].proceed = nil
	}
}

// Authenticated says that the caller of a connection has shown who it is, or need not.
func (s *Unauthenticated) Authenticated(conn net.Conn) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(conn)
	from := addressOf(conn.RemoteAddr())
	s.wakeOldest(func(each pendingConn) bool { return each.from == from })
}

// Ended says that a connection is over. Unless its caller was known, that counts against its address.
func (s *Unauthenticated) Ended(conn net.Conn) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.remove(conn) {
		s.fail(addressOf(conn.RemoteAddr()), time.Now())
	}
}

func (s *Unauthenticated) remove(conn net.Conn) (found bool) {
	before := len(s.open)
	s.wakeOldest(on(conn))
	s.open = slices.DeleteFunc(s.open, on(conn))
	return len(s.open) < before
}

func (s *Unauthenticated) fail(from netip.Addr, now time.Time) {
	if s.failures == nil {
		s.failures = map[netip.Addr]pacer{}
	}
	if now.Sub(s.swept) > time.Second {
		s.swept = now
		maps.DeleteFunc(s.failures, func(_ netip.Addr, p pacer) bool { return p.full.Before(now) })
	}
	p := pacer{perSecond: s.FailureRate, full: s.failures[from].full}
	p.take(now)
	s.failures[from] = p
}
