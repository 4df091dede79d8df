package resources

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// Relabel sets the operator's labels on an object and reports whether that changed it. Other labels
// are kept.
func Relabel(o metav1.Object, ours map[string]string) bool {
	if len(ours) == 0 {
		return false
	}
	before := o.GetLabels()
	labels := with(before, ours)
	if ours[componentLabel] == componentMember {
		delete(labels, v1alpha1.LabelFormat)
	}
	o.SetLabels(labels)
	return !maps.Equal(before, labels)
}

// LabelsOfPod returns the labels that the operator gives a Pod with this name, or nil if it creates no
// such Pod.
func LabelsOfPod(mq *v1alpha1.MetadataQuorum, name string) map[string]string {
	switch id := nodeIDIn(mq, name); name {
	case plan.PodName(mq.Name, id):
		return memberLabels(mq, id)
	case plan.FormatPodName(mq.Name, id):
		return with(podLabels(mq, id, componentFormat), map[string]string{v1alpha1.LabelFormat: "true"})
	case plan.RecoverPodName(mq.Name, id):
		return with(podLabels(mq, id, componentFormat), map[string]string{v1alpha1.LabelFormat: recoverLabel})
	}
	return nil
}

// LabelsOfClaim returns the labels that a PVC should have, or nil if its node ID is unknown. The node
// ID comes from the first of these sources that has one:
//   - a finished recovery that is recorded on the PVC
//   - the argument "last": the node ID that the quorum's status lists for the PVC, or nil
//   - the PVC's own label
//   - the PVC's name, which is the least reliable, because a recovery can give a PVC another node ID
func LabelsOfClaim(mq *v1alpha1.MetadataQuorum, claim metav1.Object, last *int32) map[string]string {
	id, labelled := NodeID(claim.GetLabels())
	switch r := recovery(claim); {
	case r != nil && r.Done:
		id = r.NodeID
	case last != nil:
		id = *last
	case !labelled:
		id = nodeIDIn(mq, claim.GetName())
	}
	if id < 0 {
		return nil
	}
	return claimLabels(mq, id)
}

// nodeIDIn returns the node ID in the name of a Pod or PVC, or -1 if there is none.
func nodeIDIn(mq *v1alpha1.MetadataQuorum, name string) int32 {
	rest, ok := strings.CutPrefix(name, mq.Name+"-")
	number, _, _ := strings.Cut(rest, "-")
	id, err := strconv.ParseInt(number, 10, 32)
	if !ok || err != nil {
		return -1
	}
	return int32(id)
}

// ClaimMatches reports whether a PVC was created for this identity, and is not a copy.
func ClaimMatches(pvc *corev1.PersistentVolumeClaim, id *plan.Identity) bool {
	formatted := pvc.Annotations[v1alpha1.AnnotationFormatted]
	return pvc.Annotations[v1alpha1.AnnotationClusterID] == id.ClusterID &&
		pvc.Annotations[v1alpha1.AnnotationInitialVoters] == encodeVoters(id.Voters) &&
		(formatted == "" || formatted == string(pvc.UID)) &&
		!slices.ContainsFunc(id.Voters, func(v plan.InitialVoter) bool { return id.Sealed && v.Claim == pvc.Name && v.ClaimUID != pvc.UID })
}
