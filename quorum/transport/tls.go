package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"time"
)

// Secure decides how to treat a new connection once its first byte has arrived. If hello is true, that
// byte starts a TLS handshake and Secure must return a configuration. An error closes the connection.
type Secure func(hello bool) (*tls.Config, error)

// handshakeRecord is the first byte of every TLS connection. It cannot be confused with plaintext: no
// HTTP request starts with it, and a Kafka length prefix that did would announce at least 352 MiB.
const handshakeRecord = 0x16

// handshakeTime limits a handshake, which normally takes a few milliseconds of CPU.
const handshakeTime = 5 * time.Second

// handshakeBytes limits what a client may send during the handshake. crypto/tls would buffer up to 256
// KiB; our certificates are about 600 bytes.
const handshakeBytes = 16 << 10

// Accept detects whether a new connection uses TLS and, if so, performs the handshake. It returns nil
// for plaintext. The reader in must read from conn. The caller sets the deadline for the first byte.
func (secure Secure) Accept(conn net.Conn, in *bufio.Reader) (*tls.Conn, error) {
	first, err := in.Peek(1)
	if err != nil {
		return nil, err
	}
	hello := first[0] == handshakeRecord
	config, err := secure(hello)
	if err != nil || !hello {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTime)
	defer cancel()
	raw := &begun{conn, io.LimitReader(in, handshakeBytes)}
	c := tls.Server(raw, config)
	err = c.HandshakeContext(ctx)
	raw.in = in
	return c, err
}

// begun is a connection whose first bytes have already been buffered.
type begun struct {
	net.Conn
	in io.Reader
}

func (b *begun) Read(p []byte) (int, error) { return b.in.Read(p) }

// Connect performs the client's TLS handshake and returns the encrypted connection. It closes conn on
// failure.
func Connect(ctx context.Context, conn net.Conn, config *tls.Config) (net.Conn, tls.ConnectionState, error) {
	c := tls.Client(conn, config)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, tls.ConnectionState{}, err
	}
	return &secured{c, conn}, c.ConnectionState(), nil
}

// secured is a TLS connection whose Close closes the underlying connection directly. tls.Conn would
// first send close_notify, which blocks for up to 5 s if the peer is not reading.
type secured struct {
	*tls.Conn
	raw net.Conn
}

func (s *secured) Close() error { return s.raw.Close() }
