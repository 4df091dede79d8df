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
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// monitor observes the connections of one Log or Table, and records the last error and the time of the
// last progress. It is needed because the Kafka client franz-go retries internally and exposes
// neither.
type monitor struct {
	mu          sync.Mutex
	responseErr error              // the last error that a member returned
	responseKey int16              // API key of the request that got responseErr
	dialErr     error              // the last failure to reach a member
	silent      map[string]silence // addresses that timed out

	served atomic.Bool // a member has responded to Metadata, so the connection settings are correct

	pending      int       // appends and reads that wait for a member
	lastProgress time.Time // when a pending append or read last made progress
	// retrying is set from a failed attempt until the next successful one. Transferred bytes do not count
	// as progress meanwhile, because they may be retransmissions.
	retrying bool

	failover failover
}

// lastError returns the likely reason for a lack of progress, or nil. An error response is more informative than a failed
// connection.
func (m *monitor) lastError() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.responseErr != nil {
		return m.responseErr
	}
	return m.dialErr
}

// addPending adds n, which may be negative, to the number of pending appends and reads.
func (m *monitor) addPending(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending == 0 {
		m.lastProgress = time.Now()
	}
	m.pending += n
}

// bytesMoved records as progress that part of a request or response was transferred. sent is the
// number of bytes written, or 0 for a read. A kernel or proxy accepts written bytes at once but needs
// time to forward them, so lastProgress also moves ahead by their estimated transfer time.
func (m *monitor) bytesMoved(sent int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.retrying {
		m.lastProgress = later(m.lastProgress, time.Now()).Add(transferTime(sent))
	}
}

// minBytesPerSecond is the slowest network that transferTime allows for.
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

// attempted records the outcome of an attempt to append or read.
func (m *monitor) attempted(succeeded bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.retrying = !succeeded
	if now := time.Now(); succeeded || m.lastProgress.After(now) {
		m.lastProgress = now
	}
}

// idleTime is how long pending requests have made no progress.
func (m *monitor) idleTime() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending == 0 {
		return 0
	}
	return time.Since(m.lastProgress)
}

// withSilence implements Log.WithSilence.
func (m *monitor) withSilence(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for pause(ctx, max(limit-m.idleTime(), time.Millisecond)) {
			if m.idleTime() >= limit {
				cancel(&SilenceError{limit})
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// These limits apply to the first response on a new connection. After firstResponseTimeout the client
// tries another member. It skips the silent address for silentBackoff, because franz-go would
// otherwise retry that address first. Each further timeout doubles the limit, up to
// maxFirstResponseTimeout, in case all members are slow.
const (
	firstResponseTimeout    = time.Second
	maxFirstResponseTimeout = 16 * time.Second
	silentBackoff           = 250 * time.Millisecond
)

// silence is the record of an address that timed out.
type silence struct {
	times int // timeouts since its last response
	since time.Time
}

// responseTimeout is how long to wait for the first response from an address. 0: skip the address for now.
func (m *monitor) responseTimeout(address string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.silent[address]
	if s.times > 0 && time.Since(s.since) < silentBackoff {
		return 0
	}
	return min(firstResponseTimeout<<s.times, maxFirstResponseTimeout)
}

// recordResponse records whether a member responded on a new connection in time.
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

// anySilent reports whether an address has timed out. That member may only be slow.
func (m *monitor) anySilent() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.silent) > 0
}

// watch wraps dial so that its connections are monitored.
func (m *monitor) watch(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		timeout := m.responseTimeout(address)
		if timeout == 0 || m.failover.avoids(address) {
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
		}
		within, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		stall := m.failover.watch(address, cancel)
		stall.expect(stallAfter)
		c, err := dial(within, network, address)
		stall.close()
		switch {
		case err == nil:
			return newMonitoredConn(c, m, address, timeout), nil
		case expired(ctx) && m.served.Load(): // the caller's deadline has just passed, which says nothing about the member
		case within.Err() != nil && ctx.Err() == nil:
			m.recordResponse(address, false)
			err = &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded} // franz-go would not retry a cancellation
		default:
			m.mu.Lock()
			m.dialErr = withAddress(address, err)
			m.mu.Unlock()
		}
		return nil, m.retriable(address, err)
	}
}

// retriable turns io.EOF into an error that franz-go retries, once the connection settings are known
// to work. If the EOF comes before the first response, franz-go assumes a misconfiguration and fails
// all appends, although the member may simply have stopped.
func (m *monitor) retriable(address string, err error) error {
	if errors.Is(err, io.EOF) && m.served.Load() {
		return fmt.Errorf("%s closed the connection: %w", address, net.ErrClosed)
	}
	return err
}

