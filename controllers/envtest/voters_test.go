package envtest_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// scaleVoters changes the number of voters, as kubectl patch would.
func scaleVoters(ctx context.Context, mq *v1alpha1.MetadataQuorum, n int32) {
	GinkgoHelper()
	change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Voters = &v1alpha1.VotersSpec{Replicas: new(n)} })
}

// expectVoters waits until exactly these members are voters, and only observers remain besides them.
func expectVoters(ctx context.Context, mq *v1alpha1.MetadataQuorum, ids ...int32) *v1alpha1.MetadataQuorum {
	GinkgoHelper()
	return awaitQuorum(ctx, mq, 2*time.Minute, func(g Gomega, live *v1alpha1.MetadataQuorum) {
		var voters []int32
		for _, m := range live.Status.Members {
			if m.Role == v1alpha1.RoleVoter {
				voters = append(voters, m.NodeID)
			}
		}
		g.Expect(voters).To(Equal(ids))
		g.Expect(kstatus(live)).To(Equal("Current"))
		g.Expect(membersOf(ctx, mq)).To(HaveLen(len(ids) + int(*live.Spec.Observers.Replicas)))
	})
}

var _ = Describe("The voters", func() {
	It("that join get no Pods before the PDB counts them, and block drains while a quota rejects them", long, func(ctx SpecContext) {
		ns := newNamespace(ctx)
		var frozen atomic.Bool // while set, PDB writes fail
		var failed atomic.Int32
		startOperator(ctx, ns, withFaults(func(inner client.WithWatch) client.WithWatch {
			return interceptor.NewClient(inner, interceptor.Funcs{
				Apply: func(ctx context.Context, inner client.WithWatch, obj runtime.ApplyConfiguration, opts ...client.ApplyOption) error {
					if frozen.Load() {
						failed.Add(1)
						return errors.New("no answer")
					}
					return inner.Apply(ctx, obj, opts...)
				},
			})
		}))
		mq := testQuorum(ns, "q").create(ctx)
		expectCurrent(ctx, mq)

		frozen.Store(true)
		scaleVoters(ctx, mq, 5)
		Eventually(failed.Load).WithContext(ctx).Should(BeNumerically(">=", 3), "each pass tries to write the budget once")
		Expect(claimsOf(ctx, mq)).To(HaveLen(5))
		Expect(keysOf(membersOf(ctx, mq))).To(ConsistOf("q-0", "q-1", "q-2"))

		By("allowing the PDB update, under an exhausted quota")
		all := corev1.ResourceList{corev1.ResourcePods: resource.MustParse("3")}
		quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "tight"}, Spec: corev1.ResourceQuotaSpec{Hard: all}}
		Expect(c.Create(ctx, quota)).To(Succeed())
		quota.Status = corev1.ResourceQuotaStatus{Hard: all, Used: all}
		Expect(c.Status().Update(ctx, quota)).To(Succeed())
		Eventually(func() error { // the API server reads quotas from a cache
			pod := membersOf(ctx, mq)["q-0"]
			pod.ObjectMeta = metav1.ObjectMeta{Namespace: ns, Name: "fourth"}
			return c.Create(ctx, &pod, client.DryRunAll)
		}).WithContext(ctx).Should(MatchError(ContainSubstring("exceeded quota")))
		frozen.Store(false)
		Eventually(func(g Gomega) {
			g.Expect(meta.FindStatusCondition(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionReconciling)).
				To(HaveValue(And(HaveField("Reason", v1alpha1.ReasonRefusedForNow), HaveField("Message", ContainSubstring("exceeded quota")))))
			var budget policyv1.PodDisruptionBudget
			g.Expect(c.Get(ctx, client.ObjectKey{Namespace: ns, Name: "q-voters"}, &budget)).To(Succeed())
			g.Expect(budget.Status).To(And(HaveField("DesiredHealthy", BeEquivalentTo(4)), HaveField("DisruptionsAllowed", BeZero())))
		}).WithContext(ctx).Should(Succeed())

		Expect(c.Delete(ctx, quota)).To(Succeed())
		expectVoters(ctx, mq, 0, 1, 2, 3, 4)
	}, SpecTimeout(4*time.Minute))

	It("are scaled from 3 to 5, to 3 and to 1 while a client appends, with an election only when the leader leaves", func(ctx SpecContext) {
		op, mq := newQuorum().observers(1).start(ctx)
		before := expectCurrent(ctx, mq)
		uids := uidsOf(ctx, mq)
		writes := startAppender(ctx, mq)

		scaleVoters(ctx, mq, 5)
		five := expectVoters(ctx, mq, 0, 1, 2, 3, 4)
		Expect(five.Status.Leader.Epoch).To(Equal(before.Status.Leader.Epoch), "there was no election on the way up")
		Expect(five.Status.Quorum.Tolerates).To(BeEquivalentTo(2))
		for name, uid := range uids {
			Expect(uidsOf(ctx, mq)).To(HaveKeyWithValue(name, uid), "%s was restarted", name)
		}
		eventuallyEvents(ctx, mq, "VoterAdded").ShouldNot(BeEmpty())

		scaleVoters(ctx, mq, 3)
		three := expectVoters(ctx, mq, 0, 1, 2)
		scaleVoters(ctx, mq, 1)
		one := expectVoters(ctx, mq, 0)
		Expect(one.Status.Leader.Epoch-three.Status.Leader.Epoch).To(BeNumerically("<=", 1), "one election at most")
		writes.expectAllKept(ctx, mq)
		AddReportEntry("longest gap between two acknowledged appends", writes.LongestGap(), ReportEntryVisibilityFailureOrVerbose)
		var parked []string
		for _, pvc := range claimsOf(ctx, mq) {
			if pvc.Annotations[v1alpha1.AnnotationParked] != "" {
				parked = append(parked, pvc.Name)
			}
		}
		Expect(parked).To(HaveLen(4), "the claims of those that left stay")
		Eventually(func() []string { return refreshed(ctx, mq).Status.ParkedClaims }).WithContext(ctx).Should(ConsistOf(parked))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(6*time.Minute), slow)

	It("are scaled down and up again with storage.whenScaled: Delete", long, func(ctx SpecContext) {
		b := newQuorum()
		b.Spec.Storage = &v1alpha1.StorageSpec{WhenScaled: new(v1alpha1.Delete)}
		op, mq := b.start(ctx)
		expectCurrent(ctx, mq)
		appendOne(ctx, mq, "kept")
		scaleVoters(ctx, mq, 1)
		expectVoters(ctx, mq, 0)
		Eventually(func() any { return claimsOf(ctx, mq) }).WithContext(ctx).Should(HaveLen(1))
		scaleVoters(ctx, mq, 3)
		expectVoters(ctx, mq, 0, 1, 2)
		Expect(readAll(ctx, mq, "kept")).To(Equal([]string{"kept"}))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(5*time.Minute))
})

