package envtest_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"
	"github.com/kraft-operator/kraft-operator/controllers/resources"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// This file simulates what GitOps and backup tools do to a quorum.

// objectsOf returns all objects that the operator created for a quorum, except PVCs.
func objectsOf(ctx context.Context, mq *v1alpha1.MetadataQuorum) []client.Object {
	GinkgoHelper()
	var all []client.Object
	for _, list := range []client.ObjectList{
		&corev1.PodList{}, &corev1.ConfigMapList{}, &corev1.ServiceList{}, &corev1.ServiceAccountList{},
		&appsv1.ControllerRevisionList{}, &policyv1.PodDisruptionBudgetList{},
	} {
		Expect(c.List(ctx, list, client.InNamespace(mq.Namespace), client.MatchingLabels{v1alpha1.LabelQuorum: mq.Name})).To(Succeed())
		Expect(meta.EachListItem(list, func(o runtime.Object) error {
			all = append(all, o.(client.Object))
			return nil
		})).To(Succeed())
	}
	return all
}

// storeAsEarlierRelease stores another revision whose keys are not sorted, as those of a stored revision may be.
func storeAsEarlierRelease(ctx context.Context, mq *v1alpha1.MetadataQuorum) *appsv1.ControllerRevision {
	GinkgoHelper()
	current := &appsv1.ControllerRevision{}
	Expect(c.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: refreshed(ctx, mq).Status.Revision}, current)).To(Succeed())
	stored, err := resources.ReadRevision(current)
	Expect(err).NotTo(HaveOccurred())

	earlier := &appsv1.ControllerRevision{ObjectMeta: metav1.ObjectMeta{
		Namespace: mq.Namespace, Name: mq.Name + "-0123456789", Labels: current.Labels, OwnerReferences: current.OwnerReferences,
	}}
	earlier.Data.Raw, err = json.Marshal(stored)
	Expect(err).NotTo(HaveOccurred())
	Expect(c.Create(ctx, earlier)).To(Succeed())
	return earlier
}

// exposedToArgoCD returns the PVCs that Argo CD could delete, by automated pruning or with an
// Application. Argo CD treats an object without an owner as managed if the instance label, or another
// configured label, names the Application. It spares objects that have both sync options, ignoring
// spaces around them.
func exposedToArgoCD(application string, claims map[string]corev1.PersistentVolumeClaim) []string {
	var exposed []string
	for _, pvc := range claims {
		options := strings.Split(strings.ReplaceAll(pvc.Annotations["argocd.argoproj.io/sync-options"], " ", ""), ",")
		spared := slices.Contains(options, "Prune=false") && slices.Contains(options, "Delete=false")
		if pvc.Labels["app.kubernetes.io/instance"] == application || !spared {
			exposed = append(exposed, pvc.Name)
		}
	}
	return exposed
}

