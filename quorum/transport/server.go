package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Limits bounds what strangers can make a Server hold. Zero values mean no bound (or, for times, no deadline).
type Limits struct {
	FrameBytes  int           // largest frame; a connection that announces more is closed
	KeptBytes   int           // largest frame that is kept whole; of a larger Produce only the beginning is. 0: FrameBytes
	QueuedBytes int64         // of frames not answered yet, over all connections: beyond it nothing more is read; as much for answers
	InFlight    int           // requests of one connection that are not answered yet; at least 1
	Connections int           // one more costs a connection that is idle, or whose request is half sent
	PerIP       int           // of one address: one more costs the one of them that has been idle for longest
	AcceptRate  int           // new connections a second; more wait in the backlog
	FirstByte   time.Duration // from accepting to the first byte
	Frame       time.Duration // for each step of a frame
	Write       time.Duration // for each step of an answer
	Idle        time.Duration // between two requests
}

// step is what has to move within a time limit: a slow link may take as long as it needs, a silent one may not.
const step = 256 << 10

// DefaultLimits returns the bounds of a listener of which nothing else is known.
func DefaultLimits() Limits {
	return Limits{
		FrameBytes:  8<<20 + 64<<10,
		QueuedBytes: 64 << 20,
		InFlight:    5,
		Connections: 1000,
		PerIP:       64,
		AcceptRate:  200,
		FirstByte:   10 * time.Second,
		Frame:       30 * time.Second,
		Write:       30 * time.Second,
		Idle:        10 * time.Minute,
	}
}

// Uncounted is how much of a frame is read before room for it is asked for (Limits.QueuedBytes). A stranger who announces a
// large frame and sends little of it must not take room from others.
const Uncounted = 16 << 10

// Server serves one listener. Set the fields before Serve.
type Server struct {
	Limits Limits
	// Handle gets each frame. It is called by the connection's reading goroutine, in order; while it blocks, nothing
	// more is read from that connection. An error closes the connection and is handed to Closed.
	Handle func(in *Inbound) error
	// Closed is told once for each connection that it has ended, and why: io.EOF if the peer closed it. May be nil.
	Closed func(c *Conn, why error)
	// Refused is told of connections that a bound turned away, new ones and idle ones. May be nil.
	Refused func(remote net.Addr, why string)
	// Secure lets callers speak TLS. nil: all is plain.
	Secure Secure
	// Unauthenticated bounds connections until Secure lets them go on in plain, or Handle sets Conn.Known. May be nil.
	Unauthenticated *Unauthenticated

	once   sync.Once
	closed chan struct{}
	budget budget
	unread unread
	wg     sync.WaitGroup

	mu        sync.Mutex
	listeners []net.Listener
	conns     map[*Conn]struct{}
	perIP     map[netip.Addr]int
	nextID    uint64
	draining  bool
}

// Conn is one accepted connection.
type Conn struct {
	ID     uint64 // unique in the Server, from 1
	Remote net.Addr
	// From is who is at the other end, once that has said so. It is for the handlers: the Server does not look at it.
	From atomic.Pointer[raft.Peer]
	// TLS is what the handshake came to; nil: the connection is plain. It is set before the first frame is handed over.
	TLS *tls.ConnectionState
	// Session is what Handle keeps of the connection, for itself alone.
	Session any
	// Authenticated is set by Handle once it knows who is at the other end of a connection by TLS. Until then no frame may be larger than
	// Uncounted: a stranger takes no room from others.
	Authenticated bool

	of     *Server
	net    net.Conn
	socket nonblockingConn // on net
	out    io.Writer       // the outlet, or TLS on it
	ip     netip.Addr
	queue  queue
	closed chan struct{}
	once   sync.Once
	why    error // why it ended; set before closed is closed

	open    atomic.Int32 // requests between their first byte and the end of their answer
	quiet   atomic.Int64 // since when there was none, in Unix nanoseconds
	awaited atomic.Int64 // since when more of a half-sent request is awaited, in Unix nanoseconds; 0: nothing is
}

var (
	errClosing = errors.New("the listener is closing")
	errUnread  = errors.New("its client has read no answer for longest, and the answers of all take too much memory")
)

func (s *Server) start() {
	s.once.Do(func() {
		s.closed = make(chan struct{})
		s.conns = map[*Conn]struct{}{}
		s.perIP = map[netip.Addr]int{}
		s.budget.init(s.Limits.QueuedBytes)
		s.unread = unread{most: s.Limits.QueuedBytes, by: map[*Conn]*backlog{}}
	})
}

