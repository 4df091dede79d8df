package shop

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/quorumtest"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

func TestOrdersSurviveAFailoverAndAnUpdate(t *testing.T) {
	cluster := quorumtest.Start(t)
	orders := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "orders"}}
	orders.Spec.Rollout = &v1alpha1.RolloutSpec{MinReadySeconds: new(int32(0))} // no pause after each restart
	if err := cluster.Client.Create(t.Context(), orders); err != nil {
		t.Fatal(err)
	}

	c := cluster.Connect(t, orders) // logs in with the Secret orders-user-app
	open := func() *client.Table {
		table, err := c.OpenTable(t.Context(), nil, client.TableOptions{Prefix: "orders/"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(table.Close)
		return table
	}

	// The application writes one order after another, until stop is closed.
	application, stop, result := open(), make(chan struct{}), make(chan error, 1)
	written := 0
	go func() {
		for {
			if _, err := application.Put(t.Context(), fmt.Sprint("orders/", written), []byte("paid")); err != nil {
				result <- err
				return
			}
			written++
			select {
			case <-stop:
				result <- nil
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	}()

	cluster.KillLeader(t, orders)
	cluster.RollingUpdate(t, orders)

	close(stop)
	if err := <-result; err != nil {
		t.Fatalf("order %d failed: %v", written, err)
	}
	stored := open()
	for n := range written {
		if _, found := stored.Get(fmt.Sprint("orders/", n)); !found {
			t.Errorf("order %d of %d was acknowledged, but is lost", n, written)
		}
	}
}
