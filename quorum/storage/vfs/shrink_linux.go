package vfs

import (
	"strconv"

	"golang.org/x/sys/unix"
)

// shrinkStep is how many bytes Shrink frees at a time. It is a multiple of the page cache's largest
// pages, because truncating inside a page would zero bytes that a socket may still be sending.
const shrinkStep = 4 << 20

// Shrink frees the space of a deleted file in small steps, until pacer is hurried. Closing a large deleted
// file frees it all at once, and on a file system that discards freed blocks that delays every fsync by tens
// of milliseconds. Shrink leaves a file alone if it still has a name, or is open elsewhere.
func Shrink(f File, pacer *Pacer) {
	control(f, func(fd int) {
		var st unix.Stat_t
		if unix.Fstat(fd, &st) != nil || st.Nlink > 0 || st.Size <= shrinkStep || openElsewhere(fd) {
			return
		}
		fd, err := reopenForWriting(fd)
		if err != nil {
			return
		}
		defer unix.Close(fd)
		for size := (st.Size - 1) / shrinkStep * shrinkStep; size > 0 && !pacer.Hurried(); size -= shrinkStep {
			pacer.Pause()
			if unix.Ftruncate(fd, size) != nil {
				return
			}
		}
	})
}

// reopenForWriting returns a new descriptor of a deleted file, which may be read-only, as a checkpoint is.
func reopenForWriting(fd int) (int, error) {
	if err := unix.Fchmod(fd, 0o600); err != nil {
		return 0, err
	}
	return unix.Open("/proc/self/fd/"+strconv.Itoa(fd), unix.O_WRONLY|unix.O_CLOEXEC, 0)
}

// openElsewhere reports whether the file may be open through another descriptor. It asks for a write
// lease, which the kernel grants only to a file's sole user.
func openElsewhere(fd int) bool {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return true
	}
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK) // if this fails, closing the file releases the lease
	return false
}
