//go:build unix

package program

import (
	"os"

	"golang.org/x/sys/unix"
)

// lostReader reports whether f is a pipe whose other end is closed. Linux signals that by POLLERR, and macOS by POLLHUP.
func lostReader(f *os.File) bool {
	fds := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLOUT}}
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}
