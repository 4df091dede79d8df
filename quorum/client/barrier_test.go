package client

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns barrier
		if err := turns.wait(t.Context()); err != nil {
			t.Error(err)
		}
		early := turns.begin()
		var ended [2]bool
		wait := func(i int) {
			go func() { ended[i] = turns.wait(t.Context()) == nil }()
			synctest.Wait()
		}
		wait(0)
		late := turns.begin()
		wait(1)
		turns.end(late)
		synctest.Wait()
		if ended[0] || ended[1] {
			t.Errorf("a waiter did not wait for the first append: %v", ended)
		}
		later := turns.begin()
		turns.end(early)
		synctest.Wait()
		if !ended[0] || !ended[1] {
			t.Errorf("a waiter waits for a later append: %v", ended)
		}
		over, cancel := context.WithCancel(t.Context())
		cancel()
		if err := turns.wait(over); err == nil {
			t.Error("waited for an open append no longer than its context, and said that it has ended")
		}
		turns.end(later)
		if len(turns.open) != 0 {
			t.Errorf("%d turns are left later", len(turns.open))
		}
	})
}
