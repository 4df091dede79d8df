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

// loader is the goroutine that applies the log to a Table.
type loader struct {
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
	l := &loader{Table: t}
	for ctx.Err() == nil {
		switch err := l.step(ctx); {
		case err == nil || ctx.Err() != nil:
		case errors.Is(err, ErrLogChanged), hasCode(err, raft.OffsetOutOfRange):
			l.working = nil
		default:
			if errors.Is(err, errUnreadable) {
				l.working = nil // the entries may contain only part of a batch, so load again
			}
			t.publish(func(s *tableState) { s.err = err }, nil)
			pause(ctx, time.Second)
		}
	}
	t.publish(func(s *tableState) { s.err = ErrClosed }, nil)
}

// step fetches once and applies the records. It publishes the entries once the reader has reached
// publishAt.
func (l *loader) step(ctx context.Context) error {
	if l.working == nil {
		end, err := l.requester.end(ctx)
		if err != nil {
			return err
		}
		l.working, l.loading, l.events, l.publishAt, l.currentAt = new(entries), true, nil, end.offset, time.Now()
		l.reader.seek(0)
		l.reader.wanted.Store(end.offset)
	}
	got, err := l.reader.next(ctx)
	if got.logStart > 0 {
		return fmt.Errorf("the log starts at offset %d, so current values may be missing: a table needs topic.mode=keyed", got.logStart)
	}
	if err != nil {
		return err
	}
	if len(got.batches) > 0 {
		l.mixed, l.member = l.working.Len() > 0 && (l.mixed || got.member != l.member), got.member
	}
	if got.gap && l.mayHaveMissedTombstone() {
		l.working = nil
		return nil
	}
	if got.gap {
		l.publishAt = max(l.publishAt, got.end)
	}
	if err := got.each(l.apply); err != nil {
		return err
	}
	position := l.reader.position
	caughtUp := position.offset >= got.end
	if caughtUp || l.loading {
		l.currentAt = got.requested
	}
	if position.offset >= l.publishAt {
		l.publishWorking(caughtUp)
	} else if l.options.Progress != nil && l.state.Load().entries == nil {
		l.options.Progress(position.offset, l.publishAt)
	}
	return nil
}

func (l *loader) mayHaveMissedTombstone() bool {
	// Use the larger age of two clocks, because each can report too little: the monotonic clock stops
	// while the machine is suspended, and the wall clock can be set back.
	age := max(time.Since(l.currentAt), time.Since(l.currentAt.Round(0)))
	if l.loading {
		return (age > gapHarmlessLoading || l.mixed) && l.working.Len() > 0
	}
	// currentAt is when the fetch was sent, and the member may have held that fetch for fetchWait.
	return age > gapHarmlessFor+fetchWait
}

func (l *loader) apply(_ record.Batch, r record.Record) error {
	if prefix := l.options.Prefix; r.Key == nil || len(r.Key) < len(prefix) || string(r.Key[:len(prefix)]) != prefix {
		return nil
	}
	e := Event{Kind: EventPut, Entry: Entry{Key: string(r.Key), Value: bytes.Clone(r.Value), Offset: r.Offset, Timestamp: time.UnixMilli(r.Timestamp)}}
	if r.Value != nil {
		l.working.Set(e.Key, e.Entry)
	} else if _, existed := l.working.Delete(e.Key); existed {
		e.Kind = EventDelete
	} else {
		return nil
	}
	if !l.loading {
		l.events = append(l.events, e)
	}
	return nil
}

func (l *loader) publishWorking(caughtUp bool) {
	if old := l.state.Load().entries; l.loading && old != nil {
		l.events = difference(old, l.working)
	}
	l.publish(func(s *tableState) {
		if l.loading || len(l.events) > 0 {
			s.entries = l.working.Copy() // cheap, because the tree is copy-on-write
		}
		if caughtUp || s.lastContact.IsZero() {
			s.lastContact = time.Now()
		}
		s.position, s.err = l.reader.position, nil
	}, l.events)
	l.loading, l.events = false, nil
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
