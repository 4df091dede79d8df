package envtest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// fault is what happens to one call of the operator to the API server.
type fault string

const (
	callFails     fault = "fails"        // the call has no effect
	callLost      fault = "answer lost"  // the call takes effect, but the operator gets an error
	callConflicts fault = "conflicts"    // another writer was first
	callLate      fault = "answers late" // by as long as a whole reconcile
)

const lateBy = 100 * time.Millisecond

// faultyAPI injects a fault into selected calls, both reads and writes. A call is selected by its
// number, or by its verb, kind and name.
type faultyAPI struct {
	kind fault
	pick func(n int, first bool) bool

	mu    sync.Mutex
	off   bool
	calls int
	hit   int
	seen  map[string]bool
}

func (f *faultyAPI) call(verb string, obj any, name string, do func() error) error {
	f.mu.Lock()
	f.calls++
	what := fmt.Sprintf("%s %T %s", verb, obj, name)
	picked := !f.off && f.pick(f.calls, !f.seen[what])
	if f.seen == nil {
		f.seen = map[string]bool{}
	}
	f.seen[what] = true
	if picked {
		f.hit++
	}
	f.mu.Unlock()
	if !picked {
		return do()
	}
	failure := apierrors.NewInternalError(fmt.Errorf("%s: a planted fault", what))
	switch f.kind {
	case callFails:
		return failure
	case callLost:
		if err := do(); err != nil {
			return err
		}
		return failure
	case callConflicts:
		return apierrors.NewConflict(schema.GroupResource{Resource: "things"}, name, errors.New("a planted conflict"))
	default:
		err := do()
		time.Sleep(lateBy) // the fault itself
		return err
	}
}

func (f *faultyAPI) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls
}

// end stops injecting faults, and returns the numbers of faults and of calls.
func (f *faultyAPI) end() (hit, calls int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.off = true
	return f.hit, f.calls
}

func (f *faultyAPI) wrap(inner client.WithWatch) client.WithWatch {
	return interceptor.NewClient(inner, interceptor.Funcs{
		Get: func(ctx context.Context, w client.WithWatch, key client.ObjectKey, obj client.Object, opts ...client.GetOption) error {
			return f.call("get", obj, key.Name, func() error { return w.Get(ctx, key, obj, opts...) })
		},
		List: func(ctx context.Context, w client.WithWatch, list client.ObjectList, opts ...client.ListOption) error {
			return f.call("list", list, "", func() error { return w.List(ctx, list, opts...) })
		},
		Create: func(ctx context.Context, w client.WithWatch, obj client.Object, opts ...client.CreateOption) error {
			return f.call("create", obj, obj.GetName(), func() error { return w.Create(ctx, obj, opts...) })
		},
		Update: func(ctx context.Context, w client.WithWatch, obj client.Object, opts ...client.UpdateOption) error {
			return f.call("update", obj, obj.GetName(), func() error { return w.Update(ctx, obj, opts...) })
		},
		Delete: func(ctx context.Context, w client.WithWatch, obj client.Object, opts ...client.DeleteOption) error {
			return f.call("delete", obj, obj.GetName(), func() error { return w.Delete(ctx, obj, opts...) })
		},
		Patch: func(ctx context.Context, w client.WithWatch, obj client.Object, patch client.Patch, opts ...client.PatchOption) error {
			return f.call("patch", obj, obj.GetName(), func() error { return w.Patch(ctx, obj, patch, opts...) })
		},
		Apply: func(ctx context.Context, w client.WithWatch, obj runtime.ApplyConfiguration, opts ...client.ApplyOption) error {
			return f.call("apply", obj, "", func() error { return w.Apply(ctx, obj, opts...) })
		},
		SubResourceCreate: func(ctx context.Context, w client.Client, sub string, obj, body client.Object, opts ...client.SubResourceCreateOption) error {
			return f.call("create "+sub, obj, obj.GetName(), func() error { return w.SubResource(sub).Create(ctx, obj, body, opts...) })
		},
		SubResourceUpdate: func(ctx context.Context, w client.Client, sub string, obj client.Object, opts ...client.SubResourceUpdateOption) error {
			return f.call("update "+sub, obj, obj.GetName(), func() error { return w.SubResource(sub).Update(ctx, obj, opts...) })
		},
	})
}

// reader puts uncached reads behind the same counter.
func (f *faultyAPI) reader(inner client.Reader) client.Reader { return &faultyReader{f, inner} }

type faultyReader struct {
	f     *faultyAPI
	inner client.Reader
}

func (r *faultyReader) Get(ctx context.Context, key client.ObjectKey, obj client.Object, opts ...client.GetOption) error {
	return r.f.call("get", obj, key.Name, func() error { return r.inner.Get(ctx, key, obj, opts...) })
}

func (r *faultyReader) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	return r.f.call("list", list, "", func() error { return r.inner.List(ctx, list, opts...) })
}

// startFaultyOperator runs an operator whose API calls get faults.
func startFaultyOperator(ctx context.Context, ns string, f *faultyAPI) *operator {
	GinkgoHelper()
	return startOperator(ctx, ns, withFaults(f.wrap), withChange(func(r *controllers.MetadataQuorumReconciler) {
		r.APIReader = f.reader(r.APIReader)
	}))
}