// Serve accepts connections until Close or Drain, which make it return nil.
func (s *Server) Serve(ln net.Listener) error {
	s.start()
	s.mu.Lock()
	if s.draining {
		s.mu.Unlock()
		return ln.Close()
	}
	s.listeners = append(s.listeners, ln)
	s.wg.Add(1)
	s.mu.Unlock()
	defer s.wg.Done()

	pace := pacer{perSecond: s.Limits.AcceptRate}
	for {
		conn, err := ln.Accept()
		switch {
		case err == nil:
			if !s.Unauthenticated.Enter(conn) {
				continue // without a turn: others wait behind it
			}
			s.admit(conn)
			if wait := pace.take(time.Now()); wait > 0 && !s.sleep(wait) {
				return nil
			}
		case errors.Is(err, net.ErrClosed):
			return nil
		case s.isDraining():
			return nil
		default:
			// Nothing of this ends the listener: the peer gave up while it waited, or something has run out that others give
			// back. An idle connection gives back its own.
			if exhausted(err) {
				s.EvictIdleConn(err)
			}
			if !s.sleep(50 * time.Millisecond) {
				return nil
			}
		}
	}
}

func (s *Server) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.closed:
		return false
	}
}

func (s *Server) isDraining() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.draining
}

// add serves a connection. Call with mu held.
func (s *Server) add(conn net.Conn, ip netip.Addr) {
	s.nextID++
	c := &Conn{
		ID: s.nextID, Remote: conn.RemoteAddr(), of: s, net: conn, socket: nonblockingConn{Conn: conn}, ip: ip,
		queue:  queue{slots: make(chan struct{}, max(s.Limits.InFlight, 1)), wake: make(chan struct{}, 1)},
		closed: make(chan struct{}),
	}
	c.quiet.Store(time.Now().UnixNano())
	s.conns[c] = struct{}{}
	s.perIP[ip]++
	s.wg.Go(func() {
		tune(conn)
		s.serve(c)
	})
}

// forget lets a connection count no more. Call with mu held.
func (s *Server) forget(c *Conn) {
	if _, counts := s.conns[c]; !counts {
		return
	}
	delete(s.conns, c)
	if s.perIP[c.ip]--; s.perIP[c.ip] == 0 {
		delete(s.perIP, c.ip)
	}
}

func addressOf(a net.Addr) netip.Addr {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// serve reads on a goroutine of its own and writes on this one.
func (s *Server) serve(c *Conn) {
	var reading sync.WaitGroup
	reading.Go(func() {
		defer c.queue.end()
		if err := s.read(c); !errors.Is(err, errClosing) {
			c.close(err) // else what is in the queue is still answered
		}
	})
	s.write(c)
	c.close(errClosing)
	reading.Wait()
	c.discardRequests()
	s.Unauthenticated.Ended(c.net)

	s.mu.Lock()
	s.forget(c)
	s.mu.Unlock()
	if s.Closed != nil {
		s.Closed(c, c.why)
	}
}

func (c *Conn) close(why error) {
	c.once.Do(func() {
		c.why = why
		close(c.closed)
		_ = c.net.Close()
	})
}

// read takes frames off the connection until it ends. It returns errClosing if Drain made it stop.
func (s *Server) read(c *Conn) error {
	in := bufio.NewReaderSize(c.net, 4<<10)
	wait := s.Limits.FirstByte
	c.out = &c.socket
	if s.Secure != nil {
		if !s.setReadDeadline(c, wait) {
			return errClosing
		}
		secured, err := s.Unauthenticated.Paced(s.Secure, c.net, c.closed).Accept(&c.socket, in)
		switch {
		case err != nil && s.isDraining():
			return errClosing
		case err != nil:
			return err
		case secured != nil:
			state := secured.ConnectionState()
			c.out, c.TLS = secured, &state
			in = bufio.NewReaderSize(secured, 4<<10)
		}
	}
	c.socket.setNonblocking()
	for stranger := true; ; {
		if stranger && (c.TLS == nil || c.Authenticated) {
			stranger = false
			s.Unauthenticated.Authenticated(c.net)
		}
		if !s.setReadDeadline(c, wait) {
			return errClosing
		}
		if _, err := in.Peek(1); err != nil {
			if s.isDraining() {
				return errClosing
			}
			return err
		}
		c.open.Add(1)
		frame, size, err := s.readFrame(c, in)
		if err != nil {
			return err
		}
		request := &Inbound{Conn: c, Frame: frame, Size: size}
		if !c.enqueue(request) {
			s.budget.release(len(frame))
			return c.why
		}
		if err := s.Handle(request); err != nil {
			return err
		}
		wait = s.Limits.Idle
	}
}

// setReadDeadline reports false if the server drains: its own deadline, in the past, must stay.
func (s *Server) setReadDeadline(c *Conn, wait time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		return false
	}
	_ = c.net.SetReadDeadline(deadline(wait))
	return true
}

