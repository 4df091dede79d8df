package session

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/dial"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Conn is one connection to a member, for one request at a time.
type Conn struct {
	Cluster string // the member's cluster ID; known only on CLIENT listeners
	Topic   string // the name of its topic; likewise
	Epoch   int32  // an epoch that is known to be in this member's log, or -1; saves a verification

	socket    net.Conn
	in        *bufio.Reader
	versions  wire.Versions
	next      int32
	dialed    string        // for messages, and for the rules about bootstrap addresses
	member    string        // the address that the responder advertises; empty: unknown, or no session
	opened    time.Time     // when the handshake ended; set only in a session
	first     Topology      // what the member said then
	timeout   time.Duration // for each request; 0: none
	roundTrip time.Duration // how long the last Metadata request took
	broken    bool          // it cannot be used again: a request ended without its response, or it leads to another cluster
	inParts   bool          // the last response was a part, so its Fetch is in flight, and broken is still set

	queued []byte // requests that leave in one write with the next
	login  *login // set from the client's proof until the member's signature is checked
	ping   ping

	producerID int64 // the unused ID that came with the login, or -1

	monitored *monitoredConn // the same connection, if it belongs to a session; otherwise nil
}

func newConn(nc net.Conn, address string) *Conn {
	return &Conn{socket: nc, in: bufio.NewReader(nc), dialed: address, producerID: -1}
}

// Close closes the connection. A request in flight counts as a failed attempt.
func (k *Conn) Close() error { return k.socket.Close() }

// Serves reports whether the member serves the request with this API key.
func (k *Conn) Serves(key int16) bool {
	_, ok := k.versions.Of(key)
	return ok
}

// TakeProducerID returns the producer ID that came with the login. It returns -1 if there is none, or
// if it was taken before.
func (k *Conn) TakeProducerID() int64 {
	id := k.producerID
	k.producerID = -1
	return id
}

// during calls f, and closes the connection if the context ends meanwhile. Connection errors get the address as a prefix.
func (k *Conn) during(ctx context.Context, f func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = k.Close() })
	err := f()
	if !stop() {
		k.broken = true
	}
	if _, responded := errors.AsType[*failure.Error](err); responded || errors.Is(err, failure.ErrLogChanged) {
		return err
	}
	return failure.WithAddress(k.dialed, err)
}

// handshake exchanges ApiVersions. The queued requests follow it.
func (k *Conn) handshake(ctx context.Context, settings dial.Settings) (err error) {
	k.setDeadline(k.socket.SetReadDeadline, 0)
	k.requested(wire.ApiVersions)
	if k.versions, err = transport.Handshake(k.socket, k.in, wire.OwnClientID, k.takeQueued()...); err == nil {
		k.responded()
		return nil
	}
	if _, older := errors.AsType[*wire.TooHighError](err); older {
		return errUnsupportedServer
	}
	if failure.IsCertificateAlert(err) { // with TLS 1.3 it arrives in place of the first response
		return settings.ExplainAlert(err)
	}
	if err = failure.DescribeEOF(err); errors.Is(err, failure.ErrDisconnected) && settings.WantsTLS(ctx, k.dialed) {
		return failure.ErrWantsTLS
	}
	if failure.WasClosed(err) && settings.HasCertificateAndUser() { // a CONTROLLER listener accepts the one, and closes at the other's login
		return fmt.Errorf("%w: is it the CLIENT address of a member?", err)
	}
	return fmt.Errorf("%w: is it a listener that speaks Kafka's protocol?", err)
}

func (k *Conn) setDeadline(set func(time.Time) error, extra time.Duration) {
	if k.timeout > 0 {
		_ = set(time.Now().Add(k.timeout + extra)) // if the connection is closed, the next read or write fails
	}
}

// WithConn connects to a member, without a session or a login, and calls f. The time limit covers both steps.
func WithConn(ctx context.Context, settings dial.Settings, limit time.Duration, address string, f func(*Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	nc, err := settings.Connect(ctx, address)
	if err != nil && ctx.Err() != nil {
		err = failure.ErrSilent
	}
	if err != nil {
		return failure.WithAddress(address, err)
	}
	defer nc.Close()
	stop := context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	k := newConn(nc, address)
	if err = k.handshake(ctx, settings); err == nil {
		err = f(k)
	}
	if err != nil && ctx.Err() != nil {
		err = failure.ErrSilent
	}
	return failure.WithAddress(address, err)
}

// Request sends req in the newest version that both sides support, at least lowest, and reads the
// response into resp.
func (k *Conn) Request(req kmsg.Request, lowest int16, resp kmsg.Response) error {
	return k.RequestBetween(req, lowest, req.MaxVersion(), 0, resp)
}

// RequestBetween is like Request, but uses at most the version highest. It extends the timeout by
// wait, the time for which the member may hold the request.
func (k *Conn) RequestBetween(req kmsg.Request, lowest, highest int16, wait time.Duration, resp kmsg.Response) error {
	if err := k.send(req, lowest, highest); err != nil {
		return err
	}
	return k.receive(req, wait, resp)
}

func formatRequest(req kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(wire.OwnClientID)).AppendRequest(nil, req, correlation)
}

