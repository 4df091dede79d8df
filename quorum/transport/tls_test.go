package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// certificate returns a server certificate for 127.0.0.1, and the means to trust it.
func certificate(t *testing.T) (server, client *tls.Config) {
	t.Helper()
	authority, err := identity.NewAuthority("c", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	text, err := authority.Sign(identity.Name{Cluster: "c", Kind: identity.Voter, Node: 1}, []string{"127.0.0.1"}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	own, err := tls.X509KeyPair(text, text)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(authority.Certificate)
	return &tls.Config{Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS12}, &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}
}

// The response includes a file section, which the kernel still sends directly to the plaintext client.
func TestOnePortSpeaksPlainAndTLS(t *testing.T) {
	const size = 300 << 10
	server, client := certificate(t)
	content, kinds, _ := sections(t, size)
	s := &Server{
		Limits: Limits{InFlight: 2, FrameBytes: 1 << 20},
		Secure: func(hello bool) (*tls.Config, error) { return server, nil },
		Handle: func(in *Inbound) error {
			in.Conn.Authenticated = true
			if (string(in.Frame) == "by tls") != (in.Conn.TLS != nil) {
				t.Errorf("%s: the state of TLS is %v", in.Frame, in.Conn.TLS)
			}
			in.ReplyWith(pieces(size), &testSection{SectionReader: io.NewSectionReader(kinds["file"], 0, size)})
			return nil
		},
	}
	address := serve(t, s)
	want := append(append([]byte("head"), content...), "tail"...)
	for _, name := range []string{"in plain", "by tls"} {
		c := dial(t, address)
		if name == "by tls" {
			var err error
			if c, _, err = Connect(t.Context(), c, client); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			if _, err := c.Write(frame(name)); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, 4+len(want))
			if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got[4:], want) {
				t.Fatalf("%s: another answer of %d bytes, %v", name, len(got), err)
			}
		}
		_ = c.Close()
	}
}

// A rejected connection is closed at its first byte, before a frame has arrived.
func TestRejectedConnectionIsClosedAtItsFirstByte(t *testing.T) {
	server, client := certificate(t)
	no := errors.New("only TLS")
	why := make(chan error, 3)
	s := &Server{
		Limits: DefaultLimits(),
		Secure: func(hello bool) (*tls.Config, error) {
			if !hello {
				return nil, no
			}
			return server, nil
		},
		Handle: func(in *Inbound) error { in.Reply([][]byte{frame("ok")}); return nil },
		Closed: func(_ *Conn, err error) { why <- err },
	}
	address := serve(t, s)
	c := dial(t, address)
	_, _ = c.Write([]byte{0})
	if n, err := c.Read(make([]byte, 1)); n > 0 || err == nil {
		t.Error("the plaintext connection stays open")
	}
	if err := <-why; !errors.Is(err, no) {
		t.Errorf("closed for %v", err)
	}
	c = dial(t, address)
	_, _ = c.Write([]byte{handshakeRecord, 3, 3, 0, 5, 1, 2, 3, 4, 5})
	if err := <-why; err == nil {
		t.Error("a broken handshake was taken")
	}
	c, _, err := Connect(t.Context(), dial(t, address), client)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = c.Write(frame("hello"))
	if got := readFrame(t, c); got != "ok" {
		t.Errorf("got %q", got)
	}
	_ = c.Close()
	if err := <-why; !errors.Is(err, io.EOF) {
		t.Errorf("the connection that its client closed ended with %v", err)
	}
}

// Peers identifies a member by its certificate, even if the member sends no introduction or a false
// one.
func TestPeersAreIdentifiedByCertificate(t *testing.T) {
	server, client := certificate(t)
	s := member(func(*wire.Request) any { return raft.VoteResponse{} }, wire.Extra{})
	s.Secure = func(bool) (*tls.Config, error) { return server, nil }
	address := serve(t, s)
	r := newPeers(t)
	r.peers.Secure = func(ctx context.Context, conn net.Conn, to raft.Destination) (net.Conn, raft.NodeID, error) {
		safe, _, err := Connect(ctx, conn, client)
		if err == nil && to.ID != 1 {
			_ = safe.Close()
			err = ErrMisdirected
		}
		return safe, 1, err
	}
	for id, want := range map[raft.NodeID]raft.Failure{1: raft.NoFailure, 2: raft.Misdirected} {
		r.peers.Send(raft.Send{To: destination(t, id, address), Correlation: 1, Request: raft.VoteRequest{}}, nil)
		if got := <-r.got; got.Outcome.Failure != want {
			t.Errorf("node %d: got %v, want %v", id, got.Outcome.Failure, want)
		}
	}
	r.peers.Renew()
	before := r.dials.Load()
	for range 2 {
		r.peers.Send(raft.Send{To: destination(t, 1, address), Correlation: 2, Request: raft.VoteRequest{}}, nil)
		if got := <-r.got; got.Outcome.Failure != raft.NoFailure {
			t.Errorf("after Renew: %v", got.Outcome.Failure)
		}
	}
	if n := r.dials.Load() - before; n != 1 {
		t.Errorf("%d connections were made after Renew, want 1", n)
	}
}

// An unauthenticated client may send only small frames, and a stalled handshake is evicted for a new
// connection.
func TestUnauthenticatedClientsAreLimited(t *testing.T) {
	server, client := certificate(t)
	s := &Server{
		Limits: Limits{Connections: 5, FrameBytes: 1 << 20, InFlight: 1},
		Secure: func(bool) (*tls.Config, error) { return server, nil },
		Handle: func(in *Inbound) error {
			in.Conn.Authenticated = string(in.Frame) == "it is me"
			in.Reply([][]byte{frame("ok")})
			return nil
		},
	}
	address := serve(t, s)
	for range 20 {
		_, _ = dial(t, address).Write([]byte{handshakeRecord, 3, 1})
	}
	var c net.Conn
	await(t, "there is room", func() (ok bool) {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			c, _, err = Connect(t.Context(), conn, client)
		}
		return err == nil
	})
	defer func() { _ = c.Close() }()
	if n := s.Connections(); n > 5 {
		t.Errorf("%d connections are open, at most 5 may be", n)
	}
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	large := frame(string(make([]byte, Uncounted+1)))
	for _, request := range [][]byte{frame("hello"), frame("it is me"), large} {
		_, _ = c.Write(request)
		if got := readFrame(t, c); got != "ok" {
			t.Fatalf("got %q", got)
		}
	}
	_, _ = c.Write(large) // the handler has not marked it as authenticated again
	if n, err := c.Read(make([]byte, 1)); err == nil {
		t.Errorf("an unauthenticated client's large frame was answered with %d bytes", n)
	}
}

func TestHandshakesAreSmall(t *testing.T) {
	server, client := certificate(t)
	address := serve(t, &Server{Limits: DefaultLimits(), Secure: func(bool) (*tls.Config, error) { return server, nil }})
	for size, want := range map[int]bool{handshakeBytes / 2: true, handshakeBytes: false} {
		client.NextProtos = slices.Repeat([]string{"7 bytes"}, size/8)
		if _, _, err := Connect(t.Context(), dial(t, address), client); (err == nil) != want {
			t.Errorf("a handshake of more than %d bytes: %v, want success: %t", size, err, want)
		}
	}
}
