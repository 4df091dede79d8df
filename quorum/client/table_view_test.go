package client_test

import (
	"slices"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func TestDeletedBeforeAdvancesOnlyWithALoadOrALostKey(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		table := openTable(t, q, q.Net.Dial, "")
		loaded := table.Status()
		if loaded.DeletedBefore != loaded.Offset {
			t.Errorf("after the load, the status is %+v, want DeletedBefore at Offset", loaded)
		}

		write(t, table, "a=1")
		if _, err := table.Delete(t.Context(), "absent"); err != nil {
			t.Fatal(err)
		}
		if got := table.Status().DeletedBefore; got != loaded.DeletedBefore {
			t.Errorf("without a lost key, DeletedBefore has moved from %d to %d", loaded.DeletedBefore, got)
		}

		tombstone, err := table.Delete(t.Context(), "a")
		if got := table.Status().DeletedBefore; err != nil || got != tombstone+1 {
			t.Errorf("after the tombstone at %d (%v), DeletedBefore is %d", tombstone, err, got)
		}
	})
}

func TestTheViewOfATransactionLacksItsWritesAndAddsNoCondition(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		table := openTable(t, q, q.Net.Dial, "")
		write(t, table, "a=1")

		var seen []string
		_, err := table.Txn(t.Context(), func(tx *client.Tx) error {
			tx.Put("b", nil)
			write(t, table, "a=2")
			for e := range tx.View().List("") {
				seen = append(seen, e.Key+"="+string(e.Value))
			}
			return nil
		})
		if want := []string{"a=1"}; err != nil || !slices.Equal(seen, want) {
			t.Errorf("the runs of the transaction have seen %q (%v), want %q", seen, err, want)
		}
	})
}
