package controllers

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// slowNamespace never finishes a list of the namespace "slow".
type slowNamespace struct{ client.Reader }

func (slowNamespace) List(ctx context.Context, _ client.ObjectList, options ...client.ListOption) error {
	if new(client.ListOptions).ApplyOptions(options).Namespace == "slow" {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestSlowRecoveriesOccupyOneWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &MetadataQuorumReconciler{APIReader: slowNamespace{}}
		list := func(namespace string) error {
			_, err := r.listRecoveries(t.Context(), &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: namespace}})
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
	})
}
