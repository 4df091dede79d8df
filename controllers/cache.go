package controllers

import (
	"maps"
	"slices"
	"sync/atomic"
	"unique"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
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
		DefaultTransform:  slim,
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

// slim removes the large fields that the reconciler never reads from an object before it is cached.
func slim(obj any) (any, error) {
	switch o := obj.(type) {
	case *v1alpha1.MetadataQuorum:
		for i := range o.ManagedFields { // keep the entries, because lastStatusWrite reads their times
			o.ManagedFields[i].FieldsV1 = nil
		}
	case *corev1.Pod:
		o.ManagedFields = nil
		slimPod(o)
	case *corev1.PersistentVolumeClaim:
		o.ManagedFields = nil
		o.Spec.Resources.Requests, o.Status.Capacity = sharedSize(o.Spec.Resources.Requests), sharedSize(o.Status.Capacity)
	case client.Object:
		o.SetManagedFields(nil)
	}
	if o, ok := obj.(client.Object); ok {
		o.SetLabels(interned(o.GetLabels()))
		o.SetAnnotations(interned(o.GetAnnotations()))
	}
	return obj, nil
}

// slimPod keeps the fields that pods.go reads, and the volumes that name the Pod's PVC and Secret.
func slimPod(pod *corev1.Pod) {
	s := &pod.Spec
	s.Containers = nil
	s.InitContainers = nil
	s.Affinity = nil
	s.TopologySpreadConstraints = nil
	s.Tolerations = nil
	s.SecurityContext = nil
	s.Volumes = only(s.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil || v.Secret != nil })
	pod.Status.Conditions = only(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodScheduled || c.Type == corev1.ContainersReady || c.Type == corev1.PodReady
	})
	for _, statuses := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
		for i, c := range statuses {
			statuses[i] = corev1.ContainerStatus{Name: c.Name, State: c.State, LastTerminationState: c.LastTerminationState, RestartCount: c.RestartCount}
		}
	}
}

// only filters a list into a new slice, so that the original can be freed.
func only[T any](list []T, keep func(T) bool) []T {
	return append([]T(nil), slices.DeleteFunc(list, func(v T) bool { return !keep(v) })...)
}

// lastSize is the most recent result of sharedSize.
var lastSize atomic.Pointer[corev1.ResourceList]

// sharedSize lets consecutive PVCs of the same size share one map, which saves more than 512 bytes
// each.
func sharedSize(size corev1.ResourceList) corev1.ResourceList {
	if len(size) == 0 {
		return size
	}
	if last := lastSize.Load(); last != nil && maps.Equal(*last, size) {
		return *last
	}
	lastSize.Store(&size)
	return size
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
