package controllers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// This file creates a member's Pod, from another revision if admission rejects the planned one.

// annotationOverQuota is on a Pod that has an older revision because a ResourceQuota rejected the
// wanted one. Its value is the rejected revision, a space, and the limits that it exceeded.
const annotationOverQuota = "kraft-operator.io/over-quota"

// createMemberPod returns the first rejection, unless another revision is admitted. In that case the
// rollout's dry run reports it.
func (r *MetadataQuorumReconciler) createMemberPod(ctx context.Context, s *scope, a plan.CreateMemberPod) error {
	err := r.createPod(ctx, s, a.Revision, func(from *resources.Stored) *corev1.Pod {
		return resources.MemberPod(s.mq, from, a)
	})
	refused, ok := errors.AsType[*refusal](err)
	if !ok || (refused.Reason != v1alpha1.ReasonInvalidTemplate && refused.Reason != v1alpha1.ReasonRefusedForNow) {
		return err
	}

	for _, revision := range plan.Fallbacks(s.obs, a, refused.Stalled) {
		if refused.quota && s.needSameQuota(a, revision) {
			continue
		}

		other := a
		other.Revision = revision
		otherErr := r.createPod(ctx, s, revision, func(from *resources.Stored) *corev1.Pod {
			pod := resources.MemberPod(s.mq, from, other)
			if limits := exceededLimits(refused); limits != "" {
				pod.Annotations[annotationOverQuota] = a.Revision + " " + limits
			}
			return pod
		})
		switch {
		case otherErr == nil:
			r.event(s.mq, nil, corev1.EventTypeWarning, event.ReasonRevisionRejected, event.ActionRoll,
				"Pod %s has revision %s instead of %s: %s", s.podName(a.NodeID), revision, a.Revision, refused.Message)
			return nil
		case !isRefusal(otherErr): // the next reconcile retries this revision before a worse one
			return err
		}
	}
	return err
}

func (s *scope) needSameQuota(a plan.CreateMemberPod, revision string) bool {
	planned, other := s.stored(a.Revision), s.stored(revision)
	return planned != nil && other != nil && resources.PlacedAlike(s.mq.Name, v1alpha1.Pool(a.NodeID), planned, other)
}

// exceededLimits returns the end of a ResourceQuota's rejection, such as "limits.memory=2Gi,pods=3", or "".
func exceededLimits(refused *refusal) string {
	_, limits, _ := strings.Cut(refused.Message, ", limited: ")
	return limits
}

// quotaVerdict judges a ResourceQuota's rejection of a dry run. That usually means nothing, because
// deleting the current Pod frees quota. But if these limits have already rejected the revision after
// such a deletion, another restart would only bring back the old revision again.
func (s *scope) quotaVerdict(a plan.CheckPod, refused *refusal) error {
	current := strings.Split(exceededLimits(refused), ",")
	stillExceeded := func(limit string) bool { return slices.Contains(current, limit) }

	for _, p := range s.obs.Pods {
		revision, limits, _ := strings.Cut(s.overQuota[p.Name], " ")
		if revision == a.Revision && slices.ContainsFunc(strings.Split(limits, ","), stillExceeded) {
			return &refusal{Reason: v1alpha1.ReasonRefusedForNow, Message: fmt.Sprintf(
				"revision %s exceeds a ResourceQuota (%s), so Pod %s has returned with an older one. Raise the quota, "+
					"or lower the Pods' resources. If you have freed quota instead, delete that Pod to try again",
				revision, limits, p.Name)}
		}
	}
	return nil
}
