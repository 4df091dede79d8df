package envtest_test

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = It("A quorum hibernates without a warning, and resumes with all its records", func(ctx SpecContext) {
	op, mq := newQuorum().observers(1).mode(v1alpha1.ModeMixed).start(ctx)
	expectCurrent(ctx, mq)
	appendOne(ctx, mq, "before")
	claims := claimsOf(ctx, mq)

	Expect(patchSpec(ctx, mq, `hibernated: true`)).To(Succeed())
	live := expectCurrent(ctx, mq)
	Expect(podsOf(ctx, mq)).To(BeEmpty())
	Expect(meta.IsStatusConditionTrue(live.Status.Conditions, v1alpha1.ConditionHibernated)).To(BeTrue())
	Expect(meta.IsStatusConditionFalse(live.Status.Conditions, v1alpha1.ConditionQuorumAvailable)).To(BeTrue())
	Expect(pdbOf(ctx, mq, v1alpha1.PoolVoters).Spec.MinAvailable.IntValue()).To(BeZero())
	expectSteadyState(ctx, op, mq)

	Expect(patchSpec(ctx, mq, `{hibernated: false, image: `+imageB+`}`)).To(Succeed())
	live = expectRolled(ctx, mq, imageB)
	Expect(meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionHibernated)).To(BeNil())
	Expect(claimsOf(ctx, mq)).To(HaveLen(len(claims)))
	Expect(pdbOf(ctx, mq, v1alpha1.PoolVoters).Spec.MinAvailable.IntValue()).To(Equal(2))
	Expect(readAll(ctx, mq, "before")).To(ContainElement("before"))
	Expect(eventsOf(ctx, mq, "QuorumLost")).To(BeEmpty())
	Expect(eventsOf(ctx, mq, "HandoffFailed")).To(BeEmpty())
}, SpecTimeout(4*time.Minute))

var _ = It("Another StorageClass gives an event, and with storage.migrate all members move to it", long, func(ctx SpecContext) {
	_, mq := newQuorum().voters(1).observers(1).start(ctx)
	expectCurrent(ctx, mq)
	writes, uids := startAppender(ctx, mq), uidsOf(ctx, mq)

	Expect(patchSpec(ctx, mq, `storage: {storageClassName: fast, whenScaled: Delete}`)).To(Succeed())
	expectCurrent(ctx, mq)
	eventuallyEvents(ctx, mq, "StorageDiffers").Should(ConsistOf(ContainSubstring("storage.migrate")))
	Expect(uidsOf(ctx, mq)).To(Equal(uids))

	Expect(patchSpec(ctx, mq, `storage: {migrate: true}`)).To(Succeed())
	Eventually(func() corev1.Pod { return membersOf(ctx, mq)["q-0"] }).WithContext(ctx).
		Should(HaveField("Labels", HaveKey(v1alpha1.LabelLeaving)))
	expectVoters(ctx, mq, 1)
	Expect(membersOf(ctx, mq)["q-1"].Spec.TopologySpreadConstraints[0].LabelSelector.MatchExpressions).
		To(ContainElement(HaveField("Key", v1alpha1.LabelLeaving)))
	Eventually(func() map[string]corev1.PersistentVolumeClaim { return claimsOf(ctx, mq) }).WithContext(ctx).
		Should(And(HaveLen(2), HaveEach(HaveField("Spec.StorageClassName", HaveValue(Equal("fast"))))))
	writes.expectAllKept(ctx, mq)
}, SpecTimeout(4*time.Minute))
