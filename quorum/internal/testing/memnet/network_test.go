package memnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const latency = time.Millisecond

// connect returns both ends of a connection from Loopback to a new host.
func connect(t *testing.T, n *Network) (client, server net.Conn) {
	t.Helper()
	n.AddHost("server")
	l, err := n.Listen(t.Context(), "tcp", "server:9092")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = n.Dial(t.Context(), "tcp", "server:9092"); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	return client, server
}

func TestDataArrivesAfterTheLatencyAndBeforeTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, New(latency))
		began := time.Now()
		_, _ = io.WriteString(client, "hello")
		_ = client.Close()
		if got, err := io.ReadAll(server); string(got) != "hello" || err != nil || time.Since(began) != latency {
			t.Errorf("read %q, %v after %v", got, err, time.Since(began))
		}
	})
}

func TestWriteBlocksWhenTheBufferIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := connect(t, New(latency))
		_ = client.SetWriteDeadline(time.Now().Add(time.Second))
		if n, err := client.Write(make([]byte, bufferBytes+1)); n != bufferBytes || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d bytes, %v; want %d and a timeout", n, err, bufferBytes)
		}
	})
}

func TestCutHoldsDataBackOrResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(latency)
		client, server := connect(t, n)
		to := server.LocalAddr().(*net.TCPAddr).AddrPort().Addr()
		read := func() error {
			_ = server.SetReadDeadline(time.Now().Add(time.Second))
			_, err := server.Read(make([]byte, 1))
			return err
		}
		n.Cut(Loopback, to, false)
		_, _ = io.WriteString(client, "x")
		if err := read(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read during the cut: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := n.Dial(ctx, "tcp", "server:9092"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("dial during the cut: %v", err)
		}
		n.Heal(Loopback, to)
		if err := read(); err != nil {
			t.Errorf("read after the cut: %v", err)
		}
		n.Cut(Loopback, to, true)
		if err := read(); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("read after a reset: %v", err)
		}
	})
}

func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(latency)
		if _, err := n.Dial(t.Context(), "tcp", "localhost:1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial a closed port: %v", err)
		}
		_, err := n.Dial(t.Context(), "tcp", "unknown:1")
		if dns, ok := errors.AsType[*net.DNSError](err); !ok || !dns.IsNotFound {
			t.Errorf("dial an unknown name: %v", err)
		}
		_, _ = n.Listen(t.Context(), "tcp", "localhost:1")
		if _, err := n.Listen(t.Context(), "tcp", "127.0.0.1:1"); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("listen twice: %v", err)
		}
	})
}
