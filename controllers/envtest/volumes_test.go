package envtest_test

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("Volumes", long, func() {
	It("get storage.volumeAttributesClassName without a restart, and report a class that the driver rejects", func(ctx SpecContext) {
		_, mq := newQuorum().voters(1).start(ctx)
		expectCurrent(ctx, mq)
		uids := uidsOf(ctx, mq)

		Expect(patchSpec(ctx, mq, `storage: {volumeAttributesClassName: fast}`)).To(Succeed())
		expectCurrent(ctx, mq)
		Expect(claimsOf(ctx, mq)).To(HaveLen(1))
		for _, pvc := range claimsOf(ctx, mq) {
			Expect(pvc.Spec.VolumeAttributesClassName).To(HaveValue(Equal("fast")))
			pvc.Status.ModifyVolumeStatus = &corev1.ModifyVolumeStatus{
				TargetVolumeAttributesClassName: "fast", Status: corev1.PersistentVolumeClaimModifyVolumeInfeasible,
			}
			Expect(c.Status().Update(ctx, &pvc)).To(Succeed())
		}
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonVolumeNotModified)).To(ContainSubstring("to another class"))

		Expect(patchSpec(ctx, mq, `{storage: {volumeAttributesClassName: other}, observers: {replicas: 1}}`)).To(Succeed())
		expectCurrent(ctx, mq)
		Expect(claimsOf(ctx, mq)).To(HaveEach(HaveField("Spec.VolumeAttributesClassName", HaveValue(Equal("other")))))
		Expect(uidsOf(ctx, mq)).To(HaveKeyWithValue("q-0", uids["q-0"]))
	}, SpecTimeout(3*time.Minute))

	It("stall an expansion that no driver answers or grants, until the size is reverted", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		operatorTime := &clock{}
		startOperator(ctx, ns, withClock(operatorTime))
		class := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: ns}, Provisioner: "example.com/none", AllowVolumeExpansion: new(true)}
		Expect(c.Create(ctx, class)).To(Succeed())
		DeferCleanup(func(ctx SpecContext) { Expect(c.Delete(ctx, class)).To(Succeed()) })
		b := testQuorum(ns, "q").voters(1)
		b.Spec.Storage = &v1alpha1.StorageSpec{StorageClassName: &class.Name}
		mq := b.create(ctx)
		expectCurrent(ctx, mq)

		Expect(patchSpec(ctx, mq, `storage: {size: 2Gi}`)).To(Succeed())
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(live.Status.Members[0].ExpansionPendingSince).NotTo(BeNil())
			g.Expect(kstatus(live)).To(Equal("InProgress"))
		})
		operatorTime.forward(v1alpha1.DefaultMemberTimeout + time.Second)
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonVolumeNotGrown)).To(ContainSubstring("set spec.storage.size back to 1Gi"))

		By("a driver that has just retried, and reports its refusal as an internal error")
		for _, pvc := range claimsOf(ctx, mq) {
			pvc.Status.Conditions = []corev1.PersistentVolumeClaimCondition{{
				Type: corev1.PersistentVolumeClaimControllerResizeError, Status: corev1.ConditionTrue, Message: "quota exceeded",
				LastTransitionTime: metav1.NewTime(time.Now().Add(v1alpha1.DefaultMemberTimeout)),
			}}
			Expect(c.Status().Update(ctx, &pvc)).To(Succeed())
		}
		Eventually(func() string { return expectStalled(ctx, mq, v1alpha1.ReasonVolumeNotGrown) }).WithContext(ctx).Should(ContainSubstring("quota exceeded"))
		Expect(patchSpec(ctx, mq, `storage: {size: 1536Mi}`)).To(Succeed())
		Eventually(func(g Gomega) {
			for _, pvc := range claimsOf(ctx, mq) {
				g.Expect(pvc.Spec.Resources.Requests.Storage().String()).To(Equal("1536Mi"))
			}
		}).WithContext(ctx).Should(Succeed())

		Expect(patchSpec(ctx, mq, `storage: {size: 1Gi}`)).To(Succeed())
		Expect(expectCurrent(ctx, mq).Status.Members[0].ExpansionPendingSince).To(BeNil())
	}, SpecTimeout(time.Minute))

	It("grow with storage.size once their StorageClass and the quota allow it", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		startOperator(ctx, ns)
		class := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: ns}, Provisioner: "example.com/none"}
		Expect(c.Create(ctx, class)).To(Succeed())
		DeferCleanup(func(ctx SpecContext) { Expect(c.Delete(ctx, class)).To(Succeed()) })
		b := testQuorum(ns, "q").voters(1)
		b.Spec.Storage = &v1alpha1.StorageSpec{StorageClassName: &class.Name}
		mq := b.create(ctx)
		expectCurrent(ctx, mq)
		uids := uidsOf(ctx, mq)
		size := func(size string) {
			GinkgoHelper()
			change(ctx, mq, func(mq *v1alpha1.MetadataQuorum) { mq.Spec.Storage.Size = new(resource.MustParse(size)) })
		}

		size("1024Mi") // their current size
		expectCurrent(ctx, mq)

		size("2Gi")
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			stalled := meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionStalled)
			g.Expect(stalled).NotTo(BeNil())
			g.Expect(stalled.Reason).To(Equal(v1alpha1.ReasonVolumeNotGrown))
			g.Expect(stalled.Message).To(ContainSubstring("the storageclass that provisions the pvc must support resize"))
			g.Expect(stalled.Message).To(ContainSubstring("replace the PVCs one at a time"))
		})

		By("allowing expansion in the StorageClass, under an exhausted quota")
		all := corev1.ResourceList{corev1.ResourceRequestsStorage: resource.MustParse("1Gi")}
		quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "tight"}, Spec: corev1.ResourceQuotaSpec{Hard: all}}
		Expect(c.Create(ctx, quota)).To(Succeed())
		quota.Status = corev1.ResourceQuotaStatus{Hard: all, Used: all}
		Expect(c.Status().Update(ctx, quota)).To(Succeed())
		another := &corev1.PersistentVolumeClaim{
			ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "another"},
			Spec:       slices.Collect(maps.Values(claimsOf(ctx, mq)))[0].Spec,
		}
		Eventually(func() error { // the API server reads quotas from a cache
			return c.Create(ctx, another.DeepCopy(), client.DryRunAll)
		}).WithContext(ctx).Should(MatchError(ContainSubstring("exceeded quota")))
		class.AllowVolumeExpansion = new(true)
		Expect(c.Update(ctx, class)).To(Succeed())
		Eventually(func() *metav1.Condition {
			return meta.FindStatusCondition(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionStalled)
		}).WithContext(ctx).Should(HaveValue(And(HaveField("Reason", v1alpha1.ReasonVolumeNotGrown), HaveField("Message", ContainSubstring("exceeded quota")))))
		Expect(c.Delete(ctx, quota)).To(Succeed())
		claim := func() corev1.PersistentVolumeClaim {
			GinkgoHelper()
			claims := slices.Collect(maps.Values(claimsOf(ctx, mq)))
			Expect(claims).To(HaveLen(1))
			return claims[0]
		}
		var pvc corev1.PersistentVolumeClaim
		Eventually(func(g Gomega) {
			pvc = claim()
			g.Expect(pvc.Spec.Resources.Requests.Storage().String()).To(Equal("2Gi"))
			g.Expect(meta.FindStatusCondition(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionReconciling)).To(HaveField("Reason", v1alpha1.ReasonResizingStorage))
		}).WithContext(ctx).Should(Succeed())

		By("simulating the storage driver")
		bound := pvc.DeepCopy()
		pvc.Status.Capacity[corev1.ResourceStorage] = resource.MustParse("2Gi")
		Expect(c.Status().Patch(ctx, &pvc, client.MergeFrom(bound))).To(Succeed())
		expectCurrent(ctx, mq)

		size("1Gi")
		expectCurrent(ctx, mq)
		pvc = claim()
		Expect(pvc.Spec.Resources.Requests.Storage().String()).To(Equal("2Gi"), "nothing shrinks")
		Expect(uidsOf(ctx, mq)).To(Equal(uids), "no member restarts")
	}, SpecTimeout(3*time.Minute))
})

