package controllers

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// None of these passes ends, as when their members hang.
func TestPassesWaitOnlyWhileTheProcessorIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const passes = 100
		var busy atomic.Bool
		busy.Store(true)
		p := newPace(busy.Load)
		expect := func(when string, want int32) {
			t.Helper()
			synctest.Wait()
			if got := p.passes.Load(); got != want {
				t.Errorf("%s: %d passes have begun, want %d", when, got, want)
			}
		}
		for range passes {
			go p.begin()
			synctest.Wait()
		}
		expect("at once", freePasses)
		time.Sleep(3 * paceMax)
		expect("while the processor is busy", freePasses+3)
		busy.Store(false)
		time.Sleep(passes * paceStep)
		expect("when it is idle", passes)
	})
}

func TestProcessorIsBusyWhileGoroutinesCompute(t *testing.T) {
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)
	for range 100 {
		wg.Go(func() {
			for !done.Load() {
				runtime.Gosched()
			}
		})
	}
	for range 100 { // the runtime's count is approximate
		if processorBusy() {
			return
		}
	}
	t.Error("100 goroutines compute, and the processor is not busy")
}
