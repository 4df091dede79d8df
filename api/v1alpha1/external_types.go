package v1alpha1

// ExternalSpec lets clients outside the cluster in. A Kafka client dials each member by itself, so each gets a Service of its
// own, beside one for the first connection.
//
// +kubebuilder:validation:XValidation:rule="!(self.type in ['Gateway', 'ClusterIP']) || has(self.host)",message="external.host is needed for this type: the name under which clients reach your Gateway or proxy"
// +kubebuilder:validation:XValidation:rule="(self.type == 'Gateway') == has(self.gateway)",message="external.gateway and external.type Gateway go together: set both or neither"
// +kubebuilder:validation:XValidation:rule="self.type == 'LoadBalancer' || !(has(self.loadBalancerClass) || has(self.sourceRanges))",message="external.loadBalancerClass and sourceRanges work with type LoadBalancer only: leave them out"
// +kubebuilder:validation:XValidation:rule="self.type != 'LoadBalancer' || !has(self.host) || self.host.contains('{member}')",message="each member has a load balancer of its own: put {member} into external.host, or leave it out"
// +kubebuilder:validation:XValidation:rule="self.type != 'NodePort' || !has(self.port) || (self.port >= 30000 && self.port <= 32540)",message="with type NodePort, external.port must be from 30000 to 32540, since the members take up to 227 node ports after it; or leave it out"
type ExternalSpec struct {
	// Type is what stands in front of each member. NodePort and LoadBalancer: a Service of that type. Gateway: a route of the
	// Gateway API, which is a TLSRoute if host has {member}, and else a TCPRoute. ClusterIP: a proxy of your own.
	// +required
	Type ExternalType `json:"type"`
	// Host is the name or address that clients are told. {member} in it stands for the node id, or for the word bootstrap.
	// Default: the address of the load balancer, or of the member's node.
	// +optional
	// +kubebuilder:validation:MaxLength=240
	// +kubebuilder:validation:XValidation:rule="self.matches('^([-a-zA-Z0-9]|[{]member[}])+([.]([-a-zA-Z0-9]|[{]member[}])+)*$') || isIP(self)",message="external.host must be a name or an IP address without port and brackets, such as orders-{member}.example.com"
	Host *string `json:"host,omitempty"`
	// Port that clients dial first. With NodePort, and where all members have one host, each member has another port: voter N
	// has this one plus 1 plus N, and observer 1000+N has this one plus 100 plus N. Default: 9094; Kubernetes chooses node ports.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=65000
	Port *int32 `json:"port,omitempty"`
	// Gateway that the routes attach to. It needs a listener for each port.
	// +optional
	Gateway *GatewayReference `json:"gateway,omitempty"`
	// Annotations of the Services and routes, for a cloud's load balancer or for external-dns. {member} in a value is
	// replaced as in host.
	// +optional
	// +kubebuilder:validation:MaxProperties=64
	Annotations map[string]string `json:"annotations,omitempty"`
	// LoadBalancerClass of the Services. Default: the cluster's own load balancer. After a change, delete the Services.
	// +optional
	// +kubebuilder:validation:MaxLength=317
	LoadBalancerClass *string `json:"loadBalancerClass,omitempty"`
	// SourceRanges are the networks that the load balancers let in, such as 10.0.0.0/8. Default: all.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=49
	// +kubebuilder:validation:items:XValidation:rule="isCIDR(self) && cidr(self) == cidr(self).masked()",message="must be the first address of a network and the length of its prefix, such as 10.0.0.0/8, 192.0.2.7/32 or 2001:db8::/32"
	SourceRanges []string `json:"sourceRanges,omitempty"`
	// IPFamilies of the Services: one, or both for dual stack. Clients are told an address of the first. Default: the
	// cluster's first family. After a change of the first, delete the Services.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=2
	// +kubebuilder:validation:items:Enum=IPv4;IPv6
	// +kubebuilder:validation:XValidation:rule="size(self) < 2 || self[0] != self[1]",message="name each family once"
	IPFamilies []string `json:"ipFamilies,omitempty"`
}

// ExternalType is what stands in front of each member.
//
// +kubebuilder:validation:Enum=NodePort;LoadBalancer;Gateway;ClusterIP
type ExternalType string

// The types.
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
	// Namespace of the Gateway. Default: the quorum's.
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Namespace *string `json:"namespace,omitempty"`
}

// ExternalStatus tells where clients outside the cluster reach the quorum.
type ExternalStatus struct {
	// Bootstrap is their bootstrap.servers. It is absent until there is an address.
	// +optional
	Bootstrap string `json:"bootstrap,omitempty"`
	// Members holds HOST:PORT of each member that has an address, by node id.
	// +optional
	Members map[string]string `json:"members,omitempty"`
}
