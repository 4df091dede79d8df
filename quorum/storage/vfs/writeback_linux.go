package vfs

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// WriteBack asks the kernel to start writing part of a file to the disk, so that a later Sync has less
// to do. It guarantees nothing.
func WriteBack(f File, position, size int64) {
	if c, ok := f.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { _ = unix.SyncFileRange(int(fd), position, size, unix.SYNC_FILE_RANGE_WRITE) })
		}
	}
}
