package envtest_test

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = It("A restart ends an outage whose repair cannot start on the first voter", func(ctx SpecContext) {
	const gone = "quorum.test/quorum:gone-in-an-outage"
	ns := newNamespace(ctx)
	operatorTime := &clock{}
	startOperator(ctx, ns, withClock(operatorTime))
	b := testQuorum(ns, "q")
	b.Spec.Image = new(gone)
	mq := b.create(ctx)
	live := expectCurrent(ctx, mq)
	appendOne(ctx, mq, "before")

	By("losing all Pods, their image and the zone of voter 0")
	runner.BreakImage(gone, true)
	runner.StrandClaim(client.ObjectKey{Namespace: ns, Name: memberStatusOf(live, 0).Claim})
	lost := uidsOf(ctx, mq)
	for name := range lost {
		deletePod(ctx, mq, name)
	}
	Eventually(func(g Gomega) {
		uids := uidsOf(ctx, mq)
		for name, uid := range lost {
			g.Expect(uids).To(HaveKeyWithValue(name, Not(Equal(uid))))
		}
	}).WithContext(ctx).WithTimeout(time.Minute).Should(Succeed())

	By("committing a repair that also changes the placement, so that the missing node may be its fault")
	Expect(patchSpec(ctx, mq, `{image: "`+imageB+`", podTemplate: {spec: {nodeSelector: {pool: new}}}}`)).To(Succeed())
	Eventually(func() any { return updated(ctx, mq, imageB) }).WithContext(ctx).Should(HaveLen(1))

	By("reading the advice after a minute")
	operatorTime.forward(time.Minute)
	awaitQuorum(ctx, mq, time.Minute, func(g Gomega, live *v1alpha1.MetadataQuorum) {
		g.Expect(meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionReady).Message).To(And(
			ContainSubstring("keeps these voters from it: q-1, q-2. If the last change of the spec is the repair"),
			HaveSuffix("To request a restart, run: kubectl quorum restart -n "+ns+" q")))
	})
	Expect(updated(ctx, mq, imageB)).To(HaveLen(1))

	By("setting the field that this command sets")
	change(ctx, mq, func(q *v1alpha1.MetadataQuorum) {
		q.Spec.Rollout.RestartedAt = new(metav1.NewTime(operatorTime.now()))
	})
	awaitQuorum(ctx, mq, time.Minute, func(g Gomega, live *v1alpha1.MetadataQuorum) {
		g.Expect(meta.IsStatusConditionTrue(live.Status.Conditions, v1alpha1.ConditionQuorumAvailable)).To(BeTrue())
	})
	appendOne(ctx, mq, "after")
	Expect(readAll(ctx, mq, "after")).To(ContainElement("before"))
}, SpecTimeout(4*time.Minute))
