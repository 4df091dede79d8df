package envtest_test

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"
	"github.com/kraft-operator/kraft-operator/controllers/resources"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

func withDNSCache(ttl time.Duration) operatorOption {
	return withChange(func(r *controllers.MetadataQuorumReconciler) { r.DNSCacheTTL = ttl })
}

func pdbOf(ctx context.Context, mq *v1alpha1.MetadataQuorum, pool string) *policyv1.PodDisruptionBudget {
	GinkgoHelper()
	pdb := &policyv1.PodDisruptionBudget{}
	Expect(c.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: resources.BudgetName(mq.Name, pool)}, pdb)).To(Succeed())
	return pdb
}

var _ = Describe("Behind a DNS cache", long, func() {
	It("a drain waits for a replaced voter, and a restarted operator ends the wait of a paused quorum", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		op := startOperator(ctx, ns, withDNSCache(time.Hour))
		mq := testQuorum(ns, "q").create(ctx)
		leader := int(expectCurrent(ctx, mq).Status.Leader.NodeID)
		awaitPDBStatus(ctx, mq) // new members start no wait

		key := memberPod(mq, leader)
		old := uidsOf(ctx, mq)[key.Name]
		Expect(evict(ctx, key)).To(Succeed())
		expectReplaced(ctx, mq, key, old)
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(live.Status.Drain.VotersWaitUntil).To(HaveValue(HaveField("Time", BeTemporally("~", time.Now().Add(time.Hour), time.Minute))))
		})
		expectCurrent(ctx, mq)
		expectSteadyState(ctx, op, mq)
		Expect(evict(ctx, memberPod(mq, (leader+1)%3))).To(MatchError(apierrors.IsTooManyRequests, "a refusal"))
		Expect(eventsOf(ctx, mq, "QuorumLost")).To(BeEmpty())

		op.stop()
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Paused = new(true) })
		startOperator(ctx, ns, withChange(func(r *controllers.MetadataQuorumReconciler) {
			r.DNSCacheTTL = time.Hour
			r.Now = func() time.Time { return time.Now().Add(time.Hour) }
		}))
		awaitPDBStatus(ctx, mq)
		Expect(pdbOf(ctx, mq, v1alpha1.PoolVoters).Annotations).NotTo(HaveKey(v1alpha1.AnnotationClosedUntil))
	}, SpecTimeout(3*time.Minute))

	It("an update passes the closed PDB, and waits only with the handoff", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		op := startOperator(ctx, ns, withDNSCache(time.Hour))
		mq := testQuorum(ns, "q").observers(1).create(ctx)
		before := expectCurrent(ctx, mq)
		change(ctx, mq, setImage(imageB))
		awaitQuorum(ctx, mq, time.Minute, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(live.Status.Summary.Updated).To(Equal("3/4"))
			g.Expect(live.Status.Conditions).To(ContainElement(HaveField("Message", ContainSubstring("--dns-cache-ttl"))))
		})

		By("scaling, which changes only the value that a closed PDB stores")
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Observers.Replicas = new(int32(2)) })
		observers := func() *policyv1.PodDisruptionBudget { return pdbOf(ctx, mq, v1alpha1.PoolObservers) }
		Eventually(observers).WithContext(ctx).Should(HaveField("Annotations", HaveKeyWithValue(v1alpha1.AnnotationMinAvailable, "1")))
		Expect(resources.ClosedUntil(observers())).NotTo(BeZero())

		By("lowering the TTL")
		op.stop()
		op = startOperator(ctx, ns, withDNSCache(time.Second))
		expectOneElection(before, expectRolled(ctx, mq, imageB))
		awaitPDBStatus(ctx, mq)
		Expect(observers().Spec.MinAvailable.IntValue()).To(Equal(1))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(3*time.Minute))
})

var _ = Describe("Maintenance", long, func() {
	It("takes observers.maxUnavailable without a restart, and removes no member whose Pod would be rejected", func(ctx SpecContext) {
		_, mq := newQuorum().voters(1).observers(3).start(ctx)
		revision, uids := expectCurrent(ctx, mq).Status.Revision, uidsOf(ctx, mq)
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Observers.MaxUnavailable = new(intstr.FromString("100%")) })
		Expect(expectCurrent(ctx, mq).Status.Revision).To(Equal(revision))
		Expect(pdbOf(ctx, mq, v1alpha1.PoolObservers).Spec.MinAvailable.IntValue()).To(Equal(1))

		Expect(c.Create(ctx, &corev1.LimitRange{
			ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: "small"},
			Spec: corev1.LimitRangeSpec{Limits: []corev1.LimitRangeItem{
				{Type: corev1.LimitTypeContainer, Max: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("1Mi")}},
			}},
		})).To(Succeed())
		Eventually(func() error { // the API server reads LimitRanges from a cache
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: "another"}, Spec: membersOf(ctx, mq)["q-0"].Spec}
			return c.Create(ctx, pod, client.DryRunAll)
		}).WithContext(ctx).Should(MatchError(ContainSubstring("memory")))
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) {
			q.Spec.Rollout.RestartedAt = &metav1.Time{Time: time.Now().Add(2 * time.Second)}
		})
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonInvalidTemplate)).To(ContainSubstring("memory"))
		Expect(uidsOf(ctx, mq)).To(Equal(uids))
	}, SpecTimeout(3*time.Minute))
})
