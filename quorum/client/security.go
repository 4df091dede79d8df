package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// Security is how a Client shows who it is, and whom it believes. HEALTH listeners are always asked in plain.
type Security struct {
	// TLS is how connections are encrypted. Without a ServerName the host that is dialed must be in the certificate; nil: the
	// same, by the authorities that the system believes.
	TLS *tls.Config
	// User logs in with Password on CLIENT listeners, by SCRAM-SHA-512. Empty: nobody logs in, and the certificate in TLS counts.
	User, Password string
}

// connect dials, and begins TLS if the client is to.
func (c *Client) connect(ctx context.Context, address string) (net.Conn, error) {
	conn, err := c.dial(ctx, address)
	if err != nil || c.Security == nil {
		return conn, err
	}
	config := c.Security.TLS.Clone()
	if config == nil {
		config = new(tls.Config)
	}
	if config.ServerName == "" {
		if config.ServerName, _, err = net.SplitHostPort(address); err != nil {
			_ = conn.Close()
			return nil, err
		}
	}
	safe, _, err := transport.Connect(ctx, conn, config)
	return safe, err
}

// saslOptions are the options of the Kafka client for it.
func (c *Client) saslOptions() []kgo.Opt {
	if c.Security == nil || c.Security.User == "" {
		return nil
	}
	return []kgo.Opt{kgo.SASL(scram.Auth{User: c.Security.User, Pass: c.Security.Password}.AsSha512Mechanism())}
}

// wantsTLS finds out whether a listener that closed a plain connection speaks TLS. It ends the handshake once it has seen that.
func (c *Client) wantsTLS(ctx context.Context, address string) (seen bool) {
	if c.Security != nil {
		return false
	}
	conn, err := c.dial(ctx, address)
	if err != nil {
		return false
	}
	defer conn.Close()
	_, _, _ = transport.Connect(ctx, conn, &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: true, //nolint:gosec // nothing is said to whoever answers
		VerifyConnection: func(tls.ConnectionState) error {
			seen = true
			return errors.New("enough")
		},
	})
	return seen
}

var errWantsTLS = errors.New("the connection was closed, and the listener speaks TLS: want --command-config?")
