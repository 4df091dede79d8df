package envtest_test

import (
	"context"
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

		runner.FillDisk(restorePod, false)
		Expect(patchSpec(ctx, clone, `storage: {size: 2Gi}`)).To(Succeed()) // without a StorageClass, no PVC can be expanded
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
