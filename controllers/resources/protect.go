package resources

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// PVCs hold the data and outlive the resource, so they have no owner. A GitOps tool that prunes could
// mistake them for its own leftovers:
//
//   - With label tracking, Argo CD claims every unowned object whose instance label is the name of an
//     Application. Quorum and Application often have the same name, so PVCs do not get that label.
//   - Argo CD can also track by another label, so PVCs have sync options that forbid pruning and
//     deletion.
//   - Flux, Helm and kubectl --prune only delete objects that they applied.
const (
	syncOptions  = "argocd.argoproj.io/sync-options"
	neverPruned  = "Prune=false"
	neverDeleted = "Delete=false"
)

// Protected reports whether a PVC is protected from pruning. A stored PVC may not be.
func Protected(claim metav1.Object) bool {
	options := optionsOf(claim)
	return claim.GetLabels()[instanceLabel] != claim.GetLabels()[v1alpha1.LabelQuorum] &&
		slices.Contains(options, neverPruned) && slices.Contains(options, neverDeleted)
}

// Protect protects a PVC from pruning. Existing sync options are kept.
func Protect(claim metav1.Object) {
	labels := claim.GetLabels()
	if labels[instanceLabel] == labels[v1alpha1.LabelQuorum] {
		delete(labels, instanceLabel)
		claim.SetLabels(labels)
	}
	options := optionsOf(claim)
	for _, o := range []string{neverPruned, neverDeleted} {
		if !slices.Contains(options, o) {
			options = append(options, o)
		}
	}
	claim.SetAnnotations(with(claim.GetAnnotations(), map[string]string{syncOptions: strings.Join(options, ",")}))
}

func optionsOf(claim metav1.Object) []string {
	var options []string
	for o := range strings.SplitSeq(claim.GetAnnotations()[syncOptions], ",") {
		o = strings.TrimSpace(o)
		if o != "" {
			options = append(options, o)
		}
	}
	return options
}
