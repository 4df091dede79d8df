package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// ExternalSpec exposes the quorum to clients outside the Kubernetes cluster. Kafka clients connect to
// each member directly, so each member gets its own Service. One more Service is the bootstrap
// address.
// +kubebuilder:validation:XValidation:rule="!(self.type in ['Gateway', 'ClusterIP']) || has(self.host)",message="external.host is required for this type: set it to the host name of your Gateway or proxy"
// +kubebuilder:validation:XValidation:rule="(self.type == 'Gateway') == has(self.gateway)",message="external.gateway is required for type Gateway, and not allowed for other types"
// +kubebuilder:validation:XValidation:rule="self.type == 'LoadBalancer' || !(has(self.loadBalancerClass) || has(self.sourceRanges) || has(self.allocateLoadBalancerNodePorts))",message="external.loadBalancerClass, sourceRanges and allocateLoadBalancerNodePorts are only allowed for type LoadBalancer: remove them"
// +kubebuilder:validation:XValidation:rule="self.type != 'LoadBalancer' || !has(self.host) || self.host.contains('{member}')",message="each member has its own load balancer: include {member} in external.host, or remove external.host"
// +kubebuilder:validation:XValidation:rule="self.type != 'NodePort' || !has(self.port) || (self.port >= 30000 && self.port <= 32540)",message="with type NodePort, external.port must be from 30000 to 32540 or unset, because the members use up to 227 ports after it"
type ExternalSpec struct {
	// Type selects how each member is exposed. NodePort and LoadBalancer create a Service of that type.
	// Gateway creates a Gateway API route: a TLSRoute if host contains {member}, otherwise a TCPRoute.
	// ClusterIP creates a Service for your own proxy.
	// +required
	Type ExternalType `json:"type"`
	// Host is the host name or IP address that is advertised to clients. {member} is replaced with the
	// node ID, or with "bootstrap". Default: the address of the load balancer, or of the member's node.
	// +optional
	// +kubebuilder:validation:MaxLength=240
	// +kubebuilder:validation:XValidation:rule="self.matches('^([-a-zA-Z0-9]|[{]member[}])+([.]([-a-zA-Z0-9]|[{]member[}])+)*$') || isIP(self)",message="external.host must be a host name or an IP address, without a port or brackets, such as orders-{member}.example.com"
	Host *string `json:"host,omitempty"`
	// Port is the bootstrap port. With NodePort, or if all members share one host, each member has its own
	// port: port+1+N for voter N, and port+100+N for observer 1000+N. Default: 9094, or node ports that
	// Kubernetes chooses.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=65000
	Port *int32 `json:"port,omitempty"`
	// Gateway is the Gateway that the routes attach to. It needs a listener for each port.
	// +optional
	Gateway *GatewayReference `json:"gateway,omitempty"`
	// Annotations are added to the external Services and routes, for example for a cloud load balancer or
	// external-dns. {member} in a value is replaced as in host.
	// +optional
	// +kubebuilder:validation:MaxProperties=64
	Annotations map[string]string `json:"annotations,omitempty"`
	// LoadBalancerClass is set on the Services. After changing it, delete the Services so that they are
	// recreated. Default: the cluster's default load balancer.
	// +optional
	// +kubebuilder:validation:MaxLength=317
	LoadBalancerClass *string `json:"loadBalancerClass,omitempty"`
	// SourceRanges lists the client networks that the load balancers accept, such as 10.0.0.0/8. Default:
	// all.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=49
	// +kubebuilder:validation:items:XValidation:rule="isCIDR(self) && cidr(self) == cidr(self).masked()",message="must be a CIDR that starts at the first address of the network, such as 10.0.0.0/8, 192.0.2.7/32 or 2001:db8::/32"
	SourceRanges []string `json:"sourceRanges,omitempty"`
	// AllocateLoadBalancerNodePorts is set on the Services. sourceRanges does not apply to node ports, so
	// set this to false if your load balancer routes directly to Pods. Default: true.
	// +optional
	AllocateLoadBalancerNodePorts *bool `json:"allocateLoadBalancerNodePorts,omitempty"`
	// IPFamilies lists the IP families of the Services: one, or both for dual stack. Clients receive
	// addresses of the first. After changing the first, delete the Services so that they are recreated.
	// Default: the cluster's primary family.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=2
	// +kubebuilder:validation:items:Enum=IPv4;IPv6
	// +kubebuilder:validation:items:MaxLength=4
	// +kubebuilder:validation:XValidation:rule="size(self) < 2 || self[0] != self[1]",message="list each family once"
	IPFamilies []string `json:"ipFamilies,omitempty"`
}

// ExternalType selects how each member is exposed.
// +kubebuilder:validation:Enum=NodePort;LoadBalancer;Gateway;ClusterIP
type ExternalType string

// The values of ExternalType.
const (
	ExternalNodePort     ExternalType = "NodePort"
	ExternalLoadBalancer ExternalType = "LoadBalancer"
	ExternalGateway      ExternalType = "Gateway"
	ExternalClusterIP    ExternalType = "ClusterIP"
)

// GatewayReference names a Gateway of the Gateway API.
type GatewayReference struct {
	// Name of the Gateway.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Name string `json:"name"`
	// Namespace of the Gateway. Default: the quorum's namespace.
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Namespace *string `json:"namespace,omitempty"`
}

// ExternalStatus holds the addresses for clients outside the Kubernetes cluster.
type ExternalStatus struct {
	// Bootstrap is the value of bootstrap.servers for external clients. It is absent until an address is
	// assigned.
	// +optional
	Bootstrap string `json:"bootstrap,omitempty"`
	// Members maps the node ID of each member to its external HOST:PORT.
	// +optional
	Members map[string]string `json:"members,omitempty"`
	// PendingSince is when the operator began to wait for an address under the current spec. After
	// rollout.memberTimeout, the quorum is Stalled.
	// +optional
	PendingSince *metav1.Time `json:"pendingSince,omitempty"`
}
