package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/jsonmergepatch"
	"k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// This file reads manifests, and asks the API server what a quorum would be after one is applied.

// readManifests returns the MetadataQuorums in a YAML or JSON file, or on stdin if the name is "-".
func readManifests(name string, stdin io.Reader) ([]*unstructured.Unstructured, error) {
	in := stdin
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		if info, err := file.Stat(); err == nil && info.IsDir() {
			return nil, fmt.Errorf("%s is a directory: name a file, or run %s", name, shellquote.Command("kubectl kustomize %s | kubectl quorum explain -f -", name))
		}
		in = file
	}
	var found []*unstructured.Unstructured
	decoder := yaml.NewYAMLOrJSONDecoder(in, 4096)
	for {
		var document any
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return found, nil
		} else if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		found = append(found, quorumsIn(document)...)
	}
}

// quorumsIn returns the document if it is a MetadataQuorum, or those among its items if it is a list.
func quorumsIn(document any) []*unstructured.Unstructured {
	object, _ := document.(map[string]any)
	if object["kind"] == "MetadataQuorum" {
		return []*unstructured.Unstructured{{Object: object}}
	}
	var found []*unstructured.Unstructured
	items, _ := object["items"].([]any)
	for _, item := range items {
		found = append(found, quorumsIn(item)...)
	}
	return found
}

// dryApply returns a quorum as it is, which is nil if it does not exist, and as it would be with the manifest.
//
// A field that the manifest omits is removed only if the tool that deploys the quorum has set it. So the dry run
// acts as that tool, and keeps what others have set, such as an autoscaler's observers.replicas.
func (c *cluster) dryApply(ctx context.Context, manifest *unstructured.Unstructured) (live, applied *v1alpha1.MetadataQuorum, err error) {
	result := manifest.DeepCopy()
	// The output of kubectl get has these fields.
	delete(result.Object, "status")
	for _, field := range []string{"managedFields", "resourceVersion", "uid", "creationTimestamp", "generation"} {
		unstructured.RemoveNestedField(result.Object, "metadata", field)
	}
	dry := client.WithFieldValidation(client.NewDryRunClient(c.Client), metav1.FieldValidationStrict)
	live = &v1alpha1.MetadataQuorum{}
	err = c.Get(ctx, client.ObjectKeyFromObject(result), live)
	switch tool := deployer(live); {
	case apierrors.IsNotFound(err):
		live = nil
		err = dry.Create(ctx, result)
	case err != nil:
	case tool.Operation == metav1.ManagedFieldsOperationApply:
		err = dry.Apply(ctx, client.ApplyConfigurationFromUnstructured(result), client.FieldOwner(tool.Manager), client.ForceOwnership)
	default:
		err = clientSideApply(ctx, dry, live, ownedFields(tool), result)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("apply %s as a dry run: %w", result.GetName(), err)
	}
	applied = &v1alpha1.MetadataQuorum{}
	return live, applied, convert(result.Object, applied)
}

// convert copies a value into another type by way of JSON.
func convert(from, to any) error {
	encoded, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(encoded, to)
}

// deployer returns the field manager that owns most of the spec, apart from those of manual changes.
func deployer(mq *v1alpha1.MetadataQuorum) metav1.ManagedFieldsEntry {
	var tool metav1.ManagedFieldsEntry
	most := 0
	for _, entry := range mq.ManagedFields {
		manual := entry.Subresource != "" || slices.Contains([]string{"kubectl-patch", "kubectl-edit", restartManager}, entry.Manager)
		if n := countFields(ownedFields(entry)); !manual && n > most {
			tool, most = entry, n
		}
	}
	return tool
}

// ownedFields returns the fields of the spec that a manager owns, as an object without values.
func ownedFields(entry metav1.ManagedFieldsEntry) map[string]any {
	var fields map[string]any
	if entry.FieldsV1 == nil || json.Unmarshal(entry.FieldsV1.GetRawBytes(), &fields) != nil || fields["f:spec"] == nil {
		return nil
	}
	return map[string]any{"spec": withoutPrefixes(fields["f:spec"])}
}

func withoutPrefixes(set any) map[string]any {
	fields := map[string]any{}
	children, _ := set.(map[string]any)
	for key, child := range children {
		if name, ok := strings.CutPrefix(key, "f:"); ok { // other prefixes are for list items, and a merge patch replaces lists
			fields[name] = withoutPrefixes(child)
		}
	}
	return fields
}

func countFields(fields map[string]any) int {
	n := len(fields)
	for _, child := range fields {
		if children, ok := child.(map[string]any); ok {
			n += countFields(children)
		}
	}
	return n
}

// clientSideApply sends the three-way merge patch of kubectl apply, and stores the result in the manifest. Helm 3 keeps
// its previous manifest elsewhere, so the fields that it owns stand in for that.
func clientSideApply(ctx context.Context, to client.Client, live *v1alpha1.MetadataQuorum, owned map[string]any, manifest *unstructured.Unstructured) error {
	var current map[string]any
	if err := convert(live, &current); err != nil {
		return err
	}
	var previous any = json.RawMessage(live.Annotations[corev1.LastAppliedConfigAnnotation])
	if live.Annotations[corev1.LastAppliedConfigAnnotation] == "" {
		previous = owned
		keepShared(manifest.Object, owned, current)
	}
	original, errOriginal := json.Marshal(previous)
	modified, errModified := json.Marshal(manifest.Object)
	actual, errActual := json.Marshal(current)
	if err := errors.Join(errOriginal, errModified, errActual); err != nil {
		return err
	}
	patch, err := jsonmergepatch.CreateThreeWayJSONMergePatch(original, modified, actual)
	if err != nil {
		return err
	}
	return to.Patch(ctx, manifest, client.RawPatch(types.MergePatchType, patch))
}

// keepShared adds an empty object to the manifest for each omitted one that also holds other managers' fields, so that
// only the owned fields are removed. It reports whether current has such fields.
func keepShared(manifest, owned, current map[string]any) (shared bool) {
	for name, value := range current {
		ownedBelow, isOwned := owned[name].(map[string]any)
		currentBelow, isObject := value.(map[string]any)
		shared = shared || !isOwned
		if !isOwned || !isObject {
			continue
		}
		below, present := manifest[name].(map[string]any)
		if !present {
			below = map[string]any{}
		}
		if keepShared(below, ownedBelow, currentBelow) {
			shared = true
			if manifest[name] == nil {
				manifest[name] = below
			}
		}
	}
	return shared
}
