package envtest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("Clients outside the cluster", long, func() {
	It("connect through node ports and load balancers, whose addresses change without a restart", func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		expectCurrent(ctx, mq)
		inside := startAppender(ctx, mq)
		set := func(e *v1alpha1.ExternalSpec) {
			change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.External = e })
		}

		By("enabling node ports, which takes one rolling update")
		set(&v1alpha1.ExternalSpec{Type: v1alpha1.ExternalNodePort, Annotations: map[string]string{"dns": "q-{member}"}})
		appendFromOutside(ctx, expectCurrent(ctx, mq))
		Expect(externalServices(ctx, mq.Namespace)).To(HaveLen(4))
		Expect(externalServices(ctx, mq.Namespace)[1].Annotations).To(HaveKeyWithValue("dns", "q-1"))
		inside.Close()
		Expect(inside.Err()).NotTo(HaveOccurred())
		pods := uidsOf(ctx, mq)

		By("switching to load balancers, whose addresses arrive later and then change")
		set(&v1alpha1.ExternalSpec{Type: v1alpha1.ExternalLoadBalancer, SourceRanges: []string{"10.0.0.0/8"}, Port: new(int32(443))})
		expectNotReady(ctx, mq, "Service q-external-0 has no external address")
		for _, format := range []string{"192.0.2.%d", "2001:db8::%d"} {
			assignLoadBalancers(ctx, mq, format)
			appendFromOutside(ctx, expectCurrent(ctx, mq))
		}
		Expect(externalServices(ctx, mq.Namespace)[1].Annotations).NotTo(HaveKey("dns"))
		Expect(externalServices(ctx, mq.Namespace)[1].Spec.Ports).To(HaveLen(1))
		Expect(uidsOf(ctx, mq)).To(Equal(pods))
		expectSteadyState(ctx, op, mq)

		By("disabling the load balancers' node ports, which sourceRanges does not protect")
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) {
			q.Spec.External.AllocateLoadBalancerNodePorts, q.Spec.External.SourceRanges = new(false), []string{"2001:db8::/32"}
		})
		expectCurrent(ctx, mq)
		for _, s := range externalServices(ctx, mq.Namespace) {
			Expect(s.Spec.Ports[0].NodePort).To(BeZero())
			Expect(s.Spec.LoadBalancerSourceRanges).To(ConsistOf("2001:db8::/32", "0.0.0.0/32"), "the cluster's own family must not stay open")
		}

		By("disabling external access")
		set(nil)
		Expect(expectCurrent(ctx, mq).Status.External).To(BeNil())
		Expect(externalServices(ctx, mq.Namespace)).To(BeEmpty())
	})

	It("get a route for each member, and the status shows the Gateway's rejections", func(ctx SpecContext) {
		install := func(kind, version string) {
			var crd apiextensionsv1.CustomResourceDefinition
			Expect(yaml.Unmarshal(fmt.Appendf(nil, routeCRD, strings.ToLower(kind), kind, version), &crd)).To(Succeed())
			Expect(envtest.InstallCRDs(cfg, envtest.CRDInstallOptions{CRDs: []*apiextensionsv1.CustomResourceDefinition{&crd}, MaxTime: time.Minute})).To(HaveLen(1))
		}
		install("HTTPRoute", "v1") // the operator learns of the API group before it has TCPRoutes
		ns := newNamespace(ctx)
		asked := &countedLists{}
		op := startOperator(ctx, ns, withChange(func(r *controllers.MetadataQuorumReconciler) { asked.Reader, r.APIReader = r.APIReader, asked }))
		b := testQuorum(ns, "q").voters(1).observers(1)
		b.Spec.External = &v1alpha1.ExternalSpec{Type: v1alpha1.ExternalGateway, Host: new("gate.test"), Gateway: &v1alpha1.GatewayReference{Name: "gate"}}
		mq := b.create(ctx)
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonExternalPending)).To(ContainSubstring("does not know the kind TCPRoute"))

		version := "v1alpha2"
		install("TCPRoute", version)
		routes := func() ([]unstructured.Unstructured, error) {
			list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "gateway.networking.k8s.io/" + version, "kind": "TCPRouteList"}}
			err := c.List(ctx, list, client.InNamespace(ns))
			return list.Items, err
		}
		answer := func(accepted string) {
			all, err := routes()
			Expect(err).NotTo(HaveOccurred())
			for i := range all {
				parents, _, _ := unstructured.NestedSlice(all[i].Object, "spec", "parentRefs")
				parent, err := json.Marshal(parents[0])
				Expect(err).NotTo(HaveOccurred())
				patch := fmt.Appendf(nil, `{"status":{"parents":[{"parentRef":%s,"conditions":[{"type":"Accepted","status":%q,"reason":"NoMatchingParent"}]}]}}`,
					parent, accepted)
				Expect(c.Patch(ctx, &all[i], client.RawPatch(types.MergePatchType, patch))).To(Succeed())
			}
		}
		Eventually(routes).WithContext(ctx).Should(HaveLen(3))
		answer("False")
		expectNotReady(ctx, mq, "Gateway gate has not accepted TCPRoute q-external-bootstrap: NoMatchingParent")
		Expect(refreshed(ctx, mq).Status.External.Members).To(BeEmpty(), "clients would be sent where nothing listens")
		answer("True")
		Expect(expectCurrent(ctx, mq).Status.External).To(Equal(&v1alpha1.ExternalStatus{
			Bootstrap: "gate.test:9094", Members: map[string]string{"0": "gate.test:9095", "1000": "gate.test:9194"},
		}))
		expectSteadyState(ctx, op, mq)
		Eventually(func() int64 { return asked.lists.Swap(0) }).WithContext(ctx).WithPolling(time.Second).Should(BeZero(), "quiet passes ask the API server")
		answer("False")
		expectNotReady(ctx, mq, "has not accepted")
		answer("True")

		By("checking that a second quorum on the same listeners publishes no address")
		b = testQuorum(ns, "second").voters(1)
		b.Spec.External = mq.Spec.External
		second := b.create(ctx)
		Expect(expectStalled(ctx, second, v1alpha1.ReasonExternalPending)).To(ContainSubstring("q-external-bootstrap already uses gate.test:9094"))
		Expect(refreshed(ctx, second).Status.External).To(Equal(&v1alpha1.ExternalStatus{}))
		Expect(routes()).To(HaveLen(3))
		expectCurrent(ctx, mq)

		By("upgrading the Gateway API, so that the old version is no longer served")
		version = "v1"
		upgrade := `[{"op":"add","path":"/spec/versions/-","value":{"name":"v1","served":true,"storage":false,` +
			`"schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}},` +
			`{"op":"replace","path":"/spec/versions/0/served","value":false}]`
		crd := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}}
		crd.SetName("tcproutes.gateway.networking.k8s.io")
		Expect(c.Patch(ctx, crd, client.RawPatch(types.JSONPatchType, []byte(upgrade)))).To(Succeed())
		Eventually(routes).WithContext(ctx).Should(HaveLen(3))
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Observers.Replicas = new(int32(0)) })
		Eventually(routes).WithContext(ctx).Should(HaveLen(2))
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) {
			q.Spec.External = &v1alpha1.ExternalSpec{Type: v1alpha1.ExternalNodePort}
		})
		Eventually(routes).WithContext(ctx).Should(And(HaveLen(2), HaveEach(HaveField("Object",
			HaveKeyWithValue("metadata", HaveKeyWithValue("name", HavePrefix("second-")))))), "the listeners are free for the second quorum")
	})

	It("are not routed through a Service with another owner", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		theirs := &corev1.Service{Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}}
		theirs.Namespace, theirs.Name = ns, "q-external-0"
		Expect(c.Create(ctx, theirs)).To(Succeed())
		startOperator(ctx, ns)
		b := testQuorum(ns, "q").voters(1)
		b.Spec.External = &v1alpha1.ExternalSpec{Type: v1alpha1.ExternalNodePort}
		mq := b.create(ctx)
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonNameConflict)).To(ContainSubstring("q-external-0"))
		Eventually(func() *v1alpha1.LeaderStatus { return refreshed(ctx, mq).Status.Leader }).WithContext(ctx).ShouldNot(BeNil())
		Expect(c.Delete(ctx, theirs)).To(Succeed())
		appendFromOutside(ctx, expectCurrent(ctx, mq))
	})
})

