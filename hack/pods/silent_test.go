//go:build e2e

package pods

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// TestSilentVoters keeps the operator from two of five voters, which still replicate. Their next Pods
// have other addresses, so an update is their fix, and neither may wait for the other.
func TestSilentVoters(t *testing.T) {
	onPods(t, func(s *suite) {
		s.Name = "orders"
		s.step("install the operator", s.Install)
		s.step("five voters form a quorum", func(ctx context.Context) (string, error) {
			return s.formWith(ctx, "{voters: {replicas: 5}, rollout: {minReadySeconds: 1, leaderTrial: 1s}}")
		})
		s.step("an update reaches two followers that do not respond", s.withoutStall(s.updateSilentFollowers))
		s.step("read everything back", s.ReadBack)
	})
}

func (s *suite) updateSilentFollowers(ctx context.Context) (string, error) {
	mq, err := s.Whole(ctx)
	if err != nil {
		return "", err
	}
	pods, err := s.Members(ctx)
	if err != nil {
		return "", err
	}
	followers := slices.DeleteFunc(votersOf(mq), func(m v1alpha1.MemberStatus) bool { return m.Pod == mq.Status.Leader.Pod })
	first, second := pods[followers[0].Pod], pods[followers[1].Pod]

	defer s.endSeparation(ctx)
	if err := s.separateFromOperator(ctx, first, second); err != nil {
		return "", err
	}
	err = s.Wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		mq, err := s.Quorum(ctx)
		if err != nil {
			return "", err
		}
		c := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionSafeToRestart)
		if c == nil || !strings.Contains(c.Message, fmt.Sprintf("no confirmation from %s, %s", first.Name, second.Name)) {
			return "the operator to miss both followers", nil
		}
		return "", nil
	})
	if err != nil {
		return "", err
	}

	if err := s.addLabel(ctx); err != nil {
		return "", err
	}
	_, err = s.Whole(ctx)
	return fmt.Sprintf("%s and %s were silent, and all five voters are updated", first.Name, second.Name), err
}

// separateFromOperator drops the operator's packets to these Pods until endSeparation.
func (s *suite) separateFromOperator(ctx context.Context, pods ...*corev1.Pod) error {
	var operators corev1.PodList
	if err := s.Kube.List(ctx, &operators, client.InNamespace(scenario.OperatorNamespace)); err != nil {
		return err
	}

	var rules strings.Builder
	for _, operator := range operators.Items {
		for _, p := range pods {
			fmt.Fprintf(&rules, "ip saddr %s ip daddr %s drop; ", operator.Status.PodIP, p.Status.PodIP)
		}
	}
	_, err := s.Show(exec.CommandContext(ctx, "nft", fmt.Sprintf(`table ip separation {
		chain bridged { type filter hook prerouting priority raw; %s}
	}`, rules.String())))
	return err
}
