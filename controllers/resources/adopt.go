package resources

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// This file has the objects with which `kubectl quorum adopt` brings back a quorum from its PVs.

// AdoptedClaimName returns the name of the PVC for a retained PV. It has no node ID, because the PVC must exist before
// the volume can be read.
func AdoptedClaimName(quorum, volume string) string {
	sum := sha256.Sum256([]byte(volume))
	return fmt.Sprintf("%s-pv-%x", quorum, sum[:4])
}

var claimSuffix = regexp.MustCompile(`^-(\d+|pv)-[0-9a-f]{8}$`)

// IsClaimName reports whether the operator or AdoptedClaimName could have given this name to a PVC of the quorum.
func IsClaimName(quorum, name string) bool {
	suffix, ok := strings.CutPrefix(name, quorum)
	return ok && claimSuffix.MatchString(suffix)
}

// VolumeClaim builds a PVC that binds one PV. It has no labels, so the operator ignores it until MarkAdopted adds them.
func VolumeClaim(mq *v1alpha1.MetadataQuorum, pv *corev1.PersistentVolume) *corev1.PersistentVolumeClaim {
	storage := v1alpha1.Resolve(&mq.Spec).Storage
	mode := corev1.PersistentVolumeAccessMode(*storage.AccessMode)
	if !slices.Contains(pv.Spec.AccessModes, mode) {
		mode = pv.Spec.AccessModes[0]
	}
	size := *storage.Size
	if capacity := pv.Spec.Capacity.Storage(); capacity.Cmp(size) < 0 {
		size = *capacity
	}
	return &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: AdoptedClaimName(mq.Name, pv.Name)},
		Spec: corev1.PersistentVolumeClaimSpec{
			VolumeName:                pv.Name,
			StorageClassName:          &pv.Spec.StorageClassName,
			VolumeAttributesClassName: pv.Spec.VolumeAttributesClassName,
			AccessModes:               []corev1.PersistentVolumeAccessMode{mode},
			Resources:                 corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: size}},
		},
	}
}

// IsVolumeClaim reports whether VolumeClaim has built this PVC, and MarkAdopted has not yet made it a voter's disk.
func IsVolumeClaim(quorum string, pvc *corev1.PersistentVolumeClaim) bool {
	return pvc.Name == AdoptedClaimName(quorum, pvc.Spec.VolumeName) && pvc.Annotations[v1alpha1.AnnotationClusterID] == ""
}

// VerifyOptions are the settings of the cluster and the operator that VerifyPod needs.
type VerifyOptions struct {
	PullSecrets []corev1.LocalObjectReference // the operator's, for a template that has none
	AssignedIDs bool                          // as for UnsetAssignedIDs
}

// VerifyPod builds a Pod that mounts a PVC read-only, and prints what `quorum verify` finds on it. It starts from a voter's
// Pod, so that it may run wherever voters do. It needs the ServiceAccount of the function Account.
func VerifyPod(mq *v1alpha1.MetadataQuorum, claim string, o VerifyOptions) (*corev1.Pod, error) {
	t, err := template(mq, mq.Status.Image, v1alpha1.PoolVoters, "")
	if err != nil {
		return nil, err
	}
	// Without the quorum's labels, no Service or PDB selects the Pod, and the operator ignores it.
	pod := &corev1.Pod{ObjectMeta: meta(mq, claim, with(t.Labels, map[string]string{"sidecar.istio.io/inject": "false"})), Spec: t.Spec}
	pod.Annotations = with(t.Annotations, map[string]string{"linkerd.io/inject": "disabled"})
	s := &pod.Spec
	s.RestartPolicy = corev1.RestartPolicyNever
	s.Subdomain = ""
	s.InitContainers = nil // they may write to the volume
	// A volume's place is fixed, and several volumes may share it.
	s.TopologySpreadConstraints = nil
	if s.Affinity != nil {
		s.Affinity = &corev1.Affinity{NodeAffinity: s.Affinity.NodeAffinity}
	}
	if len(s.ImagePullSecrets) == 0 {
		s.ImagePullSecrets = o.PullSecrets
	}
	// Only the mount is read-only. To a read-only volume source, the kubelet applies neither fsGroup nor the Pod's SELinux
	// label, so a Pod with another user or label than the earlier members' could not read their files.
	s.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim},
	}}}
	member := s.Containers[0]
	s.Containers = []corev1.Container{{
		Name: ContainerName, Image: member.Image, ImagePullPolicy: member.ImagePullPolicy,
		Command: member.Command, Args: []string{"verify", "-o", "json", dataDir},
		Resources: member.Resources, SecurityContext: member.SecurityContext,
		VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: dataDir, ReadOnly: true}},
	}}
	UnsetAssignedIDs(mq, pod, o.AssignedIDs)
	return pod, nil
}

// MarkAdopted makes a PVC the disk of a voter. The operator treats it like a restored PVC that a user has accepted, and
// rebuilds the identity record with these voters.
func MarkAdopted(mq *v1alpha1.MetadataQuorum, pvc *corev1.PersistentVolumeClaim, clusterID string, self plan.InitialVoter, voters []plan.InitialVoter) {
	pvc.Labels = with(pvc.Labels, claimLabels(mq, self.NodeID))
	pvc.Annotations = with(pvc.Annotations, map[string]string{
		v1alpha1.AnnotationClusterID:      clusterID,
		v1alpha1.AnnotationImage:          mq.Status.Image,
		v1alpha1.AnnotationInitialVoters:  encodeVoters(voters),
		v1alpha1.AnnotationDirectoryID:    self.DirectoryID,
		v1alpha1.AnnotationFormatted:      string(pvc.UID),
		v1alpha1.AnnotationAcceptRestored: "true",
	})
	Protect(pvc)
}
