package controllers

import (
	"errors"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// This file converts between the planner's findings and what only the reconciler has: errors and the status.

// outcomeOf describes the execution of a step for plan.Conclude.
func outcomeOf(s *scope, step plan.Step, actErr error) plan.Outcome {
	out := plan.Outcome{Results: s.results, Earlier: earlierStall(s.mq)}
	if since := s.mq.Status.FailingSince; since != nil {
		out.FailsTooLong = s.obs.Now.Sub(since.Time) > s.obs.Want.MemberTimeout
	}
	if s.mq.Status.ObservedGeneration == s.mq.Generation {
		out.WaitingSince = kube.TimeOf(s.mq.Status.WaitingSince)
	}

	subject := plan.Subject{Check: plan.CheckRequest}
	refused, isRefusal := errors.AsType[*refusal](actErr)
	switch {
	case actErr == nil:
	case !isRefusal:
		// The error text changes with every attempt, so it goes only to the log.
		out.Failed = plan.Finding{
			Subject: subject, Reason: v1alpha1.ReasonActionFailed,
			Message: "a request to the API server or the quorum failed and will be retried: " + step.Message,
		}
	case refused.optional, refused.unanswered:
		out.Failed = refused.finding()
	default:
		out.Rejected = refused.finding()
	}
	return out
}

func (r *refusal) finding() plan.Finding {
	return plan.Finding{Subject: plan.Subject{Check: plan.CheckRequest, Request: r.request}, Reason: r.Reason, Message: r.Message, Stalled: r.Stalled}
}

// earlierStall returns the stall in the status, unless it was found for another spec.
func earlierStall(mq *v1alpha1.MetadataQuorum) plan.Finding {
	c := meta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionStalled)
	if c == nil || c.ObservedGeneration != mq.Generation {
		return plan.Finding{}
	}
	f := plan.Finding{Reason: c.Reason, Message: c.Message, Stalled: true}
	if stall := mq.Status.Stall; stall != nil {
		f.Check, f.Request = plan.Check(stall.Check), stall.Request
		if stall.NodeID != nil {
			f.Member = *stall.NodeID
		}
	}
	return f
}

// stallStatus returns status.stall for a finding.
func stallStatus(f plan.Finding) *v1alpha1.StallStatus {
	if !f.Stalled || f.Check == "" {
		return nil
	}
	stall := &v1alpha1.StallStatus{Check: string(f.Check), Request: f.Request}
	if f.Check.ConcernsMember() {
		stall.NodeID = new(f.Member)
	}
	return stall
}
