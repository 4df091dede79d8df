package envtest_test

import (
	"context"
	"slices"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// expectPodsReturn deletes Pods, and waits until they are ready again with their PVCs and revisions.
func expectPodsReturn(ctx context.Context, mq *v1alpha1.MetadataQuorum, names ...string) {
	GinkgoHelper()
	before := membersOf(ctx, mq)
	for _, name := range names {
		deletePod(ctx, mq, name)
	}

	Eventually(func(g Gomega) {
		after := membersOf(ctx, mq)
		for _, name := range names {
			old, pod := before[name], after[name]
			g.Expect(pod.UID).NotTo(Equal(old.UID))
			g.Expect(pod.Status.Conditions).To(ContainElement(And(
				HaveField("Type", corev1.PodReady), HaveField("Status", corev1.ConditionTrue))))
			g.Expect(resources.ClaimOf(&pod)).To(Equal(resources.ClaimOf(&old)))
			g.Expect(pod.Annotations[v1alpha1.AnnotationRevision]).To(Equal(old.Annotations[v1alpha1.AnnotationRevision]))
		}
	}).WithContext(ctx).WithTimeout(time.Minute).Should(Succeed())
}

// createCopy creates an object from the YAML of another, under a new name and without its owner.
func createCopy(ctx context.Context, original client.Object) client.Object {
	GinkgoHelper()
	obj := original.DeepCopyObject().(client.Object)
	obj.SetName("copy-of-" + obj.GetName())
	obj.SetUID("")
	obj.SetResourceVersion("")
	obj.SetOwnerReferences(nil)
	switch obj := obj.(type) {
	case *corev1.PersistentVolumeClaim:
		obj.Spec.VolumeName = ""
	case *policyv1.PodDisruptionBudget: // Kubernetes evicts no Pod that two PDBs select
		obj.Spec.Selector = nil
	case *corev1.Service:
		obj.Spec.ClusterIP, obj.Spec.ClusterIPs = "", nil
	case *corev1.Pod: // it must not run a second member
		obj.Spec.NodeName = ""
		obj.Spec.SchedulingGates = []corev1.PodSchedulingGate{{Name: "example.com/debug"}}
	}
	Expect(c.Create(ctx, obj)).To(Succeed())
	return obj
}

func expectUntouched(ctx context.Context, objects []client.Object) {
	GinkgoHelper()
	for _, obj := range objects {
		live := obj.DeepCopyObject().(client.Object)
		Expect(c.Get(ctx, client.ObjectKeyFromObject(obj), live)).To(Succeed())
		Expect(live.GetDeletionTimestamp()).To(BeNil(), obj.GetName())
		Expect(live.GetOwnerReferences()).To(BeEmpty(), obj.GetName())
		Expect(live.GetLabels()).To(Equal(obj.GetLabels()), obj.GetName())
		Expect(live.GetAnnotations()).To(Equal(obj.GetAnnotations()), obj.GetName())
	}
}

var _ = Describe("A lost Pod", long, func() {
	It("returns to its own PVC beside a user's copies of all objects", func(ctx SpecContext) {
		_, mq := newQuorum().voters(1).observers(1).start(ctx)
		expectCurrent(ctx, mq)
		var clones, copies []client.Object
		for _, pvc := range claimObjects(ctx, mq) {
			clones = append(clones, createCopy(ctx, pvc))
		}
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonIdentityConflict)).To(ContainSubstring("kubectl label pvc"))
		expectPodsReturn(ctx, mq, "q-0", "q-1000")
		expectUntouched(ctx, clones)

		By("copying the other objects, and removing the clones' label")
		for _, obj := range objectsOf(ctx, mq) {
			copies = append(copies, createCopy(ctx, obj))
		}
		for _, pvc := range clones {
			label(ctx, pvc, `{"kraft-operator.io/quorum":null}`)
		}
		change(ctx, mq, setImage(imageB))
		Expect(expectCurrent(ctx, mq).Status.Summary.Updated).To(Equal("2/2"))
		expectUntouched(ctx, copies)
	}, SpecTimeout(3*time.Minute))

	DescribeTable("returns after two commits that admission rejects", func(ctx SpecContext, voters int32, lost []string) {
		_, mq := newQuorum().voters(voters).start(ctx)
		expectCurrent(ctx, mq)
		for _, class := range []string{"typo", mq.Namespace} {
			Expect(patchSpec(ctx, mq, `podTemplate: {spec: {priorityClassName: `+class+`}}`)).To(Succeed())
			Eventually(func() string {
				return expectStalled(ctx, mq, v1alpha1.ReasonInvalidTemplate)
			}).WithContext(ctx).Should(ContainSubstring("name " + class))
		}
		stall := func() *metav1.Condition {
			return meta.FindStatusCondition(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionStalled)
		}
		since := stall().LastTransitionTime

		expectPodsReturn(ctx, mq, lost...)
		Expect(stall()).To(HaveField("LastTransitionTime", since))
		eventuallyEvents(ctx, mq, "RevisionRejected").Should(ContainElement(ContainSubstring("PriorityClass")))

		By("creating the PriorityClass")
		class := &schedulingv1.PriorityClass{ObjectMeta: metav1.ObjectMeta{Name: mq.Namespace}}
		Expect(c.Create(ctx, class)).To(Succeed())
		DeferCleanup(func(ctx SpecContext) error { return c.Delete(ctx, class) })
		expectCurrent(ctx, mq)
		Expect(podsOf(ctx, mq)).To(HaveEach(HaveField("Spec.PriorityClassName", class.Name)))
	},
		Entry("of a single voter", SpecTimeout(3*time.Minute), int32(1), []string{"q-0"}),
		Entry("of one of three voters", long, SpecTimeout(3*time.Minute), int32(3), []string{"q-1"}),
		Entry("of all voters", long, SpecTimeout(3*time.Minute), int32(3), []string{"q-0", "q-1", "q-2"}),
	)

	It("gets the new revision if a policy rejects only the old one", func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		old := expectCurrent(ctx, mq).Status.Revision
		op.stop()
		startWebhook(ctx, mq.Namespace, "pods", func(_ context.Context, r *admissionv1.AdmissionRequest) bool {
			return r.Operation != admissionv1.Create || !strings.Contains(string(r.Object.Raw), old)
		})
		change(ctx, mq, setImage(imageB))
		deletePod(ctx, mq, "q-0")
		deletePod(ctx, mq, "q-1")
		Eventually(func() any { return membersOf(ctx, mq) }).WithContext(ctx).Should(HaveLen(1))

		startOperator(ctx, mq.Namespace)
		expectRolled(ctx, mq, imageB)
		eventuallyEvents(ctx, mq, "RevisionRejected").Should(ContainElement(ContainSubstring("instead of " + old)))
	}, SpecTimeout(3*time.Minute))

	It("returns with the stable revision if all Pods are lost while the spec adds TLS and a wrong image", func(ctx SpecContext) {
		const broken = "quorum.test/quorum:lost-together"
		runner.BreakImage(broken, true)
		_, mq := newQuorum().start(ctx)
		stable := expectCurrent(ctx, mq).Status.Revision

		change(ctx, mq, func(mq *v1alpha1.MetadataQuorum) {
			setMode(v1alpha1.ModeMixed)(mq)
			setImage(broken)(mq)
		})
		Eventually(func() any { return updated(ctx, mq, broken) }).WithContext(ctx).Should(HaveLen(1))
		loseAllPods(ctx, mq)
		Expect(updated(ctx, mq, broken)).To(HaveLen(1))
		Expect(podsOf(ctx, mq)).To(ContainElement(HaveField("Annotations", HaveKeyWithValue(v1alpha1.AnnotationRevision, stable))))

		runner.BreakImage(broken, false)
		expectSecured(ctx, mq, v1alpha1.ReasonPlainAllowed)
		expectRolled(ctx, mq, broken)
	}, SpecTimeout(5*time.Minute))

	It("returns if all Pods are lost during each of two changes of spec.security", func(ctx SpecContext) {
		_, mq := newQuorum().start(ctx)
		expectCurrent(ctx, mq)
		change(ctx, mq, func(mq *v1alpha1.MetadataQuorum) {
			setMode(v1alpha1.ModeMixed)(mq)
			setImage(imageB)(mq)
		})
		Eventually(func() any { return updated(ctx, mq, imageB) }).WithContext(ctx).ShouldNot(BeEmpty())
		loseAllPods(ctx, mq)
		expectSecured(ctx, mq, v1alpha1.ReasonPlainAllowed)
		expectRolled(ctx, mq, imageB)

		By("requiring TLS, with another image")
		change(ctx, mq, func(mq *v1alpha1.MetadataQuorum) {
			setMode(v1alpha1.ModeTLS)(mq)
			setImage(imageA)(mq)
		})
		loseAllPods(ctx, mq)
		expectSecured(ctx, mq, v1alpha1.ReasonSecured)
		expectRolled(ctx, mq, imageA)
	}, SpecTimeout(5*time.Minute))
})

// loseAllPods deletes the members' Pods together, and waits until all have new ones, and a majority
// is ready.
func loseAllPods(ctx context.Context, mq *v1alpha1.MetadataQuorum) {
	GinkgoHelper()
	lost := uidsOf(ctx, mq)
	Expect(c.DeleteAllOf(ctx, &corev1.Pod{}, client.InNamespace(mq.Namespace))).To(Succeed())

	Eventually(func(g Gomega) {
		pods := membersOf(ctx, mq)
		g.Expect(pods).To(HaveLen(3))
		ready := 0
		for name, pod := range pods {
			g.Expect(pod.UID).NotTo(Equal(lost[name]))
			if slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
				return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
			}) {
				ready++
			}
		}
		g.Expect(ready).To(BeNumerically(">=", 2))
	}).WithContext(ctx).WithTimeout(time.Minute).Should(Succeed())
}
