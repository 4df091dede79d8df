package client

import (
	"bytes"
	"context"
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
// that of the context, ErrClosed, or TableStatus.Err.
//
// A slow loop never blocks the table. If it falls far behind, or the table has to load again, Watch skips intermediate values
// and yields the difference to the current state. Applying the events to a map always reproduces the table.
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
			if !yield(Event{Kind: EventPut, Entry: e}, nil) {
				return
			}
		}
		events := slices.Values([]Event{{Kind: EventLoaded, Entry: Entry{Offset: state.position.offset}}})
		for {
			for e := range events {
				if !yield(e, nil) {
					return
				}
			}
			seen := state
			if err := t.waitFor(ctx, func(s *tableState) bool { return s.entries != seen.entries && ctx.Err() == nil }); err != nil {
				yield(Event{}, err)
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

// equal reports whether two entries of a key are the same. Comparing offsets is not enough: after a
// recovery or restore, the same offset may hold another value.
func (e Entry) equal(other Entry) bool {
	if e.Omitted != nil || other.Omitted != nil {
		return e.Offset == other.Offset && e.Omitted != nil && other.Omitted != nil && *e.Omitted == *other.Omitted
	}
	return e.Offset == other.Offset && bytes.Equal(e.Value, other.Value)
}
