package transport

import (
	"net"
	"syscall"
	"time"
)

// A server that only waits for the next request does not notice that the peer has vanished (power
// loss, partition). Keep-alive probes close such a connection within keepAliveIdle plus count ×
// interval. On Linux, data that stays unacknowledged for userTimeout also closes it.
const (
	keepAliveIdle     = 10 * time.Second
	keepAliveInterval = 3 * time.Second
	keepAliveCount    = 3
	userTimeout       = 20 * time.Second
)

// tune configures TCP to detect half-open connections. It ignores other kinds of connections.
func tune(conn net.Conn) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: keepAliveIdle, Interval: keepAliveInterval, Count: keepAliveCount})
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { setUserTimeout(fd, userTimeout) })
	}
}

// hasHungUp reports whether the peer has closed its end, even if bytes that it sent before are still unread.
func hasHungUp(conn net.Conn) bool {
	switch c := conn.(type) {
	case syscall.Conn:
		raw, err := c.SyscallConn()
		return err == nil && peerClosed(raw)
	case interface{ NetConn() net.Conn }:
		return hasHungUp(c.NetConn())
	case interface{ PeerClosed() bool }: // a network in memory
		return c.PeerClosed()
	}
	return false
}
