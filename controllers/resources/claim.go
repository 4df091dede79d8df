package resources

import (
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// Claim builds a member's PVC. size is in bytes. The PVC outlives the quorum unless
// storage.whenDeleted is Delete, so it carries everything needed to rebuild the identity ConfigMap.
func Claim(mq *v1alpha1.MetadataQuorum, a plan.CreateClaim, size int64) *corev1.PersistentVolumeClaim {
	storage := v1alpha1.Resolve(&mq.Spec).Storage
	pvc := &corev1.PersistentVolumeClaim{
		TypeMeta: typeMeta("v1", "PersistentVolumeClaim"),
		ObjectMeta: metav1.ObjectMeta{
			Name: a.Name, Namespace: mq.Namespace, Labels: claimLabels(mq, a.NodeID),
			Annotations: map[string]string{
				v1alpha1.AnnotationClusterID:     a.ClusterID,
				v1alpha1.AnnotationImage:         a.Image,
				v1alpha1.AnnotationInitialVoters: encodeVoters(a.Initial),
			},
		},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes:               []corev1.PersistentVolumeAccessMode{corev1.PersistentVolumeAccessMode(*storage.AccessMode)},
			StorageClassName:          storage.StorageClassName,
			VolumeAttributesClassName: storage.VolumeAttributesClassName,
			Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(size,
				resource.BinarySI)}},
		},
	}
	for _, v := range a.Initial {
		if v.Claim == a.Name {
			pvc.Annotations[v1alpha1.AnnotationDirectoryID] = v.DirectoryID
		}
	}
	SetClaimMetadata(mq, pvc)
	Protect(pvc)
	if *storage.WhenDeleted == v1alpha1.Delete {
		pvc.OwnerReferences = []metav1.OwnerReference{Owner(mq)}
	}
	return pvc
}

// ReadClaim converts a PVC with this quorum's label for the planner. owner is the UID of the
// MetadataQuorum.
func ReadClaim(pvc *corev1.PersistentVolumeClaim, owner types.UID) (plan.Claim, error) {
	id, ok := NodeID(pvc.Labels)
	if !ok {
		return plan.Claim{}, fmt.Errorf("PersistentVolumeClaim %s: label %s is %q, expected a node id", pvc.Name, v1alpha1.LabelNodeID,
			pvc.Labels[v1alpha1.LabelNodeID])
	}
	voters, err := decodeVoters(pvc.Annotations[v1alpha1.AnnotationInitialVoters])
	if err != nil {
		return plan.Claim{}, fmt.Errorf("PersistentVolumeClaim %s: annotation %s: %w", pvc.Name, v1alpha1.AnnotationInitialVoters, err)
	}
	c := plan.Claim{
		Name: pvc.Name, UID: pvc.UID, NodeID: id, ResourceVersion: pvc.ResourceVersion,
		Request:      pvc.Annotations[v1alpha1.AnnotationStorageRequest],
		Revision:     pvc.Annotations[v1alpha1.AnnotationRevision],
		Created:      pvc.CreationTimestamp.Time,
		NodeSelected: metav1.HasAnnotation(pvc.ObjectMeta, "volume.kubernetes.io/selected-node"),
		VolumeName:   pvc.Spec.VolumeName,
		ClusterID:    pvc.Annotations[v1alpha1.AnnotationClusterID],
		Image:        pvc.Annotations[v1alpha1.AnnotationImage],
		StableImage:  imageRecord(pvc.Annotations[v1alpha1.AnnotationStableImage]),
		Initial:      voters,
		FormattedFor: types.UID(pvc.Annotations[v1alpha1.AnnotationFormatted]),
		Deleting:     pvc.DeletionTimestamp != nil,
		Exposed:      !Protected(pvc),
		Recovery:     recovery(pvc),
		VolumeLost:   pvc.Status.Phase == corev1.ClaimLost,
		Class:        classOf(pvc),
		Asked:        pvc.Spec.Resources.Requests.Storage().Value(),
		Volume:       pvc.Status.Capacity.Storage().Value(),
		Resize:       resize(pvc),
		Attributes:   attributes(pvc),
	}
	// The operator sets none of these fields.
	chosenByUser := pvc.Spec.DataSource != nil || pvc.Spec.DataSourceRef != nil || pvc.Spec.Selector != nil
	c.Pending = !chosenByUser && c.VolumeName == "" && pvc.Status.Phase == corev1.ClaimPending
	// Provisioners name a PV after the UID of the PVC that they create it for.
	c.Provisioned = !chosenByUser && pvc.UID != "" && strings.HasSuffix(c.VolumeName, "-"+string(pvc.UID))
	if modes := pvc.Spec.AccessModes; len(modes) == 1 {
		c.Mode = string(modes[0])
	}
	_, c.Accepted = pvc.Annotations[v1alpha1.AnnotationAcceptRestored]
	if parked, ok := pvc.Annotations[v1alpha1.AnnotationParked]; ok {
		c.Parked = true
		c.ParkedAs, c.ParkedAt = parkedAs(id, parked)
	}
	for _, r := range pvc.OwnerReferences {
		c.Owned = c.Owned || r.UID == owner
	}
	return c, nil
}

