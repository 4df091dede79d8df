package resources

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// annotationLocationCheck marks the Pod of LocationCheckPod, because the cache keeps no Pod's arguments.
const annotationLocationCheck = "kraft-operator.io/location-check"

// LocationCheckPod builds the Pod that looks for a backup at the location of spec.backup, before a new
// quorum starts. It is the backup's Pod with another command, so it reaches the store if the backup would.
func LocationCheckPod(mq *v1alpha1.MetadataQuorum, o BackupOptions) (*corev1.Pod, error) {
	pod, err := BackupPod(mq, o)
	if err != nil {
		return nil, err
	}

	c := &pod.Spec.Containers[0]
	c.Args = slices.Concat([]string{"restore", "--dry-run"}, LocationArgs(&mq.Spec.Backup.BackupLocation))
	c.Ports, c.LivenessProbe, c.StartupProbe, c.Lifecycle = nil, nil, nil, nil
	pod.Annotations[AnnotationHash] = hashOf(pod.Annotations[AnnotationHash], c.Args)
	pod.Annotations[annotationLocationCheck] = "true"
	return pod, nil
}

// IsLocationCheck reports whether a Pod with the backup's name comes from LocationCheckPod.
func IsLocationCheck(pod *corev1.Pod) bool { return pod.Annotations[annotationLocationCheck] != "" }
