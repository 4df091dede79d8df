package resources

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestAddressesForClientsOutside(t *testing.T) {
	const nodePort = "spec: {ports: [{name: other, nodePort: 1}, {name: external, nodePort: 31000}]}"
	const both = "status: {loadBalancer: {ingress: [{ip: 192.0.2.1}, {ip: '2001:db8::1'}]}}"
	for _, c := range []struct {
		spec, service string
		member        int32
		want          string
	}{
		{"{type: NodePort}", "", 0, ""},
		{"{type: NodePort}", nodePort, 0, "10.0.0.1:31000"},
		{"{type: NodePort, ipFamilies: [IPv6, IPv4]}", nodePort, 0, "[fd00::1]:31000"},
		{"{type: NodePort, host: Nodes.test}", nodePort, 0, "nodes.test:31000"},
		{"{type: LoadBalancer}", both, 2, "192.0.2.1:9094"},
		{"{type: LoadBalancer, ipFamilies: [IPv6]}", both, 2, "[2001:db8::1]:9094"},
		{"{type: LoadBalancer, ipFamilies: [IPv6]}", "status: {loadBalancer: {ingress: [{ip: 192.0.2.1, hostname: lb.test}]}}", 2, "lb.test:9094"},
		{"{type: LoadBalancer, host: 'q-{member}.test'}", "", 2, ""},
		{"{type: LoadBalancer, host: 'q-{member}.test'}", both, 2, "q-2.test:9094"},
		{"{type: Gateway, host: 'q-{member}.test', port: 443}", "", AnyMember, "q-bootstrap.test:443"},
		{"{type: ClusterIP, host: '2001:db8::7', port: 5000}", "", 2, "[2001:db8::7]:5003"},
		{"{type: ClusterIP, host: q.test, port: 5000}", "", 1002, "q.test:5102"},
	} {
		mq, service := &v1alpha1.MetadataQuorum{}, &corev1.Service{}
		for text, into := range map[string]any{c.spec: &mq.Spec.External, c.service: service} {
			if err := yaml.UnmarshalStrict([]byte(text), into); err != nil {
				t.Fatal(err)
			}
		}
		if got := (ExternalEndpoint{mq, c.member}).Address(service, []string{"10.0.0.1", "fd00::1"}); got != c.want {
			t.Errorf("member %d of %s with Service %q: got %q, want %q", c.member, c.spec, c.service, got, c.want)
		}
	}
}

func TestAHostForEachMemberGivesATLSRoute(t *testing.T) {
	mq := orders(`{external: {type: Gateway, host: 'Q-{member}.test', port: 443, gateway: {name: gate, namespace: edge}}}`)
	for member, name := range map[int32]string{2: "2", AnyMember: "bootstrap"} {
		route := ExternalEndpoint{mq, member}.Route("v1alpha2")
		got, err := yaml.Marshal([]any{route.GetAPIVersion(), route.GetKind(), route.Object["spec"]})
		if err != nil {
			t.Fatal(err)
		}
		want := `- gateway.networking.k8s.io/v1alpha2
- TLSRoute
- hostnames:
  - q-` + name + `.test
  parentRefs:
  - name: gate
    namespace: edge
    port: 443
  rules:
  - backendRefs:
    - name: orders-external-` + name + `
      port: 9094
`
		if diff := cmp.Diff(want, string(got)); diff != "" {
			t.Errorf("route of member %d (-want +got):\n%s", member, diff)
		}
	}
}

func TestTwoFamiliesRequireDualStack(t *testing.T) {
	for families, want := range map[string]string{
		"[]":           "SingleStack []",
		"[IPv6]":       "SingleStack [IPv6]",
		"[IPv6, IPv4]": "RequireDualStack [IPv6 IPv4]",
	} {
		spec := ExternalEndpoint{orders("{external: {type: NodePort, ipFamilies: " + families + "}}"), 0}.Service().Spec
		if got := fmt.Sprintf("%s %s", *spec.IPFamilyPolicy, spec.IPFamilies); got != want {
			t.Errorf("ipFamilies %s: got %s, want %s", families, got, want)
		}
	}
}

