package controllers

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// survivorsOf returns the log end of each member that responded.
func survivorsOf(answers []*status.Member) []plan.Survivor {
	var all []plan.Survivor
	for _, m := range answers {
		all = append(all, plan.Survivor{NodeID: m.NodeID, DirectoryID: m.DirectoryID, Epoch: m.LogEndEpoch, End: m.LogEndOffset})
	}
	slices.SortFunc(all, func(a, b plan.Survivor) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return all
}

// observeNamespace finds out whether the disks are gone because the namespace is being deleted, so
// that the status recommends no recovery. The operator may not read Namespaces, but such a namespace
// rejects every creation, also as a dry run.
func (r *MetadataQuorumReconciler) observeNamespace(ctx context.Context, s *scope) error {
	if plan.DisksLost(s.obs) {
		ctx, cancel := context.WithTimeout(ctx, plan.MaxViewAge/4) // that rejection precedes any slow webhook
		defer cancel()
		err := r.Create(ctx, kube.IdentityRef(s.mq), client.DryRunAll)
		s.obs.NamespaceDeleting = apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause)
	}
	return nil
}

// observeRecoveries lists the quorum's QuorumRecoveries. They are not watched, because the operator
// must also run without that CRD. They are listed only while a quorum that has formed has no leader or a recovery is
// in progress, and once afterwards.
func (r *MetadataQuorumReconciler) observeRecoveries(ctx context.Context, s *scope) error {
	marked := slices.IndexFunc(s.obs.Claims, func(c plan.Claim) bool { return c.Recovery != nil })
	served := meta.IsStatusConditionTrue(s.mq.Status.Conditions, v1alpha1.ConditionQuorumAvailable)
	formed := s.obs.Identity != nil && s.obs.Identity.Sealed
	if !formed || (marked < 0 && served && plan.LeaderConfirmed(s.obs)) {
		return nil
	}
	all, err := r.recoveries.Get(ctx, r.APIReader, s.mq.Namespace)
	switch {
	case meta.IsNoMatchError(err) || apierrors.IsNotFound(err) || apierrors.IsForbidden(err):
		return nil // the CRD or the RBAC permission is missing
	case err != nil:
		return fmt.Errorf("list QuorumRecoveries: %w", err)
	}
	s.obs.Recoverable = true
	for _, q := range all {
		if q.Spec.QuorumName == s.mq.Name && q.DeletionTimestamp == nil {
			s.recoveries = append(s.recoveries, q)
		}
	}
	slices.SortFunc(s.recoveries, func(a, b v1alpha1.QuorumRecovery) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	for _, q := range s.recoveries {
		request := &plan.Request{Name: q.Name, UID: q.UID, Complete: complete(&q)}
		if q.Spec.AcceptedVerdict != nil {
			request.Accepted = *q.Spec.AcceptedVerdict
		}
		inProgress := marked >= 0 && s.obs.Claims[marked].Recovery.Request == q.UID
		isNext := marked < 0 && !request.Complete
		if inProgress || isNext {
			s.obs.Request = request
			break
		}
	}
	return nil
}

func complete(q *v1alpha1.QuorumRecovery) bool {
	return meta.IsStatusConditionTrue(q.Status.Conditions, v1alpha1.ConditionComplete)
}

// reportRecovery updates the status of each incomplete QuorumRecovery.
func (r *MetadataQuorumReconciler) reportRecovery(ctx context.Context, s *scope, step plan.Step) error {
	for i := range s.recoveries {
		q := &s.recoveries[i]
		if complete(q) {
			continue
		}
		done, reason, message, v := plan.Answer(s.obs, step)
		if s.obs.Request != nil && s.obs.Request.UID != q.UID {
			done = false
			reason = v1alpha1.ReasonNoVerdict
			message = fmt.Sprintf("QuorumRecovery %s is older and is handled first", s.obs.Request.Name)
			v = plan.Verdict{}
		}
		next := q.DeepCopy()
		next.Status.Verdict = nil
		if v.ID != "" {
			next.Status.Verdict = &v1alpha1.Verdict{
				ID: v.ID, NodeID: v.Kept.NodeID, Claim: v.Claim, Epoch: v.Kept.Epoch, LogEndOffset: v.Kept.End, LostVoters: v.Lost, LostAtLeast: v.AtLeast,
			}
		} else if reason == v1alpha1.ReasonRecovering || done {
			next.Status.Verdict = q.Status.Verdict // keep the accepted verdict
		}
		value := metav1.ConditionFalse
		if done {
			value = metav1.ConditionTrue
		}
		meta.SetStatusCondition(&next.Status.Conditions, metav1.Condition{
			Type: v1alpha1.ConditionComplete, Status: value, Reason: reason, Message: message,
			ObservedGeneration: q.Generation, LastTransitionTime: metav1.NewTime(s.obs.Now),
		})
		if equality.Semantic.DeepEqual(q.Status, next.Status) {
			continue
		}
		err := r.Status().Update(ctx, next)
		r.recoveries.Forget(q.Namespace)
		if client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("write the status of QuorumRecovery %s: %w", q.Name, err)
		}
		if done {
			r.event(s.mq, nil, corev1.EventTypeWarning, event.ReasonQuorumRecovered, event.ActionRecover, "%s", message)
		}
	}
	return nil
}

// markRecovery marks the PVC whose log is kept, or removes the mark.
func (r *MetadataQuorumReconciler) markRecovery(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.MarkRecovery) error {
	return r.edit(ctx, claimOf(mq, a.Claim), a.UID, func(obj client.Object) { resources.Recovery(mq, obj, a.Recovery) })
}
