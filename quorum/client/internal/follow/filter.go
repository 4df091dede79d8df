package follow

import (
	"context"

	"github.com/kraft-operator/kraft-operator/quorum/internal/keyfilter"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A Table's reader names its prefix in each Fetch. A member then leaves out other records, and lets the
// Fetch wait although they are committed. So the reader's position may be a whole FetchWait old, unless a caller wants more.
// A voter with many readers also delays their responses, with or without a prefix.
//
// A Table that follows the log lets the member respond in parts (see wire.Filter.InParts). The
// reader returns each part like a whole response, but it stays with that Fetch until the last one:
// it sends no other request, and does not reconsider its route.

// Want makes the reader reach a committed offset without waiting for a record of its prefix. Any goroutine may call it.
func (r *Reader) Want(offset int64) {
	for old := r.wanted.Load(); old < offset && !r.wanted.CompareAndSwap(old, offset); {
		old = r.wanted.Load()
	}
	r.Hurry()
}

// Withdraw undoes Want, unless a later call has wanted another offset. Any goroutine may call it.
func (r *Reader) Withdraw(offset int64) { r.wanted.CompareAndSwap(offset, 0) }

// ReadUntil is Want for the reader's owner. It may also lower the offset.
func (r *Reader) ReadUntil(offset int64) { r.wanted.Store(offset) }

// Hurry lets any record end the wait of the Fetch in flight at once. Any goroutine may call it.
func (r *Reader) Hurry() { r.stream.Hurry() }

// isBehind reports whether a caller waits for a later position.
func (r *Reader) isBehind() bool { return r.Position.Offset < r.wanted.Load() }

// filter returns the filter of the next Fetch.
func (r *Reader) filter(noRedirect bool) wire.Filter {
	// Without a prefix, an eager Fetch gets no additional responses, and it saves a write the request of Hurry.
	eager := r.isBehind() || r.StateOnly || (r.prefix == "" && r.writes.Load() > 0)
	return wire.Filter{
		Prefix:     keyfilter.Cut(r.prefix), // a whole key may be longer than any request except Produce
		Eager:      eager,
		NoRedirect: noRedirect,
		Stay:       r.stays(),
		Unplaced:   r.state.isUnplaced(),
		Following:  !r.StateOnly,
		DeferMove:  r.served,
		InParts:    r.ofTable && r.state == settled && !r.stream.Moving() && !eager,
	}
}

// finishFetch discards the rest of a Fetch that is in flight, which takes at most FetchWait. Closing
// the connection instead would make a fleet that loads again log in all at once.
func (r *Reader) finishFetch(ctx context.Context) error {
	for r.stream.InParts() {
		if _, err := r.Next(ctx); err != nil {
			return err
		}
	}
	return nil
}
