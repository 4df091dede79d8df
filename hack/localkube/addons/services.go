package main

import (
	"context"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// zone is the cluster's DNS domain, which the kubelets configure in Pods.
const zone = "cluster.local."

// services resolves the DNS names of Services, as specified in
// https://github.com/kubernetes/dns/blob/master/docs/specification.md
type services struct {
	client.Reader
}

// addresses resolves SERVICE.NAMESPACE.svc or HOST.SERVICE.NAMESPACE.svc in the cluster's zone. It
// returns the Service's cluster IPs or, for a headless Service, the addresses of its ready Pods. An
// empty result means that the name does not exist.
func (s services) addresses(ctx context.Context, name string) ([]netip.Addr, error) {
	name, _ = strings.CutSuffix(strings.ToLower(name), "."+zone)
	labels := strings.Split(name, ".")
	host := ""
	if len(labels) == 4 {
		host, labels = labels[0], labels[1:]
	}
	if len(labels) != 3 || labels[2] != "svc" {
		return nil, nil
	}
	key := client.ObjectKey{Namespace: labels[1], Name: labels[0]}

	var service corev1.Service
	if err := s.Get(ctx, key, &service); apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if host == "" && service.Spec.ClusterIP != corev1.ClusterIPNone {
		return parse(service.Spec.ClusterIPs), nil
	}

	var slices discoveryv1.EndpointSliceList
	if err := s.List(ctx, &slices, client.InNamespace(key.Namespace), client.MatchingLabels{discoveryv1.LabelServiceName: key.Name}); err != nil {
		return nil, err
	}
	var found []netip.Addr
	for _, slice := range slices.Items {
		for _, e := range slice.Endpoints {
			ready := e.Conditions.Ready == nil || *e.Conditions.Ready // always true with publishNotReadyAddresses
			if ready && (host == "" || e.Hostname != nil && *e.Hostname == host) {
				found = append(found, parse(e.Addresses)...)
			}
		}
	}
	return found, nil
}

// parse skips values that are not IP addresses. An ExternalName Service has no address.
func parse(texts []string) []netip.Addr {
	var addresses []netip.Addr
	for _, text := range texts {
		if a, err := netip.ParseAddr(text); err == nil {
			addresses = append(addresses, a)
		}
	}
	return addresses
}
