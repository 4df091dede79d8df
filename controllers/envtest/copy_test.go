package envtest_test

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("A copy in another namespace", long, func() {
	It("loses its Pods and keeps its PVCs, even if a user accepts them", func(ctx SpecContext) {
		b := newQuorum().voters(1).observers(1)
		_, original := b.start(ctx)
		expectCurrent(ctx, original)
		uids := uidsOf(ctx, original)

		b.Namespace = newNamespace(ctx)
		copyObjects(ctx, original, b.Namespace)
		copied := b.create(ctx)
		Expect(membersOf(ctx, copied)).To(HaveLen(2))
		accept := client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"annotations":{"kraft-operator.io/accept-restored":"true"}}}`))
		for _, pvc := range claimsOf(ctx, copied) {
			Expect(c.Patch(ctx, &pvc, accept)).To(Succeed())
		}

		startOperator(ctx, copied.Namespace)
		Expect(expectStalled(ctx, copied, v1alpha1.ReasonIdentityConflict)).To(And(
			ContainSubstring("restore it into namespace "+original.Namespace), ContainSubstring("spec.restore.from"),
			HaveSuffix("kubectl delete configmap,controllerrevision -n "+copied.Namespace+" -l kraft-operator.io/quorum=q")))
		members := func() any { return membersOf(ctx, copied) }
		Eventually(members).WithContext(ctx).Should(BeEmpty())
		Consistently(members).WithContext(ctx).WithTimeout(time.Second).Should(BeEmpty())
		Expect(claimsOf(ctx, copied)).To(And(HaveLen(2), HaveEach(HaveField("DeletionTimestamp", BeNil()))))

		expectCurrent(ctx, original)
		Expect(uidsOf(ctx, original)).To(Equal(uids))
	}, SpecTimeout(2*time.Minute))
})

// copyObjects creates a quorum's objects in another namespace, without owners, as Velero does. It leaves
// out the Services and the volumes' content, so the members' Pods are held down.
func copyObjects(ctx context.Context, mq *v1alpha1.MetadataQuorum, namespace string) {
	GinkgoHelper()
	objects := objectsOf(ctx, mq)
	for _, pvc := range claimsOf(ctx, mq) {
		pvc.Spec.VolumeName = ""
		objects = append(objects, &pvc)
	}

	for _, obj := range objects {
		obj.SetNamespace(namespace)
		obj.SetUID("")
		obj.SetResourceVersion("")
		obj.SetOwnerReferences(nil)
		switch obj := obj.(type) {
		case *corev1.Service:
			continue
		case *corev1.Pod:
			obj.Spec.NodeName = ""
			runner.HoldDown(client.ObjectKeyFromObject(obj), true)
		}
		Expect(c.Create(ctx, obj)).To(Succeed())
	}
}
