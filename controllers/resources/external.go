package resources

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// ExternalPort is the port of the EXTERNAL listener, which members have if spec.external is set.
const ExternalPort = 9094

// The API group and route kinds of the Gateway API.
const (
	GatewayGroup = "gateway.networking.k8s.io"
	TLSRoute     = "TLSRoute"
	TCPRoute     = "TCPRoute"
)

const (
	externalName      = "external" // name of the port, and value of the component label
	externalVolume    = "kraft-operator-external"
	externalDir       = "/run/kraft-operator/external"
	externalFile      = "addresses"
	memberPlaceholder = "{member}"
)

// AnyMember is the pseudo node ID of the ExternalEndpoint that clients bootstrap from, which selects
// all members.
const AnyMember int32 = -1

// ExternalEndpoint builds the Service and the route that expose one member outside the Kubernetes
// cluster.
type ExternalEndpoint struct {
	Quorum *v1alpha1.MetadataQuorum
	NodeID int32
}

// IsExternal reports whether an object belongs to an ExternalEndpoint.
func IsExternal(o metav1.Object) bool { return o.GetLabels()[componentLabel] == externalName }

// RouteKind returns the kind of route that a spec needs, or "" for none.
func RouteKind(spec *v1alpha1.ExternalSpec) string {
	switch {
	case spec == nil || spec.Type != v1alpha1.ExternalGateway:
		return ""
	case hostByMember(spec):
		return TLSRoute
	default:
		return TCPRoute
	}
}

func hostByMember(spec *v1alpha1.ExternalSpec) bool {
	return spec.Host == nil || strings.Contains(*spec.Host, memberPlaceholder)
}

// Name returns the name of the endpoint's Service and route.
func (e ExternalEndpoint) Name() string {
	return e.fill(e.Quorum.Name + "-external-" + memberPlaceholder)
}

// Service builds the endpoint's Service.
func (e ExternalEndpoint) Service() *corev1.Service {
	spec := e.Quorum.Spec.External
	s := serviceOfMember(e.Quorum, e.meta(), e.NodeID, port(externalName, ExternalPort))
	s.Spec.LoadBalancerClass = spec.LoadBalancerClass
	s.Spec.LoadBalancerSourceRanges = spec.SourceRanges
	s.Spec.AllocateLoadBalancerNodePorts = spec.AllocateLoadBalancerNodePorts
	if e.NodeID == AnyMember {
		// Some admission policies forbid two Services with the same selector. The members of every release have this label.
		s.Spec.Selector[partOfLabel] = partOf
	}
	switch spec.Type {
	case v1alpha1.ExternalLoadBalancer:
		s.Spec.Type, s.Spec.Ports[0].Port = corev1.ServiceTypeLoadBalancer, e.port()
	case v1alpha1.ExternalNodePort:
		s.Spec.Type = corev1.ServiceTypeNodePort
		if spec.Port != nil {
			s.Spec.Ports[0].NodePort = e.port()
		}
	case v1alpha1.ExternalGateway, v1alpha1.ExternalClusterIP:
	}
	s.Spec.IPFamilyPolicy = new(corev1.IPFamilyPolicySingleStack)
	for _, family := range spec.IPFamilies {
		s.Spec.IPFamilies = append(s.Spec.IPFamilies, corev1.IPFamily(family))
	}
	if len(spec.IPFamilies) > 1 {
		s.Spec.IPFamilyPolicy = new(corev1.IPFamilyPolicyRequireDualStack)
	}
	BlockUnlistedFamilies(s, s.Spec.IPFamilies)
	addServiceMetadata(e.Quorum, s)
	return s
}

// BlockUnlistedFamilies adds a source range that matches no client for each of the given IP families
// that has no range yet. kube-proxy filters each family separately, and admits all clients of a family
// without a range. A Service without any ranges is left open.
func BlockUnlistedFamilies(s *corev1.Service, families []corev1.IPFamily) {
	unspecified := map[corev1.IPFamily]string{corev1.IPv4Protocol: "0.0.0.0/32", corev1.IPv6Protocol: "::/128"}
	for _, family := range families {
		ranges := s.Spec.LoadBalancerSourceRanges
		listed := slices.ContainsFunc(ranges, func(r string) bool { return strings.Contains(r, ":") == (family == corev1.IPv6Protocol) })
		if len(ranges) > 0 && !listed {
			s.Spec.LoadBalancerSourceRanges = append(slices.Clip(ranges), unspecified[family])
		}
	}
}

