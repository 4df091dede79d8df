package dial

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// HasCertificateAndUser reports whether the client has both kinds of credentials.
func (s Settings) HasCertificateAndUser() bool {
	security := s.Security()
	return security != nil && security.User != "" && security.TLS != nil && len(security.TLS.Certificates) > 0
}

// Connect dials, and starts TLS if it is configured.
func (s Settings) Connect(ctx context.Context, address string) (net.Conn, error) {
	conn, err := s.TCP(ctx, address)
	if err != nil {
		return nil, err
	}
	return s.Secure(ctx, conn, address)
}

// Secure starts TLS if it is configured, and offers further application protocols. It closes conn on failure.
func (s Settings) Secure(ctx context.Context, conn net.Conn, address string, protocols ...string) (_ net.Conn, err error) {
	security := s.Security()
	if security == nil {
		return conn, nil
	}
	config := security.TLS.Clone()
	if config == nil {
		config = new(tls.Config)
	}
	config.NextProtos = slices.Concat(config.NextProtos, protocols)
	if config.ServerName == "" {
		if config.ServerName, _, err = net.SplitHostPort(address); err != nil {
			_ = conn.Close()
			return nil, err
		}
	}
	safe, _, err := transport.Connect(ctx, conn, config)
	return safe, s.ExplainAlert(failure.ExplainDates(err))
}

// WantsTLS checks whether a listener that closed a plaintext connection uses TLS. It aborts the
// handshake as soon as it knows.
func (s Settings) WantsTLS(ctx context.Context, address string) (seen bool) {
	if s.Security() != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout) // the network may have failed, and the next attempt waits for this check
	defer cancel()
	conn, err := s.TCP(ctx, address)
	if err != nil {
		return false
	}
	defer conn.Close()
	_, _, _ = transport.Connect(ctx, conn, &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, //nolint:gosec // no data is sent on this connection
		VerifyConnection: func(tls.ConnectionState) error {
			seen = true
			return errors.New("enough")
		},
	})
	return seen
}

// ExplainAlert adds to a server's rejection of the client's certificate that it has expired, because
// a member's alert gives no reason.
func (s Settings) ExplainAlert(err error) error {
	if !failure.IsCertificateAlert(err) {
		return err
	}
	security := s.Security()
	if security == nil || security.TLS == nil || len(security.TLS.Certificates) != 1 {
		return err
	}

	if own := security.TLS.Certificates[0].Leaf; own != nil && time.Now().After(own.NotAfter) {
		return fmt.Errorf("%w: the client's certificate expired at %s", err, own.NotAfter.UTC().Format(time.RFC3339))
	}
	return err
}
