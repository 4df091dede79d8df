package client

import (
	"context"
	"slices"
	"sync"
)

// barrier keeps the order of appends when a batch bypasses franz-go (see Log.AppendBatch): the batch
// waits for all appends that started before it. It does not wait for later appends, because a steady
// stream of them could block it forever.
type barrier struct {
	mu   sync.Mutex
	open []*generation // generations with unfinished appends; new appends join only the last
}

// generation is the group of appends that started between two calls of barrier.wait.
type generation struct {
	open   int           // unfinished appends
	sealed bool          // wait was called, so new appends join the next generation
	done   chan struct{} // closed when it is sealed and all its appends have finished
}

// begin registers an append.
func (b *barrier) begin() *generation {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n := len(b.open); n == 0 || b.open[n-1].sealed {
		b.open = append(b.open, &generation{done: make(chan struct{})})
	}
	g := b.open[len(b.open)-1]
	g.open++
	return g
}

// end records that an append of that generation has finished.
func (b *barrier) end(g *generation) {
	b.mu.Lock()
	defer b.mu.Unlock()
	g.open--
	b.releaseIfDone(g)
}

// releaseIfDone wakes the waiters of a sealed generation whose appends have all finished. Call it with
// mu held.
func (b *barrier) releaseIfDone(g *generation) {
	if g.sealed && g.open == 0 {
		close(g.done)
		b.open = slices.DeleteFunc(b.open, func(each *generation) bool { return each == g })
	}
}

// wait blocks until all appends that started before it have finished.
func (b *barrier) wait(ctx context.Context) error {
	b.mu.Lock()
	if n := len(b.open); n > 0 && !b.open[n-1].sealed {
		last := b.open[n-1]
		last.sealed = true
		b.releaseIfDone(last)
	}
	before := slices.Clone(b.open)
	b.mu.Unlock()
	for _, each := range before {
		select {
		case <-each.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
