package vfs

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPacerPausesInProportionToTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pacer
		for i, step := range []struct {
			work, want time.Duration
			hurry      bool
		}{
			{work: time.Hour}, // the first call does not know when the work began
			{work: time.Millisecond, want: 3 * time.Millisecond},
			{work: 2 * time.Millisecond, want: 6 * time.Millisecond},
			{work: time.Second, want: maxPause},
			{work: time.Millisecond, hurry: true},
			{work: time.Millisecond},
		} {
			if time.Sleep(step.work); step.hurry {
				p.Hurry()
			}
			began := time.Now()
			p.Pause()
			if got := time.Since(began); got != step.want {
				t.Errorf("step %d: paused for %v after %v of work, want %v", i, got, step.work, step.want)
			}
		}
	})
}
