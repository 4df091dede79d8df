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

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// Each node is a zone of its own. The operator stays on node-1, like the cluster's only kube-proxy.
const failingNode = "node-3"

// TestZoneOutage follows "A zone is down" in docs/troubleshooting.md, with zonal volumes and the strict
// spreading of docs/production.md.
func TestZoneOutage(t *testing.T) {
	onPods(t, func(s *suite) {
		s.Name = "orders"
		defer func() { // the cluster may be kept
			_ = s.Kubectl(t.Context(), "delete", "storageclass", "pinned", "--ignore-not-found")
			_ = s.Kubectl(t.Context(), "label", "node", "--all", corev1.LabelTopologyZone+"-")
		}()
		s.step("install the operator", s.installOnFirstNode)
		s.step("a quorum forms in three zones", s.formInZones)
		s.step("the leader's zone fails", s.failZone)
		s.step("the zone returns", s.restoreZone)
		s.step("the zone fails again", s.failZone)
		s.step("the user gives the zone up, and replaces the disk", s.giveUpZone)
		s.step("read everything back", s.ReadBack)
	}, "plugin")
}

func (s *suite) installOnFirstNode(ctx context.Context) (string, error) {
	if err := s.Kubectl(ctx, "cordon", "node-2", "node-3"); err != nil {
		return "", err
	}
	result, err := s.Install(ctx)
	return result, errors.Join(err, s.Kubectl(ctx, "uncordon", "node-2", "node-3"))
}

var spreadConstraints = regexp.MustCompile(`(?s)  podTemplate:\n.*?topologySpreadConstraints:.*?matchLabelKeys:[^\n]*\n`)

func (s *suite) formInZones(ctx context.Context) (string, error) {
	checklist, err := os.ReadFile("docs/production.md")
	if err != nil {
		return "", err
	}
	podTemplate := spreadConstraints.FindString(string(checklist))
	if podTemplate == "" {
		return "", errors.New("docs/production.md has no topologySpreadConstraints")
	}

	for node, zone := range map[string]string{"node-1": "a", "node-2": "b", failingNode: "c"} {
		if err := s.Kubectl(ctx, "label", "node", node, corev1.LabelTopologyZone+"="+zone); err != nil {
			return "", err
		}
	}
	const manifest = "---\napiVersion: kraft-operator.io/v1alpha1\nkind: MetadataQuorum\nmetadata: {name: %s, namespace: %s}\nspec:\n%s"
	zonalDisks := strings.Replace(localDisks, `pinned: "true"`, "pinned: zone", 1)
	if err := s.apply(ctx, zonalDisks+fmt.Sprintf(manifest, s.Name, s.Namespace, podTemplate)); err != nil {
		return "", err
	}

	if _, err := s.Settled(ctx, 3*time.Minute); err != nil {
		return "", err
	}
	return s.startClient(ctx)
}

// failZone makes the voter of failingNode the leader, and then cuts that node's power. The other two
// voters must take writes, and the quorum must name the node.
func (s *suite) failZone(ctx context.Context) (string, error) {
	voter, err := s.voterOn(ctx, failingNode)
	if err != nil {
		return "", err
	}
	leader, _, err := s.Leader(ctx)
	if err != nil {
		return "", err
	}
	if leader.Name != voter.Name {
		if err := s.Kubectl(ctx, "quorum", "handoff", s.Name, "-n", s.Namespace, "--to", voter.Labels[v1alpha1.LabelNodeID]); err != nil {
			return "", err
		}
	}

	undo, err := s.dropPackets(ctx, voter.Status.PodIP)
	if err != nil {
		return "", err
	}
	defer undo()
	if err := s.killNode(failingNode); err != nil {
		return "", err
	}

	if err := s.awaitMessage(ctx, "node "+failingNode+" is unreachable"); err != nil {
		return "", err
	}
	return s.describeWhileAppending(ctx)
}

func (s *suite) voterOn(ctx context.Context, node string) (*corev1.Pod, error) {
	pods, err := s.Members(ctx)
	if err != nil {
		return nil, err
	}
	for _, pod := range pods {
		if pod.Spec.NodeName == node {
			return pod, nil
		}
	}
	return nil, fmt.Errorf("no voter runs on %s", node)
}

func (s *suite) describeWhileAppending(ctx context.Context) (string, error) {
	mq, err := s.Quorum(ctx)
	if err != nil {
		return "", err
	}
	return scenario.Describe(mq), s.Appending(ctx)
}

// restoreZone starts the node again. The user does nothing.
func (s *suite) restoreZone(ctx context.Context) (string, error) {
	if err := s.restartNodes(ctx); err != nil {
		return "", err
	}
	if _, err := s.Whole(ctx); err != nil {
		return "", err
	}
	return s.describeWhileAppending(ctx)
}

// giveUpZone moves the voter to one of the two remaining zones, which the strict spreading forbids.
func (s *suite) giveUpZone(ctx context.Context) (result string, err error) {
	voter, err := s.voterOn(ctx, failingNode)
	if err != nil {
		return "", err
	}
	defer func() { // the next test may use the same cluster
		ctx := context.WithoutCancel(ctx)
		err = errors.Join(err, s.Kubectl(ctx, "taint", "node", failingNode, corev1.TaintNodeOutOfService+"-"), s.restartNodes(ctx))
	}()
	if err := s.runAdvised(ctx, taintCommand); err != nil {
		return "", err
	}
	if err := s.awaitMessage(ctx, "nodes are available"); err != nil { // the volume cannot leave its zone
		return "", err
	}
	pending, err := s.describeWhileAppending(ctx)
	if err != nil {
		return "", err
	}
	s.Printf("     %s", pending)

	claim := voter.Spec.Volumes[slices.IndexFunc(voter.Spec.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil })]
	if err := s.Patch(ctx, `{"spec":{"podTemplate":null}}`); err != nil {
		return "", err
	}
	if err := s.Kubectl(ctx, "delete", "pvc", "-n", s.Namespace, claim.PersistentVolumeClaim.ClaimName, "--wait=false"); err != nil {
		return "", err
	}
	if _, err := s.Settled(ctx, 5*time.Minute); err != nil {
		return "", err
	}
	return s.describeWhileAppending(ctx)
}
