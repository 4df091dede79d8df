package envtest_test

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("A new quorum beside a retained PV of its name", long, func() {
	It("stalls while an adoption is unfinished, and otherwise starts with a warning", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		b := testQuorum(ns, "q").voters(1)
		pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: ns + "-earlier"}, Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain,
			ClaimRef:                      &corev1.ObjectReference{Namespace: ns, Name: "q-0-0123abcd", UID: "gone"},
			AccessModes:                   []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Capacity:                      corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")},
			PersistentVolumeSource:        corev1.PersistentVolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/earlier"}},
		}}
		Expect(c.Create(ctx, pv)).To(Succeed())
		DeferCleanup(func(ctx SpecContext) { Expect(c.Delete(ctx, pv)).To(Succeed()) })
		mq := b.create(ctx)
		leftover := resources.VolumeClaim(mq, pv)
		Expect(c.Create(ctx, leftover)).To(Succeed())
		op := startOperator(ctx, ns)

		Expect(expectStalled(ctx, mq, v1alpha1.ReasonAdoptionUnfinished)).To(ContainSubstring("kubectl delete pod,pvc -n %s %s", ns, leftover.Name))
		Expect(claimsOf(ctx, mq)).To(BeEmpty())

		Expect(c.Delete(ctx, leftover)).To(Succeed())
		command := ContainSubstring("kubectl quorum adopt -n %s q", ns)
		Expect(meta.FindStatusCondition(expectCurrent(ctx, mq).Status.Conditions, v1alpha1.ConditionEarlierVolumesFound)).
			To(HaveField("Message", And(ContainSubstring(pv.Name), command)))
		eventuallyEvents(ctx, mq, "EarlierVolumesFound").Should(HaveLen(1))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))
})
