package session

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/progress"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// monitoredConn is a connection whose deadlines are idle timeouts: transferred bytes extend them. It does not look at the
// bytes. Its user calls requested and responded, so that it knows when a response is overdue.
type monitoredConn struct {
	net.Conn
	session *session
	dialed  string
	reading deadline
	writing deadline
	stall   stallWatch
	socket  lingerer // the TCP connection beneath it; nil: Client.Dial has returned another kind

	monitor atomic.Pointer[progress.Monitor] // that of the Log or Table which uses the connection; nil while the session does
	ahead   chan byteRead                    // the result of readAhead, or nil. Only the connection's current owner uses the field.

	mu          sync.Mutex // guards the fields below it: one goroutine writes, another reads
	needsLeader bool       // an overdue response makes the session ask who leads
	unread      int        // bytes sent since the last response, which the member may not have received yet
	received    int        // bytes received since the last request
	lastKey     int16      // API key of the last request
	outstanding int        // requests without a complete response
}

type lingerer interface{ SetLinger(seconds int) error }

func newMonitoredConn(c net.Conn, s *session, address string) *monitoredConn {
	return &monitoredConn{
		Conn: c, session: s, dialed: address,
		reading: deadline{set: c.SetReadDeadline}, writing: deadline{set: c.SetWriteDeadline},
		stall: stallWatch{session: s, address: address, abort: func() { _ = c.Close() }},
	}
}

// assign sets the monitor to which the next requests report, and whether they are meant for the leader. The requests of a reader at
// an observer are not: otherwise all readers of a busy observer would move to the leader. Their timeout detects a dead observer.
func (c *monitoredConn) assign(m *progress.Monitor, needsLeader bool) {
	c.monitor.Store(m)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.needsLeader = needsLeader
}

// writeAtOnce is the size of the chunks in which a request is written. Each chunk counts as progress.
const writeAtOnce = 64 << 10

// deadline is a read or write deadline that moves forward as transport.Extend says. A deadline
// that was set in the past never moves, because its purpose is to interrupt a call.
type deadline struct {
	mu      sync.Mutex
	set     func(time.Time) error
	at      time.Time
	silence time.Duration // the idle timeout; 0: the deadline is not extended
}

func (d *deadline) until(t time.Time, extra time.Duration) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.silence = 0
	if t.IsZero() {
		return d.set(t)
	}
	if left := time.Until(t); left > 0 {
		d.silence = left + extra
		t = t.Add(extra)
	}
	d.at = t
	return d.set(t)
}

func (d *deadline) extend(bytes int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.silence > 0 {
		d.at = transport.Extend(d.at, bytes, d.silence)
		_ = d.set(d.at)
	}
}

func (c *monitoredConn) SetWriteDeadline(t time.Time) error { return c.writing.until(t, 0) }

func (c *monitoredConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	unread := c.unread
	c.mu.Unlock()
	return c.reading.until(t, progress.TransferTime(unread))
}

func (c *monitoredConn) SetDeadline(t time.Time) error {
	return errors.Join(c.writing.until(t, 0), c.reading.until(t, 0))
}

// requested is called before a request is written.
func (c *monitoredConn) requested(key int16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastKey, c.received = key, 0
	c.outstanding++
	if c.outstanding == 1 {
		c.restartStallTimer()
	}
	c.setLinger(0)
}

// responded is called after a whole response was read.
func (c *monitoredConn) responded() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outstanding = max(c.outstanding-1, 0)
	c.restartStallTimer()
	c.setLinger(-1)
}

// setLinger sets SO_LINGER before and after a Produce. With 0, the kernel drops the request when the
// connection is closed or the process ends. By default it would retransmit it for minutes, and the
// write could replace a later one. The caller holds mu.
func (c *monitoredConn) setLinger(seconds int) {
	if c.lastKey == wire.Produce && c.socket != nil {
		_ = c.socket.SetLinger(seconds) // it fails only if the connection is closed
	}
}

// restartStallTimer stops the timer if no request is outstanding. The caller holds mu.
func (c *monitoredConn) restartStallTimer() {
	switch {
	case !c.needsLeader:
	case c.outstanding == 0:
		c.stall.expect(0, false)
	case c.lastKey == wire.Fetch:
		c.stall.expect(FetchWait+StallAfter, false)
	default:
		c.stall.expect(StallAfter, c.lastKey == wire.InitProducerID)
	}
}

func (c *monitoredConn) Write(request []byte) (written int, err error) {
	c.mu.Lock()
	c.unread += len(request)
	appending := c.lastKey == wire.Produce
	c.mu.Unlock()
	for written < len(request) && err == nil {
		var n int
		n, err = c.Conn.Write(request[written:min(written+writeAtOnce, len(request))])
		written += n
		c.writing.extend(n)
		if m := c.monitor.Load(); m != nil && appending && n > 0 {
			m.BytesSent(n)
		}
	}
	return written, err
}

func (c *monitoredConn) Read(p []byte) (n int, err error) {
	if c.ahead != nil && len(p) > 0 {
		got := <-c.ahead
		c.ahead = nil
		n, err = copy(p, got.data), got.err
	} else {
		n, err = c.Conn.Read(p)
	}
	if n > 0 {
		c.arrived(n)
	}
	return n, err
}

type byteRead struct {
	data []byte
	err  error
}

// readAhead reads one byte of an idle connection in the background, and leaves it to the next Read. It calls done before that Read
// can return.
func (c *monitoredConn) readAhead(done func(error)) {
	if c.ahead != nil {
		return
	}
	_ = c.reading.until(time.Time{}, 0) // if the connection is closed, the read fails
	result := make(chan byteRead, 1)
	c.ahead = result
	go func() {
		data := make([]byte, 1)
		n, err := c.Conn.Read(data)
		done(err)
		result <- byteRead{data: data[:n], err: err}
	}()
}

// emptyFetch is an upper bound on the size of a Fetch response without records.
const emptyFetch = 1 << 10

// arrived records that a part of a response was read. On a slow network, that is progress for a call that waits for records.
func (c *monitoredConn) arrived(n int) {
	c.reading.extend(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unread = 0
	c.received += n
	c.restartStallTimer()
	hasRecords := c.lastKey == wire.Fetch && c.received > emptyFetch
	if m := c.monitor.Load(); m != nil && hasRecords && m.AwaitsRecords() {
		m.BytesReceived(c.received)
	}
}

// Close records an append or read without a response as a failed attempt.
func (c *monitoredConn) Close() error {
	c.mu.Lock()
	unanswered := c.outstanding > 0 && (c.lastKey == wire.Produce || c.lastKey == wire.Fetch)
	if m := c.monitor.Load(); m != nil && unanswered {
		m.Attempted(false)
	}
	c.outstanding = 0
	c.restartStallTimer()
	c.needsLeader = false
	c.mu.Unlock()
	return c.Conn.Close()
}

// discard closes a connection that has no request. Unlike Close, it may be called with the session's mutex held.
func (c *monitoredConn) discard() { _ = c.Conn.Close() }
