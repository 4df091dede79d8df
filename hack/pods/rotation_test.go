//go:build e2e

package pods

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// localDisks is a StorageClass whose volumes stay on their node. Kubernetes uses the newest default class.
const localDisks = `---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: pinned, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: localkube/folder
volumeBindingMode: WaitForFirstConsumer
parameters: {pinned: "true"}
`

// TestNodeRotation replaces the nodes of a quorum on local disks, as a node pool upgrade does. Its user runs the commands that
// the operator names, and nothing else. The cluster has three nodes, so two are old, and one is new.
func TestNodeRotation(t *testing.T) {
	const newNode = "node-1" // the cluster's only kube-proxy watches this Node, so it must stay
	oldNodes := []string{"node-2", "node-3"}
	onPods(t, func(s *suite) {
		defer func() { _ = s.Kubectl(t.Context(), "delete", "storageclass", "pinned", "--ignore-not-found") }() // the cluster may be kept
		s.step("install the operator", s.Install)
		s.step("a quorum forms on the old nodes", func(ctx context.Context) (string, error) {
			if err := errors.Join(s.apply(ctx, localDisks), s.Kubectl(ctx, "cordon", newNode)); err != nil {
				return "", err
			}
			return s.FormInHaste(ctx)
		})
		s.step("cordon all old nodes", func(ctx context.Context) (string, error) {
			return "", errors.Join(s.Kubectl(ctx, "uncordon", newNode), s.Kubectl(ctx, append([]string{"cordon"}, oldNodes...)...))
		})
		for _, node := range oldNodes {
			s.step("drain and delete "+node, func(ctx context.Context) (string, error) { return s.retireNode(ctx, node) })
		}
		s.step("read everything back", s.ReadBack)
		s.step("start the old nodes again", func(ctx context.Context) (string, error) { return "", s.restartNodes(ctx) })
	})
}

// retireNode drains and deletes a node, and follows the operator's advice until the quorum is ready without it.
func (s *suite) retireNode(ctx context.Context, node string) (string, error) {
	const patience = 4 * time.Minute // less than any of the operator's waits before a replacement
	started := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	drain := exec.CommandContext(ctx, "kubectl", "drain", node, "--ignore-daemonsets", "--delete-emptydir-data")
	s.Printf("   $ %s", scenario.Quote(drain.Args))
	drained := make(chan error, 1) // so that the goroutine ends if this function returns first
	go func() {
		out, err := drain.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("kubectl drain: %w: %s", err, out)
		}
		drained <- err
	}()
	followed, deleted := map[string]bool{}, false
	var failure error
	err := s.Wait(ctx, patience, func(ctx context.Context) (string, error) {
		select {
		case failure = <-drained:
			if failure == nil {
				deleted, failure = true, errors.Join(s.killNode(node), s.Kubectl(ctx, "delete", "node", node))
			}
		default:
		}
		if failure != nil {
			return "", nil //nolint:nilerr // Wait would retry after an error
		}
		mq, err := s.Quorum(ctx)
		if err != nil {
			return "", err
		}
		ready := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionReady)
		command := ready.Message[strings.LastIndex(ready.Message, ": ")+1:]
		if strings.Contains(command, "kubectl delete pvc") && !followed[command] {
			followed[command] = true
			s.Printf("   $%s", command)
			if _, err := s.Show(exec.CommandContext(ctx, "sh", "-c", command)); err != nil {
				return "", err
			}
		}
		// The drain may also have evicted the operator, so Ready counts only after its advice.
		if !deleted || len(followed) == 0 || ready.Status != metav1.ConditionTrue {
			return "the drain, a PVC to delete, and Ready: " + scenario.Describe(mq), nil
		}
		return "", nil
	})
	if err := errors.Join(err, failure); err != nil {
		return "", err
	}
	if _, err := s.Whole(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("Ready %s after the drain began, with %d PVCs replaced", scenario.Seconds(time.Since(started)), len(followed)), nil
}
