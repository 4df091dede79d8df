//go:build e2e

package pods

import (
	"context"
	"errors"
	"fmt"
	"regexp"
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

// TestOutOfService kills the node of a voter with a local disk, and runs only the commands that the messages name.
func TestOutOfService(t *testing.T) {
	onPods(t, func(s *suite) {
		s.Name = "orders"
		s.step("install the operator", s.Install)
		defer func() { _ = s.Kubectl(t.Context(), "delete", "storageclass", "pinned", "--ignore-not-found") }() // the cluster may be kept
		s.step("a quorum forms on local disks", func(ctx context.Context) (string, error) {
			if err := s.apply(ctx, localDisks); err != nil {
				return "", err
			}
			return s.formWith(ctx, "{rollout: {minReadySeconds: 1}}")
		})
		s.step("a voter's node dies, and the user follows the messages", s.replaceDeadVoter)
		s.step("read everything back", s.ReadBack)
	})
}

var (
	taintCommand       = regexp.MustCompile(`kubectl (taint node \S+ \S+out-of-service=\w+:NoExecute)`)
	deleteClaimCommand = regexp.MustCompile(`kubectl (delete pvc -n \S+ \S+ --wait=false)`)
)

func (s *suite) replaceDeadVoter(ctx context.Context) (result string, err error) {
	node, err := s.nodeOfOneVoter(ctx)
	if err != nil {
		return "", err
	}
	if err := s.killNode(node); err != nil {
		return "", err
	}
	defer func() { // the next test may use the same cluster
		ctx := context.WithoutCancel(ctx)
		err = errors.Join(err, s.Kubectl(ctx, "taint", "node", node, corev1.TaintNodeOutOfService+"-"), s.restartNodes(ctx))
	}()
	for _, command := range []*regexp.Regexp{taintCommand, deleteClaimCommand} {
		if err := s.runAdvised(ctx, command); err != nil {
			return "", err
		}
	}
	deleted := time.Now()
	mq, err := s.Settled(ctx, 3*time.Minute)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s voters without %s, %s after the PVC was deleted", mq.Status.Summary.Voters, node, scenario.Seconds(time.Since(deleted))),
		s.Appending(ctx)
}

// nodeOfOneVoter returns a node that runs exactly one member, and not the operator.
func (s *suite) nodeOfOneVoter(ctx context.Context) (string, error) {
	var operators corev1.PodList
	if err := s.Kube.List(ctx, &operators, client.InNamespace(scenario.OperatorNamespace)); err != nil {
		return "", err
	}
	pods, err := s.Members(ctx)
	if err != nil {
		return "", err
	}
	members := map[string]int{}
	for _, p := range pods {
		members[p.Spec.NodeName]++
	}
	for node, n := range members {
		if n == 1 && !slices.ContainsFunc(operators.Items, func(p corev1.Pod) bool { return p.Spec.NodeName == node }) {
			return node, nil
		}
	}
	return "", fmt.Errorf("no node without the operator has exactly one voter: %v", members)
}

// runAdvised waits until the condition Ready names a command, and runs it. The pattern captures the arguments of kubectl.
func (s *suite) runAdvised(ctx context.Context, command *regexp.Regexp) error {
	var match []string
	err := s.Wait(ctx, 3*time.Minute, func(ctx context.Context) (string, error) {
		mq, err := s.Quorum(ctx)
		if err != nil {
			return "", err
		}
		if ready := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionReady); ready != nil {
			match = command.FindStringSubmatch(ready.Message)
		}
		if match == nil {
			return fmt.Sprintf("a message that matches %s: %s", command, scenario.Describe(mq)), nil
		}
		return "", nil
	})
	if err != nil {
		return err
	}
	return s.Kubectl(ctx, strings.Fields(match[1])...)
}
