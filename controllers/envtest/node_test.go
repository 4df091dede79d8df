package envtest_test

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = It("A voter whose node is lost with its local disk gets a new disk after five minutes, and votes again", long, func(ctx SpecContext) {
	ns := newNamespace(ctx)
	operatorTime := &clock{}
	op := startOperator(ctx, ns, withClock(operatorTime))
	mq := testQuorum(ns, "q").create(ctx)
	live := expectCurrent(ctx, mq)
	appendOne(ctx, mq, "kept")
	victim := (live.Status.Leader.NodeID + 1) % 3
	old := memberStatusOf(live, victim)

	By("binding the PVC to a local volume")
	claim := claimsOf(ctx, mq)[old.Claim]
	node := pinToNode(ctx, claim, corev1.NodeSpec{})

	By("deleting the Node, and its Pod as Kubernetes would")
	runner.StrandClaim(client.ObjectKeyFromObject(&claim))
	Expect(c.Delete(ctx, node)).To(Succeed())
	deletePod(ctx, mq, old.Pod, client.GracePeriodSeconds(0))
	Eventually(func() []corev1.PodCondition { return membersOf(ctx, mq)[old.Pod].Status.Conditions }).
		WithContext(ctx).Should(ContainElement(HaveField("Reason", corev1.PodReasonUnschedulable)))

	By("waiting until the voter has not fetched for ten seconds, so that only the five-minute delay remains")
	Eventually(func(g Gomega) {
		leader := pollMembers(ctx, ns, mq.Name).leader
		g.Expect(leader).NotTo(BeNil())
		g.Expect(leader.Voters).To(ContainElement(And(
			HaveField("NodeID", victim), HaveField("LastCaughtUpMs", Or(BeNumerically(">", 10_000), BeNumerically("<", 0))))))
	}).WithContext(ctx).WithTimeout(time.Minute).Should(Succeed())
	for range 3 {
		Expect(op.Reconcile(ctx, ctrl.Request{NamespacedName: client.ObjectKeyFromObject(mq)})).Error().NotTo(HaveOccurred())
	}
	Expect(claimsOf(ctx, mq)[old.Claim].Annotations).NotTo(HaveKey(v1alpha1.AnnotationParked), "the node may still come back")

	operatorTime.forward(5 * time.Minute)
	Eventually(func() any { return claimsOf(ctx, mq) }).WithContext(ctx).Should(HaveLen(4), "a new claim")
	Eventually(func() string { return memberStatusOf(refreshed(ctx, mq), victim).DirectoryID }).
		WithContext(ctx).WithTimeout(time.Minute).ShouldNot(BeElementOf("", old.DirectoryID))
	healed := expectVoters(ctx, mq, 0, 1, 2)
	Expect(memberStatusOf(healed, victim).Claim).NotTo(Equal(old.Claim))
	Expect(claimsOf(ctx, mq)[old.Claim].Annotations).To(HaveKeyWithValue(v1alpha1.AnnotationParked, HavePrefix("replaced ")), "the old claim stays")
	Expect(readAll(ctx, mq, "kept")).To(Equal([]string{"kept"}))
}, SpecTimeout(4*time.Minute))
