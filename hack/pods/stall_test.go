//go:build e2e

package pods

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

const votersOnly = `{"spec":{"observers":{"replicas":0},"rollout":{"minReadySeconds":1}}}`

// TestDrainInAnOutage stalls the leader of a quorum on local disks, while one voter waits for its drained
// node and the drain of the next is blocked. That drain must not get the healthy voter. Without a DNS
// cache the PDB is open, so only its policy for unready Pods protects that voter.
func TestDrainInAnOutage(t *testing.T) {
	onPods(t, func(s *suite) {
		defer func() { _ = s.Kubectl(t.Context(), "delete", "storageclass", "pinned", "--ignore-not-found") }() // the cluster may be kept
		s.step("install the operator", s.Install)
		s.step("a quorum forms on local disks", func(ctx context.Context) (string, error) {
			if err := s.apply(ctx, localDisks); err != nil {
				return "", err
			}
			return s.FormWith(ctx, votersOnly)
		})
		s.step("the leader stalls during the second drain", s.stallDuringDrain)
		s.step("read everything back", s.ReadBack)
	})
}

func (s *suite) stallDuringDrain(ctx context.Context) (string, error) {
	mq, err := s.Whole(ctx)
	if err != nil {
		return "", err
	}
	pods, err := s.Members(ctx)
	if err != nil {
		return "", err
	}
	leader := pods[mq.Status.Leader.Pod]
	var followers []*corev1.Pod
	for _, p := range pods {
		if p != leader {
			followers = append(followers, p)
		}
	}
	drained, healthy := followers[0], followers[1]

	defer func() { _ = s.Kubectl(ctx, "uncordon", drained.Spec.NodeName) }() // the next step waits for its voter
	if err := errors.Join(s.Kubectl(ctx, "cordon", drained.Spec.NodeName), s.evict(ctx, drained.Name)); err != nil {
		return "", err
	}
	if err := s.awaitMessage(ctx, "cordoned"); err != nil {
		return "", err
	}

	pid, err := scenario.ProcessOf(leader.UID, "/quorum", "run")
	if err != nil {
		return "", err
	}
	s.Printf("   $ kill -STOP %d   # %s", pid, leader.Name)
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return "", err
	}
	err = s.expectRefusedWhileUnready(ctx, healthy)
	if err := errors.Join(err, syscall.Kill(pid, syscall.SIGCONT)); err != nil {
		return "", err
	}
	return healthy.Name + " was unready and could not be evicted; writes resumed with the node still cordoned", s.Appending(ctx)
}

// expectRefusedWhileUnready retries an eviction, as a drain does, until it was refused several times for an unready Pod.
func (s *suite) expectRefusedWhileUnready(ctx context.Context, pod *corev1.Pod) error {
	const enough = 12
	refusals := 0
	return s.Wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
		pods, err := s.Members(ctx)
		if err != nil {
			return "", err
		}

		switch err := s.Kube.SubResource("eviction").Create(ctx, pod, &policyv1.Eviction{}); {
		case err == nil:
			return "", fmt.Errorf("%w: %s was evicted", scenario.ErrViolated, pod.Name)
		case !apierrors.IsTooManyRequests(err):
			return "", err
		case !scenario.PodReady(pods[pod.Name]):
			refusals++
		}
		if refusals < enough {
			return pod.Name + " to be unready", nil
		}
		return "", nil
	})
}
