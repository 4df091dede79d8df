package envtest_test

import (
	"context"
	"sync/atomic"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"
	"github.com/kraft-operator/kraft-operator/quorum/status"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// heldPolls can hold the poller's requests until the operator stops. The requests of a reconcile always pass.
type heldPolls struct {
	controllers.QuorumAdmin
	hold     atomic.Bool
	lastPoll atomic.Pointer[time.Time]
}

func (a *heldPolls) Look(ctx context.Context, targets []controllers.Target) ([]*status.Member, map[int32]string) {
	if controller.ReconcileIDFromContext(ctx) != "" {
		return a.QuorumAdmin.Look(ctx, targets)
	}
	if a.hold.Load() {
		<-ctx.Done()
	}
	defer func() { a.lastPoll.Store(new(time.Now())) }()
	return a.QuorumAdmin.Look(ctx, targets)
}

// idle reports whether the poller has polled, and no reconcile has asked for another poll since.
func (a *heldPolls) idle() bool {
	last := a.lastPoll.Load()
	return last != nil && time.Since(*last) > 500*time.Millisecond
}

// A poll would also find these changes, but up to 30 seconds later. The specs hold the polls instead of measuring that time, so
// they fail without the watch and pass on a busy machine. Each has a new operator, in whose queue no requeue is pending.
var _ = Describe("With the intervals of production, a watch makes the operator", long, Ordered, ContinueOnFailure, slow, func() {
	var mq *v1alpha1.MetadataQuorum
	var op *operator
	var admin *heldPolls

	BeforeAll(func(ctx SpecContext) {
		op, mq = newQuorum().start(ctx)
		mq = expectCurrent(ctx, mq)
		op.stop()
	})
	BeforeEach(func(ctx SpecContext) {
		admin = &heldPolls{QuorumAdmin: controllers.NewAdmin(nil)}
		op = startOperator(ctx, mq.Namespace, withChange(func(r *controllers.MetadataQuorumReconciler) { r.MaxPoll, r.Admin = 0, admin }))
		Eventually(admin.idle).WithContext(ctx).Should(BeTrue())
		admin.hold.Store(true)
	})

	// expectRecreated deletes one object of a kind, and waits for its replacement.
	expectRecreated := func(ctx SpecContext, kind client.ObjectList) {
		Expect(c.List(ctx, kind, client.InNamespace(mq.Namespace), client.MatchingLabels{v1alpha1.LabelQuorum: mq.Name})).To(Succeed())
		items, err := meta.ExtractList(kind)
		Expect(err).NotTo(HaveOccurred())
		Expect(items).NotTo(BeEmpty())
		object := items[0].(client.Object)
		deleted := object.GetUID()
		Expect(c.Delete(ctx, object)).To(Succeed())
		Eventually(func(g Gomega) {
			g.Expect(c.Get(ctx, client.ObjectKeyFromObject(object), object)).To(Succeed())
			g.Expect(object.GetUID()).NotTo(Equal(deleted))
		}).WithContext(ctx).Should(Succeed())
	}

	It("apply a new spec", func(ctx SpecContext) {
		change(ctx, mq, func(mq *v1alpha1.MetadataQuorum) {
			mq.Spec.Rollout.MemberTimeout = &metav1.Duration{Duration: time.Hour}
		})
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(live.Status.ObservedGeneration).To(Equal(live.Generation))
		})
	})
	It("restore a PVC's label", func(ctx SpecContext) {
		pvc := claimObjects(ctx, mq)[0]
		label(ctx, pvc, `{"kraft-operator.io/quorum":null}`)
		Eventually(claimsOf).WithContext(ctx).WithArguments(mq).Should(HaveKey(pvc.GetName()))
		expectClaimsRelabelled(op.oracle, pvc)
	})
	DescribeTable("recreate", expectRecreated,
		Entry("a ConfigMap", &corev1.ConfigMapList{}),
		Entry("a Service", &corev1.ServiceList{}),
		Entry("a ServiceAccount", &corev1.ServiceAccountList{}),
		Entry("a ControllerRevision", &appsv1.ControllerRevisionList{}),
		Entry("a PDB", &policyv1.PodDisruptionBudgetList{}),
		Entry("a Pod", &corev1.PodList{}), // last, because the new Pod's events would trigger reconciles in a later spec
	)
})
