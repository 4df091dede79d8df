package client

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// monitor is what the connections of one Log have in common: what members answered last, and when something got on last. The
// Kafka client tries again for as long as it may and keeps both to itself, so its connections are watched.
type monitor struct {
	mu          sync.Mutex
	responseErr error              // what a member answered last, if that was an error
	responseKey int16              // key of the request that it was the answer to
	dialErr     error              // why a member could not be reached at last
	silent      map[string]silence // addresses that were given up because nobody answered there

	served atomic.Bool // a member has answered Metadata, so the settings were right

	pending      int       // appends and reads that wait for a member
	lastProgress time.Time // when one of them got on last
	retrying     bool      // an attempt has failed: bytes on their way may be the same again, until one has succeeded
}

// lastError is why nothing gets on, as far as anybody said so; nil: nobody did. What a member says tells more than another's
// silence.
func (m *monitor) lastError() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.responseErr != nil {
		return m.responseErr
	}
	return m.dialErr
}

// addPending notes that n more (or less) appends and reads wait for a member.
func (m *monitor) addPending(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending == 0 {
		m.lastProgress = time.Now()
	}
	m.pending += n
}

// bytesMoved notes that part of a request or of an answer has gone over a connection. What was sent may still be on its way: a
// kernel or a proxy takes it at once, and passes it on as fast as the link goes.
func (m *monitor) bytesMoved(sent int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.retrying {
		m.lastProgress = later(m.lastProgress, time.Now()).Add(transferTime(sent))
	}
}

// minBytesPerSecond is how many bytes a second a link carries at least if nothing else shows that it gets on.
const minBytesPerSecond = 100 << 10

func transferTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / minBytesPerSecond
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// attempted notes how an attempt to append or to read has ended.
func (m *monitor) attempted(succeeded bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.retrying = !succeeded
	if now := time.Now(); succeeded || m.lastProgress.After(now) {
		m.lastProgress = now
	}
}

// idleTime is for how long something has been awaited without getting on.
func (m *monitor) idleTime() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending == 0 {
		return 0
	}
	return time.Since(m.lastProgress)
}

// A member that does not answer at once is left for another one after a second, and for a moment it is not asked again, which
// the Kafka client would do first. If all are slow, each gets twice as long the next time.
const (
	firstResponseTimeout    = time.Second
	maxFirstResponseTimeout = 16 * time.Second
	silentBackoff           = 250 * time.Millisecond
)

// silence is what is known of an address where nobody answered.
type silence struct {
	times int // since somebody did
	since time.Time
}

// responseTimeout is how long to wait for the first answer of an address; 0: others are to be asked first.
func (m *monitor) responseTimeout(address string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.silent[address]
	if s.times > 0 && time.Since(s.since) < silentBackoff {
		return 0
	}
	return min(firstResponseTimeout<<s.times, maxFirstResponseTimeout)
}

// recordResponse notes whether a member answered a new connection in time.
func (m *monitor) recordResponse(address string, inTime bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if inTime {
		delete(m.silent, address)
		return
	}
	if m.silent == nil {
		m.silent = map[string]silence{}
	}
	m.silent[address] = silence{min(m.silent[address].times+1, 4), time.Now()}
	m.dialErr = fmt.Errorf("%s: %w", address, errSilent)
}

// anySilent reports whether a member may have been given up too early.
func (m *monitor) anySilent() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.silent) > 0
}

// watch connects as dial does, and watches the connection.
func (m *monitor) watch(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		timeout := m.responseTimeout(address)
		if timeout == 0 {
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
		}
		within, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		c, err := dial(within, network, address)
		switch {
		case err == nil:
			return newMonitoredConn(c, m, address, timeout), nil
		case expired(ctx) && m.served.Load(): // the caller's time has ended just now, which says nothing of the member
		case within.Err() != nil && ctx.Err() == nil:
			m.recordResponse(address, false)
		default:
			m.mu.Lock()
			m.dialErr = withAddress(address, err)
			m.mu.Unlock()
		}
		return nil, m.retriable(address, err)
	}
}

// retriable makes the end of a connection an error after which the Kafka client tries again, if the settings have worked before.
// Before a first answer it would take io.EOF for a wrong setting, and fail all appends. But a member may just have ended.
func (m *monitor) retriable(address string, err error) error {
	if errors.Is(err, io.EOF) && m.served.Load() {
		return fmt.Errorf("%s closed the connection: %w", address, net.ErrClosed)
	}
	return err
}

// monitoredConn is a connection whose deadlines are limits of silence: each byte that goes over it extends them. It follows the
// answers to what an append takes, and who leads.
type monitoredConn struct {
	net.Conn
	monitor *monitor
	address string
	reading deadline
	writing deadline

	mu       sync.Mutex // of these two: one goroutine writes, another reads
	inFlight map[int32]wire.Header
	unread   int // bytes of requests since the last answer: the member may not have them yet

	// What the reader knows.
	firstTimeout time.Duration // for the first answer; 0: it has come
	response     []byte        // what has come of the answer that is being read
	skip         int           // bytes of one that need not be looked at
	records      bool          // it is one that brings records
}

func newMonitoredConn(c net.Conn, m *monitor, address string, timeout time.Duration) *monitoredConn {
	return &monitoredConn{
		Conn: c, monitor: m, address: address, firstTimeout: timeout, inFlight: map[int32]wire.Header{},
		reading: deadline{set: c.SetReadDeadline}, writing: deadline{set: c.SetWriteDeadline},
	}
}

