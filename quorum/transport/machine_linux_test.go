package transport

import (
	"context"
	"net"
	"syscall"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

func TestAMachineCheckDoesNotReachThePeersProcess(t *testing.T) {
	// gVisor accepts these options, but completes the handshake at once. Only their effect shows that.
	probe := net.Dialer{Control: func(_, _ string, conn syscall.RawConn) error {
		return conn.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 0)
			_ = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1, Linger: 0})
		})
	}}
	if !hidesChecks(t, probe.DialContext) {
		need.Missing(t, "this kernel ignores TCP_QUICKACK during the handshake")
	}
	if !hidesChecks(t, new(Dialer).Dial) {
		t.Error("the listener accepted all checks, want none")
	}
}

// hidesChecks reports whether a listener misses machine checks that connect with dial.
func hidesChecks(t *testing.T, dial DialFunc) bool {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	connect := func(ctx context.Context, dial DialFunc) net.Conn {
		conn, err := dial(ctx, "tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	// The kernel sends the delayed ACK after all if this process stalls before the close, so one of several checks must stay hidden.
	const checks = 5
	for range checks {
		connect(context.WithValue(t.Context(), handshakeOnlyKey{}, true), dial).Close()
	}
	last := connect(t.Context(), new(Dialer).Dial)
	defer last.Close()
	for seen := 0; ; seen++ {
		conn, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		if conn.RemoteAddr().String() == last.LocalAddr().String() {
			return seen < checks
		}
	}
}
