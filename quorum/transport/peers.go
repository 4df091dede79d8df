package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Reply is the result of a request: the Outcome for the Raft core, and the payload of the response.
type Reply struct {
	Outcome raft.Outcome
	To      raft.Destination
	Sent    time.Time         // when the request was sent; zero if it failed
	Records []byte            // the unvalidated records of a Fetch response; owned by the receiver
	Pool    []wire.ReaderLoad // the members that can serve readers, if a Fetch response listed them
	Table   *wire.MemberTable // the member table, if a Fetch response included it

	frame []byte // the buffer that contains Records
}

// maxQueued limits the requests that wait for a connection to one destination. Only the newest
// matters, so the oldest are dropped silently.
const maxQueued = 64

// Peers sends the Raft core's requests to other members. It keeps one connection per destination,
// opened on demand. If the peer closes it, Peers reconnects to tell a dead process from a broken
// connection, which fast failover needs to know (reconnect.go).
//
// A connection carries one request at a time (rule 6 in the documentation of package raft). The core
// sends a second request to a destination only after abandoning the first. Peers then reports the
// first as Disconnected and closes its connection, because the peer must not treat the second request
// as an acknowledgment of its response to the first.
type Peers struct {
	Codec *wire.Codec
	Dial  DialFunc
	// Secure sets up TLS on a new connection and returns the node ID in the peer's certificate, or
	// raft.None if the connection stays plaintext. If to.ID is negative, the destination is a bootstrap
	// address and any member is accepted. If Secure is nil, all connections are plaintext.
	Secure func(ctx context.Context, conn net.Conn, to raft.Destination) (net.Conn, raft.NodeID, error)
	// HasInbound reports whether a member has a connection open to this one. It may be nil, which means that none has.
	HasInbound func(raft.NodeID) bool
	// RequestTimeout limits dialing (including the handshakes) and each request. A large response
	// extends it while it arrives (see Extend). A timeout closes the connection.
	RequestTimeout time.Duration
	// FetchTimeout is raft.Config.FetchTimeout, from which the times of the check for a dead machine derive.
	FetchTimeout time.Duration
	// OnReply, OnLost and OnProgress are called from the goroutines of Peers, one call at a time per destination.
	// They may block, but must return before the owner calls Close. OnProgress may be nil.
	OnReply    func(Reply)
	OnLost     func(raft.ConnectionLost)
	OnProgress func(raft.Receiving)
	// OnSilent is called like OnLost if a voter's Fetch is overdue, and the peer's machine completes no TCP handshake either (machine.go).
	// If it is nil, machines are not checked.
	OnSilent func(raft.Destination)
	// OnDial gets the result of each attempt to open a connection, including the handshakes. It is called like OnReply, but calls for one
	// destination may overlap. It may be nil.
	OnDial func(to raft.Destination, err error)

	mu        sync.Mutex
	peers     map[raft.NodeID]*peer
	closed    chan struct{}
	wg        sync.WaitGroup
	renewed   atomic.Uint32 // counts the calls of Renew; connections from before the last call are replaced
	penalties penalties

	spares    map[raft.NodeID]spare
	preparing map[raft.NodeID]bool // members whose spare connection is being opened or checked
	// roundTrips has, for each member that KeepSpares has reached, how long the latest check of the spare connection took.
	roundTrips map[raft.NodeID]time.Duration
}

// Renew replaces each connection before its next request. Call it when the TLS configuration has
// changed.
func (p *Peers) Renew() { p.renewed.Add(1) }

// Send sends a request without blocking. The result is passed to OnReply, never from within Send. tag
// is only for Fetch requests and may be nil.
func (p *Peers) Send(s raft.Send, tag *wire.FetchTag) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.start()
	if isClosed(p.closed) {
		return
	}
	w := p.peers[s.To.ID]
	if w == nil || w.to != s.To {
		if w != nil {
			w.cancel() // the member's address has changed
		}
		ctx, cancel := context.WithCancel(context.Background())
		w = &peer{owner: p, to: s.To, cancel: cancel, gone: ctx.Done(), wake: make(chan struct{}, 1), lost: make(chan *conn)}
		w.overdue = time.NewTimer(time.Hour)
		p.peers[s.To.ID] = w
		p.wg.Go(func() { w.run(ctx) })
	}
	w.push(s, tag)
}

