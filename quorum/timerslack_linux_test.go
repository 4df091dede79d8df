//go:build !cgo

package main

import (
	"runtime"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

func TestRelaxTimersReachesEveryThread(t *testing.T) {
	const threads = 8
	var started, checked sync.WaitGroup
	relaxed := make(chan struct{})
	started.Add(threads)
	for range threads {
		checked.Go(func() {
			runtime.LockOSThread()
			started.Done()
			<-relaxed
			if got, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || got != int(timerSlack) {
				t.Errorf("a thread's timer slack is %d ns (%v), want %d", got, err, timerSlack)
			}
		})
	}
	started.Wait()
	relaxTimers()
	close(relaxed)
	checked.Wait()
}