type countedLists struct {
	client.Reader
	lists atomic.Int64
}

func (c *countedLists) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	c.lists.Add(1)
	return c.Reader.List(ctx, list, opts...)
}

// routeCRD stands in for a CRD of the Gateway API. Its arguments are the lower-case kind, the kind and the version.
const routeCRD = `
metadata: {name: %[1]ss.gateway.networking.k8s.io, annotations: {api-approved.kubernetes.io: "unapproved, for a test"}}
spec:
  group: gateway.networking.k8s.io
  scope: Namespaced
  names: {kind: %[2]s, plural: %[1]ss}
  versions: [{name: %[3]s, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]`

// externalServices returns the external Services, sorted by name. The bootstrap Service is the last.
func externalServices(ctx context.Context, ns string) []corev1.Service {
	GinkgoHelper()
	var list corev1.ServiceList
	Expect(c.List(ctx, &list, client.InNamespace(ns), client.MatchingLabels{"app.kubernetes.io/component": "external"})).To(Succeed())
	return list.Items
}

// assignLoadBalancers simulates a cloud provider that gives each load balancer an address. It returns once the
// status shows the last one.
func assignLoadBalancers(ctx context.Context, mq *v1alpha1.MetadataQuorum, format string) {
	GinkgoHelper()
	last := ""
	for i, service := range externalServices(ctx, mq.Namespace) {
		last = fmt.Sprintf(format, i+1)
		patch := fmt.Appendf(nil, `{"status":{"loadBalancer":{"ingress":[{"ip":%q}]}}}`, last)
		Eventually(func() error {
			return c.Status().Patch(ctx, &service, client.RawPatch(types.MergePatchType, patch))
		}).WithContext(ctx).Should(Succeed())
	}
	Eventually(func() *v1alpha1.ExternalStatus { return refreshed(ctx, mq).Status.External }).WithContext(ctx).Should(HaveField("Bootstrap", ContainSubstring(last)))
}

