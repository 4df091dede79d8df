package vfs

import (
	"time"

	"golang.org/x/sys/unix"
)

const (
	// shrinkStep is how many bytes Shrink frees at a time. It is a multiple of the page cache's largest
	// pages, because truncating inside a page would zero bytes that a socket may still be sending.
	shrinkStep = 4 << 20
	// maxShrinkPause caps the pause after each step of Shrink, which is three times as long as the step
	// took.
	maxShrinkPause = 20 * time.Millisecond
)

// Shrink frees the space of a deleted file in small steps, until stop returns true. Closing a large deleted
// file frees it all at once, and on a file system that discards freed blocks that delays every fsync by tens
// of milliseconds. Shrink leaves a file alone if it is read-only, still has a name, or is open elsewhere.
func Shrink(f File, stop func() bool) {
	control(f, func(fd int) {
		var st unix.Stat_t
		if unix.Fstat(fd, &st) != nil || st.Nlink > 0 || st.Size <= shrinkStep || openElsewhere(fd) {
			return
		}
		for size := (st.Size - 1) / shrinkStep * shrinkStep; size > 0 && !stop(); size -= shrinkStep {
			began := time.Now()
			if unix.Ftruncate(fd, size) != nil {
				return
			}
			time.Sleep(min(3*time.Since(began), maxShrinkPause))
		}
	})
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
