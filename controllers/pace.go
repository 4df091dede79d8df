package controllers

import (
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// pace holds passes back while the operator lacks processor time. Without it hundreds of passes would share the processor during
// the second that members have for their answers. They would take healthy quorums for silent, look at those ten times as often,
// and so never catch up. A pass that waits for a member or for the API server takes no processor, so any number may.
type pace struct {
	busy   func() bool
	passes atomic.Int32  // under way
	gate   chan struct{} // holds one of the pass that is next
}

func newPace(busy func() bool) *pace { return &pace{busy: busy, gate: make(chan struct{}, 1)} }

const (
	freePasses = 8 // so many never wait
	paceStep   = time.Millisecond
	paceMax    = 100 * time.Millisecond // after so much sleep the next pass begins, however busy the processor is
)

// begin waits until a pass may begin. The function ends the pass.
func (p *pace) begin() (end func()) {
	if p == nil {
		return func() {}
	}
	if p.passes.Load() >= freePasses {
		p.gate <- struct{}{}
		defer func() { <-p.gate }()
		for range paceMax / paceStep { // it sleeps first, so that the pass before has got going
			time.Sleep(paceStep) //nolint:forbidigo // it decides nothing; its test runs in virtual time
			if p.passes.Load() < freePasses || !p.busy() {
				break
			}
		}
	}
	p.passes.Add(1)
	return func() { p.passes.Add(-1) }
}

// processorBusy reports whether more than a few goroutines have work to do.
func processorBusy() bool {
	samples := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}, {Name: "/sched/goroutines/running:goroutines"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()+samples[1].Value.Uint64() > 4
}