// Route builds the route that attaches the Service to the Gateway. Its fields are the same in all
// versions of the Gateway API.
func (e ExternalEndpoint) Route(version string) *unstructured.Unstructured {
	spec := e.Quorum.Spec.External
	parent := map[string]any{"name": spec.Gateway.Name, "port": int64(e.port())}
	if spec.Gateway.Namespace != nil {
		parent["namespace"] = *spec.Gateway.Namespace
	}
	backend := map[string]any{"name": e.Name(), "port": int64(ExternalPort)}
	body := map[string]any{"parentRefs": []any{parent}, "rules": []any{map[string]any{"backendRefs": []any{backend}}}}
	if RouteKind(spec) == TLSRoute {
		body["hostnames"] = []any{e.host()}
	}
	route := &unstructured.Unstructured{Object: map[string]any{"apiVersion": GatewayGroup + "/" + version, "kind": RouteKind(spec), "spec": body}}
	m := e.meta()
	route.SetNamespace(m.Namespace)
	route.SetName(m.Name)
	route.SetLabels(m.Labels)
	route.SetAnnotations(m.Annotations)
	route.SetOwnerReferences(m.OwnerReferences)
	return route
}

// Address returns the address that clients connect to, or "" if it is not known yet. live is the
// endpoint's Service, and node lists the addresses of a Kubernetes node.
func (e ExternalEndpoint) Address(live *corev1.Service, node []string) string {
	spec := e.Quorum.Spec.External
	hosts, port := node, e.port()
	switch spec.Type {
	case v1alpha1.ExternalNodePort:
		i := slices.IndexFunc(live.Spec.Ports, func(p corev1.ServicePort) bool { return p.Name == externalName && p.NodePort != 0 })
		if i < 0 {
			return ""
		}
		port = live.Spec.Ports[i].NodePort
	case v1alpha1.ExternalLoadBalancer:
		hosts = nil
		for _, in := range live.Status.LoadBalancer.Ingress {
			hosts = append(hosts, in.Hostname, in.IP) // prefer the host name: it is more stable than the IP address
		}
		if len(hosts) == 0 {
			return ""
		}
	case v1alpha1.ExternalGateway, v1alpha1.ExternalClusterIP:
	}
	if spec.Host != nil {
		return hostPort(e.host(), port)
	}
	for _, host := range hosts {
		if host != "" && (len(spec.IPFamilies) == 0 || serves(host, corev1.IPFamily(spec.IPFamilies[0]))) {
			return hostPort(host, port)
		}
	}
	return ""
}

// serves reports whether host is a host name, or an IP address of the given family.
func serves(host string, family corev1.IPFamily) bool {
	if family == corev1.IPv4Protocol {
		return !strings.Contains(host, ":")
	}
	return strings.Trim(host, "0123456789.") != ""
}

func hostPort(host string, port int32) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return host + ":" + strconv.Itoa(int(port))
}

// meta returns the metadata of the endpoint's objects. It includes a hash of spec.external. Otherwise
// a live object would still count as current after a field was removed from the spec.
func (e ExternalEndpoint) meta() metav1.ObjectMeta {
	m := meta(e.Quorum, e.Name(), with(Labels(e.Quorum), map[string]string{componentLabel: externalName}))
	m.Annotations = map[string]string{}
	for key, value := range e.Quorum.Spec.External.Annotations {
		m.Annotations[key] = e.fill(value)
	}
	sum := sha256.Sum256([]byte(encode(e.Quorum.Spec.External)))
	m.Annotations[v1alpha1.AnnotationExternalSpec] = hex.EncodeToString(sum[:5])
	return m
}

func (e ExternalEndpoint) host() string { return strings.ToLower(e.fill(*e.Quorum.Spec.External.Host)) }

func (e ExternalEndpoint) fill(text string) string {
	if e.NodeID == AnyMember {
		return strings.ReplaceAll(text, memberPlaceholder, "bootstrap")
	}
	return strings.ReplaceAll(text, memberPlaceholder, strconv.Itoa(int(e.NodeID)))
}

// port returns the endpoint's external port. Members that share a host get different ports.
func (e ExternalEndpoint) port() int32 {
	const firstObserver = 100
	spec := e.Quorum.Spec.External
	first := int32(ExternalPort)
	if spec.Port != nil {
		first = *spec.Port
	}
	switch {
	case e.NodeID == AnyMember, spec.Type != v1alpha1.ExternalNodePort && hostByMember(spec):
		return first
	case e.NodeID >= v1alpha1.FirstObserverID:
		return first + firstObserver + e.NodeID - v1alpha1.FirstObserverID
	default:
		return first + 1 + e.NodeID
	}
}

// addExternalListener adds the EXTERNAL port and the file of external addresses to a member's Pod. The
// file comes from a Pod annotation, because the kubelet propagates annotations immediately, but
// ConfigMaps only after a minute.
func addExternalListener(s *corev1.PodSpec) {
	mountField(s, externalVolume, externalDir, externalFile, "metadata.annotations['"+v1alpha1.AnnotationExternalAddresses+"']")
	c := &s.Containers[0]
	c.Ports = append(c.Ports, corev1.ContainerPort{Name: externalName, ContainerPort: ExternalPort, Protocol: corev1.ProtocolTCP})
}