// send writes a request in the newest version that the member supports in a range.
func (k *Conn) send(req kmsg.Request, lowest, highest int16) error {
	version, err := k.pickVersion(req.Key(), lowest, highest)
	if err != nil {
		return err
	}
	req.SetVersion(version)
	k.next = (k.next + 1) & math.MaxInt32
	frame := formatRequest(req, k.next)
	if frame == nil {
		return fmt.Errorf("a string in %s has more than %d bytes", kmsg.NameForKey(req.Key()), wire.MaxString)
	}

	k.pingIfKept()
	if queued := k.takeQueued(); queued != nil {
		frame = append(queued, frame...)
	}

	k.broken = true
	k.setDeadline(k.socket.SetWriteDeadline, 0)
	k.requested(req.Key())
	_, err = k.socket.Write(frame)
	return err
}

func (k *Conn) pickVersion(key, lowest, highest int16) (int16, error) {
	version, ok := k.versions.Pick(key, lowest, highest)
	if !ok {
		return 0, fmt.Errorf("does not serve %s version %d or newer", kmsg.NameForKey(key), lowest)
	}
	return version, nil
}

func (k *Conn) takeQueued() []byte {
	queued := k.queued
	k.queued = nil
	return queued
}

// receive reads the response to the request that was sent last.
func (k *Conn) receive(req kmsg.Request, wait time.Duration, resp kmsg.Response) error {
	if k.login != nil {
		if err := k.login.finish(k); err != nil {
			return err
		}
	}
	return k.receiveFor(k.next, req, wait, resp)
}

// receiveFor reads the next response, which must have that correlation id.
func (k *Conn) receiveFor(correlation int32, req kmsg.Request, wait time.Duration, resp kmsg.Response) (err error) {
	resp.SetVersion(req.GetVersion())
	k.inParts = false
	k.setDeadline(k.socket.SetReadDeadline, wait)
	var frame []byte
	got := int32(hurryCorrelation)
	for got == hurryCorrelation {
		if frame, err = transport.ReadFrame(k.in); err != nil {
			return err
		}
		got, _ = wire.ReadCorrelation(frame)
	}
	isPart := got == wire.PartCorrelation && req.Key() == wire.Fetch
	if got != correlation && !isPart {
		return fmt.Errorf("responded to request %d instead of %d", got, correlation)
	}
	if !isPart {
		k.broken = correlation != k.next
		k.responded()
	}
	if err := decodeResponse(frame[4:], resp); err != nil {
		return fmt.Errorf("response to %s: %w", kmsg.NameForKey(req.Key()), err)
	}
	k.inParts = isPart
	if k.monitored != nil {
		k.monitored.recordResult(resp)
	}
	return nil
}

func (k *Conn) requested(key int16) {
	if k.monitored != nil {
		k.monitored.requested(key)
	}
}

func (k *Conn) responded() {
	if k.monitored != nil {
		k.monitored.responded()
	}
}

// decodeResponse decodes what follows a response's correlation id.
func decodeResponse(body []byte, resp kmsg.Response) (err error) {
	if resp.IsFlexible() {
		if body, err = skipTags(body); err != nil {
			return err
		}
	}
	return resp.ReadFrom(body)
}

// skipTags skips the tagged fields of a response header. Neither Kafka nor our members send any.
func skipTags(body []byte) ([]byte, error) {
	if len(body) == 0 || body[0] != 0 {
		return nil, errors.New("tagged fields in its header")
	}
	return body[1:], nil
}

// hurryCorrelation is the correlation id of the requests of hurry and pingIfKept. Conn.receive skips their responses.
const hurryCorrelation = -1

// hurry makes the filtered Fetch that is in flight eager (see wire.Filter). It may run concurrently with any request.
func (k *Conn) hurry() {
	k.setDeadline(k.socket.SetWriteDeadline, 0)
	if _, err := k.socket.Write(formatRequest(kmsg.NewPtrApiVersionsRequest(), hurryCorrelation)); err != nil {
		_ = k.Close() // the reader fetches again on a new connection
	}
}
