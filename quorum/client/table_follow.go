package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// A table that misses a tombstone keeps a deleted key. If compaction has removed the tombstone, the
// table sees only a gap in the offsets. These limits decide whether a gap is harmless, or the table
// must load again.
//
// Compaction keeps a tombstone for at least delete.retention.ms, so a gap is harmless if the table was
// up to date just before (gapHarmlessFor).
//
// During a load, gaps are normal. They are harmless if the load has no long interruption
// (gapHarmlessLoading) and reads from a single member. Members compact at different times, so one may
// still have a value whose tombstone another has removed.
const (
	gapHarmlessFor     = 2 * fetchWait
	gapHarmlessLoading = 30 * time.Second
)

// follower is the goroutine that applies the log to a Table.
type follower struct {
	*Table
	working *entries // the entries that will be published next; nil: a load must start
	loading bool
	events  []Event // the changes since the last publication; not collected during a load
	// publishAt is the offset that the reader must reach before the working entries may be published. In
	// the middle of a snapshot they are not a state that the log ever had: a key is missing until its
	// latest record has been read.
	publishAt int64
	currentAt time.Time // when a fetch last showed that no tombstone was missed
	member    string    // the member that sent the last batches
	// mixed means that the working entries come from more than one member. It matters only during a load.
	mixed bool
}

func (t *Table) follow(ctx context.Context) {
	defer close(t.stopped)
	defer t.reader.close()
	f := &follower{Table: t}
	for ctx.Err() == nil {
		switch err := f.step(ctx); {
		case err == nil || ctx.Err() != nil:
		case errors.Is(err, ErrLogChanged), hasCode(err, raft.OffsetOutOfRange):
			f.working = nil
		default:
			if errors.Is(err, errUnreadable) {
				f.working = nil // the entries may contain only part of a batch, so load again
			}
			t.publish(func(s *tableState) { s.err = err }, nil)
			pause(ctx, time.Second)
		}
	}
	t.publish(func(s *tableState) { s.err = ErrClosed }, nil)
}

// step fetches once and applies the records. It publishes the entries once the reader has reached
// publishAt.
func (f *follower) step(ctx context.Context) error {
	if f.working == nil {
		end, err := f.session.end(ctx)
		if err != nil {
			return err
		}
		f.working, f.loading, f.events, f.publishAt, f.currentAt = new(entries), true, nil, end.offset, time.Now()
		f.reader.seek(0)
		f.reader.wanted.Store(end.offset)
	}
	got, err := f.reader.next(ctx)
	if got.logStart > 0 {
		return fmt.Errorf("the log starts at offset %d, so current values may be missing: a table needs topic.mode=keyed", got.logStart)
	}
	if err != nil {
		return err
	}
	if len(got.batches) > 0 {
		f.mixed, f.member = f.working.Len() > 0 && (f.mixed || got.member != f.member), got.member
	}
	if got.gap && f.mayHaveMissedTombstone() {
		f.working = nil
		return nil
	}
	if got.gap {
		f.publishAt = max(f.publishAt, got.end)
	}
	if err := got.each(f.apply); err != nil {
		return err
	}
	position := f.reader.position
	caughtUp := position.offset >= got.end
	if caughtUp || f.loading {
		f.currentAt = got.requested
	}
	if position.offset >= f.publishAt {
		f.publishWorking(caughtUp)
	} else if f.options.Progress != nil && f.state.Load().entries == nil {
		f.options.Progress(position.offset, f.publishAt)
	}
	return nil
}

func (f *follower) mayHaveMissedTombstone() bool {
	// Use the larger age of two clocks, because each can report too little: the monotonic clock stops
	// while the machine is suspended, and the wall clock can be set back.
	age := max(time.Since(f.currentAt), time.Since(f.currentAt.Round(0)))
	if f.loading {
		return (age > gapHarmlessLoading || f.mixed) && f.working.Len() > 0
	}
	// currentAt is when the fetch was sent, and the member may have held that fetch for fetchWait.
	return age > gapHarmlessFor+fetchWait
}

func (f *follower) apply(_ record.Batch, r record.Record) error {
	if prefix := f.options.Prefix; r.Key == nil || len(r.Key) < len(prefix) || string(r.Key[:len(prefix)]) != prefix {
		return nil
	}
	e := Event{Kind: EventPut, Entry: Entry{Key: string(r.Key), Value: bytes.Clone(r.Value), Offset: r.Offset, Timestamp: time.UnixMilli(r.Timestamp)}}
	if r.Value != nil {
		f.working.Set(e.Key, e.Entry)
	} else if _, existed := f.working.Delete(e.Key); existed {
		e.Kind = EventDelete
	} else {
		return nil
	}
	if !f.loading {
		f.events = append(f.events, e)
	}
	return nil
}

func (f *follower) publishWorking(caughtUp bool) {
	if old := f.state.Load().entries; f.loading && old != nil {
		f.events = difference(old, f.working)
	}
	f.publish(func(s *tableState) {
		if f.loading || len(f.events) > 0 {
			s.entries = f.working.Copy() // cheap, because the tree is copy-on-write
		}
		if caughtUp || s.lastContact.IsZero() {
			s.lastContact = time.Now()
		}
		s.position, s.err = f.reader.position, nil
	}, f.events)
	f.loading, f.events = false, nil
}

// publish replaces the table's state by a modified copy, and passes the events of that change to the
// watchers.
func (t *Table) publish(modify func(*tableState), events []Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.state.Load()
	next := *old
	next.replaced = make(chan struct{})
	modify(&next)
	for w := range t.watchers {
		w.add(events)
	}
	t.state.Store(&next)
	close(old.replaced)
}
