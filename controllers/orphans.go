package controllers

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// orphanedOnPurpose reports whether a step would restore an owner reference although the resource has
// been deleted since it was read. After kubectl delete --cascade=orphan, the garbage collector would
// then delete the object that it has just orphaned. It orphans nothing before the deletion shows, so a
// read after the observation is enough. Kubernetes' own controllers make the same check.
func (r *MetadataQuorumReconciler) orphanedOnPurpose(ctx context.Context, mq *v1alpha1.MetadataQuorum, step plan.Step) (bool, error) {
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
