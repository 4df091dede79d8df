package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/dial"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/version"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

const (
	// connectTimeout limits a TCP connection attempt. It doubles with each timeout, in case the network is slow. A handshake
	// that takes this long is overdue, but goes on.
	connectTimeout = time.Second
	// handshakeTimeout limits each step of a handshake. It is long, because an overloaded member makes new connections wait, and
	// a second attempt would only join the end of that queue.
	handshakeTimeout = 30 * time.Second
)

// opening is a connection on its way through TCP, TLS and authentication. The session's mutex guards it.
type opening struct {
	cancel   context.CancelFunc
	began    time.Time
	accepted bool // the TCP connection is established
	answered bool // the member has sent a byte
	overdue  bool
	standby  bool // it is not among the member's openings, and tells the member to serve others first
}

// openingState reports whether a connection to the member is overdue, and whether the member has accepted one.
func (m *member) openingState() (overdue, accepted bool) {
	for _, o := range m.openings {
		overdue, accepted = overdue || o.overdue, accepted || o.accepted
	}
	return overdue, accepted
}

// dialIsOverdue reports whether a member is late to accept a TCP connection.
func (s *session) dialIsOverdue(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	overdue, accepted := s.member(address).openingState()
	return overdue && !accepted
}

// cancelUnanswered cancels the connections on which the member has not spent anything yet, unless a request waits for them.
func (m *member) cancelUnanswered() {
	if m.awaitedFor(forLeader, forMove, forCopy) {
		return
	}
	for _, o := range m.openings {
		if !o.answered {
			o.cancel()
		}
	}
}

// dialBudget limits the new connections to one address.
type dialBudget struct {
	// extra is how many connections may be opened at once besides the first. It grows with each one that succeeds while
	// callers wait, so a member that is slow or silent gets only one.
	extra    int
	nextDial time.Time // of the token bucket

	failures int // consecutive failures
	timeouts int // consecutive timeouts of the TCP connection
	err      error
	retryAt  time.Time // until then, callers get err
	silent   bool      // the member has stopped responding, so new connections are overdue from the start

	refused *refusedLogin // nil unless the member has refused a login since the last success
}

// A caller that gives up a request closes its connection, so impatient callers could use up a member's
// max.connection.creation.rate. Each user of a session adds this much to the budget of an address.
const (
	dialBurst = 3 * MaxInFlight
	dialEvery = 50 * time.Millisecond
)

// take counts a dial, and returns how long it must wait.
func (b *dialBudget) take(users int) time.Duration {
	at := later(b.nextDial, time.Now().Add(-(dialBurst-1)*dialEvery))
	b.nextDial = at.Add(dialEvery / time.Duration(users))
	return time.Until(at)
}

func (b *dialBudget) fail(err error) {
	pause := min(sleep.MinBackoff<<min(b.failures, 10), sleep.MaxBackoff)
	b.extra, b.err, b.retryAt = 0, err, time.Now().Add(sleep.Jitter(pause))
	b.failures++
}

func (m *member) forgetFailures() {
	m.budget = dialBudget{extra: m.budget.extra, nextDial: m.budget.nextDial}
}

// openForWaiters opens as many connections as the waiters need and the budget allows. The caller holds mu.
func (s *session) openForWaiters(m *member) {
	if len(m.openings) == 0 && time.Now().Before(m.budget.retryAt) {
		m.failWaiters(func(purpose) error { return m.budget.err })
	}
	for len(m.openings) < min(len(m.waiters), 1+m.budget.extra) {
		s.open(m)
	}
}

// open starts a connection. The caller holds mu.
func (s *session) open(m *member) {
	ctx, cancel := context.WithCancel(s.life)
	wait := m.budget.take(max(s.users, 1))
	o := &opening{cancel: cancel, began: time.Now(), overdue: m.budget.silent}
	m.openings = append(m.openings, o)
	timeout := connectTimeout << min(m.budget.timeouts, 4)
	go func() {
		defer cancel()
		sleep.For(ctx, wait)
		k, err := s.connect(ctx, m, o, timeout)
		s.opened(m, o, acquired{conn: k, err: err}, ctx.Err() != nil)
	}()
}

// markOverdue is called when the TCP connection, or after that the handshake, has taken too long.
func (s *session) markOverdue(m *member, o *opening, accepted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.accepted != accepted || !slices.Contains(m.openings, o) {
		return
	}
	o.overdue = true
	if accepted {
		s.recordFailure(m, failure.WithAddress(m.address, failure.ErrSilent))
	}
	s.review(m)
}

