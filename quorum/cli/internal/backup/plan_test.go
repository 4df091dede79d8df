package backup

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestAnUnattendedRestoreWaitsForItsChainEvenIfThatEndsInTheFuture(t *testing.T) {
	withStore(t, func(w *world) {
		w.forge(forged{age: -time.Hour, crashed: true})
		o, reason := restoreOptions(w, w.store, Request{}), ""
		unattended(&o)
		o.Waiting = func(text string) { reason = text }
		ctx, cancel := context.WithTimeout(w.Context(), quietAfterShutdown/2)
		defer cancel()
		if _, err := Restore(ctx, o); !errors.Is(err, context.DeadlineExceeded) || reason == "" {
			w.Errorf("got %v after the message %q, want a timeout after a message", err, reason)
		}
	})
}

func TestARestoreOfANamedHistoryDoesNotWaitForAnother(t *testing.T) {
	withStore(t, func(w *world) {
		w.forge(forged{age: time.Hour})
		w.forge(forged{history: "b.w", crashed: true})
		_, _, err := w.tryRestore(Request{History: "a.w"}, unattended, func(o *RestoreOptions) {
			o.Waiting = func(reason string) { w.Errorf("it waits: %s", reason) }
		})
		must(w, err)
	})
}

func TestAHistoryCountsAsEmptyOnlyIfAllOfItWasRead(t *testing.T) {
	for name, hidePart := range map[string]func(*world, *Chain){
		"a missing object":    func(w *world, c *Chain) { w.extend(c, 2, time.Minute) },
		"an unlistable chain": func(w *world, _ *Chain) { w.store = withUnlistable{w.store, "b.w/19990101T000000Z-00000000"} },
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(w *world) {
				w.forge(forged{age: 2 * time.Hour})
				empty := w.forge(forged{history: "b.w", age: time.Hour, batches: [][]byte{electionBatch(0, 1)}})
				_, _, err := w.tryRestore(Request{}, unattended)
				must(w, err)
				hidePart(w, empty)
				_, _, err = w.tryRestore(Request{}, unattended)
				wantError(w, err, "b.w")
			})
		})
	}
}
