package controllers

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// The calls of a pass that may hang.
const (
	callList   = "list of Pods"
	callLook   = "look at members"
	callCreate = "create"
)

// crowd is quorums that all have something to do. Its time is that of synctest.
type crowd struct {
	QuorumAdmin
	r       *MetadataQuorumReconciler
	passes  sync.WaitGroup
	hanging atomic.Int32 // calls that hang
	created atomic.Int32 // objects
}

// hangsAt is the key of a pass's context that names the call at which it hangs.
type hangsAt struct{}

func (c *crowd) call(ctx context.Context, name string) error {
	if ctx.Value(hangsAt{}) == name {
		c.hanging.Add(1)
		<-ctx.Done()
	}
	return ctx.Err()
}

func (c *crowd) Look(ctx context.Context, _ []Target) []*status.Member {
	_ = c.call(ctx, callLook)
	return nil
}

// newCrowd has n quorums, named by their numbers. Those that have an identity ask their members.
func newCrowd(t *testing.T, n int, identity *plan.Identity) *crowd {
	t.Helper()
	scheme := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{clientgoscheme.AddToScheme, v1alpha1.AddToScheme} {
		if err := add(scheme); err != nil {
			t.Fatal(err)
		}
	}
	c := &crowd{}
	b := fake.NewClientBuilder().WithScheme(scheme).WithInterceptorFuncs(interceptor.Funcs{
		List: func(ctx context.Context, _ client.WithWatch, list client.ObjectList, _ ...client.ListOption) error {
			if _, pods := list.(*corev1.PodList); pods {
				return c.call(ctx, callList)
			}
			return nil
		},
		Create: func(ctx context.Context, _ client.WithWatch, _ client.Object, _ ...client.CreateOption) error {
			err := c.call(ctx, callCreate)
			if err == nil {
				c.created.Add(1)
			}
			return err
		},
	})
	for i := range n {
		name := strconv.Itoa(i)
		mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: name, Name: "q", UID: types.UID(name), Generation: 1}}
		b.WithObjects(mq)
		if identity != nil {
			b.WithObjects(resources.Identity(mq, *identity))
		}
	}
	api := b.Build()
	c.r = &MetadataQuorumReconciler{Client: api, APIReader: api, Admin: c, Recorder: &events.FakeRecorder{}, DefaultImage: "image"}
	c.r.turns = make(chan struct{}, turns)
	t.Cleanup(c.passes.Wait)
	return c
}

// begin starts a pass at a quorum, which hangs at the named call until the test ends.
func (c *crowd) begin(ctx context.Context, quorum int, call string) {
	c.passes.Go(func() {
		key := client.ObjectKey{Namespace: strconv.Itoa(quorum), Name: "q"}
		_, _ = c.r.Reconcile(context.WithValue(ctx, hangsAt{}, call), reconcile.Request{NamespacedName: key})
	})
}

func TestQuorumsThatHangKeepNoOtherWaiting(t *testing.T) {
	const troubled = 100
	identity := &plan.Identity{ClusterID: "cluster", Image: "image", Voters: []plan.InitialVoter{{NodeID: 0, Claim: "c0"}}}
	for _, row := range []struct {
		name, call string
		identity   *plan.Identity
	}{
		{"members hang", callLook, identity},
		{"a webhook hangs", callCreate, identity},
		{"a webhook hangs at the first write of a quorum", callCreate, nil},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCrowd(t, troubled+1, row.identity)
				for i := range troubled {
					c.begin(t.Context(), i, row.call)
				}
				synctest.Wait()
				if got := c.hanging.Load(); got != turns {
					t.Errorf("%d passes began at once, want %d", got, turns)
				}
				c.begin(t.Context(), troubled, "")
				time.Sleep(time.Second)
				synctest.Wait()
				if hanging, created := c.hanging.Load(), c.created.Load(); hanging != troubled || created == 0 {
					t.Errorf("after a second %d passes hang and the healthy quorum has %d new objects, want %d and some", hanging, created, troubled)
				}
			})
		})
	}
}

func TestASlowAPIServerIsNotAskedByMoreQuorums(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowd(t, 2*turns, nil)
		for i := range 2 * turns {
			c.begin(t.Context(), i, callList)
		}
		time.Sleep(reconcileTimeout / 2)
		synctest.Wait()
		if got := c.hanging.Load(); got != turns {
			t.Errorf("%d passes wait for the API server, want %d", got, turns)
		}
	})
}
