package client

import (
	"context"
	"slices"
	"sync"
)

// appendOrder keeps the order of appends when a batch bypasses franz-go (see Log.AppendBatch): the batch
// waits for all appends that started before it. It does not wait for later appends, because a steady
// stream of them could block it forever.
type appendOrder struct {
	mu   sync.Mutex
	open []*generation // generations with unfinished appends; new appends join only the last
}

// generation is the group of appends that started between two calls of appendOrder.wait.
type generation struct {
	open   int           // unfinished appends
	sealed bool          // wait was called, so new appends join the next generation
	done   chan struct{} // closed when it is sealed and all its appends have finished
}

// begin registers an append.
func (o *appendOrder) begin() *generation {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n := len(o.open); n == 0 || o.open[n-1].sealed {
		o.open = append(o.open, &generation{done: make(chan struct{})})
	}
	g := o.open[len(o.open)-1]
	g.open++
	return g
}

// end records that an append of that generation has finished.
func (o *appendOrder) end(g *generation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	g.open--
	o.releaseIfDone(g)
}

// releaseIfDone wakes the waiters of a sealed generation whose appends have all finished. Call it with
// mu held.
func (o *appendOrder) releaseIfDone(g *generation) {
	if g.sealed && g.open == 0 {
		close(g.done)
		o.open = slices.DeleteFunc(o.open, func(each *generation) bool { return each == g })
	}
}

// wait blocks until all appends that started before it have finished.
func (o *appendOrder) wait(ctx context.Context) error {
	o.mu.Lock()
	if n := len(o.open); n > 0 {
		last := o.open[n-1]
		last.sealed = true
		o.releaseIfDone(last)
	}
	before := slices.Clone(o.open)
	o.mu.Unlock()
	for _, each := range before {
		select {
		case <-each.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