// faultStep is the distance between faults that are selected by number. It exceeds the calls of one
// reconcile, so that some reconciles succeed.
const faultStep = 41

// faultRuns is how many runs are made. It takes faultStep runs to hit every call number: set
// KRAFT_FAULT_RUNS=41 for that.
func faultRuns() int {
	if n, err := strconv.Atoi(os.Getenv("KRAFT_FAULT_RUNS")); err == nil {
		return min(n, faultStep)
	}
	return 1
}

var _ = Describe("A fault at every API call of a bootstrap and a rolling update", long, Label("faults"), slow, func() {
	story := func(ctx context.Context, f *faultyAPI) {
		GinkgoHelper()
		ns := newNamespace(ctx)
		op := startFaultyOperator(ctx, ns, f)
		mq := testQuorum(ns, "q").observers(1).create(ctx)
		before := expectCurrent(ctx, mq)
		Expect(before.Status.Summary).To(Equal(&v1alpha1.SummaryStatus{Voters: "3/3", Observers: "1/1", Updated: "4/4"}))
		claims := keysOf(claimsOf(ctx, mq))
		Expect(claims).To(HaveLen(4))

		change(ctx, mq, setImage(imageB))
		after := expectRolled(ctx, mq, imageB)
		Expect(after.Status.Summary).To(Equal(before.Status.Summary))
		Expect(after.Status.ClusterID).To(Equal(before.Status.ClusterID))
		Expect(keysOf(claimsOf(ctx, mq))).To(ConsistOf(claims))
		expectOneElection(before, after)

		hit, calls := f.end()
		Expect(hit).To(BeNumerically(">", 0))
		AddReportEntry("faults", fmt.Sprintf("%d of %d calls", hit, calls), ReportEntryVisibilityFailureOrVerbose)
		expectSteadyState(ctx, op, mq)
	}
	for _, kind := range []fault{callFails, callLost, callConflicts, callLate} {
		It(fmt.Sprintf("leads to the same end if each distinct call %s the first time", kind), func(ctx SpecContext) {
			story(ctx, &faultyAPI{kind: kind, pick: func(_ int, first bool) bool { return first }})
		}, SpecTimeout(2*time.Minute))
		for run := range faultRuns() {
			offset := run * faultStep / faultRuns()
			It(fmt.Sprintf("leads to the same end if every %dth call %s, from %d on", faultStep, kind, offset+1), func(ctx SpecContext) {
				story(ctx, &faultyAPI{kind: kind, pick: func(n int, _ bool) bool { return n%faultStep == offset }})
			}, SpecTimeout(2*time.Minute))
		}
	}
})

var _ = It("A fault at every API call of growing volumes leads to the same end", long, Label("faults"), func(ctx SpecContext) {
	ns := newNamespace(ctx)
	class := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: ns}, Provisioner: "example.com/none", AllowVolumeExpansion: new(true)}
	Expect(c.Create(ctx, class)).To(Succeed())
	DeferCleanup(func(ctx SpecContext) { Expect(c.Delete(ctx, class)).To(Succeed()) })
	op := startOperator(ctx, ns)
	b := testQuorum(ns, "q").voters(1).observers(1)
	b.Spec.Storage = &v1alpha1.StorageSpec{StorageClassName: &class.Name}
	mq := b.create(ctx)
	expectCurrent(ctx, mq)
	uids, claims := uidsOf(ctx, mq), keysOf(claimsOf(ctx, mq))

	for i, kind := range []fault{callFails, callLost, callConflicts, callLate} {
		By(fmt.Sprintf("starting an operator of which each distinct call %s the first time", kind))
		op.stop()
		size := resource.MustParse(fmt.Sprintf("%dGi", i+2))
		change(ctx, mq, func(mq *v1alpha1.MetadataQuorum) { mq.Spec.Storage.Size = &size })
		op = startFaultyOperator(ctx, ns, &faultyAPI{kind: kind, pick: func(_ int, first bool) bool { return first }})
		Eventually(func(g Gomega) {
			for name, pvc := range claimsOf(ctx, mq) {
				g.Expect(pvc.Spec.Resources.Requests.Storage().String()).To(Equal(size.String()), name)
			}
			g.Expect(meta.FindStatusCondition(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionReconciling)).
				To(HaveValue(HaveField("Reason", v1alpha1.ReasonResizingStorage)))
		}).WithContext(ctx).Should(Succeed())

		for _, pvc := range claimsOf(ctx, mq) { // simulate the storage driver
			before := pvc.DeepCopy()
			pvc.Status.Capacity[corev1.ResourceStorage] = size
			Expect(c.Status().Patch(ctx, &pvc, client.MergeFrom(before))).To(Succeed())
		}
		expectCurrent(ctx, mq)
		Expect(uidsOf(ctx, mq)).To(Equal(uids), "no member restarts")
		Expect(keysOf(claimsOf(ctx, mq))).To(ConsistOf(claims))
	}
}, SpecTimeout(4*time.Minute))
