package controllers

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// This file observes and reports the volumes that an earlier quorum with the same name has left.

// retainedPeriod is how long the result of a search for retained PVs is cached. Each search lists all PVs.
const retainedPeriod = 5 * time.Minute

// retainedVolumes is the result of such a search. It is not modified after it is stored.
type retainedVolumes struct {
	quorum  types.UID
	read    time.Time
	volumes []plan.RetainedVolume
}

// observeAdoption finds the PVCs of an unfinished `kubectl quorum adopt`. They have no labels, so they are not in the cache.
func (r *MetadataQuorumReconciler) observeAdoption(ctx context.Context, s *scope) error {
	if !plan.CreatesIdentity(s.obs) {
		return nil
	}
	var list corev1.PersistentVolumeClaimList
	if err := r.APIReader.List(ctx, &list, client.InNamespace(s.mq.Namespace)); err != nil {
		return fmt.Errorf("list the namespace's PVCs: %w", err)
	}
	for _, pvc := range list.Items {
		if resources.IsVolumeClaim(s.mq.Name, &pvc) {
			s.obs.AdoptionClaims = append(s.obs.AdoptionClaims, pvc.Name)
		}
	}
	slices.Sort(s.obs.AdoptionClaims)
	return nil
}

// observeEarlierVolumes looks for an earlier quorum's PVs while a new quorum forms, and afterwards for as long as the
// status reports some. A failed search changes nothing, because the operator also runs without access to PVs.
func (r *MetadataQuorumReconciler) observeEarlierVolumes(ctx context.Context, s *scope) error {
	reported := meta.FindStatusCondition(s.mq.Status.Conditions, v1alpha1.ConditionEarlierVolumesFound)
	if !plan.CreatedNew(s.obs) || (s.obs.Memory.Bootstrapped && reported == nil) {
		return nil
	}
	found := r.quorums.get(s.mq).retained
	if found.quorum != s.mq.UID || s.obs.Now.Sub(found.read) >= retainedPeriod {
		volumes, err := r.volumesClaimedIn(ctx, s.mq.Namespace)
		if err != nil && !apierrors.IsForbidden(err) {
			log.FromContext(ctx).Error(err, "Could not list the PVs")
			if reported != nil {
				s.earlierVolumes = reported.Message
			}
			return nil
		}
		found = retainedVolumes{quorum: s.mq.UID, read: s.obs.Now, volumes: retainedBy(s.mq.Name, volumes)}
		r.quorums.update(s.mq, func(q *quorumState) { q.retained = found })
	}
	s.earlierVolumes = plan.EarlierVolumes(s.obs, found.volumes)
	return nil
}

// retainedBy returns those of a namespace's PVs that a quorum with this name has used, and that Kubernetes keeps.
func retainedBy(quorum string, volumes []corev1.PersistentVolume) []plan.RetainedVolume {
	var retained []plan.RetainedVolume
	for _, v := range volumes {
		kept := v.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain && v.DeletionTimestamp == nil
		if kept && resources.IsClaimName(quorum, v.Spec.ClaimRef.Name) {
			retained = append(retained, plan.RetainedVolume{Name: v.Name, Claim: v.Spec.ClaimRef.Name})
		}
	}
	return retained
}

func earlierVolumesCondition(f conditionFacts) condition {
	if f.earlierVolumes == "" {
		return condition{}
	}
	return condition{status: metav1.ConditionTrue, reason: v1alpha1.ReasonVolumesNotAdopted, message: f.earlierVolumes}
}

// announceEarlierVolumes warns once that a quorum was created beside an earlier one's PVs.
func (r *MetadataQuorumReconciler) announceEarlierVolumes(mq *v1alpha1.MetadataQuorum, old, next *v1alpha1.MetadataQuorumStatus) {
	is := meta.FindStatusCondition(next.Conditions, v1alpha1.ConditionEarlierVolumesFound)
	if is != nil && !meta.IsStatusConditionTrue(old.Conditions, is.Type) {
		r.event(mq, nil, corev1.EventTypeWarning, event.ReasonEarlierVolumesFound, event.ActionObserve, "%s", is.Message)
	}
}
