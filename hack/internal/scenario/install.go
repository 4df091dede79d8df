package scenario

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Where config/default puts the operator.
const (
	OperatorNamespace  = "kraft-operator-system"
	operatorDeployment = "kraft-operator-controller-manager"
)

// Patches of the sample that shorten two delays. A rollout normally waits after each member, so that a
// user can intervene. A terminating member normally waits until no Service routes to it; on one
// machine a second is enough.
const (
	Hurry = `{"spec":{"rollout":{"minReadySeconds":1}}}`
	haste = `{"spec":{"rollout":{"minReadySeconds":0},"config":{"shutdown.delay.ms":"1000"}}}`
)

// Install removes the quorum of an earlier run, and installs the operator over its own.
func (r *Run) Install(ctx context.Context) (string, error) { return r.InstallFrom(ctx, r.Operator) }

func (r *Run) InstallFrom(ctx context.Context, kustomization string) (string, error) {
	if err := r.Kubectl(ctx, "delete", "namespace", r.Namespace, "--ignore-not-found", "--wait", "--timeout=120s"); err != nil {
		return "", err
	}
	if err := r.ApplyOperator(ctx, kustomization); err != nil {
		return "", err
	}
	return "the operator runs; namespace " + r.Namespace + " enforces Pod Security restricted", r.CreateNamespace(ctx)
}

func (r *Run) CreateNamespace(ctx context.Context) error {
	if err := r.Kubectl(ctx, "create", "namespace", r.Namespace); err != nil {
		return err
	}
	return r.Kubectl(ctx, "label", "namespace", r.Namespace, "pod-security.kubernetes.io/enforce=restricted")
}

func (r *Run) ApplyOperator(ctx context.Context, kustomization string) error {
	if !r.DNSCached {
		overlay, err := os.MkdirTemp("", "operator-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(overlay)
		if err := writeOverlayWithoutDNSWait(overlay, kustomization); err != nil {
			return fmt.Errorf("write a kustomization for %s: %w", kustomization, err)
		}
		kustomization = overlay
	}
	if err := r.Kubectl(ctx, "apply", "--server-side", "-k", kustomization); err != nil {
		return err
	}
	return r.Kubectl(ctx, "-n", OperatorNamespace, "rollout", "status", "deployment/"+operatorDeployment, "--timeout=120s")
}

// writeOverlayWithoutDNSWait writes a kustomization to dir that adds --dns-cache-ttl=0 to the operator of base.
func writeOverlayWithoutDNSWait(dir, base string) error {
	const patch = `- target: {kind: Deployment, name: %s}
  patch: '[{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--dns-cache-ttl=0"}]'
`
	return writeOverlay(dir, base, fmt.Sprintf(patch, operatorDeployment))
}

// writeSampleOverlay writes a kustomization to dir that applies a JSON merge patch to the MetadataQuorum of base.
func writeSampleOverlay(dir, base, patch string) error {
	var object map[string]any
	if err := json.Unmarshal([]byte(patch), &object); err != nil {
		return fmt.Errorf("read the patch %s: %w", patch, err)
	}

	// Kustomize requires a kind and a name in the patch, although the target selects the object.
	metadata, _ := object["metadata"].(map[string]any)
	named := map[string]any{"name": "any"}
	maps.Copy(named, metadata)
	object["metadata"] = named
	object["kind"] = "MetadataQuorum"

	text, err := json.Marshal(object)
	if err != nil {
		return err
	}
	return writeOverlay(dir, base, fmt.Sprintf("- target: {kind: MetadataQuorum}\n  patch: |\n    %s\n", text))
}

// writeOverlay writes a kustomization to dir that applies a YAML list of patches to base.
func writeOverlay(dir, base, patches string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	from, err := realPath(dir)
	if err != nil {
		return err
	}
	to, err := realPath(base)
	if err != nil {
		return err
	}
	relative, err := filepath.Rel(from, to) // kustomize accepts no absolute path
	if err != nil {
		return err
	}

	return WriteFile(dir, "kustomization.yaml", fmt.Sprintf("resources: [%q]\npatches:\n%s", relative, patches))
}

func realPath(path string) (string, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(absolute)
}

// ApplySample applies the sample with a JSON merge patch, in one step. A patch afterwards would replace the first Pods while they start.
func (r *Run) ApplySample(ctx context.Context, patch string) error {
	overlay := filepath.Join("dist", "demo", "sample-"+r.Namespace)
	if err := writeSampleOverlay(overlay, r.Sample, patch); err != nil {
		return fmt.Errorf("write a kustomization for %s: %w", r.Sample, err)
	}

	r.Printf("   %s is %s with %s", overlay, r.Sample, patch)
	return r.Kubectl(ctx, "apply", "-n", r.Namespace, "-k", overlay)
}

func (r *Run) Form(ctx context.Context) (string, error) { return r.FormWith(ctx, Hurry) }

func (r *Run) FormInHaste(ctx context.Context) (string, error) { return r.FormWith(ctx, haste) }

// FormWith applies the sample with a patch, waits for the quorum, and starts the client.
func (r *Run) FormWith(ctx context.Context, patch string) (string, error) {
	if err := r.ApplySample(ctx, patch); err != nil {
		return "", err
	}
	var list v1alpha1.MetadataQuorumList
	if err := r.Kube.List(ctx, &list, client.InNamespace(r.Namespace)); err != nil {
		return "", err
	}
	if len(list.Items) != 1 {
		return "", fmt.Errorf("%s holds %d MetadataQuorums, want one", r.Sample, len(list.Items))
	}
	r.Name = list.Items[0].Name
	mq, err := r.Settled(ctx, 2*time.Minute)
	if err != nil {
		return "", err
	}
	r.Voters, r.Observers = mq.Status.Quorum.Size, mq.Status.Observers.Ready

	way, err := r.Login(ctx)
	if err != nil {
		return "", err
	}
	if err := r.StartLoad(ctx, way); err != nil {
		return "", err
	}
	if err := r.Appending(ctx); err != nil {
		return "", err
	}
	how := "in plain"
	if r.Encrypted {
		how = "by TLS as the user app"
	}
	return fmt.Sprintf("leader %d, epoch %d, %s voters, %s observers; a client appends from now on, %s",
		mq.Status.Leader.NodeID, mq.Status.Leader.Epoch, mq.Status.Summary.Voters, mq.Status.Summary.Observers, how), nil
}

func (r *Run) Patch(ctx context.Context, patch string) error {
	return r.Kubectl(ctx, "patch", "mq", r.Name, "-n", r.Namespace, "--type=merge", "-p", patch)
}
