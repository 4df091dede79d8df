package transport

import "syscall"

// hideFromListener keeps a connection that is closed unused out of the peer's accept queue, so that it counts against no limit there. The
// kernel delays the last ACK of the handshake, and the close sends a reset instead. If that fails, the peer sees a client that hangs up.
func hideFromListener(_, _ string, conn syscall.RawConn) error {
	return conn.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 0)
		_ = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1, Linger: 0})
	})
}
