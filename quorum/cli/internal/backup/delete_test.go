package backup

import (
	"log/slog"
	"slices"
	"testing"
	"time"
)

func TestTheHistoryOfACrashedBackupCanBeDeletedAfterTheWait(t *testing.T) {
	for name, withManifest := range map[string]bool{"after its base": true, "during its base": false} {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(w *world) {
				c := w.forge(forged{crashed: true})
				if !withManifest {
					must(w, w.store.Delete(w.Context(), c.logName(0)))
				}
				wantError(w, w.deleteHistory(c.history), "try again in 2m")
				time.Sleep(quietAfterCrash)
				must(w, w.deleteHistory(c.history))
				if left := objectNames(w, w.store); len(left) > 0 {
					w.Errorf("%v are left", left)
				}
			})
		})
	}
}

func TestAHistoryWithAnUnlistableFolderIsNotDeleted(t *testing.T) {
	withStore(t, func(w *world) {
		c := w.forge(forged{age: time.Hour})
		w.store = withUnlistable{w.store, c.path() + "/log"}
		wantError(w, w.deleteHistory(c.history), "cannot be read")
	})
}

func TestRetentionDeletesOnlyWhatTheCheckedChainReplaces(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		chain      forged
		retention  time.Duration
		unlistable bool
		deleted    bool
	}{
		"an expired chain":            {chain: forged{age: 9 * day}, retention: day, deleted: true},
		"a chain within retention":    {chain: forged{age: 9 * day}, retention: 10 * day},
		"a chain of another history":  {chain: forged{age: 9 * day, history: "a.other"}, retention: day},
		"a later chain":               {chain: forged{age: 7 * day}, retention: day},
		"a chain with an unknown end": {chain: forged{age: 9 * day}, retention: day, unlistable: true},
		"a chain from before a rollback": {
			chain: forged{age: 9 * day, batches: [][]byte{dataBatch(0, 1, "k"), dataBatch(1, 1, "lost")}}, retention: day,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(w *world) {
				candidate, checked := w.forge(c.chain), w.forge(forged{age: 8 * day})
				for i := range keptChains {
					w.forge(forged{age: time.Duration(i) * time.Hour})
				}
				if c.unlistable {
					w.store = withUnlistable{w.store, candidate.path() + "/log"}
				}
				checked.setRange()
				p := &process{Options: Options{Retention: c.retention, Log: slog.New(slog.DiscardHandler), wall: time.Now}}
				must(w, p.deleteExpired(w.Context(), w.catalog(), checked))
				if deleted := !slices.Contains(objectNames(w, w.store), candidate.logName(0)); deleted != c.deleted {
					w.Errorf("it was deleted: %v, want %v", deleted, c.deleted)
				}
			})
		})
	}
}