// monitoredConn is a connection whose deadlines are idle timeouts: every transferred byte extends them. It also decodes the
// responses to Produce, InitProducerId and Metadata, for their errors and the topology.
type monitoredConn struct {
	net.Conn
	monitor *monitor
	address string
	reading deadline
	writing deadline
	stall   *stallWatch

	mu          sync.Mutex // guards the fields below it: one goroutine writes, another reads
	inFlight    map[int32]wire.Header
	unread      int   // bytes sent since the last response, which the member may not have received yet
	lastKey     int16 // API key of the last request
	outstanding int   // requests without a complete response

	// Only the reading goroutine uses these fields.
	firstTimeout time.Duration // timeout for the first response; 0 once that has arrived
	response     []byte        // the part of the current response that has arrived
	skip         int           // remaining bytes of a response that is not decoded
	records      bool          // the skipped response carries records
}

func newMonitoredConn(c net.Conn, m *monitor, address string, timeout time.Duration) *monitoredConn {
	return &monitoredConn{
		Conn: c, monitor: m, address: address, firstTimeout: timeout, inFlight: map[int32]wire.Header{},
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

// Write expects exactly one request in each call. Both franz-go and the type conn write that way.
func (c *monitoredConn) Write(request []byte) (written int, err error) {
	h, _, err := wire.ReadHeader(request[min(4, len(request)):])
	if err != nil {
		return c.Conn.Write(request)
	}
	c.mu.Lock()
	c.unread += len(request)
	c.lastKey = h.Key
	if c.outstanding++; c.outstanding == 1 {
		c.stall.expect(c.stallLimit(h.Key))
	}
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

// received restarts the stall timer after bytes have arrived, or stops it if no request is
// outstanding. responses is the number of responses that those bytes completed.
func (c *monitoredConn) received(responses int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outstanding = max(c.outstanding-responses, 0); c.outstanding == 0 {
		c.stall.expect(0)
	} else {
		c.stall.expect(c.stallLimit(c.lastKey))
	}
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
	responses := 0
	for data := p[:n]; len(data) > 0; {
		if k := min(c.skip, len(data)); k > 0 {
			data, c.skip = data[k:], c.skip-k
			if c.records {
				c.monitor.bytesMoved(0)
			}
			if c.records && c.skip == 0 {
				c.monitor.attempted(true)
			}
		} else {
			data = c.scan(data)
		}
		if c.skip == 0 && len(c.response) == 0 {
			responses++
		}
	}
	if n > 0 {
		c.received(responses)
	}
	return n, c.monitor.retriable(c.address, err)
}

// Close records requests without a response as failed attempts.
func (c *monitoredConn) Close() error {
	c.mu.Lock()
	for _, h := range c.inFlight {
		if h.Key == wire.Produce || h.Key == wire.Fetch {
			c.monitor.attempted(false)
			break
		}
	}
	c.mu.Unlock()
	c.stall.close()
	return c.Conn.Close()
}

// emptyFetch is an upper bound on the size of a Fetch response without records.
const emptyFetch = 1 << 10

// scan consumes received bytes of the current response, and returns the bytes that follow it.
func (c *monitoredConn) scan(data []byte) []byte {
	const head = 8 // 4 bytes of length, and 4 of correlation id
	more := func(size int) bool {
		k := min(size-len(c.response), len(data))
		c.response, data = append(c.response, data[:k]...), data[k:]
		return len(c.response) == size
	}
	if len(c.response) < head && !more(head) {
		return data
	}
	// A size below head is invalid in Kafka's protocol.
	size := max(4+int(binary.BigEndian.Uint32(c.response)), head)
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

// recordResult records the error code that a response has for the quorum's only partition.
func (c *monitoredConn) recordResult(h wire.Header, frame []byte) {
	resp := kmsg.ResponseForKey(h.Key)
	resp.SetVersion(h.Version)
	body := frame[4:]
	if resp.IsFlexible() {
		body = body[min(1, len(body)):] // skip the header's empty list of tagged fields
	}
	if resp.ReadFrom(body) != nil {
		return // the code that sent the request reports the malformed response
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
		if raft.ErrorCode(code) == record.ConditionFailed {
			// A failed condition is a normal outcome. Do not report it as the reason for a later timeout.
			code = 0
		}
		c.monitor.attempted(code == 0)
	case *kmsg.InitProducerIDResponse:
		// Explain an authorization failure here, because franz-go may retry it without reporting it.
		if code = r.ErrorCode; raft.ErrorCode(code) == raft.ClusterAuthorization {
			message = new(wantRole + appendingRoles)
		}
	case *kmsg.MetadataResponse:
		c.monitor.served.Store(true)
		c.monitor.failover.learn(topologyOf(r))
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
	// Only a successful Produce, or a success of the kind of request that failed, clears the error. For
	// example, a successful Metadata response does not show that the leader accepts appends.
	case h.Key == wire.Produce || h.Key == c.monitor.responseKey:
		c.monitor.responseErr = nil
	}
}
