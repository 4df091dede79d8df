package transport

import (
	"context"
	"net"
	"testing"
)

func TestAMachineCheckDoesNotReachThePeersProcess(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	dial := func(ctx context.Context) net.Conn {
		conn, err := new(Dialer).Dial(ctx, "tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	// The kernel sends the delayed ACK after all if this process stalls before the close, so one of several checks must stay hidden.
	const checks = 5
	for range checks {
		dial(context.WithValue(t.Context(), handshakeOnlyKey{}, true)).Close()
	}
	last := dial(t.Context())
	defer last.Close()
	for seen := 0; ; seen++ {
		conn, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		if conn.RemoteAddr().String() == last.LocalAddr().String() {
			if seen == checks {
				t.Errorf("the listener accepted all %d checks, want none", seen)
			}
			return
		}
	}
}