// Replan writes a reduced initial voter set to a PVC, and parks the PVC if its voter was dropped.
func Replan(claim metav1.Object, a plan.ReplanClaim, now time.Time) {
	annotations := with(claim.GetAnnotations(), map[string]string{v1alpha1.AnnotationInitialVoters: encodeVoters(a.Initial)})
	if a.Park {
		annotations[v1alpha1.AnnotationParked] = Parked(plan.ParkedUnused, now)
	}
	claim.SetAnnotations(annotations)
}

func classOf(pvc *corev1.PersistentVolumeClaim) string {
	if pvc.Spec.StorageClassName == nil {
		return ""
	}
	return *pvc.Spec.StorageClassName
}

// attributes returns a PVC's VolumeAttributesClass, and what the storage driver reports about it.
func attributes(pvc *corev1.PersistentVolumeClaim) plan.Attributes {
	if pvc.Spec.VolumeAttributesClassName == nil {
		return plan.Attributes{}
	}
	a := plan.Attributes{Class: *pvc.Spec.VolumeAttributesClassName}
	if s := pvc.Status.ModifyVolumeStatus; s != nil {
		// Since version 2.0, external-resizer sets the target only once the class exists.
		if s.Status == corev1.PersistentVolumeClaimModifyVolumePending || s.TargetVolumeAttributesClassName == a.Class {
			a.State = s.Status
		}
	}
	for _, c := range pvc.Status.Conditions {
		if c.Type == corev1.PersistentVolumeClaimVolumeModifyVolumeError && c.Status == corev1.ConditionTrue {
			a.Problem = c.Message
		}
	}
	return a
}

// resize returns the state of a volume expansion, as the storage driver and the kubelet report it.
func resize(pvc *corev1.PersistentVolumeClaim) plan.Resize {
	var r plan.Resize
	var controllerError string
	for _, c := range pvc.Status.Conditions {
		if c.Status != corev1.ConditionTrue {
			continue
		}
		switch c.Type {
		case corev1.PersistentVolumeClaimResizing:
			r.Begun = true
		case corev1.PersistentVolumeClaimFileSystemResizePending:
			r.AtNode = true
		case corev1.PersistentVolumeClaimControllerResizeError:
			controllerError = c.Message
		case corev1.PersistentVolumeClaimNodeResizeError:
			r.Problem = c.Message
		default:
		}
	}
	if !r.AtNode && r.Problem == "" { // external-resizer keeps its last error after a retry has succeeded
		r.Problem = controllerError
	}
	switch pvc.Status.AllocatedResourceStatuses[corev1.ResourceStorage] {
	case corev1.PersistentVolumeClaimControllerResizeInfeasible, corev1.PersistentVolumeClaimNodeResizeInfeasible:
		r.GaveUp = true
	default:
	}
	return r
}

// EncodeImageRecord returns the value of AnnotationStableImage.
func EncodeImageRecord(r plan.ImageRecord) string {
	return r.Image + " " + r.At.UTC().Format(time.RFC3339)
}

// imageRecord parses the value of AnnotationStableImage. An invalid one counts as absent, so the operator writes it again.
func imageRecord(value string) plan.ImageRecord {
	space := strings.LastIndex(value, " ")
	at, err := time.Parse(time.RFC3339, value[space+1:])
	if err != nil || space <= 0 {
		return plan.ImageRecord{}
	}
	return plan.ImageRecord{Image: value[:space], At: at.Truncate(time.Second)}
}

// Parked returns the value of AnnotationParked, which marks a PVC as retained but no longer used.
func Parked(as plan.ParkReason, at time.Time) string {
	return string(as) + " " + at.UTC().Format(time.RFC3339)
}

// parkedAs parses the value of AnnotationParked. If the value is unknown, a voter's PVC counts as
// replaced, so that the operator never deletes it: it may hold the only copy of some data.
// Stored PVCs may have the value "true", so unknown values must stay readable.
func parkedAs(nodeID int32, value string) (plan.ParkReason, time.Time) {
	as, since, _ := strings.Cut(value, " ")
	at, err := time.Parse(time.RFC3339, since)
	if err != nil {
		at = time.Time{}
	}
	if as == string(plan.ParkedUnused) {
		return plan.ParkedUnused, at
	}
	if as == string(plan.ParkedScaled) || (nodeID >= v1alpha1.FirstObserverID && as != string(plan.ParkedReplaced)) {
		return plan.ParkedScaled, at
	}
	return plan.ParkedReplaced, at
}
