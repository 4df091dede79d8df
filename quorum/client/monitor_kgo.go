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

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// kgoConn is a connection of franz-go, which does not report the results of requests that it retries. So kgoConn finds the
// requests and responses in the bytes, and reports them as conn does its own. A Log uses franz-go only to append.
type kgoConn struct {
	*monitoredConn
	tellsID bool // the responder has told its node ID
	// misrouted is set if the responder does not advertise the address that franz-go has dialed, or
	// if it has told no node ID and does not lead.
	misrouted atomic.Bool

	inFlightMu sync.Mutex // one goroutine writes, another reads
	inFlight   map[int32]wire.Header

	// Only the reading goroutine uses these fields.
	response []byte // the part of the current response that has arrived
	skip     int    // remaining bytes of a response that is not decoded
}

// dialForKgo gives franz-go a connection of the session. That is already authenticated, so franz-go's timeouts never end a handshake.
func (q *requester) dialForKgo(ctx context.Context, _, address string) (net.Conn, error) {
	// franz-go does not notice during a dial that an append's context has ended.
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	ctx, done := q.untilClosed(ctx)
	defer done()

	k, err := q.session.acquire(ctx, address, forKgo)
	if isWrongServer(err) { // only a lookup can tell whether the client's settings are wrong
		q.session.forget(q.session.topology())
		if _, lookupErr := q.leader(ctx); permanent(lookupErr) {
			err = lookupErr
		}
	}
	if err != nil {
		return nil, kgoDialError(err)
	}
	k.monitored.assign(q.monitor, true)
	_ = k.SetDeadline(time.Time{}) // if the connection is closed, the first request fails

	c := newKgoConn(k.monitored)
	c.tellsID = k.first.tellsID
	c.misrouted.Store(k.member != address)
	return c, nil
}

// kgoDialError returns an error that franz-go retries, unless a retry cannot help.
func kgoDialError(err error) error {
	if rejected, ok := errors.AsType[*Error](err); ok && !isWrongServer(err) {
		return kerr.ErrorForCode(int16(rejected.Code))
	}
	if permanent(err) {
		return err
	}
	return &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
}

func newKgoConn(c *monitoredConn) *kgoConn {
	return &kgoConn{monitoredConn: c, inFlight: map[int32]wire.Header{}}
}

// Write expects exactly one request in each call, as franz-go writes them.
func (c *kgoConn) Write(request []byte) (int, error) {
	if h, _, err := wire.ReadHeader(request[min(4, len(request)):]); err == nil {
		if h.Key == wire.Produce && c.misrouted.Load() {
			// franz-go takes this connection for the leader's, and would keep it after a rejection.
			return 0, fmt.Errorf("%w: %w", withAddress(c.dialed, errWrongMember), net.ErrClosed)
		}
		c.requested(h.Key)
		if h.Key == wire.Produce || h.Key == wire.Metadata || h.Key == wire.InitProducerID {
			c.inFlightMu.Lock()
			c.inFlight[h.Correlation] = h
			c.inFlightMu.Unlock()
		}
	}
	return c.monitoredConn.Write(request)
}

func (c *kgoConn) Read(p []byte) (int, error) {
	n, err := c.monitoredConn.Read(p)
	for data := p[:n]; len(data) > 0; {
		if k := min(c.skip, len(data)); k > 0 {
			data, c.skip = data[k:], c.skip-k
		} else {
			data = c.scan(data)
		}
		if c.skip == 0 && len(c.response) == 0 {
			c.responded()
		}
	}
	if errors.Is(err, io.EOF) {
		// franz-go takes an EOF before its first response for a misconfiguration, and fails all appends. But the handshake
		// has succeeded, so the member has stopped.
		err = fmt.Errorf("%s closed the connection: %w", c.dialed, net.ErrClosed)
	}
	return n, err
}

// scan consumes received bytes of the current response, and returns the bytes that follow it.
func (c *kgoConn) scan(data []byte) []byte {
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
	c.inFlightMu.Lock()
	h, wanted := c.inFlight[correlation]
	c.inFlightMu.Unlock()
	switch {
	case !wanted:
		c.response = c.response[:0]
		c.skip = size - head
	case more(size):
		c.inFlightMu.Lock()
		delete(c.inFlight, correlation)
		c.inFlightMu.Unlock()
		c.decode(h, c.response[head:])
		c.response = nil
	}
	return data
}

// decode passes a response to the session and the monitor. franz-go reports one that is malformed.
func (c *kgoConn) decode(h wire.Header, body []byte) {
	resp := kmsg.ResponseForKey(h.Key)
	resp.SetVersion(h.Version)
	if decodeResponse(body, resp) != nil {
		return
	}
	if metadata, ok := resp.(*kmsg.MetadataResponse); ok {
		_ = c.session.learn(c.dialed, metadata) // the handshake has checked the cluster ID
	}
	if !c.tellsID && isFromNonLeader(resp) {
		c.misrouted.Store(true)
	}
	c.recordResult(resp)
}

// isFromNonLeader reports whether a member has rejected an append because it does not lead.
func isFromNonLeader(resp kmsg.Response) bool {
	r, ok := resp.(*kmsg.ProduceResponse)
	if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return false
	}
	return raft.ErrorCode(r.Topics[0].Partitions[0].ErrorCode) == raft.NotLeaderOrFollower
}
