package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"golang.org/x/crypto/cryptobyte"

	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Secure decides how to treat a new connection once its first byte has arrived. If hello is true, that
// byte starts a TLS handshake and Secure must return a configuration. An error closes the connection.
type Secure func(hello bool) (*tls.Config, error)

// handshakeRecord is the first byte of every TLS connection. It cannot be confused with plaintext: no
// HTTP request starts with it, and a Kafka length prefix that did would announce at least 352 MiB.
const handshakeRecord = 0x16

// handshakeTime limits a handshake from its first turn on. It is long because a client with little CPU, which opens many
// connections at once, takes seconds to respond. A silent client loses its place earlier if the listener needs it.
const handshakeTime = 10 * time.Second

// handshakeBytes limits what a client may send during the handshake. crypto/tls would buffer up to 256
// KiB; our certificates are about 600 bytes.
const handshakeBytes = 16 << 10

var errLargeHandshake = fmt.Errorf("the TLS handshake is larger than %d bytes", handshakeBytes)

// Accept detects whether a new connection uses TLS and, if so, performs the handshake in the turns of pending. It returns nil
// for plaintext. The reader in must read from conn. The caller sets the deadline for the first message.
func (secure Secure) Accept(conn net.Conn, in *bufio.Reader, pending *Pending) (*tls.Conn, error) {
	first, err := in.Peek(1)
	if err != nil {
		return nil, err
	}
	if first[0] != handshakeRecord {
		_, err := secure(false)
		return nil, err
	}
	raw := &handshakeConn{Conn: conn, in: in, pending: pending}
	defer raw.finish()
	if err := raw.awaitRecord(); err != nil {
		return nil, err
	}
	config, err := secure(true)
	if err != nil {
		return nil, err
	}
	_ = conn.SetReadDeadline(time.Now().Add(handshakeTime))                 // the wait for the turn may have used up the caller's deadline
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTime) // also ends a blocked write
	defer cancel()
	c := tls.Server(raw, config)
	return c, c.HandshakeContext(ctx)
}

// handshakeConn is the connection below a TLS server. crypto/tls computes between its reads, so during the handshake each
// Read returns with a turn, and gives that turn up before it waits for the client.
type handshakeConn struct {
	net.Conn
	in      *bufio.Reader
	pending *Pending

	finished      bool
	hasTurn       bool
	recordLeft    int // unread bytes of the current TLS record
	read, written int
}

func (c *handshakeConn) Read(p []byte) (int, error) {
	if c.finished {
		return c.in.Read(p)
	}
	if err := c.awaitRecord(); err != nil {
		return 0, err
	}
	n, err := c.in.Read(p[:min(len(p), c.recordLeft)])
	c.recordLeft -= n
	return n, err
}

// awaitRecord waits for the rest of the current TLS record, or as much of it as the buffer holds, and then for a turn.
func (c *handshakeConn) awaitRecord() error {
	const headerBytes = 5 // the last two are the length of the rest
	isHello := c.read == 0
	if c.recordLeft == 0 {
		header, err := c.peek(headerBytes)
		if err != nil {
			return err
		}
		c.recordLeft = headerBytes + int(binary.BigEndian.Uint16(header[headerBytes-2:]))
		c.read += c.recordLeft
	}
	if c.read > handshakeBytes {
		return errLargeHandshake
	}
	record, err := c.peek(min(c.recordLeft, c.in.Size()))
	if err != nil || c.hasTurn {
		return err
	}
	if isHello && offersProtocol(record, wire.StandbyProtocol) { // crypto/tls would parse the ClientHello only during a turn
		c.pending.markStandby()
	}
	err = c.pending.takeTurn()
	c.hasTurn = err == nil
	return err
}

// offersProtocol reports whether the ClientHello in a TLS record has the protocol in its ALPN extension (RFC 7301). The record
// may be cut off after that extension.
func offersProtocol(record []byte, protocol string) bool {
	const (
		fixedBytes    = 5 + 4 + 2 + 32 // the headers of the record and the message, the version and the random
		extensionALPN = 16
	)
	hello := cryptobyte.String(record)
	var sessionID, ciphers, compression, extension, names, name cryptobyte.String
	ok := hello.Skip(fixedBytes) && hello.ReadUint8LengthPrefixed(&sessionID) && hello.ReadUint16LengthPrefixed(&ciphers) &&
		hello.ReadUint8LengthPrefixed(&compression) && hello.Skip(2) // the length of all extensions
	for kind := uint16(0); ok && kind != extensionALPN; {
		ok = hello.ReadUint16(&kind) && hello.ReadUint16LengthPrefixed(&extension)
	}
	if !ok || !extension.ReadUint16LengthPrefixed(&names) {
		return false
	}
	for names.ReadUint8LengthPrefixed(&name) {
		if string(name) == protocol {
			return true
		}
	}
	return false
}

func (c *handshakeConn) peek(n int) ([]byte, error) {
	if c.in.Buffered() < n {
		c.endTurn()
	}
	return c.in.Peek(n)
}

// sendBufferMin is how much a new socket takes without blocking, even if the client reads nothing.
const sendBufferMin = 4 << 10

func (c *handshakeConn) Write(p []byte) (int, error) {
	if !c.finished {
		c.written += len(p)
		if c.written > sendBufferMin {
			c.endTurn()
		}
	}
	return c.Conn.Write(p)
}

func (c *handshakeConn) endTurn() {
	if c.hasTurn {
		c.hasTurn = false
		c.pending.endTurn()
	}
}

func (c *handshakeConn) finish() {
	c.endTurn()
	c.finished = true
}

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
