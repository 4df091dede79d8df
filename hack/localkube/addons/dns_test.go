package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// cluster has a Service with a cluster IP, and a headless Service with Pods.
type cluster struct {
	pods int // of the headless service
}

func (cluster) Get(_ context.Context, key client.ObjectKey, obj client.Object, _ ...client.GetOption) error {
	service := obj.(*corev1.Service)
	switch key.String() {
	case "ns/plain":
		service.Spec.ClusterIP, service.Spec.ClusterIPs = "10.96.0.7", []string{"10.96.0.7", "fd00::7"}
	case "ns/headless":
		service.Spec.ClusterIP = corev1.ClusterIPNone
	case "ns/broken":
		return errors.New("the API server has a bad moment")
	default:
		return apierrors.NewNotFound(schema.GroupResource{Resource: "services"}, key.Name)
	}
	return nil
}

func (c cluster) List(_ context.Context, list client.ObjectList, _ ...client.ListOption) error {
	var slice discoveryv1.EndpointSlice
	for i := range c.pods {
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{
			Hostname: new(fmt.Sprintf("pod-%d", i)), Addresses: []string{fmt.Sprintf("10.244.0.%d", 10+i)},
		})
	}
	slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{
		Hostname: new("starting"), Addresses: []string{"10.244.0.9"}, Conditions: discoveryv1.EndpointConditions{Ready: new(false)},
	})
	list.(*discoveryv1.EndpointSliceList).Items = []discoveryv1.EndpointSlice{slice}
	return nil
}

// resolver starts a DNS server for the cluster on loopback, and returns a resolver that uses it.
func resolver(t *testing.T, of cluster) *net.Resolver {
	t.Helper()
	probe, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := probe.Addr().String()
	if err := probe.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- (&dnsServer{address: address, names: services{of}}).Start(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	for { // the server opens its TCP listener last
		if c, err := dial(t.Context(), "tcp", ""); err == nil {
			_ = c.Close()
			break
		}
		select {
		case err := <-ended:
			ended <- err // the cleanup reports it
			t.Fatal("the server does not listen")
		default:
		}
	}
	return &net.Resolver{PreferGo: true, Dial: dial}
}

func TestNamesOfServicesAndPods(t *testing.T) {
	r := resolver(t, cluster{pods: 2})
	for name, want := range map[string][]string{
		"plain.ns.svc.cluster.local.":          {"10.96.0.7", "fd00::7"},
		"Plain.NS.svc.Cluster.Local.":          {"10.96.0.7", "fd00::7"},
		"headless.ns.svc.cluster.local.":       {"10.244.0.10", "10.244.0.11"},
		"pod-1.headless.ns.svc.cluster.local.": {"10.244.0.11"},
	} {
		got, err := r.LookupHost(t.Context(), name)
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v (-want +got)\n%s", name, err, diff)
		}
	}
	for name, want := range map[string]string{
		"absent.ns.svc.cluster.local.":            "no such host",
		"starting.headless.ns.svc.cluster.local.": "no such host",
		"ns.svc.cluster.local.":                   "no such host",
		"broken.ns.svc.cluster.local.":            "server misbehaving",
		"example.com.":                            "server misbehaving", // refused
	} {
		if got, err := r.LookupHost(t.Context(), name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, %v, want %q", name, got, err, want)
		}
	}
}

func TestLongAnswersComeByTCP(t *testing.T) {
	const pods = 200 // 16 bytes each, and a UDP response holds 512
	got, err := resolver(t, cluster{pods: pods}).LookupHost(t.Context(), "headless.ns.svc.cluster.local.")
	if err != nil || len(got) != pods {
		t.Fatalf("got %d addresses and %v, want %d", len(got), err, pods)
	}
}
