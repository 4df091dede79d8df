package transport

import (
	"errors"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const tcpUserTimeout = 0x12 // TCP_USER_TIMEOUT, which package syscall does not name

func setUserTimeout(fd uintptr, d time.Duration) {
	_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(d.Milliseconds()))
}

const writesAtOnce = true

// writeAtOnce returns how many bytes the kernel has taken. Go's sockets do not block.
func writeAtOnce(conn syscall.RawConn, p []byte) (n int) {
	_ = conn.Control(func(fd uintptr) { n, _ = syscall.Write(int(fd), p) })
	return max(n, 0)
}

// readable reports whether a read would return at once.
func readable(conn syscall.RawConn) bool {
	var err error
	_ = conn.Control(func(fd uintptr) { _, _, err = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK) })
	return !errors.Is(err, syscall.EAGAIN)
}

// peerClosed reports whether a FIN or a reset has arrived.
func peerClosed(conn syscall.RawConn) (closed bool) {
	_ = conn.Control(func(fd uintptr) {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		closed = err == nil && n > 0
	})
	return closed
}

// acknowledged returns how many bytes the peer has acknowledged. It includes selective acknowledgements, or the count would stand
// still after a lost packet, and then jump.
func acknowledged(conn syscall.RawConn) (bytes int64) {
	_ = conn.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			bytes = int64(info.Bytes_acked) + int64(info.Sacked)*int64(info.Snd_mss)
		}
	})
	return bytes
}

// unacknowledged returns how many written bytes the peer has not acknowledged yet, whether or not they were sent.
func unacknowledged(fd uintptr) int {
	bytes, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
	return bytes
}

func pathOf(fd uintptr) path {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return path{}
	}
	return path{roundTrip: time.Duration(info.Min_rtt) * time.Microsecond, segment: int(info.Snd_mss)}
}

// unsent returns how many written bytes the kernel has not sent yet.
func unsent(conn syscall.RawConn) (bytes int) {
	_ = conn.Control(func(fd uintptr) { bytes, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD) })
	return bytes
}

func setUnsentLimit(conn syscall.RawConn, bytes int) {
	_ = conn.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
}

// awaitWritable returns when a write would not block, or at the write deadline.
func awaitWritable(conn syscall.RawConn) error {
	return conn.Write(func(fd uintptr) (done bool) {
		// A poll that finds no room also makes the kernel notify Go's poller once there is some.
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
		return err != nil || n > 0
	})
}
