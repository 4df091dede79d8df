package controllers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// This file has the writes that give members their PVCs, replace members and stop them.

// markLeaving sets or removes the label of a voter that is being replaced.
func (r *MetadataQuorumReconciler) markLeaving(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.MarkLeaving) error {
	value := "null"
	if a.Leaving {
		value = `"true"`
	}
	return r.labelPod(ctx, kube.PodRef(mq, a.Pod), a.UID, v1alpha1.LabelLeaving, value)
}

// selectPod sets or removes the label by which a member's Services select its Pod.
func (r *MetadataQuorumReconciler) selectPod(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.SelectPod) error {
	value := "null"
	if a.Selected {
		value = fmt.Sprintf(`"%d"`, a.NodeID)
	}
	return r.labelPod(ctx, kube.PodRef(mq, a.Pod), a.UID, v1alpha1.LabelNodeID, value)
}

// labelPod patches one label, provided that the Pod still has this UID.
func (r *MetadataQuorumReconciler) labelPod(ctx context.Context, pod *corev1.Pod, uid types.UID, key, jsonValue string) error {
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"labels":{%q:%s}}}`, uid, key, jsonValue)
	if err := r.Patch(ctx, pod, client.RawPatch(types.MergePatchType, patch), fieldOwner); client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("label Pod %s: %w", pod.Name, err)
	}
	return nil
}

// createClaim creates a member's PVC. With storage.migrate it first checks that no admission webhook
// changes the StorageClass, because the migration would then replace PVCs forever.
func (r *MetadataQuorumReconciler) createClaim(ctx context.Context, s *scope, a plan.CreateClaim) error {
	pvc, want := resources.Claim(s.mq, a, plan.ClaimSize(s.obs)), s.obs.Want
	pvc.Annotations[v1alpha1.AnnotationStorageRequest] = want.StorageRequest()
	pvc.Annotations[v1alpha1.AnnotationRevision] = s.obs.Revision.Name
	if record := plan.ImageRecordForNewClaim(s.obs); record.Image != "" {
		pvc.Annotations[v1alpha1.AnnotationStableImage] = resources.EncodeImageRecord(record)
	}
	if want.Migrate {
		admitted := pvc.DeepCopy()
		if err := r.create(ctx, s.mq, admitted, client.DryRunAll); err != nil {
			return err
		}
		if c, err := resources.ReadClaim(admitted, s.mq.UID); err == nil && !want.Matches(c) {
			return &refusal{Reason: v1alpha1.ReasonRefused, Stalled: true, Message: fmt.Sprintf(
				"cannot migrate: the cluster changes new PVCs to StorageClass %q and access mode %q; "+
					"put those in spec.storage, or unset storage.migrate", c.Class, c.Mode)}
		}
	}
	return r.create(ctx, s.mq, pvc)
}

// modifyClaim changes a PVC's VolumeAttributesClass.
func (r *MetadataQuorumReconciler) modifyClaim(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.ModifyClaim) error {
	pvc := claimOf(mq, a.Name)
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q},"spec":{"volumeAttributesClassName":%q}}`, a.UID, a.Class)
	if err := r.Patch(ctx, pvc, client.RawPatch(types.MergePatchType, patch), fieldOwner); err != nil {
		return fmt.Errorf("set the VolumeAttributesClass of PVC %s: %w", a.Name, err)
	}
	if pvc.Spec.VolumeAttributesClassName == nil { // an API server without the feature drops the field silently
		return &refusal{Reason: v1alpha1.ReasonVolumeNotModified, Stalled: true, Message: fmt.Sprintf(
			"the API server ignores the VolumeAttributesClass of PVC %s; upgrade to Kubernetes 1.34, or remove storage.volumeAttributesClassName", a.Name)}
	}
	return nil
}

// createFormatPod creates the Pod that formats or restores an initial voter's PVC.
func (r *MetadataQuorumReconciler) createFormatPod(ctx context.Context, s *scope, a plan.CreateFormatPod) error {
	return r.createPod(ctx, s, a.Revision, func(from *resources.Stored) *corev1.Pod {
		if plan.Restores(a.Initial) {
			return resources.RestorePod(s.mq, from, a, r.DefaultImage, r.usersAssigned)
		}
		pod := resources.FormatPod(s.mq, from, a)
		if slices.ContainsFunc(a.Initial, func(v plan.InitialVoter) bool { return v.NodeID == a.NodeID && v.Reformat }) {
			pod.Spec.Containers[0].Image = r.DefaultImage
		}
		return pod
	})
}

// replanClaim writes a reduced initial voter set to a PVC, provided that the PVC is unchanged.
func (r *MetadataQuorumReconciler) replanClaim(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.ReplanClaim) error {
	return r.edit(ctx, claimOf(mq, a.Name), a.UID, func(obj client.Object) {
		if obj.GetResourceVersion() == a.ResourceVersion {
			resources.Replan(obj, a, r.now())
		}
	})
}

// discardClaim deletes a PVC that has never had a volume.
func (r *MetadataQuorumReconciler) discardClaim(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.DiscardClaim) error {
	if err := r.deleteUnchanged(ctx, claimOf(mq, a.Name), a.UID, a.ResourceVersion); err != nil {
		return err
	}
	r.event(mq, claimOf(mq, a.Name), corev1.EventTypeNormal, event.ReasonClaimDiscarded, event.ActionScale,
		"PVC %s was deleted: it never had a volume, and it does not fit the spec", a.Name)
	return nil
}

// deleteUnchanged deletes an object, provided that it still has this UID and resource version.
func (r *MetadataQuorumReconciler) deleteUnchanged(ctx context.Context, obj client.Object, uid types.UID, version string) error {
	if err := r.Delete(ctx, obj, client.Preconditions{UID: &uid, ResourceVersion: &version}); client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete %s: %w", obj.GetName(), err)
	}
	return nil
}

// writeSeal sets the seal of an unchanged identity record to a JSON value. null removes the seal.
func (r *MetadataQuorumReconciler) writeSeal(ctx context.Context, mq *v1alpha1.MetadataQuorum, uid types.UID, version, value string) error {
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"resourceVersion":%q,"annotations":{%q:%s}}}`, uid, version, v1alpha1.AnnotationSeal, value)
	if err := r.Patch(ctx, kube.IdentityRef(mq), client.RawPatch(types.MergePatchType, patch), fieldOwner); err != nil {
		return fmt.Errorf("write the seal of the identity record: %w", err)
	}
	return nil
}

// stopMembers deletes the Pods directly. The PDB would not allow evicting a majority.
func (r *MetadataQuorumReconciler) stopMembers(ctx context.Context, s *scope, a plan.StopMembers) error {
	mq := s.mq
	errs := make([]error, len(a.Pods))
	var requests sync.WaitGroup // so that a slow webhook delays the hibernation only once
	for i, p := range a.Pods {
		requests.Go(func() { errs[i] = r.delete(ctx, kube.PodRef(mq, p.Name), p.UID) })
	}
	requests.Wait()

	if err := errors.Join(errs...); err != nil {
		return err
	}
	if s.obs.CopiedFrom == "" { // a copy gets the event of its stall
		r.event(mq, nil, corev1.EventTypeNormal, event.ReasonHibernating, event.ActionScale, "spec.hibernated is set: stopping all members and keeping their PVCs")
	}
	return nil
}
