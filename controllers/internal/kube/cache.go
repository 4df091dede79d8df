package kube

import (
	"maps"
	"slices"
	"strings"
	"unique"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// CacheOptions restricts the manager's cache to objects with the quorum label, in the given namespaces
// (nil means all). Otherwise the operator would cache every Pod and ConfigMap of the cluster.
func CacheOptions(namespaces map[string]cache.Config) cache.Options {
	exists, err := labels.NewRequirement(v1alpha1.LabelQuorum, selection.Exists, nil)
	if err != nil {
		panic(err) // cannot happen: the label key is a valid constant
	}
	ours := cache.ByObject{Label: labels.NewSelector().Add(*exists)}
	return cache.Options{
		DefaultNamespaces: namespaces,
		DefaultTransform:  transform,
		NewInformer:       newInformer,
		ByObject: map[client.Object]cache.ByObject{
			&corev1.Pod{}:                   ours,
			&corev1.PersistentVolumeClaim{}: ours,
			&corev1.ConfigMap{}:             ours,
			&corev1.Service{}:               ours,
			&corev1.ServiceAccount{}:        ours,
			&appsv1.ControllerRevision{}:    ours,
			&policyv1.PodDisruptionBudget{}: ours,
		},
	}
}

func transform(obj any) (any, error) {
	if o, ok := obj.(client.Object); ok {
		return SlimForCache(o), nil
	}
	return obj, nil
}

// Slim removes the fields that the reconciler never reads from an object. Applying it again changes nothing.
func Slim(obj client.Object) {
	managed := obj.GetManagedFields()
	obj.SetManagedFields(nil)
	switch o := obj.(type) {
	case *v1alpha1.MetadataQuorum:
		slimMetadata(&o.ObjectMeta, annotationUndecodable)
		for _, entry := range managed {
			if entry.Subresource == "status" { // lastStatusWrite reads their times
				o.ManagedFields = append(o.ManagedFields, metav1.ManagedFieldsEntry{Subresource: entry.Subresource, Time: entry.Time})
			}
		}
		resources.DropOversizedTemplates(&o.Spec)
	case *v1alpha1.QuorumRecovery:
		slimMetadata(&o.ObjectMeta)
	case *corev1.Pod:
		slimPod(o)
	case *corev1.ConfigMap:
		slimConfigMap(o)
	case *appsv1.ControllerRevision:
		slimMetadata(&o.ObjectMeta, v1alpha1.AnnotationVotersRevision, v1alpha1.AnnotationAdvertisedAddress)
		if len(o.Data.Raw) > cachedBytesMax-revisionMetadataBytes {
			o.Data.Raw = nil // see LoadRevision
		}
	}
	obj.SetLabels(interned(obj.GetLabels()))
	obj.SetAnnotations(interned(obj.GetAnnotations()))
}

// revisionMetadataBytes is the part of cachedBytesMax that is left for a revision's metadata.
const revisionMetadataBytes = 2 << 10

// ownLabels are the keys of the labels that all of a quorum's objects have.
var ownLabels = slices.Collect(maps.Keys(resources.Labels(&v1alpha1.MetadataQuorum{})))

// slimMetadata keeps the operator's labels, the controller, and the given annotations. It is for kinds whose metadata the
// operator does not compare with the spec.
func slimMetadata(m *metav1.ObjectMeta, annotations ...string) {
	m.Labels = withKeys(m.Labels, ownLabels...)
	m.Annotations = withKeys(m.Annotations, append(annotations, annotationStub)...)
	m.OwnerReferences = only(m.OwnerReferences, func(o metav1.OwnerReference) bool { return o.Controller != nil && *o.Controller })
	m.Finalizers = nil
}

func withKeys(m map[string]string, keys ...string) map[string]string {
	var kept map[string]string
	for _, key := range keys {
		if value, ok := m[key]; ok {
			if kept == nil {
				kept = map[string]string{}
			}
			kept[key] = value
		}
	}
	return kept
}

func slimConfigMap(cm *corev1.ConfigMap) {
	cm.BinaryData = nil
	if strings.HasSuffix(cm.Name, plan.IdentityName("")) { // its label may be wrong
		slimMetadata(&cm.ObjectMeta, v1alpha1.AnnotationSeal, v1alpha1.AnnotationFound, v1alpha1.AnnotationReplaced)
		cm.Data = withKeys(cm.Data, resources.IdentityKeys()...)
		return
	}
	slimMetadata(&cm.ObjectMeta)
	cm.Data = resources.ClusterIDOnly(cm.Data)
}

// slimPod keeps the fields that the reconciler reads, and the volumes that name the Pod's PVC and Secret.
func slimPod(pod *corev1.Pod) {
	maps.DeleteFunc(pod.Annotations, func(key, _ string) bool { return !strings.HasPrefix(key, v1alpha1.GroupVersion.Group+"/") })
	s := &pod.Spec
	s.Containers = nil
	s.InitContainers = nil
	s.Affinity = nil
	s.TopologySpreadConstraints = nil
	s.Tolerations = nil
	s.SecurityContext = nil
	s.Volumes = only(s.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil || v.Secret != nil })
	pod.Status.Conditions = only(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodScheduled || c.Type == corev1.ContainersReady || c.Type == corev1.PodReady || c.Type == corev1.DisruptionTarget ||
			c.Type == corev1.PodReadyToStartContainers
	})
	for _, statuses := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
		for i, c := range statuses {
			statuses[i] = corev1.ContainerStatus{
				Name: c.Name, Ready: c.Ready, State: c.State, LastTerminationState: c.LastTerminationState, RestartCount: c.RestartCount,
			}
		}
	}
}

// only filters a list into a new slice, so that the original can be freed.
func only[T any](list []T, keep func(T) bool) []T {
	return append([]T(nil), slices.DeleteFunc(list, func(v T) bool { return !keep(v) })...)
}

// interned deduplicates label and annotation strings, most of which are the same on all objects.
func interned(m map[string]string) map[string]string {
	if len(m) == 0 {
		return m
	}
	shared := make(map[string]string, len(m))
	for key, value := range m {
		shared[unique.Make(key).Value()] = unique.Make(value).Value()
	}
	return shared
}
