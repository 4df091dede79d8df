package transport

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Unauthenticated limits the memory and the CPU time of a listener's connections that have not authenticated yet. A nil
// *Unauthenticated imposes no limits.
type Unauthenticated struct {
	// Max limits the number of unauthenticated connections. At the limit, a new one replaces a silent one, or waits.
	Max int
	// FailureRate is how many connections per second from one address may fail to authenticate. Beyond that, new
	// connections from the address are closed immediately; delaying them would delay all other clients too. Clients that
	// succeed, wait for their turn or hang up are not counted, so any number of them may share an address.
	FailureRate int
	// Refused is called for each connection that is closed because of these limits.
	Refused func(remote net.Addr, why string)

	duty dutyCycle

	mu       sync.Mutex
	closed   bool
	open     []*Pending // the one whose login has made no progress for the longest time comes first
	sources  map[netip.Addr]*source
	changed  chan struct{} // set while Enter waits for room; closed when there may be some
	failures map[netip.Addr]pacer
	swept    time.Time // when expired entries were last deleted from failures

	current *Pending   // has the turn
	queue   []*Pending // wait for a turn, in the order of their arrival
	started int        // counts the turns that did not continue a login
}

// source is an address that has unauthenticated connections.
type source struct {
	ip   netip.Addr
	open int
}

// Pending is a connection that has not authenticated yet. The methods of a nil *Pending do nothing.
type Pending struct {
	of        *Unauthenticated
	conn      net.Conn
	from      *source
	ended     chan struct{} // closed when the connection no longer counts
	onStandby func()        // if set, markStandby calls it
	turnBegan time.Time     // belongs to the goroutine that has the turn

	// These fields are guarded by the mutex of the Unauthenticated.
	turn    chan struct{} // set from the request for a turn until the end of that turn
	turns   int           // how many it has used
	standby bool          // its ClientHello has wire.StandbyProtocol
	excused bool          // it has ended without authenticating, and that was no failure
}

// Enter counts a new connection until Authenticated or End is called for it. If it closes the connection instead, it reports
// false. It blocks while the listener is overloaded, which leaves further connections in the kernel's backlog. Only the
// goroutine that accepts connections may call it.
func (s *Unauthenticated) Enter(conn net.Conn) (*Pending, bool) {
	if s == nil {
		return nil, true
	}
	ip := addressOf(conn.RemoteAddr())
	// A refusal is cheap and does not wait. Otherwise one address could fill the kernel's backlog of a throttled member.
	if why := s.refusal(ip); why != "" {
		s.refuse(conn, why)
		return nil, false
	}
	s.duty.step()
	p, evicted, wasStandby := s.enter(conn, ip)
	switch {
	case evicted == nil:
	case wasStandby:
		_ = evicted.conn.Close()
	default:
		s.refuse(evicted.conn, fmt.Sprintf("%d connections have not authenticated yet", s.Max))
	}
	if p == nil {
		_ = conn.Close()
	}
	return p, p != nil
}

// refusal returns why an address may not open another connection now, or "".
func (s *Unauthenticated) refusal(ip netip.Addr) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	trial := s.failures[ip] // a copy of the bucket, since the new connection has not failed yet
	if trial.take(time.Now()) > 0 {
		return fmt.Sprintf("%d connections per second from its address fail to authenticate", s.FailureRate)
	}
	holdsMost := s.sources[ip] != nil && s.sources[ip].open > s.Max/2
	if holdsMost && len(s.open) >= s.Max && !slices.ContainsFunc(s.open, (*Pending).isStandby) && s.evictionCandidate().isQueued() {
		return fmt.Sprintf("%d connections have not authenticated yet, and its address has most of them", s.Max)
	}
	return ""
}

func (s *Unauthenticated) refuse(conn net.Conn, why string) {
	if tcp, ok := conn.(interface{ SetLinger(seconds int) error }); ok {
		_ = tcp.SetLinger(0) // reset, to avoid a minute in TIME_WAIT
	}
	_ = conn.Close()
	s.Refused(conn.RemoteAddr(), why)
}

