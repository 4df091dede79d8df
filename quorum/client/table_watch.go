package client

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"
)

// Event is what Watch yields.
type Event struct {
	Kind EventKind
	// Entry depends on Kind:
	//   - EventPut: the new entry.
	//   - EventDelete: the key, and the offset and time of the tombstone. The offset is -1 if the table
	//     did not see the tombstone itself.
	//   - EventLoaded: only the table's offset.
	Entry
	// More is true while further events belong to the same state. When it is false, the events so far add up to a state that the
	// log had, so they contain no half transaction. It is true for all events before EventLoaded.
	More bool
}

// EventKind is the kind of an Event.
type EventKind string

// The kinds of Event.
const (
	EventPut    EventKind = "put"
	EventDelete EventKind = "delete"
	EventLoaded EventKind = "loaded" // the events so far were the current entries; changes follow
)

// Watch yields an EventPut for each current entry in key order, then EventLoaded, and then each change. It ends with an error:
// that of the context, ErrClosed, or TableStatus.Err. With TableOptions.KeepTrying, it yields a TableStatus.Err once and goes on,
// and the next events include all that changed meanwhile. An error never follows an event that has More set.
//
// A slow loop never blocks the table. If it falls far behind, or the table has to load again, Watch skips intermediate values
// and yields the difference to the current state. Applying the events to a map always reproduces the table.
// With default settings, far behind means five minutes or 16 MiB; docs/guarantees.md lists the exceptions.
// TableStatus.WatchSkips tells that it has happened.
func (t *Table) Watch(ctx context.Context) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		w := &watcher{}
		t.mu.Lock()
		t.watchers[w] = struct{}{}
		state := t.state.Load()
		t.mu.Unlock()
		defer func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			delete(t.watchers, w)
		}()
		for e := range listEntries(state.entries, "") {
			if !yield(Event{Kind: EventPut, Entry: e, More: true}, nil) {
				return
			}
		}
		events := slices.Values([]Event{{Kind: EventLoaded, Entry: Entry{Offset: state.position.Offset}}})
		for reported := 0; ; {
			for e := range events {
				if !yield(e, nil) {
					return
				}
			}
			seen := state
			if !t.awaitChange(ctx, seen.entries, &reported, func(err error) bool { return yield(Event{}, exported(err)) }) {
				return
			}
			t.mu.Lock()
			queued := *w
			*w, state = watcher{}, t.state.Load()
			t.mu.Unlock()
			if queued.skipped {
				events = difference(seen.entries, state.entries)
			} else {
				events = slices.Values(queued.events)
			}
		}
	}
}

// awaitChange waits until the table has other entries, and passes errors to report. It returns false if the Watch must end.
// reported is the last value of tableState.failures that the Watch has reported.
func (t *Table) awaitChange(ctx context.Context, seen *entries, reported *int, report func(error) bool) bool {
	for {
		s := t.state.Load()
		switch {
		case s.entries != seen && ctx.Err() == nil:
			return true
		case s.err != nil && s.failures != *reported:
			*reported = s.failures
			if !report(s.err) || !t.options.KeepTrying || errors.Is(s.err, ErrClosed) {
				return false
			}
		}
		select {
		case <-s.replaced:
		case <-ctx.Done():
			report(t.requester.Interrupted(ctx, nil))
			return false
		}
	}
}

// watcher holds the events that one Watch has not taken yet. It is guarded by the table's mutex.
type watcher struct {
	events  []Event
	bytes   int
	skipped bool // events were dropped, so the Watch must compare two states instead
}

const (
	maxQueuedBytes = 16 << 20
	eventOverhead  = 100
)

func (w *watcher) add(events []Event) {
	for _, e := range events {
		w.bytes += len(e.Key) + len(e.Value) + eventOverhead
	}
	if w.skipped || w.bytes > maxQueuedBytes {
		w.skip()
	} else {
		w.events = append(w.events, events...)
	}
}

func (w *watcher) skip() { *w = watcher{skipped: true} }

func (w *watcher) mayHaveDeletion() bool {
	return w.skipped || slices.ContainsFunc(w.events, func(e Event) bool { return e.Kind == EventDelete })
}

// equal reports whether two entries of a key are the same. Comparing offsets is not enough: after a
// recovery or restore, the same offset may hold another value.
func (e Entry) equal(other Entry) bool {
	if e.Omitted != nil || other.Omitted != nil {
		return e.Offset == other.Offset && e.Omitted != nil && other.Omitted != nil && *e.Omitted == *other.Omitted
	}
	return e.Offset == other.Offset && bytes.Equal(e.Value, other.Value)
}
