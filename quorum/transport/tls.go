package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"time"
)

// Secure decides how a new connection goes on, once its first byte is there. hello says that this byte begins TLS, which needs a
// configuration. An error closes the connection.
type Secure func(hello bool) (*tls.Config, error)

// handshakeRecord begins every connection that speaks TLS. No HTTP request begins so, and no frame: it would have 352 MiB.
const handshakeRecord = 0x16

// handshakeTime bounds a handshake. It takes a few milliseconds of a processor.
const handshakeTime = 5 * time.Second

// handshakeBytes bounds what a caller sends in a handshake. Go would keep 256 KiB for each. A certificate of ours has 600 bytes.
const handshakeBytes = 16 << 10

// Accept finds out whether the other end of a new connection speaks TLS, and shakes hands if it does; else it returns nil. in
// reads from the connection. The time until the first byte is the caller's to bound.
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

// begun is a connection of which some bytes have been read.
type begun struct {
	net.Conn
	in io.Reader
}

func (b *begun) Read(p []byte) (int, error) { return b.in.Read(p) }

// Connect begins TLS on a connection that was made to somebody, and returns the one to go on with. If it fails the connection is
// closed.
func Connect(ctx context.Context, conn net.Conn, config *tls.Config) (net.Conn, tls.ConnectionState, error) {
	c := tls.Client(conn, config)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, tls.ConnectionState{}, err
	}
	return &secured{c, conn}, c.ConnectionState(), nil
}

// secured closes its connection at once. tls.Conn would say goodbye first, for which it waits up to 5 s if nobody reads.
type secured struct {
	*tls.Conn
	raw net.Conn
}

func (s *secured) Close() error { return s.raw.Close() }
