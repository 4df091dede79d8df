package controllers

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// steady reports whether the reconcile has left nothing to wait for, so that the poller may check just the leader.
// Routes to a Gateway are not watched, so a quorum with external access is never steady.
func (s *scope) steady(step plan.Step) bool {
	secured := s.security == nil || (s.security.plan.Reason == v1alpha1.ReasonSecured && s.security.plan.Status.UpToDate)
	backedUp := s.mq.Spec.Backup == nil || s.backup.ip != ""
	// A first deployment is up to date before its members have settled, which SafeToRestart still waits for.
	idle := step.Reason == v1alpha1.ReasonUpToDate && plan.RolloutComplete(s.obs)
	drainsWait := slices.ContainsFunc(s.obs.Budgets, plan.PoolBudget.Closed)
	return idle && !drainsWait && s.mq.Spec.External == nil && secured && backedUp
}