var _ = It("A volume that cannot be mounted is reported with the kubelet's message", func(ctx SpecContext) {
	const says = `MountVolume.SetUp failed for volume "extra" : configmap "extra" not found`
	ns := newNamespace(ctx)
	operatorTime := &clock{}
	startOperator(ctx, ns, withClock(operatorTime))
	b := testQuorum(ns, "q").voters(1)
	b.Spec.PodTemplate = &runtime.RawExtension{Raw: []byte(`{"spec":{"volumes":[{"name":"extra","configMap":{"name":"extra"}}],
		"containers":[{"name":"quorum","volumeMounts":[{"name":"extra","mountPath":"/extra"}]}]}}`)}
	mq := b.create(ctx)
	Eventually(func() []corev1.Pod { return podsOf(ctx, mq) }).WithContext(ctx).Should(HaveLen(1))
	pod := podsOf(ctx, mq)[0]
	Expect(c.Create(ctx, &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: ns, Name: "mount"},
		InvolvedObject: corev1.ObjectReference{Kind: "Pod", Namespace: ns, Name: pod.Name, UID: pod.UID},
		Type:           corev1.EventTypeWarning, Reason: "FailedMount", Message: says, LastTimestamp: metav1.Now(),
	})).To(Succeed())
	operatorTime.forward(11 * time.Minute)
	Eventually(func() string { return expectStalled(ctx, mq, v1alpha1.ReasonMemberNotReady) }).WithContext(ctx).Should(ContainSubstring("FailedMount: " + says))

	operatorTime.forward(-11 * time.Minute)
	Expect(c.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "extra"}})).To(Succeed())
	expectCurrent(ctx, mq)
}, SpecTimeout(2*time.Minute))