// Close closes all connections and waits for all goroutines. Requests in flight are not reported.
func (p *Peers) Close() {
	p.mu.Lock()
	p.start()
	if !isClosed(p.closed) {
		close(p.closed)
	}
	for _, w := range p.peers {
		w.cancel()
	}
	p.mu.Unlock()
	p.wg.Wait()
	p.KeepSpares(context.Background(), nil)
}

func (p *Peers) start() {
	if p.peers == nil {
		p.peers = map[raft.NodeID]*peer{}
		p.spares, p.preparing = map[raft.NodeID]spare{}, map[raft.NodeID]bool{}
		p.roundTrips = map[raft.NodeID]time.Duration{}
		p.closed = make(chan struct{})
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// peer is one destination. Its goroutine dials and writes; each connection has a separate goroutine
// that reads.
type peer struct {
	owner   *Peers
	to      raft.Destination
	cancel  context.CancelFunc
	gone    <-chan struct{} // closed when the destination is abandoned
	wake    chan struct{}   // signals that the field queue has requests; capacity 1
	lost    chan *conn      // receives each connection that the peer closed, after its requests have failed
	overdue *time.Timer     // fires no later than the timeout of the request in flight

	mu     sync.Mutex
	queue  []outbound
	lent   *conn      // while run is idle, the connection that push may write to directly
	report sync.Mutex // held while a callback of Peers runs
}

type outbound struct {
	send raft.Send
	tag  *wire.FetchTag
}

// probes reports whether a request checks which member is at an address. Such a request needs a new
// connection.
func (r outbound) probes() bool {
	_, ok := r.send.Request.(raft.ApiVersionsRequest)
	return ok
}

func (w *peer) push(s raft.Send, tag *wire.FetchTag) {
	w.mu.Lock()
	if len(w.queue) == 0 && w.lent != nil && w.lent.writeAtOnce(outbound{s, tag}) {
		w.overdue.Reset(w.owner.RequestTimeout)
		w.mu.Unlock()
		return
	}
	if len(w.queue) == maxQueued {
		w.queue = w.queue[1:]
	}
	w.queue = append(w.queue, outbound{s, tag})
	w.mu.Unlock()
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// lend allows push to write to c directly. Passing nil revokes that.
func (w *peer) lend(c *conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lent = c
}

func (w *peer) take() []outbound {
	w.mu.Lock()
	defer w.mu.Unlock()
	q := w.queue
	w.queue = nil
	return q
}

// newest reports all requests except the last as failed, and returns the last.
func (w *peer) newest(requests []outbound) outbound {
	last := len(requests) - 1
	w.fail(requests[:last], raft.Disconnected)
	return requests[last]
}

// run connects and writes requests until the destination is abandoned.
func (w *peer) run(ctx context.Context) {
	var c *conn // nil: not connected
	defer w.overdue.Stop()
	for {
		w.lend(c)
		select {
		case <-ctx.Done():
			w.lend(nil)
			if c != nil {
				c.end()
			}
			w.fail(w.take(), raft.Disconnected)
			return
		case ended := <-w.lost:
			w.lend(nil)
			if ended == c {
				c = w.reconnect(ctx, c)
			}
		case <-w.wake:
			w.lend(nil)
			requests := w.take()
			if len(requests) == 0 {
				continue // an earlier iteration has already taken the requests
			}
			if c != nil && (w.to.ID < 0 || c.busy() && !c.isOver() || c.generation != w.owner.renewed.Load() && !c.isOver()) {
				// Replace the connection if it has an abandoned request in flight, predates Renew, or leads to a
				// bootstrap server. A bootstrap name may resolve to many members, and a repeated request means that
				// the current one did not know the leader. Without a new connection, two such members could query each
				// other forever.
				c.end()
				c = nil
			}
			if c != nil && c.isOver() {
				select { // wait for the connection's read goroutine, which is about to report the loss
				case <-w.lost:
				case <-ctx.Done():
					w.fail(requests, raft.Disconnected)
					continue
				}
				c = w.reconnect(ctx, c)
			}
			c = w.write(ctx, c, w.newest(requests))
			if c != nil {
				if left, busy := c.timeLeft(); busy {
					w.overdue.Reset(left)
				}
			}
		case <-w.overdue.C:
			w.lend(nil)
			// If the request in flight has timed out, the peer is not responding or has vanished. Close the
			// connection, so that the next request opens a new one.
			if c == nil {
				continue
			}
			if left, busy := c.timeLeft(); busy && left > 0 {
				w.overdue.Reset(left)
			} else if busy {
				c.end()
				c = nil
			}
		}
	}
}

// write sends a request, connecting first if necessary. It returns the connection to use next.
func (w *peer) write(ctx context.Context, c *conn, r outbound) *conn {
	if c != nil && r.probes() {
		c.end()
		c = nil
	}
	if c == nil && !r.probes() {
		if checked := w.owner.takeSpare(w.to); checked != nil {
			c = w.use(checked)
		}
	}
	if c == nil {
		checked, err := w.owner.dial(ctx, w.to)
		r = w.newest(append([]outbound{r}, w.take()...)) // newer requests may have arrived while dialing
		if err == nil && r.probes() && w.to.ID >= 0 {
			err = w.owner.checkCluster(ctx, checked)
		}
		if err != nil {
			why := raft.Disconnected
			switch {
			case errors.Is(err, syscall.ECONNREFUSED):
				why = raft.Refused
			case errors.Is(err, ErrMisdirected):
				why = raft.Misdirected
			}
			w.fail([]outbound{r}, why)
			return nil
		}
		c = w.use(checked)
	}
	if err := c.write(r); err != nil {
		c.end() // also reports request r as failed
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		return w.reconnect(ctx, c)
	}
	return c
}

func (w *peer) fail(requests []outbound, why raft.Failure) {
	for _, r := range requests {
		w.reportReply(Reply{Outcome: raft.Outcome{Correlation: r.send.Correlation, Failure: why}, To: w.to})
	}
}

func (w *peer) reportReply(r Reply) {
	w.report.Lock()
	defer w.report.Unlock()
	if !isClosed(w.owner.closed) {
		w.owner.OnReply(r)
	}
}

// connect opens a new connection.
func (w *peer) connect(ctx context.Context) (*conn, error) {
	checked, err := w.owner.dial(ctx, w.to)
	if err != nil {
		return nil, err
	}
	return w.use(checked), nil
}

// use starts reading responses from a connection.
func (w *peer) use(checked *checkedConn) *conn {
	c := &conn{checkedConn: checked, peer: w, ended: make(chan struct{})}
	checked.socket.setNonblocking()
	if w.owner.OnSilent != nil && w.to.ID >= 0 {
		c.silence = time.NewTimer(time.Hour)
		c.silence.Stop()
		w.owner.wg.Go(c.watchMachine)
	}
	w.owner.wg.Go(c.read)
	return c
}

// from returns the peer's identity for the core, or nil if the peer sent no introduction.
func (c *conn) from() *raft.Peer {
	if c.versions.Peer == nil {
		return nil
	}
	return &raft.Peer{Key: c.versions.Peer.Key}
}

// conn is one connection to a peer. Responses come in the order of the requests.
type conn struct {
	*checkedConn
	peer    *peer
	ended   chan struct{}
	silence *time.Timer // fires when a response becomes overdue; nil if the peer's machine is not checked

	mu       sync.Mutex
	next     int32
	inFlight []pending
	over     bool // the connection has ended and accepts no more requests
}

type pending struct {
	header      wire.Header
	correlation raft.Correlation
	sent        time.Time
	deadline    time.Time
	reported    time.Time     // when OnProgress was last called; at first the same as sent
	patience    time.Duration // see Peers.patience
	overdue     time.Time     // when the peer's machine is checked, unless the response makes progress; zero: never
}

// write sends one request. After an error the caller must call end, which reports the request as
// failed.
func (c *conn) write(r outbound) error {
	version, ok := c.versions.VersionFor(r.send.Request)
	if !ok {
		c.peer.fail([]outbound{r}, raft.UnsupportedByPeer)
		return nil
	}
	frame, open := c.begin(r, version)
	if !open {
		c.peer.fail([]outbound{r}, raft.Disconnected)
		return net.ErrClosed
	}
	_ = c.net.SetWriteDeadline(deadline(c.peer.owner.RequestTimeout))
	if _, err := c.net.Write(frame); err != nil {
		return err
	}
	return c.socket.drain()
}

// writeAtOnce is the fast path: it sends a request without blocking, if the connection is idle and
// need not be replaced. It reports whether it did. The socket buffer normally has space, because the
// previous request got its response; if it does not, the request times out. Write errors are ignored,
// because the read goroutine reports a closed connection.
func (c *conn) writeAtOnce(r outbound) bool {
	version, ok := c.versions.VersionFor(r.send.Request)
	if !ok || r.probes() || c.socket.blocking() || c.peer.to.ID < 0 || c.generation != c.peer.owner.renewed.Load() || c.busy() || c.isOver() {
		return false
	}
	frame, open := c.begin(r, version)
	if open {
		_, _ = c.net.Write(frame)
	}
	return open
}

// begin registers a request as in flight and returns its frame. open is false if the connection has
// ended.
func (c *conn) begin(r outbound, version int16) (frame []byte, open bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.next++
	if c.over {
		return nil, false
	}
	h := wire.Header{Key: wire.KeyOf(r.send.Request), Version: version, Correlation: c.next}
	now := time.Now()
	c.inFlight = append(c.inFlight, pending{
		header: h, correlation: r.send.Correlation, sent: now, deadline: now.Add(c.peer.owner.RequestTimeout), reported: now,
		patience: c.peer.owner.patience(r.send.Request),
	})
	c.expectProgress(&c.inFlight[len(c.inFlight)-1])
	frame, err := c.peer.owner.Codec.EncodeRequest(version, h.Correlation, r.send.Request, r.tag)
	if err != nil {
		panic(fmt.Sprintf("transport: %v", err)) // VersionFor has confirmed that it can be encoded
	}
	return frame, true
}

// read reports responses until the connection ends, and then fails the requests still in flight.
func (c *conn) read() {
	err := c.responses()
	_ = c.net.Close()
	c.mu.Lock()
	c.over = true
	left := c.inFlight
	c.mu.Unlock()
	for _, p := range left {
		c.peer.reportReply(Reply{Outcome: raft.Outcome{Correlation: p.correlation, Failure: raft.Disconnected}, To: c.peer.to})
	}
	close(c.ended)
	if errors.Is(err, net.ErrClosed) {
		return // closed by this side
	}
	select {
	case c.peer.lost <- c:
	case <-c.peer.gone:
	}
}

func (c *conn) responses() error {
	for {
		frame, err := c.readResponse()
		if err != nil {
			return err
		}
		correlation, err := wire.ReadCorrelation(frame)
		if err != nil {
			return err
		}
		c.mu.Lock()
		if len(c.inFlight) == 0 || c.inFlight[0].header.Correlation != correlation {
			c.mu.Unlock()
			return fmt.Errorf("received a response without a request (correlation id %d)", correlation)
		}
		p := c.inFlight[0]
		c.mu.Unlock()
		reply, err := c.peer.owner.Codec.DecodeResponse(p.header, frame)
		if err != nil {
			return err
		}
		c.mu.Lock()
		c.inFlight = c.inFlight[1:]
		c.mu.Unlock()
		outcome := raft.Outcome{Correlation: p.correlation, Response: reply.Response, From: c.from()}
		c.peer.reportReply(Reply{
			Outcome: outcome, To: c.peer.to, Sent: p.sent, Records: reply.Records, Table: reply.Table, Pool: reply.Pool, frame: frame,
		})
		if outcome.Stranger() {
			return ErrMisdirected // a new connection may reach the intended member
		}
	}
}

// timeLeft returns the time until the oldest request in flight times out. busy is false if there is
// none.
func (c *conn) timeLeft() (left time.Duration, busy bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.inFlight) == 0 {
		return 0, false
	}
	return time.Until(c.inFlight[0].deadline), true
}

// busy reports whether a request has no response yet.
func (c *conn) busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.inFlight) > 0
}

// used reports whether a request was ever sent.
func (c *conn) used() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.next > 0
}

func (c *conn) isOver() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.over
}

// end closes the connection and waits until its requests are reported.
func (c *conn) end() {
	_ = c.net.Close()
	<-c.ended
}