// recordFailure keeps the failure of a connection as a possible reason for a timeout, if a call is waiting for that connection.
func (s *session) recordFailure(m *member, err error) {
	// A wrong certificate at the leader explains more than another member that is down.
	knowsBetter := failure.IsWrongServer(s.trouble.dialErr) && s.trouble.dialAddress == s.lastLeader && m.address != s.lastLeader
	if !knowsBetter && m.awaitedFor(forLookup, forLeader, forMove, forCopy) {
		s.trouble.unreachable(m.address, failure.WithSource(err, m.address, s.bootstrap), s.known.Leader)
	}
}

// opened passes the result of an opening to the waiters.
func (s *session) opened(m *member, o *opening, result acquired, canceled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	waited := time.Since(m.openings[0].began) // this opening may have overtaken an earlier one
	m.openings = slices.DeleteFunc(m.openings, func(other *opening) bool { return other == o })
	switch {
	case result.err == nil:
		s.noteLogin(waited)
		m.forgetFailures()
		s.trouble.reached(m.address)
		m.tellLookups(result.conn.first)
		if result.conn.member == m.address {
			m.alias = alias{}
			s.put(result.conn)
		} else {
			s.openedAlias(m, result.conn)
		}
		m.budget.extra = min(m.budget.extra+1, len(m.waiters), MaxInFlight-1)
		s.openForWaiters(m)
	case canceled:
		m.failWaiters(func(purpose) error { return failure.WithAddress(m.address, failure.ErrSilent) })
	default:
		if !o.accepted && errors.Is(result.err, failure.ErrSilent) {
			m.budget.timeouts++
			m.budget.silent = true
		}
		m.budget.fail(result.err)
		s.recordFailure(m, result.err)
		m.failWaiters(func(purpose) error { return result.err })
	}
}

// refusedLogin is a password that a member keeps refusing. A member turns away an address with many
// failed logins, and with it all other clients at that address. See ADR 17.
type refusedLogin struct {
	user, password string
	err            error
	since, retryAt time.Time
}

func (r *refusedLogin) isFor(s *dial.Security) bool {
	return s != nil && r.user == s.User && r.password == s.Password
}

// connect is connectNow, but repeats the member's recent refusal of the same password without a dial.
func (s *session) connect(ctx context.Context, m *member, o *opening, timeout time.Duration) (*Conn, error) {
	s.mu.Lock()
	last := m.budget.refused
	s.mu.Unlock()

	repeats := last != nil && last.isFor(s.settings.Security())
	if repeats && time.Now().Before(last.retryAt) {
		return nil, last.err
	}

	k, err := s.connectNow(ctx, m, o, timeout)
	var next refusedLogin
	switch refused := failure.HasCode(err, wire.SaslAuthenticationFailed); {
	case repeats && (refused || failure.WasClosed(err)): // the member may turn the address away already
		next = *last
	case refused:
		// The password may have changed since the login. That is harmless, because the first pause is 0.
		tried := cmp.Or(s.settings.Security(), &dial.Security{})
		next = refusedLogin{user: tried.User, password: tried.Password, err: err, since: time.Now()}
	default:
		return k, err
	}
	next.retryAt = time.Now().Add(sleep.AfterRefusal(time.Since(next.since)))

	s.mu.Lock()
	defer s.mu.Unlock()
	m.budget.refused = &next
	return nil, err
}

// connectNow opens an authenticated connection. It also fetches the topology, so that the connection's
// cluster and member are known. None of its errors is permanent.
func (s *session) connectNow(ctx context.Context, m *member, o *opening, timeout time.Duration) (*Conn, error) {
	slowDial := afterSilence(StallAfter, func() { s.markOverdue(m, o, false) })
	raw, err := s.dialWithin(ctx, m.address, timeout)
	slowDial.Stop()
	if err != nil {
		return nil, failure.WithAddress(m.address, err)
	}
	s.mu.Lock()
	o.accepted, o.overdue = true, false
	s.mu.Unlock()
	slowHandshake := afterSilence(connectTimeout, func() { s.markOverdue(m, o, true) })
	defer slowHandshake.Stop()
	socket, _ := raw.(lingerer)
	raw = &firstByteConn{Conn: raw, arrived: func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		o.answered = true
	}}

	limited, cancel := context.WithTimeoutCause(ctx, handshakeTimeout, failure.ErrSilent)
	defer cancel()
	var protocols []string
	if o.standby {
		protocols = []string{wire.StandbyProtocol}
	}
	secured, err := s.settings.Secure(limited, raw, m.address, protocols...)
	if err != nil {
		return nil, failure.BlameAddress(failure.WithAddress(m.address, causeOr(limited, err)))
	}
	monitored := newMonitoredConn(secured, s, m.address)
	monitored.socket = socket
	k := newConn(monitored, m.address)
	k.monitored, k.timeout = monitored, handshakeTimeout
	if err = k.during(ctx, func() error { return s.introduce(ctx, k) }); err == nil && k.broken {
		err = ctx.Err()
	}
	if err != nil {
		_ = k.Close()
		return nil, failure.BlameAddress(err)
	}
	k.timeout, k.opened = s.settings.Timeout, time.Now()
	return k, nil
}