var _ = Describe("Tools that delete and restore", long, func() {
	It("find no PVC to prune, and PVCs of earlier operators get the same protection", func(ctx SpecContext) {
		op, mq := newQuorum().voters(1).observers(1).start(ctx)
		expectCurrent(ctx, mq)
		Expect(exposedToArgoCD("q", claimsOf(ctx, mq))).To(BeEmpty())

		By("resetting the PVCs to how earlier operators created them, one with a user's sync option")
		for _, pvc := range claimsOf(ctx, mq) {
			before := pvc.DeepCopy()
			pvc.Labels["app.kubernetes.io/instance"] = "q"
			delete(pvc.Annotations, "argocd.argoproj.io/sync-options")
			if pvc.Labels[v1alpha1.LabelNodeID] == "0" {
				pvc.Annotations["argocd.argoproj.io/sync-options"] = "Replace=false, Prune=false"
			}
			Expect(c.Patch(ctx, &pvc, client.MergeFrom(before))).To(Succeed())
		}
		Eventually(func() any { return exposedToArgoCD("q", claimsOf(ctx, mq)) }).WithContext(ctx).Should(BeEmpty())
		for _, pvc := range claimsOf(ctx, mq) {
			if pvc.Labels[v1alpha1.LabelNodeID] == "0" {
				Expect(pvc.Annotations["argocd.argoproj.io/sync-options"]).To(ContainSubstring("Replace=false"))
			}
		}
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(time.Minute))

	It("may orphan a quorum's objects, which it adopts again without a restart (kubectl delete --cascade=orphan)", func(ctx SpecContext) {
		b := newQuorum().observers(1)
		b.Spec.PodTemplate = &runtime.RawExtension{Raw: []byte(`{"metadata":{"annotations":{"escaped":"<a> & ü"}}}`)}
		op, mq := b.start(ctx)
		before := expectCurrent(ctx, mq)
		writes := startAppender(ctx, mq)
		uids := uidsOf(ctx, mq)
		earlier := storeAsEarlierRelease(ctx, mq)

		By("reporting a deletion that the revision of an earlier release blocks")
		Expect(c.Delete(ctx, mq.DeepCopy(), client.PropagationPolicy(metav1.DeletePropagationOrphan))).To(Succeed())
		Expect(runner.CollectGarbage(ctx, mq.Namespace)).To(MatchError(ContainSubstring("field is immutable")))
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionReady)).To(
				And(HaveField("Status", metav1.ConditionFalse), HaveField("Reason", v1alpha1.ReasonDeleting)))
		})

		By("finishing it with the manual's patch, which the current revision does not need")
		Expect(c.Patch(ctx, earlier, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"ownerReferences":null}}`)))).To(Succeed())
		Eventually(func() error { return runner.CollectGarbage(ctx, mq.Namespace) }).WithContext(ctx).Should(Succeed())

		again := b.create(ctx)
		after := expectCurrent(ctx, again)
		Expect(after.Status.ClusterID).To(Equal(before.Status.ClusterID))
		Expect(after.Status.Leader.Epoch).To(Equal(before.Status.Leader.Epoch), "there was no election")
		Expect(uidsOf(ctx, again)).To(Equal(uids))
		expectSteadyState(ctx, op, again)
		for _, obj := range objectsOf(ctx, again) {
			Expect(metav1.IsControlledBy(obj, again)).To(BeTrue(), "%T %s", obj, obj.GetName())
		}
		writes.expectAllKept(ctx, again)
	}, SpecTimeout(2*time.Minute))

	It("may orphan the objects during a reconcile, and the operator does not take them back", func(ctx SpecContext) {
		ns, reader := newNamespace(ctx), &beforePodList{}
		op := startOperator(ctx, ns, withChange(func(r *controllers.MetadataQuorumReconciler) { reader.Reader, r.APIReader = r.APIReader, reader }))
		mq := testQuorum(ns, "q").voters(1).create(ctx)
		expectCurrent(ctx, mq)
		expectSteadyState(ctx, op, mq)

		pod, orphaned := membersOf(ctx, mq)["q-0"], make(chan error, 1)
		reader.once.Store(new(func() {
			orphaned <- errors.Join(c.Delete(ctx, mq.DeepCopy(), client.PropagationPolicy(metav1.DeletePropagationOrphan)),
				c.Patch(ctx, &pod, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"ownerReferences":null}}`))))
		}))
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Rollout.MinReadySeconds = new(int32(1)) })
		Eventually(orphaned).WithContext(ctx).Should(Receive(Succeed()))

		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionReady)).To(HaveField("Reason", v1alpha1.ReasonDeleting))
		})
		Expect(membersOf(ctx, mq)["q-0"].OwnerReferences).To(BeEmpty())
	}, SpecTimeout(2*time.Minute))

	It("may restore a quorum's PVCs from a backup, and it has its data back once a user accepts them", func(ctx SpecContext) {
		b := newQuorum().observers(1)
		op, mq := b.start(ctx)
		before := expectCurrent(ctx, mq)
		appendOne(ctx, mq, "kept")
		Expect(c.Delete(ctx, mq)).To(Succeed())
		Expect(runner.CollectGarbage(ctx, mq.Namespace)).To(Succeed())
		Eventually(func() any { return podsOf(ctx, mq) }).WithContext(ctx).Should(BeEmpty())

		By("deleting the PVCs, and restoring them with their volumes under new UIDs")
		restore(ctx, mq)
		again := b.create(ctx)
		message := expectStalled(ctx, again, v1alpha1.ReasonIdentityConflict)
		Expect(podsOf(ctx, again)).To(BeEmpty())

		By("following the condition's instructions")
		Expect(message).To(ContainSubstring("kubectl annotate pvc -n " + mq.Namespace + " -l kraft-operator.io/quorum=q kraft-operator.io/accept-restored=true"))
		for _, pvc := range claimsOf(ctx, again) {
			patch := client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"annotations":{"kraft-operator.io/accept-restored":"true"}}}`))
			Expect(c.Patch(ctx, &pvc, patch)).To(Succeed())
		}
		after := expectCurrent(ctx, again)
		Expect(after.Status.ClusterID).To(Equal(before.Status.ClusterID))
		Expect(readAll(ctx, again, "kept")).To(Equal([]string{"kept"}))
		for _, pvc := range claimsOf(ctx, again) {
			Expect(pvc.Annotations).NotTo(HaveKey(v1alpha1.AnnotationAcceptRestored), "the next backup must not carry it")
		}
		expectSteadyState(ctx, op, again)
	}, SpecTimeout(2*time.Minute))
})

// restore replaces all PVCs by copies with the same names, labels, annotations and data, as restoring
// a backup does. The copies have new UIDs and no owners.
func restore(ctx context.Context, mq *v1alpha1.MetadataQuorum) {
	GinkgoHelper()
	for _, pvc := range claimsOf(ctx, mq) {
		clone := &corev1.PersistentVolumeClaim{
			ObjectMeta: metav1.ObjectMeta{Namespace: pvc.Namespace, Name: pvc.Name, Labels: pvc.Labels, Annotations: pvc.Annotations},
			Spec:       pvc.Spec,
		}
		clone.Spec.VolumeName = ""
		Expect(c.Delete(ctx, &pvc)).To(Succeed())
		Eventually(func() error { return c.Create(ctx, clone) }).WithContext(ctx).Should(Succeed())
		Expect(runner.CopyVolume(&pvc, clone)).To(Succeed())
	}
}

// beforePodList runs a function once, between the operator's read of a resource and that of its Pods.
type beforePodList struct {
	client.Reader
	once atomic.Pointer[func()]
}

func (b *beforePodList) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	if _, ofPods := list.(*corev1.PodList); ofPods {
		if f := b.once.Swap(nil); f != nil {
			(*f)()
		}
	}
	return b.Reader.List(ctx, list, opts...)
}
