package envtest_test

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: ns, Labels: map[string]string{corev1.LabelHostname: ns}}}
	Expect(c.Create(ctx, node)).To(Succeed())
	volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: ns}, Spec: corev1.PersistentVolumeSpec{
		Capacity:               corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")},
		AccessModes:            []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/mnt/disk"}},
		NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
			MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{ns}}},
		}}}},
	}}
	Expect(c.Create(ctx, volume)).To(Succeed())
	claim := claimsOf(ctx, mq)[old.Claim]
	unbound := claim.DeepCopy()
	claim.Spec.VolumeName = volume.Name
	Expect(c.Patch(ctx, &claim, client.MergeFrom(unbound))).To(Succeed())

	By("deleting the Node, and its Pod as Kubernetes would")
	runner.StrandClaim(client.ObjectKeyFromObject(&claim))
	Expect(c.Delete(ctx, node)).To(Succeed())
	Expect(c.Delete(ctx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: old.Pod}}, client.GracePeriodSeconds(0))).To(Succeed())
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
