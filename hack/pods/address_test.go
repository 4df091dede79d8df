//go:build e2e

package pods

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// TestAddressChange sets spec.advertisedAddress to Service and back to Pod, with TLS and a DNS cache,
// while every client library writes and reads. No client may get stuck, or lose a record.
func TestAddressChange(t *testing.T) {
	onPods(t, func(s *suite) {
		c := s.formUnderAllLibraries("Pod")
		c.measure("to Service", func(ctx context.Context) (string, error) {
			return s.changeAddress(ctx, "Service", s.serviceHost)
		})
		c.measure("back to Pod", func(ctx context.Context) (string, error) {
			return s.changeAddress(ctx, "Pod", s.podHost)
		})
		c.measure("without the Services", s.awaitNoMemberServices)
		c.report()
		s.step("read everything back", s.ReadBack)
		s.step("the libraries have lost no record", c.checkLibraries)
	}, "libraries")
}

func (s *suite) podHost(pod string) string {
	return fmt.Sprintf("%s.%s-peers.%s.svc", pod, s.Name, s.Namespace)
}

func (s *suite) serviceHost(pod string) string { return fmt.Sprintf("%s.%s.svc", pod, s.Namespace) }

// changeAddress requires an ordinary rolling update, after which the metadata lists every member at its new host.
func (s *suite) changeAddress(ctx context.Context, value string, host func(pod string) string) (string, error) {
	result, err := s.Roll(ctx, fmt.Sprintf(`{"spec":{"advertisedAddress":%q}}`, value), func(*corev1.Pod) error { return nil })
	if err != nil {
		return "", err
	}

	return result, s.withClient(ctx, func(ctx context.Context, c *kgo.Client) error {
		return s.Wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
			metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c)
			if err != nil {
				return "", err
			}
			if want := int(s.Voters + s.Observers); len(metadata.Brokers) != want {
				return fmt.Sprintf("%d members in the metadata", want), nil
			}
			for _, b := range metadata.Brokers {
				if want := host(fmt.Sprint(s.Name, "-", b.NodeID)); !strings.HasPrefix(b.Host, want) {
					return fmt.Sprintf("the host %s in place of %s", want, b.Host), nil
				}
			}
			return "", nil
		})
	})
}

func (s *suite) awaitNoMemberServices(ctx context.Context) (string, error) {
	pods, err := s.Members(ctx)
	if err != nil {
		return "", err
	}

	return "the operator has deleted them", s.Wait(ctx, 3*time.Minute, func(ctx context.Context) (string, error) {
		var list corev1.ServiceList
		if err := s.Kube.List(ctx, &list, client.InNamespace(s.Namespace)); err != nil {
			return "", err
		}
		if i := slices.IndexFunc(list.Items, func(service corev1.Service) bool { return pods[service.Name] != nil }); i >= 0 {
			return "the deletion of Service " + list.Items[i].Name, nil
		}
		return "", nil
	})
}
