package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// serveKafka serves the listeners that speak Kafka's protocol.
func (p *process) serveKafka(listeners map[string]net.Listener) []*transport.Server {
	var servers []*transport.Server
	serve := func(name string, limits transport.Limits) {
		l, ok := listeners[name]
		if !ok {
			return
		}
		delete(listeners, name) // the transport closes it
		t := &transport.Server{Limits: limits, Secure: p.secure(name), Unauthenticated: p.unauthenticatedLimits(name), Refused: p.refusalReporter(name)}
		t.Handle = func(in *transport.Inbound) error { return p.handlePrefix(name, in.Conn, in.Frame, in.Size, in) }
		t.Closed = func(c *transport.Conn, why error) {
			level := slog.LevelDebug
			if errors.Is(why, transport.ErrUnreadable) { // the peer asks again, and should not be the only one to know
				level = slog.LevelWarn
			}
			if errors.Is(why, errAccess) {
				p.rejectCaller(c, why.Error(), "listener", name)
			}
			p.Log.Log(context.Background(), level, "Closed connection", "listener", name, "peer", c.Remote.String(), "err", why)
			if name == p.cfg.ControllerListener {
				_ = p.Post(func(l *Loop) { l.claims.closed(raft.ConnID(c.ID)) })
			}
		}
		servers = append(servers, t)
		p.workers.Go(func() {
			if err := t.Serve(l); err != nil {
				_ = p.Post(func(l *Loop) {
					l.fatal = &Fatal{Token: ListenFailed, Message: fmt.Sprintf("listener %s: %v", name, err), Err: err}
				})
			}
		})
	}
	peers := p.limits(p.cfg.ControllerListener, peerInFlight)
	// No request here is large. One that has come whole before it takes room (queued.max.request.bytes) leaves none to take for
	// strangers who send half of one, and the voters' own requests need it.
	peers.FrameBytes = min(peers.FrameBytes, transport.Uncounted)
	serve(p.cfg.ControllerListener, peers)
	clients := p.limits(config.Client, clientInFlight)
	clients.KeptBytes = p.cfg.MaxBatchBytes + headerBytes
	serve(config.Client, clients)
	serve(config.External, clients)
	return servers
}

// rejectCaller counts the callers that lack a right or a password, and logs one a minute.
func (s *server) rejectCaller(c *transport.Conn, why string, facts ...any) {
	s.metrics.refusedCallers.Add(1)
	if s.callerLog.allow(s.now()) {
		s.Log.Warn("Turned a caller away", append(facts, "peer", c.Remote.String(), "reason", why)...)
	}
}

// refusalReporter counts the connections that a bound closes, and logs one a minute: there may be thousands a second.
func (s *server) refusalReporter(listener string) func(remote net.Addr, why string) {
	var told logLimiter
	return func(remote net.Addr, why string) {
		s.metrics.refusedConnections.Add(1)
		if told.allow(s.now()) {
			s.Log.Warn("Refused connection", "listener", listener, "peer", remote.String(), "reason", why)
		}
	}
}

// Bounds for callers that have not shown yet who they are. Each listener counts by itself, so clients cannot keep voters out.
const (
	maxUnauthenticated = 128
	authFailureRate    = 64
)

// unauthenticatedLimits returns those bounds for a listener. A member without access files has none, since it asks nobody who they are.
func (s *server) unauthenticatedLimits(listener string) *transport.Unauthenticated {
	if s.access.Load() == nil {
		return nil
	}
	most := maxUnauthenticated
	if listener == config.Client || listener == config.External {
		most += s.cfg.MaxConnectionRate // so many are accepted at once when all clients come to a new leader
	}
	return &transport.Unauthenticated{Max: most, FailureRate: authFailureRate, Refused: s.refusalReporter(listener)}
}

// Requests of one connection that may be under way at once. A peer has one; Kafka's clients have up to five.
const (
	peerInFlight   = 2
	clientInFlight = 5
)

// headerBytes is what a Produce has beside its batch, at most.
const headerBytes = 64 << 10

func (p *process) limits(listener string, inFlight int) transport.Limits {
	l := transport.DefaultLimits()
	l.FrameBytes = p.cfg.MaxRequestBytes
	l.QueuedBytes = p.cfg.MaxQueuedBytes
	l.InFlight = inFlight
	l.Connections = p.connectionLimit(listener)
	l.PerIP = p.cfg.MaxConnectionsIP
	l.AcceptRate = p.cfg.MaxConnectionRate
	l.Idle = p.cfg.MaxConnectionsIdle
	return l
}