// memberStatusOf returns a member's entry in the status.
func memberStatusOf(mq *v1alpha1.MetadataQuorum, id int32) v1alpha1.MemberStatus {
	GinkgoHelper()
	i := slices.IndexFunc(mq.Status.Members, func(m v1alpha1.MemberStatus) bool { return m.NodeID == id })
	Expect(i).To(BeNumerically(">=", 0), "member %d is not in status", id)
	return mq.Status.Members[i]
}

// clock is an operator's clock, which a test can advance.
type clock struct{ ahead atomic.Int64 }

func (c *clock) now() time.Time          { return time.Now().Add(time.Duration(c.ahead.Load())) }
func (c *clock) forward(d time.Duration) { c.ahead.Add(int64(d)) }

func withClock(c *clock) operatorOption {
	return withChange(func(r *controllers.MetadataQuorumReconciler) { r.Now = c.now })
}

func deletePod(ctx context.Context, mq *v1alpha1.MetadataQuorum, name string, opts ...client.DeleteOption) {
	GinkgoHelper()
	Expect(c.Delete(ctx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: name}}, opts...)).To(Succeed())
}

// deleteClaim works like kubectl delete pvc --wait=false.
func deleteClaim(ctx context.Context, ns, name string) {
	GinkgoHelper()
	Expect(c.Delete(ctx, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}})).To(Succeed())
}

