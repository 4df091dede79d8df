package client

import (
	"context"
	"slices"
	"sync"
)

// barrier lets a large record wait for all appends that began before it. Those that begin meanwhile do not count: there may
// always be some.
type barrier struct {
	mu   sync.Mutex
	open []*generation // with appends that have not ended; the last may take more
}

// generation is the appends between two large records.
type generation struct {
	open   int           // that have not ended
	sealed bool          // a large record has come: no more belong to it
	done   chan struct{} // closed once it is over and none is open
}

// begin notes an append.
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

// end notes that an append of that turn has ended.
func (b *barrier) end(g *generation) {
	b.mu.Lock()
	defer b.mu.Unlock()
	g.open--
	b.releaseIfDone(g)
}

// releaseIfDone lets those go who wait for a turn, if nothing of it is open any more. Call with mu held.
func (b *barrier) releaseIfDone(g *generation) {
	if g.sealed && g.open == 0 {
		close(g.done)
		b.open = slices.DeleteFunc(b.open, func(each *generation) bool { return each == g })
	}
}

// wait waits until all appends have ended that began before.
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
