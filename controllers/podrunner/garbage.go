package podrunner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file simulates the garbage collector, for quorums and the objects that they own. It leaves all other objects alone.

const garbagePeriod = 200 * time.Millisecond

var (
	quorumKind = v1alpha1.GroupVersion.WithKind("MetadataQuorum")
	// dependentKinds are the kinds of a quorum's objects.
	dependentKinds = []schema.GroupVersionKind{
		corev1.SchemeGroupVersion.WithKind("Pod"),
		corev1.SchemeGroupVersion.WithKind("ConfigMap"),
		corev1.SchemeGroupVersion.WithKind("Secret"),
		corev1.SchemeGroupVersion.WithKind("Service"),
		corev1.SchemeGroupVersion.WithKind("ServiceAccount"),
		corev1.SchemeGroupVersion.WithKind("PersistentVolumeClaim"),
		policyv1.SchemeGroupVersion.WithKind("PodDisruptionBudget"),
		appsv1.SchemeGroupVersion.WithKind("ControllerRevision"),
	}
)

type object = metav1.PartialObjectMetadata

// CollectGarbage deletes the quorums in a namespace whose owners are gone, and the objects whose quorum is gone. It also completes
// a quorum's deletion with the policy Foreground or Orphan. Without Options.CollectGarbage, a test decides when it runs.
func (r *Runner) CollectGarbage(ctx context.Context, namespace string) error {
	found, err := findGarbage(ctx, r.reader, namespace)
	errs := []error{err}
	for _, obj := range found.unowned {
		errs = append(errs, client.IgnoreNotFound(r.client.Delete(ctx, obj, client.Preconditions{UID: &obj.UID})))
	}
	for _, mq := range found.deleting {
		errs = append(errs, r.finishDeletion(ctx, mq, found.dependents[mq.UID]))
	}
	return errors.Join(errs...)
}

// collectGarbageUntilDone looks for garbage in the cache, so that an idle cluster sends no requests.
func (r *Runner) collectGarbageUntilDone(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(garbagePeriod):
		}
		found, err := findGarbage(ctx, r.client, metav1.NamespaceAll)
		namespaces := map[string]bool{}
		for _, obj := range slices.Concat(found.unowned, found.deleting) {
			namespaces[obj.Namespace] = true
		}
		for namespace := range namespaces {
			err = errors.Join(err, r.CollectGarbage(ctx, namespace))
		}
		if err != nil && ctx.Err() == nil {
			r.mgr.GetLogger().Error(err, "Garbage was not collected")
		}
	}
}

type garbage struct {
	unowned    []*object               // objects to delete
	deleting   []*object               // quorums whose deletion waits for the garbage collector
	dependents map[types.UID][]*object // by their quorum
}

// findGarbage returns what it has found also with an error, such as an owner whose kind is not installed.
func findGarbage(ctx context.Context, reader client.Reader, namespace string) (garbage, error) {
	found := garbage{dependents: map[types.UID][]*object{}}
	owners := ownerCache{reader: reader, keeps: map[types.UID]bool{}}
	var errs []error
	// The quorums come first: the dependents of a quorum that is being deleted must be listed after that has begun.
	for _, kind := range slices.Concat([]schema.GroupVersionKind{quorumKind}, dependentKinds) {
		var list metav1.PartialObjectMetadataList
		list.SetGroupVersionKind(kind)
		if err := reader.List(ctx, &list, client.InNamespace(namespace)); err != nil {
			return garbage{}, err
		}
		for i := range list.Items {
			obj := &list.Items[i]
			obj.SetGroupVersionKind(kind)
			controller := metav1.GetControllerOf(obj)
			switch {
			case kind == quorumKind:
				if slices.ContainsFunc(obj.Finalizers, isCollectorFinalizer) && obj.DeletionTimestamp != nil {
					found.deleting = append(found.deleting, obj)
				}
			case controller != nil && controller.Kind == quorumKind.Kind:
				found.dependents[controller.UID] = append(found.dependents[controller.UID], obj)
			default:
				continue
			}
			unowned, err := owners.allGone(ctx, obj)
			errs = append(errs, err)
			if unowned && obj.DeletionTimestamp == nil {
				found.unowned = append(found.unowned, obj)
			}
		}
	}
	return found, errors.Join(errs...)
}

func isCollectorFinalizer(name string) bool {
	return name == metav1.FinalizerDeleteDependents || name == metav1.FinalizerOrphanDependents
}

// ownerCache reads each owner once.
type ownerCache struct {
	reader client.Reader
	keeps  map[types.UID]bool // whether the owner still keeps its dependents
}

// allGone reports whether obj has owners, and each of them is gone or waits for the deletion of its dependents.
func (c ownerCache) allGone(ctx context.Context, obj *object) (bool, error) {
	for _, ref := range obj.OwnerReferences {
		if _, known := c.keeps[ref.UID]; !known {
			var owner object
			owner.SetGroupVersionKind(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind))
			err := c.reader.Get(ctx, client.ObjectKey{Namespace: obj.Namespace, Name: ref.Name}, &owner)
			if err != nil && !apierrors.IsNotFound(err) {
				return false, err
			}
			waits := owner.DeletionTimestamp != nil && controllerutil.ContainsFinalizer(&owner, metav1.FinalizerDeleteDependents)
			c.keeps[ref.UID] = owner.UID == ref.UID && !waits
		}
		if c.keeps[ref.UID] {
			return false, nil
		}
	}
	return len(obj.OwnerReferences) > 0, nil
}

// finishDeletion removes the garbage collector's finalizers from a quorum, once its dependents are gone or orphaned.
// Kubernetes waits only for dependents with blockOwnerDeletion, which the operator does not set.
func (r *Runner) finishDeletion(ctx context.Context, mq *object, dependents []*object) error {
	if len(dependents) > 0 && !controllerutil.ContainsFinalizer(mq, metav1.FinalizerOrphanDependents) {
		return nil
	}
	for _, obj := range dependents {
		// This is the real collector's patch. Unlike a merge patch, it makes the API server encode the whole object again.
		patch := fmt.Appendf(nil, `{"metadata":{"ownerReferences":[{"$patch":"delete","uid":%q}],"uid":%q}}`, mq.UID, obj.UID)
		if err := r.client.Patch(ctx, obj, client.RawPatch(types.StrategicMergePatchType, patch)); client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	before := mq.DeepCopy()
	mq.Finalizers = slices.DeleteFunc(mq.Finalizers, isCollectorFinalizer)
	return client.IgnoreNotFound(r.client.Patch(ctx, mq, client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{})))
}
