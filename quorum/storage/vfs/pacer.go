package vfs

import (
	"sync/atomic"
	"time"
)

// Pacer slows background work down, so that it leaves most of the CPU and the disk to appends. One
// goroutine does the work in short steps, and calls Pause between them. The zero value is ready to use.
type Pacer struct {
	resumed time.Time // when the last pause ended
	hurried atomic.Bool
}

const (
	// pauseFactor is how much longer a pause is than the step before it. The work thus takes about a quarter of
	// the time.
	pauseFactor = 3
	// maxPause limits a pause, so that a stalled process does not delay the work further, and so that Hurry
	// soon takes effect.
	maxPause = 20 * time.Millisecond
)

// Pause sleeps in proportion to the time since the last pause. The first call only starts the clock.
func (p *Pacer) Pause() {
	if !p.resumed.IsZero() && !p.Hurried() {
		time.Sleep(min(pauseFactor*time.Since(p.resumed), maxPause))
	}
	p.resumed = time.Now()
}

// Hurry turns all further pauses off. Any goroutine may call it.
func (p *Pacer) Hurry() { p.hurried.Store(true) }

// Hurried reports whether Hurry was called.
func (p *Pacer) Hurried() bool { return p.hurried.Load() }
