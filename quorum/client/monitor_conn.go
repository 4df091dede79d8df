package client

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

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

// Write expects exactly one request in each call. Both franz-go and the type conn write that way.
func (c *monitoredConn) Write(request []byte) (written int, err error) {
	h, _, err := wire.ReadHeader(request[min(4, len(request)):])
	if err != nil {
		return c.Conn.Write(request)
	}
	c.mu.Lock()
	c.unread += len(request)
	c.lastKey = h.Key
	c.outstanding++
	if c.outstanding == 1 {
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
	c.outstanding = max(c.outstanding-responses, 0)
	if c.outstanding == 0 {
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
			c.monitor.unreachable(c.address,
				fmt.Errorf("%s closed the connection before its first response: it may have stopped, or require TLS", c.address))
		}
	}
	if n > 0 {
		c.reading.extend()
	}
	responses := 0
	for data := p[:n]; len(data) > 0; {
		if k := min(c.skip, len(data)); k > 0 {
			data, c.skip = data[k:], c.skip-k
			awaited := c.records && c.monitor.reading.Load() > 0
			if awaited {
				c.monitor.bytesMoved(0)
			}
			if awaited && c.skip == 0 {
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
		c.response = c.response[:0]
		c.skip = size - head
		c.records = wanted && size > emptyFetch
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
		c.monitor.setLeaderless(raft.ErrorCode(code) == raft.NotLeaderOrFollower)
	case *kmsg.InitProducerIDResponse:
		// Explain an authorization failure here, because franz-go may retry it without reporting it.
		code = r.ErrorCode
		if raft.ErrorCode(code) == raft.ClusterAuthorization {
			message = new(wantRole + appendingRoles)
		}
	case *kmsg.MetadataResponse:
		c.monitor.served.Store(true)
		named := topologyOf(r)
		c.monitor.failover.learn(named)
		for _, t := range r.Topics {
			code = t.ErrorCode
			for _, p := range t.Partitions {
				code = p.ErrorCode
				if named.leader == "" || named.leader == c.address { // a follower may name a leader that is gone
					c.monitor.setLeaderless(named.leader == "")
				}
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
