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

// Unauthenticated limits a listener's connections that have not authenticated yet. Each can cost a TLS
// handshake and its memory. A nil *Unauthenticated imposes no limits.
type Unauthenticated struct {
	// Max limits the number of unauthenticated connections. At the limit, the address with the most such
	// connections loses its oldest one.
	Max int
	// FailureRate is how many connections per second from one address may end without authenticating.
	// Beyond that, new connections from the address are closed immediately; delaying them would delay all
	// other clients too. Successful clients are not counted, so any number of them may share an address.
	FailureRate int
	// Refused is called for each connection that is closed because of these limits.
	Refused func(remote net.Addr, why string)

	mu       sync.Mutex
	open     []pendingConn // the oldest first
	failures map[netip.Addr]pacer
	swept    time.Time // when expired entries were last deleted from failures
}

type pendingConn struct {
	conn    net.Conn
	from    netip.Addr
	proceed chan struct{} // set while the handshake is queued; closed to let it proceed
}

// Up to handshakesAtOnce connections per address may perform their TLS handshake concurrently. Each
// further one waits handshakeStep longer than the previous, up to handshakeWaitMax.
const (
	handshakesAtOnce = 16
	handshakeStep    = 5 * time.Millisecond
	handshakeWaitMax = 6 * time.Second // a listener's timeout for the first request must be longer
)

// Enter counts a new connection until Authenticated or Ended is called for it. If it closes the
// connection instead, it reports false.
func (s *Unauthenticated) Enter(conn net.Conn) bool {
	if s == nil {
		return true
	}
	loser, why := s.enter(pendingConn{conn: conn, from: addressOf(conn.RemoteAddr())}, time.Now())
	if loser != nil {
		if tcp, ok := loser.(interface{ SetLinger(seconds int) error }); ok {
			_ = tcp.SetLinger(0) // reset, to avoid a minute in TIME_WAIT
		}
		_ = loser.Close()
		s.Refused(loser.RemoteAddr(), why)
	}
	return loser != conn
}

// enter records a new connection. If that exceeds a limit, it returns the connection to close, which
// may be the new one, and the reason.
func (s *Unauthenticated) enter(newcomer pendingConn, now time.Time) (loser net.Conn, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Check whether the address has used up its FailureRate. The token is taken from a copy of the bucket,
	// since this connection has not failed yet.
	if trial := s.failures[newcomer.from]; trial.take(now) > 0 {
		return newcomer.conn, fmt.Sprintf("%d connections per second from its address fail to authenticate", s.FailureRate)
	}
	s.open = append(s.open, newcomer)
	if len(s.open) <= s.Max {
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
	return oldest.conn, fmt.Sprintf("%d connections have not authenticated yet, and its address has the most", s.Max)
}

// Paced wraps the function secure to delay the handshake of conn if its address has many
// unauthenticated connections. Hundreds of concurrent handshakes would starve appends of CPU. The
// delay ends early when another client of that address authenticates, or when the channel cancel is
// closed.
func (s *Unauthenticated) Paced(secure Secure, conn net.Conn, cancel <-chan struct{}) Secure {
	return func(hello bool) (*tls.Config, error) {
		if s != nil && hello {
			s.wait(conn, cancel)
			if !s.dequeueHandshake(conn) {
				return nil, net.ErrClosed // the connection was evicted, so skip the handshake even if its ClientHello is buffered
			}
		}
		return secure(hello)
	}
}

// wait blocks until conn may start its handshake. It extends the delay while other connections from
// the same address keep failing, so most connections of a flood are evicted before they cost a
// handshake.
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

// floodsFor returns how much longer the address of conn counts as flooding: the time until its recent
// authentication failures expire. It returns 0 if the address has used less than half of FailureRate.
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

// dequeueHandshake ends a connection's wait and reports whether it is still open.
func (s *Unauthenticated) dequeueHandshake(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakeOldest(on(conn))
	return slices.ContainsFunc(s.open, on(conn))
}

func on(conn net.Conn) func(pendingConn) bool {
	return func(each pendingConn) bool { return each.conn == conn }
}

// wakeOldest ends the wait of the oldest queued connection that matches.
func (s *Unauthenticated) wakeOldest(fits func(pendingConn) bool) {
	if i := slices.IndexFunc(s.open, func(each pendingConn) bool { return each.proceed != nil && fits(each) }); i >= 0 {
		close(s.open[i].proceed)
		s.open[i].proceed = nil
	}
}

// Authenticated records that a connection has authenticated or does not need to.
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

// Ended records that a connection was closed. If it had not authenticated, that counts as a failure of
// its address.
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
