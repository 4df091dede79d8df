package podrunner

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const clusterDomain = ".cluster.local"

// resolve simulates the cluster's DNS with the search path of a pod in a namespace, and the Service proxy.
func (n *network) resolve(ctx context.Context, namespace, host string, port uint16) ([]netip.AddrPort, error) {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(addr, port)}, nil
	}

	name := strings.ToLower(strings.TrimSuffix(host, "."))
	for _, search := range []string{"." + namespace + ".svc" + clusterDomain, ".svc" + clusterDomain, clusterDomain, ""} {
		endpoints, err := n.endpoints(ctx, name+search, port)
		if err != nil || len(endpoints) > 0 {
			return endpoints, err
		}
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

// endpoints resolves <service>.<namespace>.svc.cluster.local to the Service's pods, and the same with
// a leading <hostname> to one pod. Pods that are not ready are included only if the Service publishes them.
func (n *network) endpoints(ctx context.Context, fullName string, port uint16) ([]netip.AddrPort, error) {
	name, inCluster := strings.CutSuffix(fullName, ".svc"+clusterDomain)
	labels := strings.Split(name, ".")
	hostname := ""
	if len(labels) == 3 {
		hostname, labels = labels[0], labels[1:]
	}
	if !inCluster || len(labels) != 2 {
		return nil, nil
	}

	var svc corev1.Service
	err := n.reader.Get(ctx, client.ObjectKey{Namespace: labels[1], Name: labels[0]}, &svc)
	if err != nil || len(svc.Spec.Selector) == 0 {
		return nil, client.IgnoreNotFound(err)
	}
	var pods corev1.PodList
	if err := n.reader.List(ctx, &pods, client.InNamespace(svc.Namespace), client.MatchingLabels(svc.Spec.Selector)); err != nil {
		return nil, err
	}

	var found []netip.AddrPort
	for _, p := range pods.Items {
		addr, err := netip.ParseAddr(p.Status.PodIP)
		switch {
		case err != nil, finished(&p):
		case hostname != "" && (p.Spec.Hostname != hostname || p.Spec.Subdomain != svc.Name):
		case !svc.Spec.PublishNotReadyAddresses && !ready(&p):
		default:
			found = append(found, netip.AddrPortFrom(addr, targetPort(&svc, &p, port)))
		}
	}
	rand.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	return found, nil
}

// targetPort returns the port of a pod to which a Service forwards a port.
func targetPort(svc *corev1.Service, p *corev1.Pod, port uint16) uint16 {
	for _, exposed := range svc.Spec.Ports {
		if exposed.Port == int32(port) && svc.Spec.ClusterIP != corev1.ClusterIPNone {
			return containerPort(mainContainer(p), exposed.TargetPort)
		}
	}
	return port
}

func containerPort(c corev1.Container, port intstr.IntOrString) uint16 {
	for _, named := range c.Ports {
		if named.Name == port.String() {
			return uint16(named.ContainerPort)
		}
	}
	return uint16(port.IntValue())
}
