package client

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// monitoredConn is a connection whose deadlines are idle timeouts: every transferred byte extends them. It does not look at the
// bytes. Its user calls requested and responded, so that it knows when a response is overdue.
type monitoredConn struct {
	net.Conn
	monitor *monitor
	address string
	reading deadline
	writing deadline
	stall   *stallWatch

	firstTimeout time.Duration // timeout for the first response; 0 once that has arrived. Only the reading goroutine uses it.

	mu          sync.Mutex // guards the fields below it: one goroutine writes, another reads
	unread      int        // bytes sent since the last response, which the member may not have received yet
	received    int        // bytes received since the last request
	lastKey     int16      // API key of the last request
	outstanding int        // requests without a complete response
}

func newMonitoredConn(c net.Conn, m *monitor, address string, timeout time.Duration) *monitoredConn {
	return &monitoredConn{
		Conn: c, monitor: m, address: address, firstTimeout: timeout,
		reading: deadline{set: c.SetReadDeadline}, writing: deadline{set: c.SetWriteDeadline},
		stall: m.failover.watch(address, func() { _ = c.Close() }),
	}
}

// writeAtOnce is the size of the chunks in which a request is written. Each chunk counts as progress.
const writeAtOnce = 64 << 10

// deadline is a read or write deadline that moves forward whenever bytes are transferred. A deadline
// that was set in the past never moves, because its purpose is to interrupt a call.
type deadline struct {
	mu      sync.Mutex
	set     func(time.Time) error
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
	return d.set(t)
}

func (d *deadline) extend() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.silence > 0 {
		_ = d.set(time.Now().Add(d.silence))
	}
}

func (c *monitoredConn) SetWriteDeadline(t time.Time) error { return c.writing.until(t, 0) }

func (c *monitoredConn) SetReadDeadline(t time.Time) error {
	if c.firstTimeout > 0 && time.Until(t) > c.firstTimeout {
		t = time.Now().Add(c.firstTimeout)
	}
	c.mu.Lock()
	unread := c.unread
	c.mu.Unlock()
	return c.reading.until(t, transferTime(unread))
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
}

// responded is called after a whole response was read.
func (c *monitoredConn) responded() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outstanding = max(c.outstanding-1, 0)
	c.restartStallTimer()
}

// restartStallTimer stops the timer if no request is outstanding. The caller holds mu.
func (c *monitoredConn) restartStallTimer() {
	if c.outstanding == 0 {
		c.stall.expect(0)
	} else {
		c.stall.expect(c.stallLimit(c.lastKey))
	}
}

// stallLimit is how long a request may be without a response before the other members are asked who leads.
func (c *monitoredConn) stallLimit(key int16) time.Duration {
	switch {
	case key != wire.Fetch:
		return stallAfter
	case c.address == c.monitor.failover.topology().leader:
		return fetchWait + stallAfter
	default:
		// No limit for a Fetch at a member other than the leader. Otherwise all readers of a busy observer
		// would move to the leader. The read deadline still detects a dead observer.
		return 0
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
		c.writing.extend()
		if appending && n > 0 {
			c.monitor.bytesMoved(n)
		}
	}
	return written, err
}

func (c *monitoredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.firstTimeout > 0 {
		if timedOut := errors.Is(err, os.ErrDeadlineExceeded); n > 0 || timedOut {
			c.monitor.recordResponse(c.address, !timedOut)
		}
		if n > 0 {
			c.firstTimeout = 0
		} else if errors.Is(err, io.EOF) {
			c.monitor.unreachable(c.address,
				fmt.Errorf("%s closed the connection before its first response: it may have stopped, or require TLS", c.address))
		}
	}
	if n > 0 {
		c.arrived(n)
	}
	return n, c.monitor.retriable(c.address, err)
}

// emptyFetch is an upper bound on the size of a Fetch response without records.
const emptyFetch = 1 << 10

// arrived records that a part of a response was read. On a slow network, that is progress for a call that waits for records.
func (c *monitoredConn) arrived(n int) {
	c.reading.extend()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unread = 0
	c.received += n
	c.restartStallTimer()
	hasRecords := c.lastKey == wire.Fetch && c.received > emptyFetch
	if hasRecords && c.monitor.reading.Load() > 0 {
		c.monitor.bytesMoved(0)
	}
}

// Close records an append or read without a response as a failed attempt.
func (c *monitoredConn) Close() error {
	c.mu.Lock()
	if c.outstanding > 0 && (c.lastKey == wire.Produce || c.lastKey == wire.Fetch) {
		c.monitor.attempted(false)
	}
	c.mu.Unlock()
	c.stall.close()
	return c.Conn.Close()
}
