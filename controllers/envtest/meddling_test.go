package envtest_test

import (
	"context"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// label works like kubectl label --overwrite. labels is JSON, in which null removes a label.
func label(ctx context.Context, obj client.Object, labels string) {
	GinkgoHelper()
	patch := client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"metadata":{"labels":%s}}`, labels))
	Expect(c.Patch(ctx, obj.DeepCopyObject().(client.Object), patch)).To(Succeed())
}

// labelsByUID returns the labels of all objects that have a quorum's label.
func labelsByUID(ctx context.Context, mq *v1alpha1.MetadataQuorum) map[string]map[string]string {
	GinkgoHelper()
	all := map[string]map[string]string{}
	for _, obj := range append(objectsOf(ctx, mq), claimObjects(ctx, mq)...) {
		all[fmt.Sprintf("%T %s %s", obj, obj.GetName(), obj.GetUID())] = obj.GetLabels()
	}
	return all
}

func claimObjects(ctx context.Context, mq *v1alpha1.MetadataQuorum) []client.Object {
	var all []client.Object
	for _, pvc := range claimsOf(ctx, mq) {
		all = append(all, &pvc)
	}
	return all
}

// expectClaimsRelabelled clears the expected violations. The oracle recognizes a PVC only by its
// label, so it must have reported the patches of these unlabelled PVCs, and nothing else.
func expectClaimsRelabelled(rules *oracle, claims ...client.Object) {
	GinkgoHelper()
	var patches []string
	for _, pvc := range claims {
		patches = append(patches, "ownership rule: patch of PVC "+pvc.GetName()+", which has no quorum's label")
	}
	rules.mu.Lock()
	defer rules.mu.Unlock()
	Expect(rules.violations).To(HaveEach(BeElementOf(patches)))
	rules.violations = nil
}

var _ = Describe("A manual change", long, func() {
	const off = `{"kraft-operator.io/quorum":null}`

	It("of labels is reverted, and nothing is replaced", func(ctx SpecContext) {
		b := newQuorum().voters(1).observers(1)
		b.Spec.External = &v1alpha1.ExternalSpec{Type: v1alpha1.ExternalNodePort}
		op, mq := b.start(ctx)
		expectCurrent(ctx, mq)
		before, claims := labelsByUID(ctx, mq), claimObjects(ctx, mq)
		for _, labels := range []string{
			off,
			`{"kraft-operator.io/quorum":"other"}`,
			`{"app.kubernetes.io/managed-by":null,"app.kubernetes.io/name":"other"}`,
		} {
			By(labels)
			for _, obj := range append(objectsOf(ctx, mq), claims...) {
				label(ctx, obj, labels)
			}
			Eventually(func() any { return labelsByUID(ctx, mq) }).WithContext(ctx).Should(Equal(before))
		}
		for _, labels := range []string{
			`{"kraft-operator.io/node-id":null,"kraft-operator.io/pool":null}`,
			`{"kraft-operator.io/node-id":"7","kraft-operator.io/pool":"other"}`,
		} {
			By(labels)
			for _, pod := range podsOf(ctx, mq) {
				label(ctx, &pod, labels)
				label(ctx, &pod, `{"app.kubernetes.io/component":null,"kraft-operator.io/format":"true"}`)
			}
			for _, pvc := range claims {
				label(ctx, pvc, labels)
			}
			Eventually(func() any { return labelsByUID(ctx, mq) }).WithContext(ctx).Should(Equal(before))
		}
		expectSteadyState(ctx, op, mq)
		expectClaimsRelabelled(op.oracle, claims...)
	}, SpecTimeout(3*time.Minute))

	It("of a PVC's label does not make it a lost disk, even while its voter is down", func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		away := expectCurrent(ctx, mq).Status.Members[(refreshed(ctx, mq).Status.Leader.NodeID+1)%3]
		claims := claimObjects(ctx, mq)
		op.stop()
		pvc, pod := claimsOf(ctx, mq)[away.Claim], membersOf(ctx, mq)[memberPod(mq, int(away.NodeID)).Name]
		label(ctx, &pvc, off)
		Expect(c.Delete(ctx, &pod)).To(Succeed())
		Eventually(func() any { return membersOf(ctx, mq) }).WithContext(ctx).Should(HaveLen(2))

		op = startOperator(ctx, mq.Namespace)
		Eventually(func() any { return membersOf(ctx, mq) }).WithContext(ctx).Should(HaveLen(3))
		expectCurrent(ctx, mq)
		Expect(claimsOf(ctx, mq)).To(And(HaveLen(len(claims)), HaveKey(away.Claim)))
		expectClaimsRelabelled(op.oracle, &pvc)
	}, SpecTimeout(2*time.Minute))

	It("of the newest revision's label does not bring an older image back", func(ctx SpecContext) {
		_, mq := newQuorum().voters(1).start(ctx)
		expectCurrent(ctx, mq)
		change(ctx, mq, setImage(imageB))
		expectRolled(ctx, mq, imageB)
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Image = nil })
		newest, before := expectCurrent(ctx, mq).Status.Revision, labelsByUID(ctx, mq)
		label(ctx, &appsv1.ControllerRevision{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: newest}}, off)
		Eventually(func(g Gomega) {
			g.Expect(refreshed(ctx, mq).Status.Image).To(Equal(imageB))
			g.Expect(labelsByUID(ctx, mq)).To(Equal(before))
		}).WithContext(ctx).Should(Succeed())
	}, SpecTimeout(2*time.Minute))

	It("of a Service or a PDB is reverted, even if a plain apply would be rejected", func(ctx SpecContext) {
		b := newQuorum().voters(1)
		b.Spec.External = &v1alpha1.ExternalSpec{Type: v1alpha1.ExternalNodePort}
		op, mq := b.start(ctx)
		expectCurrent(ctx, mq)
		undone := func(obj client.Object, name, patch string, spec func() any) {
			GinkgoHelper()
			By(name + " " + patch)
			read := func() any {
				Expect(c.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: name}, obj)).To(Succeed())
				return spec()
			}
			before := read()
			Expect(c.Patch(ctx, obj, client.RawPatch(types.JSONPatchType, []byte("["+patch+"]")))).To(Succeed())
			Eventually(read).WithContext(ctx).Should(Equal(before))
		}
		set := func(path, value string) string {
			return fmt.Sprintf(`{"op":"add","path":"/spec/%s","value":%s}`, path, value)
		}
		service, budget := &corev1.Service{}, &policyv1.PodDisruptionBudget{}
		ports := func() any {
			byName := map[string]corev1.ServicePort{}
			for _, p := range service.Spec.Ports {
				byName[p.Name] = p
			}
			return []any{byName, service.Spec.Type}
		}
		Expect(c.Patch(ctx, &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: "q-bootstrap"}},
			client.RawPatch(types.JSONPatchType, []byte("["+set("ports/-", `{"name":"theirs","port":80}`)+"]")))).To(Succeed())
		for _, name := range []string{"q-bootstrap", "q-peers", "q-external-0"} {
			for _, patch := range []string{
				set("ports/0/port", "19092"), set("ports/0/protocol", `"UDP"`), set("ports/0/name", `"other"`), set("ports/0/targetPort", "1"),
			} {
				undone(service, name, patch, ports)
			}
		}
		undone(service, "q-bootstrap", set("ports/0/port", "9093")+","+set("ports/1/port", "9092"), ports)
		undone(service, "q-peers", set("type", `"ExternalName"`)+","+set("externalName", `"other.test"`), ports)
		undone(budget, "q-voters", set("minAvailable", "null")+","+set("maxUnavailable", "1"), func() any { return *budget.Spec.DeepCopy() })
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(3*time.Minute))
})
