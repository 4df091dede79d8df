package client

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestTxnSeesItsOwnWritesAndSendsEachKeyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, table := scriptedTable(t)
		must(table.Txn(t.Context(), func(tx *Tx) error {
			tx.Get("k")
			tx.Delete("k")
			if _, found := tx.Get("k"); found {
				t.Error("the transaction finds the key that it has deleted")
			}
			tx.Put("k", []byte("new"))
			if e, _ := tx.Get("k"); string(e.Value) != "new" {
				t.Errorf("got %q, want the transaction's own value", e.Value)
			}
			if sent := tx.batch().Records; len(sent) != 1 || len(sent[0].Headers) != 1 {
				t.Fatalf("it would send %+v, want one record with one condition", sent)
			}
			return nil
		}))
	})
}

// Another client writes during each run. The second run is recent enough, because it began after the call.
func TestReadOnlyTxnRunsOnceMoreIfItsKeyHasChanged(t *testing.T) {
	for written, want := range map[string][]int64{"other": {0}, "k": {0, 1}} {
		synctest.Test(t, func(t *testing.T) {
			q, table := scriptedTable(t)
			var seen []int64
			offset, err := table.Txn(t.Context(), func(tx *Tx) error {
				e, _ := tx.Get("k")
				seen = append(seen, e.Offset)
				if len(seen) < 5 {
					q.locked(func() { q.log = append(q.log, batchesAt(int64(len(q.log)), written)...) })
				}
				return nil
			})
			if offset != -1 || err != nil || !slices.Equal(seen, want) {
				t.Errorf("beside writes of %s, it read the offsets %v, want %v, and returned %d, %v", written, seen, want, offset, err)
			}
		})
	}
}

func TestSyncReturnsOnlyWithTheLogOfTheCurrentLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, table := scriptedTable(t)
		q.locked(func() { q.epoch, q.log = 1_000_000, batchesAt(0, "recovered") })
		err := table.Sync(t.Context())
		if _, found := table.Get("recovered"); !found || err != nil {
			t.Errorf("the table has the recovered key: %v, error %v", found, err)
		}
	})
}

func TestTxnThatUsesNoKeyNeedsNoQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, table := scriptedTable(t)
		began := time.Now()
		must(table.Txn(t.Context(), func(*Tx) error { return nil }))
		if waited := time.Since(began); waited > 0 {
			t.Errorf("it has waited %s for a response", waited)
		}
	})
}
