//go:build e2e

package pods

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// TestEvictions evicts all members twice, as node upgrades do, under 500 Tables and with a DNS cache.
// It checks the elections, the records, and the spacing of the evictions.
func TestEvictions(t *testing.T) {
	for _, observers := range []int{0, 3} {
		t.Run(fmt.Sprintf("observers=%d", observers), func(t *testing.T) {
			onPods(t, func(s *suite) {
				c := newClients(s)
				s.cacheDNS()
				s.step("install the operator", s.Install)
				s.step("the quorum forms", func(ctx context.Context) (string, error) { return s.formWithObservers(ctx, observers) })
				c.startTables(fleetSize)
				s.step("a producer without a DNS cache starts", c.startUncachedLoad)
				c.measure("leader last", func(ctx context.Context) (string, error) { return s.evictAll(ctx, 2) })
				c.measure("leader first", func(ctx context.Context) (string, error) { return s.evictAll(ctx, 0) })
				s.step("read everything back", s.ReadBack)
				s.step("read back the other producer's records", c.checkUncachedLoad)
				c.report()
			})
		})
	}
}

// evictAll evicts each member as soon as its PDB allows, and the leader after so many other voters.
func (s *suite) evictAll(ctx context.Context, votersBeforeLeader int) (string, error) {
	leader, before, err := s.Leader(ctx)
	if err != nil {
		return "", err
	}
	pods, err := s.Members(ctx)
	if err != nil {
		return "", err
	}
	delete(pods, leader.Name)
	queues := map[string][]*corev1.Pod{}
	for _, name := range slices.Sorted(maps.Keys(pods)) {
		pool := pods[name].Labels[v1alpha1.LabelPool]
		queues[pool] = append(queues[pool], pods[name])
	}
	voters := leader.Labels[v1alpha1.LabelPool]
	queues[voters] = slices.Insert(queues[voters], votersBeforeLeader, leader)

	line, _, err := s.recordTimeline(ctx, func(ctx context.Context) (string, error) { return "", s.evictQueues(ctx, queues) })
	if err != nil {
		return "", err
	}
	var leaders int32
	var spacings []string
	for _, pool := range slices.Sorted(maps.Keys(queues)) {
		evicted := line.inPool(pool)
		for i, r := range evicted {
			if r.led {
				leaders++
			}
			if i == 0 {
				continue
			}
			spacing := r.removed.Sub(evicted[i-1].addressed)
			if spacing < addressAgeMin {
				return "", fmt.Errorf("%s was evicted only %s after %s got its address", r.pod, scenario.Seconds(spacing), evicted[i-1].pod)
			}
			spacings = append(spacings, scenario.Seconds(spacing))
		}
	}
	after, err := s.Epoch(ctx)
	if err != nil {
		return "", err
	}
	if after-before != leaders {
		return "", fmt.Errorf("%d evictions of a leader caused %d elections", leaders, after-before)
	}
	return fmt.Sprintf("one election for each evicted leader: epoch %d → %d; from an address to the next eviction: %s",
		before, after, strings.Join(spacings, ", ")), nil
}

// evictQueues evicts the Pods of each queue in their order, and waits until all are back. The queues advance independently, as
// the pools do in a drain.
func (s *suite) evictQueues(ctx context.Context, queues map[string][]*corev1.Pod) error {
	queues = maps.Clone(queues)
	err := s.Wait(ctx, 10*time.Minute, func(ctx context.Context) (string, error) {
		missing := ""
		for pool, queue := range queues {
			if len(queue) == 0 {
				continue
			}
			missing = "the PDB to allow the eviction of " + queue[0].Name
			err := s.Kube.SubResource("eviction").Create(ctx, queue[0], &policyv1.Eviction{})
			switch {
			case err == nil:
				s.Printf("   evicted %s", queue[0].Name)
				queues[pool] = queue[1:]
			case !apierrors.IsTooManyRequests(err):
				return "", err
			}
		}
		return missing, nil
	})
	if err != nil {
		return err
	}
	_, err = s.Whole(ctx)
	return err
}
