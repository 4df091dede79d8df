package client

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestAppendOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var order appendOrder
		if err := order.wait(t.Context()); err != nil {
			t.Error(err)
		}
		early := order.begin()
		var ended [2]bool
		wait := func(i int) {
			go func() { ended[i] = order.wait(t.Context()) == nil }()
			synctest.Wait()
		}
		wait(0)
		late := order.begin()
		wait(1)
		order.end(late)
		synctest.Wait()
		if ended[0] || ended[1] {
			t.Errorf("a waiter did not wait for the first append: %v", ended)
		}
		later := order.begin()
		order.end(early)
		synctest.Wait()
		if !ended[0] || !ended[1] {
			t.Errorf("a waiter waits for a later append: %v", ended)
		}
		over, cancel := context.WithCancel(t.Context())
		cancel()
		if err := order.wait(over); err == nil {
			t.Error("waited for an open append no longer than its context, and said that it has ended")
		}
		order.end(later)
		if len(order.open) != 0 {
			t.Errorf("%d generations are left", len(order.open))
		}
	})
}