var _ = Describe("A voter's disk", func() {
	It("is lost, and the voter votes again on a new disk without manual action", func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		live := expectCurrent(ctx, mq)
		writes := startAppender(ctx, mq)
		victim := (live.Status.Leader.NodeID + 1) % 3
		old := memberStatusOf(live, victim)

		By("emptying the volume")
		Expect(runner.WipeClaim(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: old.Claim})).To(Succeed())
		Expect(runner.KillProcess(memberPod(mq, int(victim)))).To(BeTrue())
		Eventually(func() string { return memberStatusOf(refreshed(ctx, mq), victim).DirectoryID }).WithContext(ctx).ShouldNot(Equal(old.DirectoryID))
		healed := expectVoters(ctx, mq, 0, 1, 2)
		Expect(memberStatusOf(healed, victim).Claim).To(Equal(old.Claim), "the disk that is there is used")
		Expect(healed.Status.Leader.Epoch).To(Equal(live.Status.Leader.Epoch), "there was no election")
		eventuallyEvents(ctx, mq, "VoterReplaced").Should(HaveLen(1))
		writes.expectAllKept(ctx, mq)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(3*time.Minute))

	It("is replaced only once while two voters join, with two operators that lose responses", long, func(ctx SpecContext) {
		ns := newNamespace(ctx)
		first := func(_ int, first bool) bool { return first }
		startFaultyOperator(ctx, ns, &faultyAPI{kind: callLost, pick: first})
		mq := testQuorum(ns, "q").create(ctx)
		live := expectCurrent(ctx, mq)
		startFaultyOperator(ctx, ns, &faultyAPI{kind: callLost, pick: first})
		writes := startAppender(ctx, mq)
		old := memberStatusOf(live, (live.Status.Leader.NodeID+1)%3)
		deleteClaim(ctx, ns, old.Claim)
		deletePod(ctx, mq, old.Pod)
		scaleVoters(ctx, mq, 5)
		expectVoters(ctx, mq, 0, 1, 2, 3, 4)
		Expect(claimsOf(ctx, mq)).To(And(HaveLen(5), Not(HaveKey(old.Claim))))
		writes.expectAllKept(ctx, mq)
	}, SpecTimeout(4*time.Minute))

	It("is deleted with its PVC and Pod, and two of five are replaced without a wait", long, func(ctx SpecContext) {
		ns := newNamespace(ctx)
		startOperator(ctx, ns)
		mq := testQuorum(ns, "q").voters(5).create(ctx)
		live := expectCurrent(ctx, mq)
		writes := startAppender(ctx, mq)
		one, two := (live.Status.Leader.NodeID+1)%5, (live.Status.Leader.NodeID+2)%5
		for _, id := range []int32{one, two} {
			deleteClaim(ctx, ns, memberStatusOf(live, id).Claim)
			deletePod(ctx, mq, memberPod(mq, int(id)).Name)
		}
		awaitQuorum(ctx, mq, 2*time.Minute, func(g Gomega, now *v1alpha1.MetadataQuorum) {
			for _, id := range []int32{one, two} {
				g.Expect(memberStatusOf(now, id).Role).To(Equal(v1alpha1.RoleVoter))
				g.Expect(memberStatusOf(now, id).DirectoryID).NotTo(Or(BeEmpty(), Equal(memberStatusOf(live, id).DirectoryID)))
			}
		})
		expectVoters(ctx, mq, 0, 1, 2, 3, 4)
		Expect(claimsOf(ctx, mq)).To(HaveLen(5))
		writes.expectAllKept(ctx, mq)
	}, SpecTimeout(4*time.Minute))

	It("is exchanged when a user deletes a healthy voter's PVC, and the new voter joins first", long, func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		live := expectCurrent(ctx, mq)
		writes := startAppender(ctx, mq)
		leader := live.Status.Leader.NodeID
		runner.HoldUnready(memberPod(mq, 3), true) // so that the exchange lasts
		deleteClaim(ctx, mq.Namespace, memberStatusOf(live, leader).Claim)
		Eventually(func(g Gomega) {
			var pdb policyv1.PodDisruptionBudget
			g.Expect(c.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: "q-voters"}, &pdb)).To(Succeed())
			g.Expect(pdb.Status.DisruptionsAllowed).To(BeZero(), "a drain would take the disk along")
			g.Expect(pdb.Spec.MinAvailable.IntValue()).To(Equal(4), "even once the successor is ready")
		}).WithContext(ctx).Should(Succeed())
		runner.HoldUnready(memberPod(mq, 3), false)

		var left []int32
		for id := range int32(4) {
			if id != leader {
				left = append(left, id)
			}
		}
		after := expectVoters(ctx, mq, left...)
		Expect(after.Status.Leader.Epoch-live.Status.Leader.Epoch).To(BeEquivalentTo(1), "one election, for the leader that left")
		Expect(claimsOf(ctx, mq)).To(HaveLen(3), "the deleted claim is gone")
		writes.expectAllKept(ctx, mq)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(4*time.Minute))

	It("is exchanged and a new image is rolled out when both are requested at once", long, func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		live := expectCurrent(ctx, mq)
		writes := startAppender(ctx, mq)
		victim := (live.Status.Leader.NodeID + 1) % 3
		deleteClaim(ctx, mq.Namespace, memberStatusOf(live, victim).Claim)
		change(ctx, mq, setImage(imageB))

		expectRolled(ctx, mq, imageB)
		for _, m := range refreshed(ctx, mq).Status.Members {
			Expect(m.NodeID).NotTo(Equal(victim))
		}
		for name, pvc := range claimsOf(ctx, mq) {
			Expect(pvc.Annotations).To(HaveKeyWithValue(v1alpha1.AnnotationFormatted, string(pvc.UID)), "a copy of claim %s would be taken for the original", name)
		}
		writes.expectAllKept(ctx, mq)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(4*time.Minute))
})