// writeAtOnce is how much is written before that counts as getting on.
const writeAtOnce = 64 << 10

// deadline is one of a connection's two. What moves extends it, unless it has been set to cut a call short.
type deadline struct {
	mu      sync.Mutex
	set     func(time.Time) error
	silence time.Duration // 0: nothing is extended
}

func (d *deadline) until(t time.Time, extra time.Duration) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.silence = 0; t.IsZero() {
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

// Write is called with one request, as the Kafka client does.
func (c *monitoredConn) Write(request []byte) (written int, err error) {
	h, _, err := wire.ReadHeader(request[min(4, len(request)):])
	if err != nil {
		return c.Conn.Write(request)
	}
	c.mu.Lock()
	c.unread += len(request)
	switch h.Key {
	case wire.Produce, wire.Fetch, wire.Metadata, wire.InitProducerID:
		c.inFlight[h.Correlation] = h
	}
	c.mu.Unlock()
	for written < len(request) && err == nil {
		var n int
		n, err = c.Conn.Write(request[written:min(written+writeAtOnce, len(request))])
		written += n
		c.writing.extend()
		if h.Key == wire.Produce && n > 0 {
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
			c.monitor.mu.Lock()
			c.monitor.dialErr = fmt.Errorf("%s closed the connection before its first response: it may have stopped, or require TLS", c.address)
			c.monitor.mu.Unlock()
		}
	}
	if n > 0 {
		c.reading.extend()
	}
	for data := p[:n]; len(data) > 0; {
		if k := min(c.skip, len(data)); k > 0 {
			data, c.skip = data[k:], c.skip-k
			if c.records {
				c.monitor.bytesMoved(0)
			}
			if c.records && c.skip == 0 {
				c.monitor.attempted(true)
			}
			continue
		}
		data = c.scan(data)
	}
	return n, c.monitor.retriable(c.address, err)
}

// Close notes which attempts have ended without an answer.
func (c *monitoredConn) Close() error {
	c.mu.Lock()
	for _, h := range c.inFlight {
		if h.Key == wire.Produce || h.Key == wire.Fetch {
			c.monitor.attempted(false)
			break
		}
	}
	c.mu.Unlock()
	return c.Conn.Close()
}

// emptyFetch is more than an answer to a Fetch takes that brings no records.
const emptyFetch = 1 << 10

// scan reads on in an answer, and returns what came after it.
func (c *monitoredConn) scan(data []byte) []byte {
	const head = 8 // length, correlation
	more := func(size int) bool {
		k := min(size-len(c.response), len(data))
		c.response, data = append(c.response, data[:k]...), data[k:]
		return len(c.response) == size
	}
	if len(c.response) < head && !more(head) {
		return data
	}
	size := max(4+int(binary.BigEndian.Uint32(c.response)), head) // whoever says less does not speak Kafka's protocol
	correlation := int32(binary.BigEndian.Uint32(c.response[4:]))
	c.mu.Lock()
	h, wanted := c.inFlight[correlation]
	c.unread = 0
	c.mu.Unlock()
	if !wanted || h.Key == wire.Fetch {
		c.mu.Lock()
		delete(c.inFlight, correlation)
		c.mu.Unlock()
		c.response, c.skip, c.records = c.response[:0], size-head, wanted && size > emptyFetch
		return data
	}
	if more(size) {
		c.mu.Lock()
		delete(c.inFlight, correlation)
		c.mu.Unlock()
		c.recordResult(h, c.response[4:])
		c.response = nil
	}
	return data
}

// recordResult keeps what an answer says of the one partition that there is.
func (c *monitoredConn) recordResult(h wire.Header, frame []byte) {
	resp := kmsg.ResponseForKey(h.Key)
	resp.SetVersion(h.Version)
	body := frame[4:]
	if resp.IsFlexible() {
		body = body[min(1, len(body)):] // no tags
	}
	if resp.ReadFrom(body) != nil {
		return // the Kafka client complains
	}
	var code int16
	var message *string
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				code, message = p.ErrorCode, p.ErrorMessage
			}
		}
		c.monitor.attempted(code == 0)
	case *kmsg.InitProducerIDResponse:
		if code = r.ErrorCode; raft.ErrorCode(code) == raft.ClusterAuthorization { // the Kafka client may keep this to itself, and wait
			message = new(wantRole + appendingRoles)
		}
	case *kmsg.MetadataResponse:
		c.monitor.served.Store(true)
		for _, t := range r.Topics {
			code = t.ErrorCode
			for _, p := range t.Partitions {
				code = p.ErrorCode
			}
		}
	}
	if c := raft.ErrorCode(code); message == nil && (c == wire.LeaderNotAvailable || c == wire.CoordinatorNotAvailable) {
		message = new("it cannot reach a leader")
	}
	c.monitor.mu.Lock()
	defer c.monitor.mu.Unlock()
	switch err := check(code, message); {
	case err != nil:
		c.monitor.responseErr, c.monitor.responseKey = fmt.Errorf("%s answers %w", c.address, err), h.Key
	case h.Key == wire.Produce || h.Key == c.monitor.responseKey: // that somebody leads does not mean that he takes anything
		c.monitor.responseErr = nil
	}
}
