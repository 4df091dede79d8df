//go:build e2e

package pods

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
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

// TestVolumes starts quorums on missing, scarce and retained PVs, and does only what the manual and the messages say. This file has
// the first deployments, and retained_test.go the quorum that comes back from its PVs.
func TestVolumes(t *testing.T) {
	onPods(t, func(s *suite) {
		s.step("install the operator", s.Install)
		s.step("room for one member, and nodes that come later", s.scarceNodes)
		s.step("one volume for three voters", s.scarceVolumes)
		s.step("a wrong StorageClass, and then the right one", s.wrongClass)
		s.step("adopt beside a healthy quorum", s.adoptNothing)
		s.step("replace a voter, and keep its PV", s.replaceVoter)
		s.step("delete the namespace, and adopt the PVs", s.adoptReleased)
		s.step("a new quorum binds the PVs, and its spec changes", s.bindOldVolumes)
		s.step("the manifest is applied before the PVs are adopted", s.adoptAfterStall)
	}, "plugin")
}

// staticClass is a StorageClass without a provisioner. Its PVs are directories that only one node can mount.
const (
	staticClass   = "demo-static"
	staticStorage = "storage: {storageClassName: " + staticClass + "}"
	staticDir     = "static"
	staticPV      = `
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: %[1]s}, provisioner: kubernetes.io/no-provisioner,
 volumeBindingMode: WaitForFirstConsumer}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: %[2]s, labels: {demo: static}}
spec:
  storageClassName: %[1]s
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  hostPath: {path: %[3]s}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[4]s]}]}]}}
---`
)

// applyQuorum applies the namespace and a quorum with these additional fields in its spec.
func (s *suite) applyQuorum(ctx context.Context, fields ...string) error {
	s.Name = "orders"
	s.Printf("   spec: {%s}", strings.Join(fields, ", "))
	return s.apply(ctx, fmt.Sprintf(`---
{apiVersion: v1, kind: Namespace, metadata: {name: %[1]s, labels: {pod-security.kubernetes.io/enforce: restricted}}}
---
apiVersion: kraft-operator.io/v1alpha1
kind: MetadataQuorum
metadata: {name: %[2]s, namespace: %[1]s}
spec: {rollout: {minReadySeconds: 1}, %[3]s}
`, s.Namespace, s.Name, strings.Join(fields, ", ")))
}

// addStaticVolumes creates one PV on each of the nodes, which may repeat. mode is that of their directories, which belong to root.
func (s *suite) addStaticVolumes(ctx context.Context, mode os.FileMode, nodes ...string) error {
	manifests := []string{"---"}
	for i, node := range nodes {
		name := fmt.Sprintf("%s-%d", node, i)
		dir := clusterPath(staticDir, name)
		if err := errors.Join(os.MkdirAll(dir, 0o750), os.Chmod(dir, mode)); err != nil {
			return err
		}
		manifests = append(manifests, fmt.Sprintf(staticPV, staticClass, name, dir, node))
	}
	return s.apply(ctx, strings.Join(manifests, ""))
}

// removeStaticVolumes deletes the namespace, and the PVs of addStaticVolumes with their data.
func (s *suite) removeStaticVolumes(ctx context.Context) error {
	if err := s.deleteNamespace(ctx); err != nil {
		return err
	}
	return errors.Join(s.Kubectl(ctx, "delete", "pv", "--selector=demo=static"), os.RemoveAll(clusterPath(staticDir)))
}

// setRoom sets how many members fit on a node, as an extended resource that each of them requests.
func (s *suite) setRoom(ctx context.Context, members int, nodes ...string) error {
	for _, node := range nodes {
		patch := fmt.Sprintf(`{"status":{"capacity":{"example.com/room":"%d"}}}`, members)
		if err := s.Kubectl(ctx, "patch", "node", node, "--subresource=status", "--type=merge", "-p", patch); err != nil {
			return err
		}
	}
	return nil
}

// scarceNodes starts a quorum while only one node has room, for one member. That node has enough volumes for all three.
func (s *suite) scarceNodes(ctx context.Context) (string, error) {
	err := errors.Join(s.removeStaticVolumes(ctx), s.setRoom(ctx, 1, "node-1"), s.setRoom(ctx, 0, "node-2", "node-3"),
		s.addStaticVolumes(ctx, 0o777, "node-1", "node-1", "node-1", "node-2", "node-3"))
	if err != nil {
		return "", err
	}
	const needsRoom = "podTemplate: {spec: {containers: [{name: quorum, resources: {limits: {example.com/room: 1}}}]}}"
	if err := s.applyQuorum(ctx, staticStorage, needsRoom); err != nil {
		return "", err
	}
	if err := s.awaitFormatted(ctx); err != nil {
		return "", err
	}
	// A change of the spec replaces the format Pods, and must not free the place either.
	if err := s.applyQuorum(ctx, staticStorage, needsRoom, "config: {log.format: json}"); err != nil {
		return "", err
	}
	if err := s.keepsVolumes(ctx, 1); err != nil {
		return "", err
	}
	begun := time.Now()
	if err := s.setRoom(ctx, 1, "node-2", "node-3"); err != nil {
		return "", err
	}
	mq, err := s.Settled(ctx, 5*time.Minute)
	if err != nil {
		return "", err
	}
	if !apimeta.IsStatusConditionTrue(mq.Status.Conditions, v1alpha1.ConditionFaultTolerant) {
		return "", fmt.Errorf("the voters are not spread: %+v", mq.Status.Members)
	}
	return fmt.Sprintf("one volume was bound until the nodes came; ready on three nodes %s later", scenario.Seconds(time.Since(begun))), s.removeStaticVolumes(ctx)
}

