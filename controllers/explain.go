package controllers

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// Explain observes and plans like Reconcile but writes nothing. It returns what the operator would do
// next, and why. It needs only Client, APIReader, Admin, DefaultImage and DNSCacheTTL.
func (r *MetadataQuorumReconciler) Explain(ctx context.Context, mq *v1alpha1.MetadataQuorum) (plan.Observation, plan.Step, error) {
	s, err := r.observeFromOutside(ctx, mq)
	if err != nil {
		return plan.Observation{}, plan.Step{}, err
	}
	return s.obs, plan.Next(s.obs), nil
}

// Forecast predicts everything that the operator would do if mq were applied. It needs the same fields as Explain.
// New Pods, members' Services and volume expansions are sent to the API server as dry runs. The result "unchecked" describes those
// that failed for a reason other than the spec, such as the caller's permissions.
func (r *MetadataQuorumReconciler) Forecast(ctx context.Context, mq *v1alpha1.MetadataQuorum) (f plan.Forecast, unchecked []string, err error) {
	dry := &MetadataQuorumReconciler{
		Client: client.NewDryRunClient(r.Client), APIReader: r.APIReader, Admin: r.Admin, DefaultImage: r.DefaultImage, DNSCacheTTL: r.DNSCacheTTL,
		Recorder: &events.FakeRecorder{}, // discards events
	}
	if dry.usersAssigned, err = assignsUsers(r.RESTMapper()); err != nil {
		return f, nil, err
	}
	s, err := dry.observeFromOutside(ctx, mq)
	if err != nil {
		return f, nil, err
	}
	if sec := s.security; sec != nil && sec.problem != nil && sec.problem.Reason == v1alpha1.ReasonForbidden {
		return f, nil, errors.New("a forecast for a quorum with TLS needs the RBAC permission to get its Secrets")
	}
	for i, p := range s.obs.Pods { // the Secrets will have been written
		s.obs.Pods[i].LacksSecret = s.security.needsMount() && !slices.Contains(s.mounting, p.NodeID)
	}
	if s.unstored != nil {
		s.revisions = append(s.revisions, *resources.Revision(mq, s.unstored, s.nextNumber()))
	}
	s.security = nil // the Pod of a dry run does not wait for its Secret

	verdicts := map[any]plan.Finding{}
	check := func(a plan.Action) plan.Finding {
		if !s.canDryRun(a) {
			return plan.Finding{}
		}
		var key any = a
		if pod, ok := a.(plan.CheckPod); ok { // one dry run stands for all Pods of a pool
			key = v1alpha1.Pool(pod.NodeID)
		}
		if _, known := verdicts[key]; !known {
			verdict, err := dry.dryRun(ctx, s, a)
			if err != nil {
				unchecked = append(unchecked, fmt.Sprintf("could not %s: %v", plan.Describe(s.mq.Name, a), err))
			}
			verdicts[key] = verdict
		}
		return verdicts[key]
	}
	return plan.Predict(s.obs, check), unchecked, ctx.Err()
}

// observeFromOutside is observe for a caller other than the operator.
func (r *MetadataQuorumReconciler) observeFromOutside(ctx context.Context, mq *v1alpha1.MetadataQuorum) (*scope, error) {
	s, err := r.observe(ctx, mq, false)
	if err != nil {
		return nil, fmt.Errorf("observe: %w", err)
	}

	// The limit on a view's age protects the operator's actions. This caller takes none, and exceeds the limit
	// whenever it waits for a silent member, or is far from the API server.
	if view := s.obs.View; view != nil {
		view.At = s.obs.Now
	}

	// The backup's Pod also depends on the operator's image and flags, which the caller does not know.
	if backup := &s.obs.Backup; backup.Pod != nil && !resources.BackupSpecDiffers(s.backup.live, s.backup.wanted) {
		backup.Hash = backup.Pod.Hash
	}
	return s, nil
}

// canDryRun reports whether the API server may reject an action because of the spec, and can judge it now.
func (s *scope) canDryRun(a plan.Action) bool {
	switch a := a.(type) {
	case plan.CheckPod:
		return true
	case plan.ApplyMemberService:
		return a.UID == ""
	case plan.ResizeClaim:
		return slices.ContainsFunc(s.obs.Claims, func(c plan.Claim) bool { return c.UID == a.UID && c.Volume > 0 })
	default:
		return false
	}
}

// dryRun returns the refusal with which an action would stall the operator, or an error if it cannot tell.
func (r *MetadataQuorumReconciler) dryRun(ctx context.Context, s *scope, a plan.Action) (plan.Finding, error) {
	err := r.execute(ctx, s, a)
	refused, ok := errors.AsType[*refusal](err)
	if !ok || !refused.Stalled || deniedByRBAC(refused.Message) {
		return plan.Finding{}, err
	}
	return plan.Finding{Reason: refused.Reason, Message: refused.Message, Stalled: true}, nil
}