// enter waits for room and records a new connection. The caller must close the evicted one, if there is one. After Close,
// both connections are nil.
func (s *Unauthenticated) enter(conn net.Conn, ip netip.Addr) (entered, evicted *Pending, wasStandby bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.open) >= s.Max {
		if evicted = s.evictionCandidate(); evicted != nil {
			wasStandby = evicted.standby
			s.end(evicted, !evicted.isQueued() && !wasStandby)
			break
		}
		changed := make(chan struct{})
		s.changed = changed
		s.mu.Unlock()
		<-changed
		s.mu.Lock()
	}
	if s.closed {
		return nil, nil, false
	}
	if s.sources == nil {
		s.sources = map[netip.Addr]*source{}
	}
	if s.sources[ip] == nil {
		s.sources[ip] = &source{ip: ip}
	}
	entered = &Pending{of: s, conn: conn, from: s.sources[ip], ended: make(chan struct{})}
	entered.from.open++
	s.open = append(s.open, entered)
	return entered, evicted, wasStandby
}

// crowd is more unauthenticated connections than one ordinary client has at a time.
const crowd = 16

// evictionCandidate returns a standby, or else the connection that has made no progress for the longest time. If some address has
// a crowd of connections, it looks only at the busiest one. It returns nil if the candidate only waits for its turn, because evicting it
// would cause another dial. But an address that holds most places must not make all others wait.
func (s *Unauthenticated) evictionCandidate() *Pending {
	if i := slices.IndexFunc(s.open, (*Pending).isStandby); i >= 0 {
		return s.open[i]
	}
	candidate := s.open[0]
	busiest := slices.MaxFunc(s.open, func(a, b *Pending) int { return a.from.open - b.from.open }) // the first of them
	holdsMost := busiest.from.open > s.Max/2
	if holdsMost || busiest.from.open > crowd {
		candidate = busiest
	}
	if candidate.isQueued() && !holdsMost {
		return nil
	}
	return candidate
}

// Close ends all waits, because the listener is closing.
func (s *Unauthenticated) Close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for len(s.open) > 0 {
		s.end(s.open[0], false)
	}
}

// Authenticated records that a connection has authenticated or does not need to.
func (p *Pending) Authenticated() {
	if p == nil {
		return
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.of.remove(p)
}

// End records why a connection has ended. If it had not authenticated, and neither side has simply closed it, that counts as
// a failure of its address. Only the first call has an effect.
func (p *Pending) End(why error) {
	if p == nil {
		return
	}
	closed := slices.ContainsFunc(closeErrors, func(target error) bool { return errors.Is(why, target) })
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.of.end(p, !closed)
}

// closeErrors say that the client has hung up, or that the member has closed the connection for a reason of its own.
var closeErrors = []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE, errHungUp, net.ErrClosed, errClosing, errEvicted}

// isExcused reports whether the connection has ended without either authenticating or failing to.
func (p *Pending) isExcused() bool {
	if p == nil {
		return false
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	return p.excused
}

// end removes a connection that has not authenticated. Call with mu held.
func (s *Unauthenticated) end(p *Pending, failed bool) {
	if !s.remove(p) {
		return
	}
	p.excused = !failed
	if failed {
		s.fail(p.from.ip, time.Now())
	}
}

// remove stops counting a connection, and reports whether it still counted. Call with mu held.
func (s *Unauthenticated) remove(p *Pending) bool {
	if isClosed(p.ended) {
		return false
	}
	close(p.ended)
	s.open = without(s.open, p)
	p.from.open--
	if p.from.open == 0 {
		delete(s.sources, p.from.ip)
	}
	s.signalChange()
	return true
}

// signalChange makes a waiting Enter look for room again. Call with mu held.
func (s *Unauthenticated) signalChange() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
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
