//go:build e2e

package pods

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// shortMemberTimeout is the least that the CRD allows. It makes Pods older than rollout.memberTimeout, as they are in production.
const shortMemberTimeout = time.Minute

// TestOldPods checks that a fault does not stall a quorum at once because its Pods are old.
func TestOldPods(t *testing.T) {
	onPods(t, func(s *suite) {
		s.Name = "orders"
		s.step("install the operator", s.Install)
		s.step("a quorum forms", func(ctx context.Context) (string, error) {
			return s.formWith(ctx, fmt.Sprintf("{rollout: {memberTimeout: %s}}", shortMemberTimeout))
		})
		s.step("the node of an old leader stops", s.stopNodeOfOldLeader)
		s.step("read everything back", s.ReadBack)
	})
}

// stopNodeOfOldLeader requires that the quorum does not stall until Kubernetes has noticed the node's failure. Until then, the
// old leader's Pod is ready, and the new leader has never heard from it.
func (s *suite) stopNodeOfOldLeader(ctx context.Context) (string, error) {
	leader, err := s.leaderAwayFromOperator(ctx)
	if err != nil {
		return "", err
	}
	select {
	case <-time.After(time.Until(leader.CreationTimestamp.Add(shortMemberTimeout + time.Second))):
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	if err := s.killNode(leader.Spec.NodeName); err != nil {
		return "", err
	}
	sawReadyPodBehind := false
	err = s.Wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		mq, err := s.Quorum(ctx)
		if err != nil {
			return "", err
		}
		if c := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionStalled); c != nil {
			return "", fmt.Errorf("%w: the quorum has stalled at once: %s", scenario.ErrViolated, c.Message)
		}
		if c := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionReconciling); c != nil {
			sawReadyPodBehind = sawReadyPodBehind || c.Reason == v1alpha1.ReasonMemberNotCaughtUp
			if c.Reason == v1alpha1.ReasonNodeNotReady {
				return "", nil
			}
		}
		return "the reason " + v1alpha1.ReasonNodeNotReady, nil
	})
	if err == nil && !sawReadyPodBehind {
		err = errors.New("the operator never reported the old leader as ready and behind, so the test has shown nothing")
	}
	if err := errors.Join(err, s.restartNodes(ctx)); err != nil {
		return "", err
	}
	_, err = s.Whole(ctx)
	return fmt.Sprintf("%s was older than memberTimeout, and the quorum did not stall", leader.Name), err
}

// leaderAwayFromOperator returns the leader's Pod. While that shares a node with the operator, it deletes the Pod, so that the
// leader hands off.
func (s *suite) leaderAwayFromOperator(ctx context.Context) (*corev1.Pod, error) {
	var operators corev1.PodList
	if err := s.Kube.List(ctx, &operators, client.InNamespace(scenario.OperatorNamespace)); err != nil {
		return nil, err
	}
	for range 3 {
		if _, err := s.Whole(ctx); err != nil {
			return nil, err
		}
		leader, _, err := s.Leader(ctx)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(operators.Items, func(p corev1.Pod) bool { return p.Spec.NodeName == leader.Spec.NodeName }) {
			return leader, nil
		}
		if err := s.Kubectl(ctx, "delete", "pod", leader.Name, "-n", s.Namespace); err != nil {
			return nil, err
		}
	}
	return nil, errors.New("every leader shares its node with the operator")
}
