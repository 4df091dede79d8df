package envtest_test

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// evict does what kubectl drain does to one Pod.
func evict(ctx context.Context, key client.ObjectKey) error {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: key.Name}}
	return c.SubResource("eviction").Create(ctx, pod, &policyv1.Eviction{})
}

func expectReplaced(ctx context.Context, mq *v1alpha1.MetadataQuorum, key client.ObjectKey, old types.UID) {
	GinkgoHelper()
	Eventually(func(g Gomega) {
		pod := membersOf(ctx, mq)[key.Name]
		g.Expect(pod.UID).NotTo(BeEmpty())
		g.Expect(pod.UID).NotTo(Equal(old))
		g.Expect(podReady(&pod)).To(BeTrue())
	}).WithContext(ctx).Should(Succeed())
}

var _ = Describe("A disrupted quorum", func() {
	It("allows only one of two concurrent voter evictions", long, func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		expectCurrent(ctx, mq)
		writes := startAppender(ctx, mq)
		old := membersOf(ctx, mq)
		awaitPDBStatus(ctx, mq)

		runner.HoldDown(memberPod(mq, 0), true) // only its next Pod
		Expect(evict(ctx, memberPod(mq, 0))).To(Succeed())
		err := evict(ctx, memberPod(mq, 1))
		Expect(apierrors.IsTooManyRequests(err)).To(BeTrue(), "the second eviction: %v", err)
		letGo(mq, 0)
		expectReplaced(ctx, mq, memberPod(mq, 0), old["q-0"].UID)
		Expect(uidsOf(ctx, mq)).To(HaveKeyWithValue("q-1", old["q-1"].UID))
		expectCurrent(ctx, mq)
		writes.expectAllKept(ctx, mq)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("hands off by itself when a user deletes the leader's Pod", func(ctx SpecContext) {
		op, mq := newQuorum().observers(1).start(ctx)
		before := expectCurrent(ctx, mq)
		writes := startAppender(ctx, mq)
		key := memberPod(mq, int(before.Status.Leader.NodeID))
		old := membersOf(ctx, mq)[key.Name]

		deletePod(ctx, mq, key.Name)
		expectReplaced(ctx, mq, key, old.UID)
		after := expectCurrent(ctx, mq)
		Expect(after.Status.Leader.Epoch).To(Equal(before.Status.Leader.Epoch + 1))
		Expect(after.Status.Leader.NodeID).NotTo(Equal(before.Status.Leader.NodeID))
		writes.expectAllKept(ctx, mq)
		AddReportEntry("longest gap between two acknowledged appends", writes.LongestGap(), ReportEntryVisibilityFailureOrVerbose)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("fails over when the leader's process is killed, and nothing is lost", func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		before := expectCurrent(ctx, mq)
		writes := startAppender(ctx, mq)
		uids := uidsOf(ctx, mq)
		Expect(runner.KillProcess(memberPod(mq, int(before.Status.Leader.NodeID)))).To(BeTrue())
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(live.Status.Leader).NotTo(BeNil())
			g.Expect(live.Status.Leader.Epoch).To(BeNumerically(">", before.Status.Leader.Epoch))
		})
		expectCurrent(ctx, mq)
		Expect(uidsOf(ctx, mq)).To(Equal(uids), "the container restarts in its Pod")
		writes.expectAllKept(ctx, mq)
		AddReportEntry("longest gap between two acknowledged appends", writes.LongestGap(), ReportEntryVisibilityFailureOrVerbose)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("recovers when all its Pods are deleted at once", long, func(ctx SpecContext) {
		op, mq := newQuorum().observers(1).start(ctx)
		before := expectCurrent(ctx, mq)
		appendOne(ctx, mq, "kept")
		for round := range 3 {
			for name := range membersOf(ctx, mq) {
				pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: name}}
				Expect(client.IgnoreNotFound(c.Delete(ctx, pod, client.GracePeriodSeconds(0)))).To(Succeed())
			}
			Eventually(func(g Gomega) {
				g.Expect(membersOf(ctx, mq)).To(HaveLen(4))
				for _, p := range membersOf(ctx, mq) {
					g.Expect(podReady(&p)).To(BeTrue())
				}
			}).WithContext(ctx).Should(Succeed())
			live := expectCurrent(ctx, mq)
			Expect(live.Status.Leader.Epoch).To(BeNumerically("<=", before.Status.Leader.Epoch+int32(5*(round+1))))
		}
		Expect(readAll(ctx, mq, "kept")).To(Equal([]string{"kept"}))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("is not reported as unavailable while its Pods are merely not ready", long, func(ctx SpecContext) {
		_, mq := newQuorum().start(ctx)
		expectCurrent(ctx, mq)
		uids := uidsOf(ctx, mq)
		for id := range 3 {
			runner.HoldUnready(memberPod(mq, id), true)
			DeferCleanup(func() { runner.HoldUnready(memberPod(mq, id), false) })
		}
		Eventually(func() string { return kstatus(refreshed(ctx, mq)) }).WithContext(ctx).ShouldNot(Equal("Current"))
		Consistently(func() any { return uidsOf(ctx, mq) }).WithContext(ctx).WithTimeout(2 * time.Second).Should(Equal(uids))
		for id := range 3 {
			runner.HoldUnready(memberPod(mq, id), false)
		}
		expectCurrent(ctx, mq)
	}, SpecTimeout(2*time.Minute))

	It("reports that its majority is down, and deletes nothing that could recover", long, func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		expectCurrent(ctx, mq)
		appendOne(ctx, mq, "kept")
		uids := uidsOf(ctx, mq)
		holdDown(mq, 0, 1)
		expectUnavailable(ctx, mq, v1alpha1.ReasonNoMajorityReady)
		Consistently(func() any { return uidsOf(ctx, mq) }).WithContext(ctx).WithTimeout(2 * time.Second).Should(Equal(uids))
		letGo(mq, 0, 1)
		expectCurrent(ctx, mq)
		Expect(readAll(ctx, mq, "kept")).To(Equal([]string{"kept"}))
		eventuallyEvents(ctx, mq, "QuorumLost").ShouldNot(BeEmpty())
		eventuallyEvents(ctx, mq, "QuorumRestored").ShouldNot(BeEmpty())
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("reports full disks, and resumes when a majority has free space (ST-02)", long, func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		expectCurrent(ctx, mq)
		appendOne(ctx, mq, "kept")
		uids := uidsOf(ctx, mq)
		fill := func(full bool, ids ...int) {
			for _, id := range ids {
				runner.FillDisk(memberPod(mq, id), full)
			}
		}
		DeferCleanup(func() { fill(false, 0, 1, 2) })
		fill(true, 0, 1, 2)
		expectUnavailable(ctx, mq, v1alpha1.ReasonDiskFull)
		Eventually(func(g Gomega) {
			for _, m := range refreshed(ctx, mq).Status.Members {
				g.Expect(m.Message).To(ContainSubstring("less free space than its reserve"), "member %d", m.NodeID)
			}
		}).WithContext(ctx).Should(Succeed())

		By("restarting all members, which does not help")
		for id := range 3 {
			runner.KillProcess(memberPod(mq, id))
		}
		Consistently(func() any { return uidsOf(ctx, mq) }).WithContext(ctx).WithTimeout(2 * time.Second).Should(Equal(uids))
		expectUnavailable(ctx, mq, v1alpha1.ReasonDiskFull)

		By("freeing space on one disk, then on a second")
		fill(false, 1)
		Consistently(func() bool {
			return meta.IsStatusConditionTrue(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionQuorumAvailable)
		}).WithContext(ctx).WithTimeout(2 * time.Second).Should(BeFalse())
		fill(false, 2)
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(meta.IsStatusConditionTrue(live.Status.Conditions, v1alpha1.ConditionQuorumAvailable)).To(BeTrue())
			g.Expect(live.Status.Members[0].Message).To(ContainSubstring("less free space than its reserve"))
		})
		appendOne(ctx, mq, "two of three have space")
		fill(false, 0)
		expectSteadyState(ctx, op, mq)
		Expect(uidsOf(ctx, mq)).To(Equal(uids))
	}, SpecTimeout(2*time.Minute))

	It("reports that a majority of its disks is lost, and leaves the survivor alone (ST-23)", long, func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		live := expectCurrent(ctx, mq)
		appendOne(ctx, mq, "kept by the survivor")
		survivor := uidsOf(ctx, mq)["q-2"]
		for _, m := range live.Status.Members[:2] {
			deleteClaim(ctx, mq.Namespace, m.Claim)
			deletePod(ctx, mq, m.Pod)
		}
		expectUnavailable(ctx, mq, v1alpha1.ReasonMajorityLost)
		expectStalled(ctx, mq, v1alpha1.ReasonMajorityLost)
		eventuallyEvents(ctx, mq, v1alpha1.ReasonMajorityLost).ShouldNot(BeEmpty())

		By("waiting until the last voter, which may just have been elected, notices that it has no majority")
		Eventually(func() any { return pollMembers(ctx, mq.Namespace, "q").leader }).WithContext(ctx).Should(BeNil())
		lost := keysOf(claimsOf(ctx, mq))
		Consistently(func(g Gomega) {
			g.Expect(keysOf(claimsOf(ctx, mq))).To(ConsistOf(lost), "no lost disk is replaced")
			g.Expect(pollMembers(ctx, mq.Namespace, "q").leader).To(BeNil(), "the empty ones are no quorum")
		}).WithContext(ctx).WithTimeout(3 * time.Second).Should(Succeed())
		Expect(uidsOf(ctx, mq)).To(HaveKeyWithValue("q-2", survivor))
		Expect(claimsOf(ctx, mq)).To(HaveKey(live.Status.Members[2].Claim))
		op.expectClean()
	}, SpecTimeout(2*time.Minute))

	It("replaces Pods that have failed permanently", long, func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		expectCurrent(ctx, mq)
		key := memberPod(mq, 1)
		old := membersOf(ctx, mq)[key.Name]
		By("simulating an eviction by the kubelet under memory pressure")
		runner.KillProcess(key)
		failed := old.DeepCopy()
		failed.Status.Phase, failed.Status.Reason = corev1.PodFailed, "Evicted"
		failed.Status.Conditions = nil
		Expect(c.Status().Patch(ctx, failed, client.MergeFrom(&old))).To(Succeed())
		expectReplaced(ctx, mq, key, old.UID)
		expectCurrent(ctx, mq)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("delays a rolling update while a voter is down, and says why", long, func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		expectCurrent(ctx, mq)
		uids := uidsOf(ctx, mq)
		holdDown(mq, 2)
		Eventually(func(g Gomega) {
			safe := meta.FindStatusCondition(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionSafeToRestart)
			g.Expect(safe.Status).To(Equal(metav1.ConditionFalse), safe.Message)
		}).WithContext(ctx).Should(Succeed())
		change(ctx, mq, setImage(imageB))

		By("checking that only the broken voter is replaced")
		Eventually(func() any { return uidsOf(ctx, mq)["q-2"] }).WithContext(ctx).ShouldNot(Equal(uids["q-2"]))
		Consistently(func(g Gomega) {
			g.Expect(uidsOf(ctx, mq)).To(HaveKeyWithValue("q-0", uids["q-0"]))
			g.Expect(uidsOf(ctx, mq)).To(HaveKeyWithValue("q-1", uids["q-1"]))
		}).WithContext(ctx).WithTimeout(2 * time.Second).Should(Succeed())
		letGo(mq, 2)
		expectRolled(ctx, mq, imageB)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute), slow)
})