func TestSourceRangesCloseEveryFamily(t *testing.T) {
	for spec, want := range map[string]string{
		"ipFamilies: [IPv4, IPv6]":                                         "[]",
		"sourceRanges: [10.0.0.0/8], ipFamilies: [IPv4]":                   "[10.0.0.0/8]",
		"sourceRanges: [10.0.0.0/8], ipFamilies: [IPv4, IPv6]":             "[10.0.0.0/8 ::/128]",
		"sourceRanges: ['fd00::/8'], ipFamilies: [IPv6, IPv4]":             "[fd00::/8 0.0.0.0/32]",
		"sourceRanges: [10.0.0.0/8, 'fd00::/8'], ipFamilies: [IPv4, IPv6]": "[10.0.0.0/8 fd00::/8]",
	} {
		service := ExternalEndpoint{orders("{external: {type: LoadBalancer, " + spec + "}}"), 0}.Service()
		if got := fmt.Sprint(service.Spec.LoadBalancerSourceRanges); got != want {
			t.Errorf("%s: got %s, want %s", spec, got, want)
		}
	}
}

func TestConflictingRoute(t *testing.T) {
	route := func(name string, second int64, text string) *Route {
		r := &Route{}
		if err := yaml.Unmarshal([]byte(text), r); err != nil {
			t.Fatal(err)
		}
		r.Namespace, r.Name, _ = strings.Cut(name, "/")
		r.CreationTimestamp = metav1.Unix(second, 0)
		return r
	}
	on := func(parent string) string { return "spec: {parentRefs: [{name: edge, " + parent + "}]}" }
	same, host := on("namespace: shop, port: 9094"), "spec: {parentRefs: [{name: edge, port: 9094}], hostnames: [%s]}"
	for name, c := range map[string]struct {
		want     string
		all      []*Route
		conflict bool
	}{
		"an older route":               {same, []*Route{route("blog/r", 1, same), route("shop/q", 2, same)}, true},
		"a younger route":              {same, []*Route{route("blog/r", 3, same), route("shop/q", 2, same)}, false},
		"a tie is broken by name":      {same, []*Route{route("blog/r", 2, same), route("shop/q", 2, same)}, true},
		"ours does not exist yet":      {same, []*Route{route("blog/r", 3, same)}, true},
		"ours would move to that port": {same, []*Route{route("blog/r", 3, same), route("shop/q", 2, on("port: 1"))}, true},
		"another port":                 {same, []*Route{route("shop/r", 1, on("port: 9095"))}, false},
		"all listeners":                {same, []*Route{route("shop/r", 1, on("kind: Gateway"))}, true},
		"a Gateway of its own":         {same, []*Route{route("blog/r", 1, on("port: 9094"))}, false},
		"a rejected route": {same, []*Route{
			route("blog/r", 1, same+"\nstatus: {parents: ["+
				"{parentRef: {name: own}, conditions: [{type: Accepted, status: 'True'}]},"+
				"{parentRef: {name: edge, namespace: shop, port: 9094}, conditions: [{type: Accepted, status: 'False'}]}]}"),
		}, false},
		"the same host": {fmt.Sprintf(host, "a.test"), []*Route{route("shop/r", 1, fmt.Sprintf(host, "b.test, a.test"))}, true},
		"another host":  {fmt.Sprintf(host, "a.test"), []*Route{route("shop/r", 1, fmt.Sprintf(host, "b.test"))}, false},
	} {
		if got := ConflictingRoute(route("shop/q", 0, c.want), c.all); (got != nil) != c.conflict {
			t.Errorf("%s: got %+v, want a conflict: %t", name, got, c.conflict)
		}
	}
}