func expectNotReady(ctx context.Context, mq *v1alpha1.MetadataQuorum, message string) {
	GinkgoHelper()
	Eventually(func() any {
		return meta.FindStatusCondition(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionReady)
	}).WithContext(ctx).Should(And(HaveField("Status", BeEquivalentTo("False")), HaveField("Message", ContainSubstring(message))))
}

// appendFromOutside appends as a client that can reach only the current node ports and load balancers.
func appendFromOutside(ctx context.Context, mq *v1alpha1.MetadataQuorum) {
	GinkgoHelper()
	ways := map[string]string{}
	for _, s := range externalServices(ctx, mq.Namespace) {
		host, port := podsOf(ctx, mq)[0].Status.HostIP, s.Spec.Ports[0].NodePort
		if in := s.Status.LoadBalancer.Ingress; len(in) > 0 {
			host, port = in[0].IP, s.Spec.Ports[0].Port
		}
		ways[net.JoinHostPort(host, fmt.Sprint(port))] = s.Name + "." + s.Namespace + ".svc:9094"
	}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if ways[address] == "" {
			return nil, &net.OpError{Op: "dial", Err: fmt.Errorf("no way leads to %s", address)}
		}
		return runner.Dial(ctx, network, ways[address])
	}
	Eventually(func() error { // a member reads its files once a second
		cl := kafkaClient(mq, kgo.SeedBrokers(strings.Split(mq.Status.External.Bootstrap, ",")...), kgo.Dialer(dial))
		defer cl.Close()
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		return cl.ProduceSync(ctx, &kgo.Record{Key: []byte("from"), Value: []byte("outside")}).FirstErr()
	}).WithContext(ctx).Should(Succeed())
}
