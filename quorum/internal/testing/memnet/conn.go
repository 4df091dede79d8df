package memnet

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// conn is one end of a connection.
type conn struct {
	network       *Network
	in, out       *stream
	local, remote netip.AddrPort
	host, peer    *host
	wrote         atomic.Bool
	once          sync.Once
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.in.read(b)
	return n, c.wrap("read", err)
}

func (c *conn) Write(b []byte) (int, error) {
	weight := max(c.peer.weight.Load(), 1)
	if first := !c.wrote.Swap(true); first && len(b) > 0 && b[0] == handshakeRecord {
		c.peer.countPeerHandshake()
		c.host.handshake(weight)
	}
	n, err := c.out.write(b, c.host.message(weight))
	return n, c.wrap("write", err)
}

// wrap gives an error the form that package net gives it.
func (c *conn) wrap(op string, err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *conn) Close() error {
	c.once.Do(func() {
		_ = c.SetDeadline(time.Time{}) // stops the timers
		c.out.update(func() {
			c.out.writerClosed = true
			c.out.queue(nil, 0)
		})
		c.in.update(func() { c.in.readerClosed, c.in.packets, c.in.unsent, c.in.unsentBytes = true, nil, nil, 0 })
		c.network.mu.Lock()
		defer c.network.mu.Unlock()
		delete(c.network.streams, c.in)
	})
	return nil
}

// PeerClosed reports whether the end of the stream or a reset has arrived, as POLLRDHUP does.
func (c *conn) PeerClosed() bool {
	s := c.in
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reset {
		return true
	}
	return s.writerClosed && len(s.unsent) == 0 && !s.held && len(s.packets) > 0 && !time.Now().Before(s.packets[len(s.packets)-1].arrives)
}

// SetWriteBuffer limits the bytes that wait for the host's link before Write blocks, like SO_SNDBUF or TCP_NOTSENT_LOWAT.
// It has no effect on a host without a rate.
func (c *conn) SetWriteBuffer(bytes int) error {
	c.out.update(func() { c.out.sendBuffer = max(bytes, segmentBytes) })
	return nil
}

// Unsent returns the bytes that wait for the host's link, as the ioctl SIOCOUTQNSD does.
func (c *conn) Unsent() int {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	return c.out.unsentBytes
}

// AwaitSent blocks until at most that many bytes wait for the host's link, or Write would fail.
func (c *conn) AwaitSent(unsent int) error {
	s := c.out
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.unsentBytes > unsent {
		if err := s.writeError(); err != nil {
			return c.wrap("write", err)
		}
		s.changed.Wait()
	}
	return nil
}

// Delivered returns the acknowledged bytes, as TCP_INFO does. What a host without a rate writes is acknowledged at once.
func (c *conn) Delivered() int64 {
	s := c.out
	s.mu.Lock()
	defer s.mu.Unlock()
	s.congestion.receiveAcks()
	return s.sent - int64(s.congestion.inFlight)
}

// Unacknowledged returns the written bytes that are not acknowledged yet, as the ioctl SIOCOUTQ does.
func (c *conn) Unacknowledged() int {
	s := c.out
	s.mu.Lock()
	defer s.mu.Unlock()
	s.congestion.receiveAcks()
	return s.unsentBytes + s.congestion.inFlight
}

// Path returns the round trip without queues, and the size of a segment.
func (c *conn) Path() (roundTrip time.Duration, segment int) {
	return 2 * c.out.path.latency(), segmentBytes
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	c.in.readDeadline.set(t, c.in.changed)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.writeDeadline.set(t, c.out.changed)
	return nil
}

// deadline is a read, write or accept deadline. When it passes, it wakes the goroutines that wait on a
// sync.Cond. The mutex of that Cond guards the deadline.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

func (d *deadline) set(t time.Time, c *sync.Cond) {
	if d.timer != nil {
		d.timer.Stop()
	}
	*d = (deadline{at: t})
	if !t.IsZero() {
		d.timer = wakeAfter(time.Until(t), c)
	}
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

// wakeAfter wakes the waiters of c after a delay. The caller holds c.L. It returns nil if there is no delay.
func wakeAfter(d time.Duration, c *sync.Cond) *time.Timer {
	// In a synctest bubble, Go 1.26 runs a timer that is already due on the calling thread, with a race
	// detector context that the whole bubble shares. Two such timers at once can crash the process.
	if d <= 0 {
		c.Broadcast()
		return nil
	}
	return time.AfterFunc(d, func() {
		// Take the lock, or a goroutine that has checked the time but not yet called Wait would miss the
		// broadcast.
		c.L.Lock()
		defer c.L.Unlock()
		c.Broadcast()
	})
}
