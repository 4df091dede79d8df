package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// Security holds a Client's TLS settings and credentials. HEALTH listeners are always plaintext.
type Security struct {
	// TLS configures encryption. Without a ServerName, the certificate must name the host that is dialed.
	// nil: use the system's CAs.
	TLS *tls.Config
	// User and Password authenticate on CLIENT listeners, with SCRAM-SHA-512. If User is empty, the client
	// certificate in TLS identifies the client.
	User, Password string
}

// security returns the settings for a new connection, or nil for plaintext.
func (c *Client) security() *Security {
	if c.GetSecurity == nil {
		return c.Security
	}
	return cmp.Or(c.GetSecurity(), c.Security)
}

// connect dials, and starts TLS if it is configured.
func (c *Client) connect(ctx context.Context, address string) (net.Conn, error) {
	conn, err := c.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return c.secure(ctx, conn, address)
}

// secure starts TLS if it is configured. It closes conn on failure.
func (c *Client) secure(ctx context.Context, conn net.Conn, address string) (_ net.Conn, err error) {
	security := c.security()
	if security == nil {
		return conn, nil
	}
	config := security.TLS.Clone()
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

func (c *Client) credentials() scram.Auth {
	if s := c.security(); s != nil {
		return scram.Auth{User: s.User, Pass: s.Password}
	}
	return scram.Auth{}
}

// authenticate runs the SASL exchange on a new connection, if a user is configured.
func (c *Client) authenticate(ctx context.Context, k *conn) error {
	credentials := c.credentials()
	if credentials.User == "" {
		return nil
	}
	mechanism := credentials.AsSha512Mechanism()
	accepted := kmsg.NewPtrSASLHandshakeResponse()
	if err := k.request(&kmsg.SASLHandshakeRequest{Mechanism: mechanism.Name()}, 1, accepted); err != nil {
		return err
	}
	if err := check(accepted.ErrorCode, nil); err != nil {
		return err
	}
	exchange, token, err := mechanism.Authenticate(ctx, k.address)
	for done := false; err == nil && !done; {
		resp := kmsg.NewPtrSASLAuthenticateResponse()
		if err = k.request(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}, 0, resp); err == nil {
			err = check(resp.ErrorCode, resp.ErrorMessage)
		}
		if err == nil {
			done, token, err = exchange.Challenge(resp.SASLAuthBytes)
		}
	}
	return err
}

// wantsTLS checks whether a listener that closed a plaintext connection uses TLS. It aborts the
// handshake as soon as it knows.
func (c *Client) wantsTLS(ctx context.Context, address string) (seen bool) {
	if c.security() != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout()) // the network may have failed, and the next attempt waits for this check
	defer cancel()
	conn, err := c.dial(ctx, address)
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

var errWantsTLS = errors.New("the connection was closed: the listener requires TLS")
