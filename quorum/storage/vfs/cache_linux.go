package vfs

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// DropCache asks the kernel to evict a part of a file from the page cache, so that the next read comes from
// the disk. Unsynced pages stay. It guarantees nothing.
func DropCache(f File, position, size int64) {
	control(f, func(fd int) { _ = unix.Fadvise(fd, position, size, unix.FADV_DONTNEED) })
}

// WriteBack asks the kernel to start writing part of a file to the disk, so that a later Sync has less
// to do. It guarantees nothing.
func WriteBack(f File, position, size int64) {
	control(f, func(fd int) { _ = unix.SyncFileRange(fd, position, size, unix.SYNC_FILE_RANGE_WRITE) })
}

// control calls fn with the file's descriptor, if it has one.
func control(f File, fn func(fd int)) {
	if c, ok := f.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { fn(int(fd)) })
		}
	}
}
