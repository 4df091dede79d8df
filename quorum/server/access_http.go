package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/admin"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// guard has an HTTP server ask who its callers are, if this member has access files.
func (s *server) guard(h *http.Server, l net.Listener) net.Listener {
	secure := s.secure(config.Admin)
	if secure == nil {
		return l
	}
	inner := h.Handler
	h.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	h.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a, by := s.access.Load(), identity.ByPlain
		if c, ok := r.Context().Value(connKey{}).(*optionalTLSConn); ok && c.state != nil {
			r.TLS = c.state
			by, _, _ = a.certified(c.state) // a stranger, if it is not believed any more
		}
		if r.TLS == nil && a.checkPlain() != nil { // it was opened when that was still allowed
			panic(http.ErrAbortHandler)
		}
		if (r.TLS != nil || a.Step == identity.StepTLS) && identity.Decide(identity.Administration, identity.HTTP, by) != identity.Allow {
			admin.WriteProblem(w, http.StatusForbidden, status.Problem{Code: status.Forbidden, Message: "this wants the certificate of a user with the role admin"})
			return
		}
		if r.TLS == nil && a.Step == identity.StepTLS {
			a.plain.add(r.RemoteAddr, s.Wall())
		}
		inner.ServeHTTP(w, r)
	})
	return &optionalTLSListener{l, secure, s.unauthenticatedLimits(config.Admin)}
}

type connKey struct{}

// optionalTLSListener accepts connections that speak TLS if their other end begins so.
type optionalTLSListener struct {
	net.Listener
	secure  transport.Secure
	pending *transport.Unauthenticated
}

func (l *optionalTLSListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	for err == nil && !l.pending.Enter(conn) {
		conn, err = l.Listener.Accept()
	}
	if err != nil {
		return nil, err
	}
	return &optionalTLSConn{Conn: conn, secure: l.pending.Paced(l.secure, conn, nil), pending: l.pending}, nil
}

// optionalTLSConn finds out with the first read, which comes before anything is written.
type optionalTLSConn struct {
	net.Conn
	secure  transport.Secure
	pending *transport.Unauthenticated
	once    sync.Once
	failed  error
	in      *bufio.Reader // of a plain one
	secured *tls.Conn
	state   *tls.ConnectionState // nil: it is plain
}

func (c *optionalTLSConn) begin() {
	c.in = bufio.NewReader(c.Conn)
	if c.secured, c.failed = c.secure.Accept(c.Conn, c.in); c.failed == nil && c.secured != nil {
		state := c.secured.ConnectionState()
		c.state = &state
	}
	if c.failed != nil {
		c.pending.Ended(c.Conn)
		return
	}
	c.pending.Authenticated(c.Conn)
}

func (c *optionalTLSConn) Read(p []byte) (int, error) {
	c.once.Do(c.begin)
	switch {
	case c.failed != nil:
		return 0, &net.OpError{Op: "read", Net: "tcp", Err: c.failed} // which an HTTP server does not answer
	case c.secured != nil:
		return c.secured.Read(p)
	}
	return c.in.Read(p)
}

func (c *optionalTLSConn) Write(p []byte) (int, error) {
	switch {
	case c.failed != nil:
		return 0, c.failed
	case c.secured != nil:
		return c.secured.Write(p)
	}
	return c.Conn.Write(p)
}

// Close also ends the wait for a handshake.
func (c *optionalTLSConn) Close() error {
	c.pending.Ended(c.Conn)
	return c.Conn.Close()
}
