//go:build e2e

package pods

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// TestDeadMachine kills a node with two of three voters, and drains it as Cluster API does before it
// replaces a machine. The PDB refuses both evictions, so only the manual's podTemplate ends that drain.
func TestDeadMachine(t *testing.T) {
	spec := deadMachineSpec(t)
	onPods(t, func(s *suite) {
		s.Name = "orders"
		var node string
		s.step("install the operator", s.Install)
		defer func() { _ = s.Kubectl(t.Context(), "uncordon", "--selector="+corev1.LabelHostname) }() // the cluster may be kept
		s.step("a quorum forms with two voters on one node", func(ctx context.Context) (_ string, err error) {
			node, err = s.formOnSharedNode(ctx, spec)
			return node, err
		})
		s.step("that node dies and is drained", func(ctx context.Context) (string, error) { return s.drainDeadMachine(ctx, node) })
		s.step("read everything back", s.ReadBack)
	})
}

// deadMachineSpec returns the manual's spec as JSON, with a shorter wait.
func deadMachineSpec(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("docs/platforms.md")
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile("(?s)## Replace a dead machine\n.*?```yaml\nspec:\n(.*?)```").FindStringSubmatch(string(page))
	if match == nil {
		t.Fatal("docs/platforms.md has no spec for a dead machine")
	}

	spec, err := yaml.YAMLToJSON([]byte(strings.ReplaceAll(match[1], "tolerationSeconds: 300", "tolerationSeconds: 15")))
	if err != nil {
		t.Fatal(err)
	}
	return string(spec)
}

// formOnSharedNode forms a quorum on one node, moves one voter away, and returns that node.
func (s *suite) formOnSharedNode(ctx context.Context, spec string) (string, error) {
	var operators corev1.PodList
	if err := s.Kube.List(ctx, &operators, client.InNamespace(scenario.OperatorNamespace)); err != nil {
		return "", err
	}
	node := "node-2"
	if slices.ContainsFunc(operators.Items, func(p corev1.Pod) bool { return p.Spec.NodeName == node }) {
		node = "node-3"
	}

	others := "--selector=" + corev1.LabelHostname + "!=" + node
	if err := s.Kubectl(ctx, "cordon", others); err != nil {
		return "", err
	}
	if _, err := s.formWith(ctx, spec); err != nil {
		return "", err
	}

	err := errors.Join(s.Kubectl(ctx, "uncordon", others), s.Kubectl(ctx, "cordon", node),
		s.Kubectl(ctx, "delete", "pod", "-n", s.Namespace, plan.PodName(s.Name, 1)))
	if err != nil {
		return "", err
	}
	_, err = s.Whole(ctx)
	return node, err
}

func (s *suite) drainDeadMachine(ctx context.Context, node string) (result string, err error) {
	if err := s.killNode(node); err != nil {
		return "", err
	}
	killed := time.Now()
	defer func() { // the next test may use the same cluster
		ctx := context.WithoutCancel(ctx)
		err = errors.Join(err, s.Kubectl(ctx, "taint", "node", node, corev1.TaintNodeOutOfService+"-"),
			s.Kubectl(ctx, "uncordon", node), s.restartNodes(ctx)) // the restart waits until the node has no taint
	}()

	members := v1alpha1.LabelQuorum + "=" + s.Name
	for _, args := range [][]string{
		{"wait", "pod", "-n", s.Namespace, "--selector=" + members, "--for=condition=Ready=False", "--timeout=2m"},
		{"drain", node, "--pod-selector=" + members, "--delete-emptydir-data", "--grace-period=1", "--skip-wait-for-delete-timeout=1", "--timeout=3m"},
		{"taint", "node", node, corev1.TaintNodeOutOfService + "=nodeshutdown:NoExecute"}, // in place of the Node's deletion
	} {
		if err := s.Kubectl(ctx, args...); err != nil {
			return "", err
		}
	}

	if _, err := s.Settled(ctx, 3*time.Minute); err != nil {
		return "", err
	}
	return fmt.Sprintf("Ready without %s, %s after it died", node, scenario.Seconds(time.Since(killed))), s.Appending(ctx)
}
