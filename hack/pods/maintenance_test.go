//go:build e2e

package pods

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// TestMaintenance takes a quorum with default settings through a rolling update and two node upgrades, while the cluster's DNS
// caches its answers. It checks the elections, the records, and the order and spacing of the disruptions. It only reports the
// clients' pauses, because they depend on the machine.
func TestMaintenance(t *testing.T) {
	for _, observers := range []int{0, 3} {
		t.Run(fmt.Sprintf("observers=%d", observers), func(t *testing.T) {
			onPods(t, func(s *suite) {
				c := newClients(s)
				s.cacheDNS()
				s.step("install the operator", s.Install)
				s.step("the quorum forms", func(ctx context.Context) (string, error) { return s.formWithObservers(ctx, observers) })
				s.step("500 Tables start", c.startTables)
				s.step("Kafka clients start", c.startKafkaClients)
				c.measure("rolling update", s.updateInOrder)
				c.measure("evictions, leader last", func(ctx context.Context) (string, error) { return s.evictAll(ctx, 2) })
				c.measure("evictions, leader first", func(ctx context.Context) (string, error) { return s.evictAll(ctx, 0) })
				s.step("read everything back", s.ReadBack)
				s.step("the other clients have their records", c.checkRecords)
				c.report()
			}, "java")
		})
	}
}

// addressAgeMin is the default of --dns-cache-ttl, less the error of a timeline and of Kubernetes' timestamps.
const addressAgeMin = 30*time.Second - 2*time.Second

func (s *suite) formWithObservers(ctx context.Context, observers int) (string, error) {
	s.Load.Pause = scenario.Writers * time.Second / 50 // 50 appends a second
	return s.FormWith(ctx, fmt.Sprintf(`{"spec":{"observers":{"replicas":%d}}}`, observers))
}

// updateInOrder requires that members restart one at a time, the leader as the last voter, and that clients can resolve its successor.
func (s *suite) updateInOrder(ctx context.Context) (string, error) {
	old, _, err := s.Leader(ctx)
	if err != nil {
		return "", err
	}
	began := time.Now()
	line, result, err := s.recordTimeline(ctx, s.RollImage)
	if err != nil {
		return "", err
	}
	if n := mostAtOnce(line.replacements); n != 1 {
		return "", fmt.Errorf("%d members were down at once, want 1", n)
	}
	voters := line.inPool(old.Labels[v1alpha1.LabelPool])
	if last := voters[len(voters)-1]; last.pod != old.Name {
		return "", fmt.Errorf("%s was the last voter to restart, want the leader %s", last.pod, old.Name)
	}
	successor, _, err := s.Leader(ctx)
	if err != nil {
		return "", err
	}
	age := line.elected[successor.Name].Sub(line.of(successor.Name).addressed)
	if age < addressAgeMin {
		return "", fmt.Errorf("%s became the leader only %s after it got its address", successor.Name, scenario.Seconds(age))
	}
	return fmt.Sprintf("%s; %s in all; the successor's address was %s old", result, scenario.Seconds(time.Since(began)), scenario.Seconds(age)), nil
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

// awaitOpenPDBs waits until every PDB allows an eviction. The cached addresses of replaced Pods have then expired.
func (s *suite) awaitOpenPDBs(ctx context.Context) error {
	return s.Wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		var list policyv1.PodDisruptionBudgetList
		if err := s.Kube.List(ctx, &list, client.InNamespace(s.Namespace)); err != nil {
			return "", err
		}
		if len(list.Items) == 0 {
			return "", errors.New("there is no PDB")
		}
		for _, pdb := range list.Items {
			if pdb.Status.ExpectedPods > 0 && pdb.Status.DisruptionsAllowed == 0 {
				return "PDB " + pdb.Name + " to allow an eviction", nil
			}
		}
		return "", nil
	})
}