// scarceVolumes starts three voters on one PV, which at first only root may write, and then lowers voters.replicas.
func (s *suite) scarceVolumes(ctx context.Context) (string, error) {
	if err := errors.Join(s.addStaticVolumes(ctx, 0o755, "node-1"), s.applyQuorum(ctx, staticStorage)); err != nil {
		return "", err
	}
	if err := s.awaitMessage(ctx, "NOT_WRITABLE"); err != nil {
		return "", err
	}
	if err := os.Chmod(clusterPath(staticDir, "node-1-0"), 0o777); err != nil { // members run as another user
		return "", err
	}
	if err := s.awaitFormatted(ctx); err != nil {
		return "", err
	}
	before, err := s.boundVolumes(ctx)
	if err != nil {
		return "", err
	}
	if err := s.applyQuorum(ctx, staticStorage, "voters: {replicas: 1}"); err != nil {
		return "", err
	}
	if _, err := s.Settled(ctx, 5*time.Minute); err != nil {
		return "", err
	}
	if after, err := s.boundVolumes(ctx); err != nil || !maps.Equal(before, after) {
		return "", errors.Join(err, fmt.Errorf("the PVCs and PVs are %v, want %v", after, before))
	}
	return "FormatFailed named NOT_WRITABLE; one voter runs on the PVC that was formatted for three", s.removeStaticVolumes(ctx)
}

// wrongClass corrects a StorageClass that does not exist with kubectl apply alone. The quorum stays for the next steps.
func (s *suite) wrongClass(ctx context.Context) (string, error) {
	if err := errors.Join(s.removeRetainedVolumes(ctx), s.applyQuorum(ctx, "storage: {storageClassName: typo}")); err != nil {
		return "", err
	}
	if err := s.awaitMessage(ctx, "check storageClassName (typo)"); err != nil {
		return "", err
	}
	begun := time.Now()
	if err := s.applyQuorum(ctx); err != nil {
		return "", err
	}
	mq, err := s.Settled(ctx, 5*time.Minute)
	if err != nil {
		return "", err
	}
	s.Voters = mq.Status.Quorum.Size
	return "ready " + scenario.Seconds(time.Since(begun)) + " after the correction", nil
}

// awaitFormatted waits until one of the static volumes is formatted.
func (s *suite) awaitFormatted(ctx context.Context) error {
	return s.Wait(ctx, 3*time.Minute, func(ctx context.Context) (string, error) {
		formatted, err := filepath.Glob(clusterPath(staticDir, "*", "meta.properties"))
		if err != nil || len(formatted) > 0 {
			return "", err
		}
		_, err = s.Quorum(ctx)
		return "a formatted volume", err
	})
}

// boundVolumes returns the UIDs of the quorum's bound PVCs by the names of their PVs. It leaves out PVCs that are being deleted.
func (s *suite) boundVolumes(ctx context.Context) (map[string]string, error) {
	var claims corev1.PersistentVolumeClaimList
	if err := s.Kube.List(ctx, &claims, client.InNamespace(s.Namespace), client.MatchingLabels{v1alpha1.LabelQuorum: s.Name}); err != nil {
		return nil, err
	}
	bound := map[string]string{}
	for _, c := range claims.Items {
		if c.Spec.VolumeName != "" && c.DeletionTimestamp == nil {
			bound[c.Spec.VolumeName] = string(c.UID)
		}
	}
	return bound, nil
}

// keepsVolumes checks for half a minute that exactly n volumes are bound, always to the same PVCs.
func (s *suite) keepsVolumes(ctx context.Context, n int) error {
	first, err := s.boundVolumes(ctx)
	if err != nil {
		return err
	}
	s.Printf("   watch for 30 s that %s stay bound", slices.Sorted(maps.Keys(first)))
	for range 30 {
		time.Sleep(time.Second)
		if now, err := s.boundVolumes(ctx); err != nil || len(now) != n || !maps.Equal(first, now) {
			return errors.Join(err, fmt.Errorf("the bound volumes are %v, want %d, and still %v", now, n, first))
		}
	}
	return nil
}
