package controllers

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// This file sends a disruptive action only on a fresh view of the members, however slow admission is.

// admissionTimeout limits the dry run and the deletion of a member's Pod. It leaves room for a webhook
// that uses all of Kubernetes' default timeout of 10 s.
const admissionTimeout = 15 * time.Second

// checkPod creates a member's next Pod as a dry run. It ignores a quota rejection, because deleting
// the current Pod frees that quota.
func (r *MetadataQuorumReconciler) checkPod(ctx context.Context, s *scope, a plan.CheckPod) error {
	ctx, cancel := context.WithTimeout(ctx, admissionTimeout)
	defer cancel()
	render := func(from *resources.Stored) *corev1.Pod { return resources.CheckedPod(s.mq, from, a) }
	err := r.createPod(ctx, s, a.Revision, render, client.DryRunAll)

	dryRun := "the dry run before the restart of Pod " + s.podName(a.NodeID)
	refused, isRefused := errors.AsType[*refusal](err)
	switch {
	case err == nil, byQuota(err):
		return nil
	case ctx.Err() != nil:
		return slowAdmission(dryRun)
	case isRefused && refused.Reason == v1alpha1.ReasonRefusedForNow:
		refused.Message = dryRun + " failed: " + refused.Message
	}
	return err
}

// disrupt executes a disruptive action.
//
// A request to the leader is cancelled when the view becomes stale. A request that stops a Pod needs a
// fresh view only to be sent, because a webhook may hold it for longer than any view lasts. It is sent
// once; see eviction.go.
func (r *MetadataQuorumReconciler) disrupt(ctx context.Context, s *scope, a plan.Action) error {
	freshFor := func() time.Duration { return plan.MaxViewAge - r.now().Sub(s.polledAt()) }
	if freshFor() <= 0 && len(s.step.Actions) > 1 { // the earlier actions may be as slow in every retry
		if err := r.confirm(ctx, s, a); err != nil {
			return err
		}
	}
	timeout, timedOut := freshFor(), s.staleView(a)
	if timeout <= 0 {
		return timedOut
	}

	switch a.(type) {
	case plan.EvictPod:
		//nolint:forbidigo // the deadline of a context is on the real clock
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < evictionTimeout {
			return &refusal{
				Reason: v1alpha1.ReasonViewStale, unanswered: true,
				Message: fmt.Sprintf("the reconcile has too little time left to %s; retrying", plan.Describe(s.mq.Name, a)),
			}
		}
		timeout = evictionTimeout
		timedOut = slowAdmission("the request to " + plan.Describe(s.mq.Name, a))
	case plan.DeletePod, plan.StopMembers:
		timeout = admissionTimeout
		timedOut = slowAdmission("the request to " + plan.Describe(s.mq.Name, a))
	default:
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := r.execute(ctx, s, a)
	if err != nil && !isRefusal(err) && ctx.Err() != nil {
		return timedOut
	}
	return err
}

// confirm observes the quorum again. It renews the view if the planner still wants the action, and
// needs nothing before it that this step has not attempted.
func (r *MetadataQuorumReconciler) confirm(ctx context.Context, s *scope, a plan.Action) error {
	mq := &v1alpha1.MetadataQuorum{}
	if err := r.APIReader.Get(ctx, client.ObjectKeyFromObject(s.mq), mq); err != nil {
		return fmt.Errorf("get MetadataQuorum again: %w", err)
	}
	if mq.UID != s.mq.UID || mq.Generation != s.mq.Generation {
		return s.staleView(a)
	}

	fresh, err := r.observe(ctx, s.mq, false)
	if err != nil {
		return fmt.Errorf("observe again: %w", err)
	}
	wanted := plan.Next(fresh.obs).Actions
	isNew := func(action plan.Action) bool { return !containsAction(s.step.Actions, action) }
	if !containsAction(wanted, a) || slices.ContainsFunc(wanted, isNew) {
		return s.staleView(a)
	}

	s.confirmedAt = fresh.polledAt()
	return nil
}

func containsAction(actions []plan.Action, a plan.Action) bool {
	return slices.ContainsFunc(actions, func(other plan.Action) bool { return reflect.DeepEqual(other, a) })
}

func (s *scope) staleView(a plan.Action) error {
	return &refusal{
		Reason: v1alpha1.ReasonViewStale, unanswered: true,
		Message: fmt.Sprintf("member status became stale before the operator could %s; refreshing", plan.Describe(s.mq.Name, a)),
	}
}

func slowAdmission(request string) error {
	return &refusal{
		Reason: v1alpha1.ReasonRefusedForNow, unanswered: true,
		Message: request + " timed out; retrying. Look for a slow admission webhook for Pods: " +
			"kubectl get mutatingwebhookconfigurations,validatingwebhookconfigurations",
	}
}
