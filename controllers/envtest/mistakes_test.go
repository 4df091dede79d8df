package envtest_test

import (
	"context"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/podrunner"
	"github.com/kraft-operator/kraft-operator/quorum/status"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("A corrected spec", long, func() {
	It("starts a new quorum whose StorageClass did not exist, but never one that has lost its disks", func(ctx SpecContext) {
		b := newQuorum().image("quorum.test/quorum:typo")
		b.Spec.Storage = &v1alpha1.StorageSpec{StorageClassName: new(podrunner.MissingClass)}
		op, mq := b.start(ctx)
		expectMissingClass(ctx, mq)

		By("deleting the pending PVCs")
		before := claimsOf(ctx, mq)
		Expect(c.DeleteAllOf(ctx, &corev1.PersistentVolumeClaim{}, client.InNamespace(mq.Namespace))).To(Succeed())
		Eventually(func(g Gomega) {
			claims := claimsOf(ctx, mq)
			g.Expect(claims).To(HaveLen(3))
			for name, pvc := range claims {
				g.Expect(pvc.UID).NotTo(Equal(before[name].UID))
			}
		}).WithContext(ctx).Should(Succeed())

		By("removing the class and the image")
		Expect(patchSpec(ctx, mq, `{image: null, storage: {storageClassName: null}}`)).To(Succeed())
		Expect(expectCurrent(ctx, mq).Status.Image).To(Equal(imageA))
		Expect(claimsOf(ctx, mq)).To(And(HaveLen(3), HaveEach(HaveField("Spec.StorageClassName", BeNil()))))
		Expect(eventsOf(ctx, mq, "StorageDiffers")).To(BeEmpty())
		appendOne(ctx, mq, "used")

		By("reverting a migration to that class")
		Expect(patchSpec(ctx, mq, `storage: {storageClassName: `+podrunner.MissingClass+`, migrate: true}`)).To(Succeed())
		expectMissingClass(ctx, mq)
		Expect(patchSpec(ctx, mq, `storage: {storageClassName: null}`)).To(Succeed())
		expectCurrent(ctx, mq)
		Eventually(func() any { return claimsOf(ctx, mq) }).WithContext(ctx).Should(HaveLen(3))

		By("deleting all PVCs and Pods")
		op.stop()
		Expect(c.DeleteAllOf(ctx, &corev1.PersistentVolumeClaim{}, client.InNamespace(mq.Namespace))).To(Succeed())
		Expect(c.DeleteAllOf(ctx, &corev1.Pod{}, client.InNamespace(mq.Namespace), client.GracePeriodSeconds(0))).To(Succeed())
		Eventually(func() any { return claimsOf(ctx, mq) }).WithContext(ctx).Should(BeEmpty())
		startOperator(ctx, mq.Namespace)
		expectStalled(ctx, mq, v1alpha1.ReasonMajorityLost)

		By("deleting the identity record too")
		Expect(c.Delete(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: "q-identity"}})).To(Succeed())
		expectStalled(ctx, mq, v1alpha1.ReasonClaimsMissing)
		Consistently(func() any { return claimsOf(ctx, mq) }).WithContext(ctx).WithTimeout(2 * time.Second).Should(BeEmpty())
	}, SpecTimeout(4*time.Minute), slow)

	It("keeps a pending PVC while a PV claims it", func(ctx SpecContext) {
		b := newQuorum().voters(1)
		b.Namespace = newNamespace(ctx)
		b.Spec.Storage = &v1alpha1.StorageSpec{StorageClassName: new(podrunner.MissingClass)}
		operatorTime := &clock{}
		startOperator(ctx, b.Namespace, withClock(operatorTime))
		mq := b.create(ctx)
		Eventually(func() any { return podsOf(ctx, mq) }).WithContext(ctx).Should(HaveLen(1))
		pvc := slices.Collect(maps.Values(claimsOf(ctx, mq)))[0]
		pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: mq.Namespace}, Spec: corev1.PersistentVolumeSpec{
			Capacity: pvc.Spec.Resources.Requests, AccessModes: pvc.Spec.AccessModes,
			PersistentVolumeSource: corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/data"}},
			ClaimRef:               &corev1.ObjectReference{Namespace: pvc.Namespace, Name: pvc.Name, UID: pvc.UID},
		}}
		Expect(c.Create(ctx, pv)).To(Succeed())

		Expect(patchSpec(ctx, mq, `storage: {storageClassName: null}`)).To(Succeed())
		Eventually(func() any { return podsOf(ctx, mq) }).WithContext(ctx).Should(BeEmpty())
		Eventually(func() bool {
			operatorTime.forward(time.Second)
			return meta.IsStatusConditionTrue(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionStalled)
		}).WithContext(ctx).Should(BeTrue())
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonClaimOutdated)).To(And(ContainSubstring("kubectl patch pv "+pv.Name), ContainSubstring("Retain")))
		Expect(claimsOf(ctx, mq)[pvc.Name].UID).To(Equal(pvc.UID))

		By("leaving only the claimRef of an earlier PVC with that name")
		pv.Spec.ClaimRef.UID = "earlier"
		Expect(c.Update(ctx, pv)).To(Succeed())
		expectCurrent(ctx, mq)
	}, SpecTimeout(3*time.Minute))

	It("restores into a larger volume after the first one was too small", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		startOperator(ctx, ns)
		location := backupLocation(ctx, ns)
		b := testQuorum(ns, "q").voters(1)
		b.Spec.Backup = &v1alpha1.BackupSpec{BackupLocation: location, Interval: &metav1.Duration{Duration: time.Second}}
		source := b.create(ctx)
		expectCurrent(ctx, source)
		appendOne(ctx, source, "kept")
		expectBackedUp(ctx, source, status.BackupCurrent)
		Expect(patchSpec(ctx, source, `hibernated: true`)).To(Succeed()) // the backup stores its last records
		expectCurrent(ctx, source)

		restorePod := client.ObjectKey{Namespace: ns, Name: "clone-0-format"}
		runner.FillDisk(restorePod, true)
		b = testQuorum(ns, "clone").voters(1)
		b.Spec.Restore = &v1alpha1.RestoreSpec{From: &location}
		clone := b.create(ctx)
		Expect(expectStalled(ctx, clone, v1alpha1.ReasonRestoreFailed)).To(ContainSubstring("spec.storage"))

		Expect(patchSpec(ctx, clone, `storage: {size: 2Gi}`)).To(Succeed()) // without a StorageClass, no PVC can be expanded
		for name, pvc := range claimsOf(ctx, clone) {
			Eventually(func() string { return expectStalled(ctx, clone, v1alpha1.ReasonRestoreFailed) }).WithContext(ctx).Should(And(
				ContainSubstring("keeps its size 1Gi instead of 2Gi"), ContainSubstring("kubectl delete pvc -n %s %s", ns, name)))
			runner.FillDisk(restorePod, false)
			Expect(c.Delete(ctx, &pvc)).To(Succeed())
		}
		expectCurrent(ctx, clone)
		Expect(claimsOf(ctx, clone)).To(HaveLen(1))
		for _, pvc := range claimsOf(ctx, clone) {
			Expect(pvc.Status.Capacity.Storage().Cmp(resource.MustParse("2Gi"))).To(BeZero())
		}
		appendOne(ctx, clone, "after")
		Expect(readAll(ctx, clone, "after")).To(Equal([]string{"kept", "kept", "after"}), "a restore repeats the last record")
	}, SpecTimeout(4*time.Minute))
})

// expectMissingClass waits until the quorum quotes its PVC's event, and names the field to correct.
func expectMissingClass(ctx context.Context, mq *v1alpha1.MetadataQuorum) {
	GinkgoHelper()
	awaitQuorum(ctx, mq, time.Minute, func(g Gomega, live *v1alpha1.MetadataQuorum) {
		g.Expect(meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionReady)).To(HaveValue(HaveField("Message", And(
			ContainSubstring(`storageclass.storage.k8s.io "missing" not found`), ContainSubstring("storageClassName"),
		))))
	})
}
