package controllers

import (
	"context"
	"fmt"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// Explain observes and plans like Reconcile but writes nothing. It returns what the operator would do
// next, and why. It needs only Client, APIReader, Admin and DefaultImage.
func (r *MetadataQuorumReconciler) Explain(ctx context.Context, mq *v1alpha1.MetadataQuorum) (plan.Observation, plan.Step, error) {
	s, err := r.observe(ctx, mq, false)
	if err != nil {
		return plan.Observation{}, plan.Step{}, fmt.Errorf("observe: %w", err)
	}
	// The backup's Pod also depends on the operator's image and flags, which the caller does not know.
	if backup := &s.obs.Backup; backup.Pod != nil && !resources.BackupSpecDiffers(s.backup.live, s.backup.wanted) {
		backup.Hash = backup.Pod.Hash
	}
	return s.obs, plan.Next(s.obs), nil
}
