package envtest_test

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/podrunner"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("An update with local disks and a required anti-affinity", long, func() {
	// All specs share the simulated node, and the others expect no Node object for it.
	It("restarts no voter while a new observer could take its node", Serial, func(ctx SpecContext) {
		ns := newNamespace(ctx)
		operatorTime := &clock{}
		startOperator(ctx, ns, withClock(operatorTime))
		b := testQuorum(ns, "q")
		b.Spec.PodTemplate = &runtime.RawExtension{Raw: []byte(`{"spec": {"affinity": {"podAntiAffinity": {
			"requiredDuringSchedulingIgnoredDuringExecution": [{
				"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"kraft-operator.io/quorum": "q"}}}]}}}}`)}
		mq := b.create(ctx)
		expectCurrent(ctx, mq)
		for _, claim := range claimsOf(ctx, mq) {
			pinToNode(ctx, claim, corev1.NodeSpec{})
		}
		voters := uidsOf(ctx, mq)

		By("registering the node on which the voters run")
		var voter corev1.Pod
		Expect(c.Get(ctx, client.ObjectKey{Namespace: ns, Name: "q-0"}, &voter)).To(Succeed())
		host := voter.Spec.NodeName
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: host, Labels: map[string]string{corev1.LabelHostname: host}}}
		Expect(c.Create(ctx, node)).To(Succeed())
		DeferCleanup(func(ctx SpecContext) { Expect(c.Delete(ctx, node)).To(Succeed()) })

		By("adding an observer that gets no node, and changing a setting")
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) {
			q.Spec.Storage = &v1alpha1.StorageSpec{StorageClassName: new(podrunner.MissingClass)}
		})
		Expect(patchSpec(ctx, mq, `{observers: {replicas: 1}, config: {log.format: json}}`)).To(Succeed())
		const advice = "Add a node for Pod q-1000, or lower observers.replicas"
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(live.Status.Conditions).To(ContainElement(HaveField("Message", ContainSubstring(advice))))
		})
		operatorTime.forward(v1alpha1.DefaultMemberTimeout + time.Minute)
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonMemberNotReady)).To(ContainSubstring(advice))
		for name, uid := range voters {
			Expect(uidsOf(ctx, mq)).To(HaveKeyWithValue(name, uid))
		}

		By("following the advice")
		Expect(patchSpec(ctx, mq, `observers: {replicas: 0}`)).To(Succeed())
		Expect(expectCurrent(ctx, mq).Status.Summary.Updated).To(Equal("3/3"))
	}, SpecTimeout(4*time.Minute))
})