// expectUnavailable waits until no majority can append, for this reason.
func expectUnavailable(ctx context.Context, mq *v1alpha1.MetadataQuorum, reason string) {
	GinkgoHelper()
	awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
		available := meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionQuorumAvailable)
		g.Expect(available.Status).To(Equal(metav1.ConditionFalse))
		g.Expect(available.Reason).To(Equal(reason))
	})
}

// holdDown kills members and keeps them from being started again.
func holdDown(mq *v1alpha1.MetadataQuorum, ids ...int) {
	for _, id := range ids {
		runner.HoldDown(memberPod(mq, id), true)
		runner.KillProcess(memberPod(mq, id))
	}
	DeferCleanup(func() { letGo(mq, ids...) })
}

func letGo(mq *v1alpha1.MetadataQuorum, ids ...int) {
	for _, id := range ids {
		runner.HoldDown(memberPod(mq, id), false)
	}
}

// awaitPDBStatus waits until the disruption controller has counted the Pods.
func awaitPDBStatus(ctx context.Context, mq *v1alpha1.MetadataQuorum) {
	GinkgoHelper()
	Eventually(func(g Gomega) {
		var pdb policyv1.PodDisruptionBudget
		g.Expect(c.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: mq.Name + "-voters"}, &pdb)).To(Succeed())
		g.Expect(pdb.Status.DisruptionsAllowed).To(BeEquivalentTo(1))
	}).WithContext(ctx).Should(Succeed())
}
