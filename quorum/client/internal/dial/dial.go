// Package dial has a client's settings, and applies them to one socket: TCP and TLS. It knows no
// protocol, so it serves the HTTP requests of the administration as well as package session.
//
// Do not rely on this package: it may change with any release.
package dial

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// Settings are those of a client.Client, which documents them.
type Settings struct {
	Dial     transport.DialFunc // may be nil
	Timeout  time.Duration      // never 0
	Topic    string
	Rack     string
	Security func() *Security // returns the settings for a new connection, or nil for plaintext
}

// Security is client.Security, which must have the same fields.
type Security struct {
	TLS            *tls.Config
	User, Password string
}

// defaultDialer serves all Clients of the process that have no Dial.
var defaultDialer transport.Dialer

// TCP opens a connection without TLS. The default dialer takes at most Timeout.
func (s Settings) TCP(ctx context.Context, address string) (net.Conn, error) {
	if s.Dial == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.Timeout)
		defer cancel()
	}
	return s.TCPWithoutTimeout(ctx, address)
}

// TCPWithoutTimeout is TCP for a caller that has its own limit.
func (s Settings) TCPWithoutTimeout(ctx context.Context, address string) (net.Conn, error) {
	if s.Dial == nil {
		return defaultDialer.Dial(ctx, "tcp", address)
	}
	return s.Dial(ctx, "tcp", address)
}
