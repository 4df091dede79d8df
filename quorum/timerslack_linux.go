package main

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how late the kernel may wake a sleeping thread. It is far below all of a member's timeouts.
const timerSlack = 500 * time.Microsecond

// relaxTimers raises the timer slack of all threads, from the default of 50 µs. While goroutines wait in fsync, a thread of
// the Go runtime checks on them every 20 µs plus that slack. With the default, those wake-ups take a fifth of a member's CPU.
func relaxTimers() {
	// Threads that start later inherit the setting. The call fails in a build with cgo, which only costs CPU.
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
}