func deadline(d time.Duration) time.Time {
	if d <= 0 {
		return time.Time{}
	}
	return time.Now().Add(d)
}

// readFrame returns the next frame, or its beginning, and its size. What is returned counts against QueuedBytes.
func (s *Server) readFrame(c *Conn, in *bufio.Reader) (frame []byte, size int, err error) {
	defer c.awaited.Store(0)
	s.await(c)
	most := s.Limits.FrameBytes
	if c.TLS != nil && !c.Authenticated {
		most = Uncounted
	}
	size, err = frameSize(in, most)
	if err != nil {
		return nil, 0, err
	}
	first := newFrame(min(size, Uncounted))
	if _, err := io.ReadFull(in, first); err != nil {
		return nil, 0, noEOF(err)
	}
	kept := size
	if s.Limits.KeptBytes > 0 && size > s.Limits.KeptBytes {
		if h, _, err := wire.ReadHeader(first); err != nil || h.Key != wire.Produce {
			return nil, 0, fmt.Errorf("%v of %d bytes was announced: want at most %d", h, size, s.Limits.KeptBytes)
		}
		kept = len(first)
	}
	c.awaited.Store(0) // waiting for room is not the peer's fault
	if !s.budget.acquire(kept, c.closed) {
		return nil, 0, c.why
	}
	frame = first
	if kept > len(first) {
		frame = newFrame(kept)
		copy(frame, first)
		recycle(first)
	}
	for at := len(first); at < size; {
		s.await(c)
		next := min(size, at+step)
		if kept == size {
			_, err = io.ReadFull(in, frame[at:next])
		} else {
			_, err = in.Discard(next - at)
		}
		if err != nil {
			s.budget.release(kept)
			return nil, 0, noEOF(err)
		}
		at = next
	}
	return frame, size, nil
}

// await gives the peer time for the next part of a frame.
func (s *Server) await(c *Conn) {
	c.awaited.Store(time.Now().UnixNano())
	_ = c.net.SetReadDeadline(deadline(s.Limits.Frame))
}

// frameSize reads a length prefix.
func frameSize(in io.Reader, most int) (int, error) {
	var prefix [4]byte
	if _, err := io.ReadFull(in, prefix[:]); err != nil {
		return 0, noEOF(err)
	}
	size := int32(binary.BigEndian.Uint32(prefix[:]))
	if size <= 0 || most > 0 && int(size) > most {
		return 0, fmt.Errorf("a frame of %d bytes was announced: want 1 to %d", size, most)
	}
	return int(size), nil
}

// noEOF keeps io.EOF for connections that end between frames.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Drain stops accepting and reading, and waits until all requests that were read are answered and their answers
// written, or ctx ends. Close must follow.
func (s *Server) Drain(ctx context.Context) {
	s.start()
	s.mu.Lock()
	s.draining = true
	for _, ln := range s.listeners {
		_ = ln.Close()
	}
	for c := range s.conns {
		_ = c.net.SetReadDeadline(time.Unix(1, 0))
	}
	s.mu.Unlock()
	done := make(chan struct{})
	go func() { s.wg.Wait(); close(done) }() // ends with Close at the latest
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// Close closes the listeners and all connections, and waits for their goroutines. Answers that are not written yet are
// lost: see Drain.
func (s *Server) Close() {
	s.start()
	s.mu.Lock()
	s.draining = true
	select {
	case <-s.closed:
	default:
		close(s.closed)
	}
	for _, ln := range s.listeners {
		_ = ln.Close()
	}
	for c := range s.conns {
		c.close(errClosing)
	}
	s.mu.Unlock()
	s.wg.Wait()
}

// Connections is how many are open.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}
