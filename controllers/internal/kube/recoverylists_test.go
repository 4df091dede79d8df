package kube

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"
)

const slowList = 5 * time.Second

// slowNamespace takes slowList for a list of the namespace "slow".
type slowNamespace struct{ client.Reader }

func (slowNamespace) List(ctx context.Context, _ client.ObjectList, options ...client.ListOption) error {
	if new(client.ListOptions).ApplyOptions(options).Namespace == "slow" {
		time.Sleep(slowList)
	}
	return ctx.Err()
}

func TestSlowRecoveriesOccupyOneWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lists RecoveryLists
		list := func(namespace string) error {
			_, err := lists.Get(t.Context(), slowNamespace{}, namespace)
			return err
		}
		go func() { _ = list("slow") }()
		synctest.Wait()
		if err := list("slow"); !errors.Is(err, errListBusy) {
			t.Errorf("a second list of the namespace returned %v, want %v", err, errListBusy)
		}
		if err := errors.Join(list("other"), list("other")); err != nil {
			t.Errorf("another namespace: %v", err)
		}
		time.Sleep(slowList)
	})
}

// The members' status is stale after a slow list. If every reconcile waited for one, the quorum would never be Ready.
func TestSlowListOfRecoveriesServesTheNextReconciles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lists RecoveryLists
		wantWait := func(when string, want time.Duration) {
			t.Helper()
			began := time.Now()
			if _, err := lists.Get(t.Context(), slowNamespace{}, "slow"); err != nil || time.Since(began) != want {
				t.Errorf("%s: waited %v with the error %v, want %v and none", when, time.Since(began), err, want)
			}
		}
		wantWait("at first", slowList)
		time.Sleep(slowList)
		wantWait("soon afterwards", 0)
		time.Sleep(2 * slowList)
		wantWait("later", slowList)
		lists.Forget("slow")
		wantWait("after a write", slowList)
	})
}
