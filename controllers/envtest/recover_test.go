package envtest_test

import (
	"context"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("A quorum that lost most of its disks", long, func() {
	It("continues from the remaining disk once a user has accepted the loss, and grows again", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		kind := &withoutRecoveries{}
		op := startOperator(ctx, ns, withChange(func(r *controllers.MetadataQuorumReconciler) { kind.Reader, r.APIReader = r.APIReader, kind }))
		mq := testQuorum(ns, "q").create(ctx)
		live := expectCurrent(ctx, mq)
		appendOne(ctx, mq, "kept")
		left := live.Status.Leader.NodeID // it has all that was acknowledged
		for _, m := range live.Status.Members {
			if m.NodeID != left {
				deleteClaim(ctx, ns, m.Claim)
				deletePod(ctx, mq, m.Pod)
			}
		}
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonMajorityLost)).To(ContainSubstring(`"kind":"QuorumRecovery"`))
		kind.installed.Store(true)

		By("asking for the verdict")
		request := &v1alpha1.QuorumRecovery{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "back"}, Spec: v1alpha1.QuorumRecoverySpec{QuorumName: "q"}}
		Expect(c.Create(ctx, request)).To(Succeed())
		Eventually(func(g Gomega) {
			g.Expect(c.Get(ctx, client.ObjectKeyFromObject(request), request)).To(Succeed())
			g.Expect(request.Status.Verdict).NotTo(BeNil(), "%+v", request.Status)
			g.Expect(request.Status.Verdict.NodeID).To(Equal(left))
		}).WithContext(ctx).Should(Succeed())
		Expect(request.Status.Verdict.LostVoters).To(HaveLen(2))
		Expect(claimsOf(ctx, mq)[memberStatusOf(live, left).Claim].Annotations).NotTo(HaveKey(v1alpha1.AnnotationRecovery), "nobody has accepted it")

		By("accepting it")
		acceptVerdict(ctx, mq, request)
		healed := expectVoters(ctx, mq, 0, 1, 2)
		Expect(healed.Status.Leader.Epoch).To(BeNumerically(">", 1_000_000), "no old voter gets there")
		appendOne(ctx, mq, "after")
		Expect(readAll(ctx, mq, "after")).To(Equal([]string{"kept", "kept", "after"}))
		eventuallyEvents(ctx, mq, "QuorumRecovered").Should(HaveLen(1))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(5*time.Minute))

	It("continues from an observer's disk if no other is left", func(ctx SpecContext) {
		op, mq := newQuorum().voters(1).observers(1).start(ctx)
		live := expectCurrent(ctx, mq)
		appendOne(ctx, mq, "kept")
		Eventually(func(g Gomega) {
			q := pollMembers(ctx, mq.Namespace, "q")
			g.Expect(q.members).To(HaveLen(2))
			g.Expect(q.members[0].LogEndOffset).To(Equal(q.members[1].LogEndOffset))
		}).WithContext(ctx).Should(Succeed())
		deleteClaim(ctx, mq.Namespace, live.Status.Members[0].Claim)
		deletePod(ctx, mq, "q-0")
		expectStalled(ctx, mq, v1alpha1.ReasonMajorityLost)
		request := &v1alpha1.QuorumRecovery{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: "back"}, Spec: v1alpha1.QuorumRecoverySpec{QuorumName: "q"}}
		Expect(c.Create(ctx, request)).To(Succeed())
		acceptVerdict(ctx, mq, request)
		Expect(request.Status.Verdict.NodeID).To(BeEquivalentTo(1000))
		healed := expectVoters(ctx, mq, 0)
		Expect(memberStatusOf(healed, 0).Claim).To(Equal(live.Status.Members[1].Claim), "the observer's claim is the voter's now")
		appendOne(ctx, mq, "after")
		Expect(readAll(ctx, mq, "after")).To(Equal([]string{"kept", "kept", "after"}))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(5*time.Minute))
})

// withoutRecoveries responds like a cluster without the QuorumRecovery CRD.
type withoutRecoveries struct {
	client.Reader
	installed atomic.Bool
}

func (w *withoutRecoveries) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	if _, asked := list.(*v1alpha1.QuorumRecoveryList); asked && !w.installed.Load() {
		return &meta.NoKindMatchError{}
	}
	return w.Reader.List(ctx, list, opts...)
}

// acceptVerdict accepts the verdict as a user would, until the request is complete. The last leader
// may append to its log until it resigns, so the verdict may change meanwhile.
func acceptVerdict(ctx context.Context, mq *v1alpha1.MetadataQuorum, request *v1alpha1.QuorumRecovery) {
	GinkgoHelper()
	Eventually(func(g Gomega) {
		g.Expect(c.Get(ctx, client.ObjectKeyFromObject(request), request)).To(Succeed())
		if v := request.Status.Verdict; v != nil && (request.Spec.AcceptedVerdict == nil || *request.Spec.AcceptedVerdict != v.ID) {
			request.Spec.AcceptedVerdict = &v.ID
			g.Expect(c.Update(ctx, request)).To(Succeed())
		}
		g.Expect(meta.IsStatusConditionTrue(request.Status.Conditions, v1alpha1.ConditionComplete)).To(BeTrue())
	}).WithContext(ctx).WithTimeout(2 * time.Minute).Should(Succeed())
}
