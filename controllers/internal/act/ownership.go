package act

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// OrphanedOnPurpose reports whether a step would restore an owner reference although the resource has
// been deleted since it was read. After kubectl delete --cascade=orphan, the garbage collector would
// then delete the object that it has just orphaned. It orphans nothing before the deletion shows, so a
// read after the observation is enough. Kubernetes' own controllers make the same check.
func (r *Runner) OrphanedOnPurpose(ctx context.Context, mq *v1alpha1.MetadataQuorum, step plan.Step) (bool, error) {
	if !slices.ContainsFunc(step.Actions, mayRestoreOwner) {
		return false, nil
	}

	live := &v1alpha1.MetadataQuorum{}
	if err := r.APIReader.Get(ctx, client.ObjectKeyFromObject(mq), live); apierrors.IsNotFound(err) {
		return true, nil
	} else if err != nil {
		return false, fmt.Errorf("get MetadataQuorum again: %w", err)
	}
	return live.UID != mq.UID || live.DeletionTimestamp != nil, nil
}

func mayRestoreOwner(a plan.Action) bool {
	switch a := a.(type) {
	case plan.OwnClaim:
		return a.Own
	case plan.Adopt, plan.ApplyShared, plan.ApplyMemberService, plan.ApplyExternal, plan.ApplyBackupAccount, plan.WriteSecrets:
		return true
	default:
		return false
	}
}

// retainSecret removes a Secret's owner reference with an update, because the operator may not patch Secrets.
func (r *Runner) retainSecret(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.RetainSecret) error {
	secret := &corev1.Secret{}
	if err := r.APIReader.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: a.Name}, secret); err != nil {
		return client.IgnoreNotFound(err)
	}
	if !metav1.IsControlledBy(secret, mq) { // WriteSecrets was first
		return nil
	}
	own(mq, secret, false)
	return r.Update(ctx, secret, fieldOwner)
}

// ownershipConflict returns a refusal unless the object belongs to the quorum.
func ownershipConflict(mq *v1alpha1.MetadataQuorum, kind string, live metav1.Object) error {
	if conflict := resources.OwnershipConflict(mq, kind, live); conflict.Reason != "" {
		return refusalFor(conflict)
	}
	return nil
}

// own adds or removes the quorum's owner reference, and leaves other references alone.
func own(mq *v1alpha1.MetadataQuorum, obj client.Object, yes bool) {
	owners := slices.DeleteFunc(obj.GetOwnerReferences(), func(o metav1.OwnerReference) bool { return o.UID == mq.UID })
	if yes {
		owners = append(owners, resources.Owner(mq))
	}
	obj.SetOwnerReferences(owners)
}

// objectOf returns an empty object of a kind that can be orphaned.
func objectOf(mq *v1alpha1.MetadataQuorum, kind plan.Kind, name string) client.Object {
	meta := metav1.ObjectMeta{Namespace: mq.Namespace, Name: name}
	switch kind {
	case plan.KindPod:
		return &corev1.Pod{ObjectMeta: meta}
	case plan.KindConfigMap:
		return &corev1.ConfigMap{ObjectMeta: meta}
	case plan.KindControllerRevision:
		return &appsv1.ControllerRevision{ObjectMeta: meta}
	default:
		panic(fmt.Sprintf("%s %s cannot be adopted", kind, name))
	}
}