func (s *session) dialWithin(ctx context.Context, address string, timeout time.Duration) (net.Conn, error) {
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := afterSilence(timeout, func() { cancel(failure.ErrSilent) })
	defer timer.Stop()
	raw, err := s.settings.TCPWithoutTimeout(limited, address)
	if timedOut, ok := errors.AsType[net.Error](err); ok && timedOut.Timeout() {
		return nil, failure.ErrSilent
	}
	return raw, causeOr(limited, err)
}

// causeOr replaces an error by the reason for which the context has ended, if it has.
func causeOr(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// introduce sends the first requests of a connection.
func (s *session) introduce(ctx context.Context, k *Conn) error {
	login := newLogin(s.settings.Security())
	if login != nil {
		login.begin(k)
	}
	if err := k.handshake(ctx, s.settings); err != nil {
		return err
	}
	if !k.Serves(wire.Metadata) {
		return errNotClientListener
	}

	if login != nil {
		if err := login.prove(k); err != nil {
			return err
		}
	}
	t, err := k.Metadata()
	if err != nil {
		return err
	}

	k.first, k.member = t, s.identify(t, k.dialed)
	k.monitored.stall.address = cmp.Or(k.member, k.dialed)
	k.Cluster, k.Topic, k.Epoch = t.Cluster, t.topic, -1
	if t.Leader != "" && t.Leader == k.member {
		k.Epoch = t.Epoch
	}
	return s.checkResponder(k)
}

var errUnsupportedServer = failure.Final("is not a member of version " + version.Oldest + " or later")

var errNotClientListener = failure.Final("is a CONTROLLER listener: use the CLIENT address of a member")

// Metadata asks the member for the topology, and lets the session learn it. It asks for all topics, because a quorum has only one.
func (k *Conn) Metadata() (Topology, error) {
	t, _, err := k.monitored.session.requestMetadata(k, kmsg.NewPtrMetadataRequest(), 0)
	return t, err
}

// requestMetadata is Metadata for a given request. It adds extra to the timeout.
func (s *session) requestMetadata(k *Conn, req *kmsg.MetadataRequest, extra time.Duration) (Topology, *kmsg.MetadataResponse, error) {
	resp, sent := kmsg.NewPtrMetadataResponse(), time.Now()
	if err := k.RequestBetween(req, 7, req.MaxVersion(), extra, resp); err != nil {
		return Topology{}, nil, err
	}
	k.roundTrip = time.Since(sent)
	if len(resp.Topics) != 1 {
		return Topology{}, nil, failure.ErrNoPartition
	}
	t := topologyOf(resp)
	if want := s.settings.Topic; want != "" && want != t.topic {
		return Topology{}, nil, &failure.Error{Code: raft.UnknownTopicOrPartition, Message: fmt.Sprintf("the quorum's topic is %s, not %s", t.topic, want)}
	}

	// The session must not learn a leader from such a server, or it would keep dialing that leader.
	denied := failure.CheckFor(failure.NeedsReader, resp.Topics[0].ErrorCode, nil)
	if denied == nil && !t.tellsID {
		return Topology{}, nil, errUnsupportedServer
	}

	if err := s.learn(k.dialed, resp); err != nil {
		k.broken = true
		return Topology{}, nil, err
	}
	return t, resp, denied
}

// firstByteConn calls arrived when the first byte has been read.
type firstByteConn struct {
	net.Conn
	arrived func()
}

func (c *firstByteConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && c.arrived != nil {
		c.arrived()
		c.arrived = nil
	}
	return n, err
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
