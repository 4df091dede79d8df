package controllers

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// listRevisions lists the revisions with the quorum's label. Large ones lack their content.
func (s *scope) listRevisions(ctx context.Context) (*appsv1.ControllerRevisionList, error) {
	if s.cached {
		list := &appsv1.ControllerRevisionList{}
		return list, s.from.List(ctx, list, s.labelled()...)
	}
	return kube.ListInPages[appsv1.ControllerRevisionList](ctx, s.from, func(rev client.Object) client.Object {
		kube.Slim(rev)
		return rev
	}, s.labelled()...)
}

// copiedFrom returns the other namespace from which a backup tool has restored the quorum, or "".
// Such a tool drops owner references. A quorum that owns a revision has been managed here, perhaps by
// an earlier release, and must keep running whatever is restored beside it.
func (s *scope) copiedFrom() string {
	owned := func(rev appsv1.ControllerRevision) bool { return metav1.IsControlledBy(&rev, s.mq) }
	if len(s.revisions) == 0 || slices.ContainsFunc(s.revisions, owned) {
		return ""
	}

	newest := s.stored(s.revisions[len(s.revisions)-1].Name)
	if newest == nil {
		return ""
	}
	if namespace := newest.Namespace(); namespace != s.mq.Namespace {
		return namespace
	}
	return ""
}

// nextNumber returns the number for a new revision.
func (s *scope) nextNumber() int64 {
	if n := len(s.revisions); n > 0 {
		return s.revisions[n-1].Revision + 1
	}
	return 1
}

// createRevision renders and stores a revision, then creates the ConfigMap from the stored copy. If
// another operator version stored the revision first, its rendering is used.
func (r *MetadataQuorumReconciler) createRevision(ctx context.Context, s *scope, name string) error {
	if s.revision(name) == nil {
		rendered, err := r.render(s.mq, s.clusterID(), s.image)
		if err != nil {
			return fmt.Errorf("render revision %s: %w", name, err)
		}
		if err := r.create(ctx, s.mq, resources.Revision(s.mq, rendered, s.nextNumber())); err != nil {
			return err
		}
		r.announceImageFromClaims(s)
	}
	var rev appsv1.ControllerRevision
	if err := r.APIReader.Get(ctx, client.ObjectKey{Namespace: s.mq.Namespace, Name: name}, &rev); err != nil {
		return fmt.Errorf("read back revision %s: %w", name, err)
	}
	stored, err := resources.ReadRevision(&rev)
	if err != nil {
		return err
	}
	return r.create(ctx, s.mq, resources.Config(s.mq, name, stored))
}

func (r *MetadataQuorumReconciler) render(mq *v1alpha1.MetadataQuorum, clusterID, image string) (*resources.Stored, error) {
	if r.Render != nil {
		return r.Render(mq, clusterID, image)
	}
	return resources.Render(mq, clusterID, image)
}

// raiseRevision makes a stored revision the newest, after the spec was changed back to it.
func (r *MetadataQuorumReconciler) raiseRevision(ctx context.Context, s *scope, name string) error {
	rev := s.revision(name)
	if rev == nil {
		return fmt.Errorf("ControllerRevision %s is gone", name)
	}
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"resourceVersion":%q},"revision":%d}`, rev.UID, rev.ResourceVersion, s.nextNumber())
	if err := r.Patch(ctx, rev.DeepCopy(), client.RawPatch(types.MergePatchType, patch), fieldOwner); err != nil {
		return fmt.Errorf("raise revision %s: %w", name, err)
	}
	return nil
}

func (r *MetadataQuorumReconciler) deleteRevision(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.DeleteRevision) error {
	name := metav1.ObjectMeta{Namespace: mq.Namespace, Name: a.Name}
	if a.Config != "" {
		if err := r.delete(ctx, &corev1.ConfigMap{ObjectMeta: name}, a.Config); err != nil {
			return err
		}
	}
	return r.delete(ctx, &appsv1.ControllerRevision{ObjectMeta: name}, a.UID)
}

// revisionChanges continues a sentence about the wanted revision with what it changes, or returns "". It compares with the
// stable revision. In a revert to that, it compares with the revision that the members leave.
func (s *scope) revisionChanges() string {
	wanted, stable := s.obs.Revision.Name, s.obs.Memory.Update.StableRevision
	var earlier string
	for _, p := range s.obs.Pods {
		leaves := p.Revision != wanted && plan.Outdated(s.obs, p)
		if leaves && (earlier == "" || p.Revision == stable) {
			earlier = p.Revision
		}
	}
	from, to := s.stored(earlier), s.stored(wanted)
	if from == nil || to == nil {
		return ""
	}
	if changes := resources.Changes(from, to); changes != "" {
		return fmt.Sprintf(". Compared with %s, it changes %s", earlier, changes)
	}
	return ""
}

// applyConfiguration converts an object for server-side apply, with the UID that the live object must
// have.
func applyConfiguration(obj client.Object, uid types.UID) (runtime.ApplyConfiguration, error) {
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(obj)
	if err != nil {
		return nil, err
	}
	u := &unstructured.Unstructured{Object: content}
	u.SetUID(uid)
	unstructured.RemoveNestedField(u.Object, "status")
	unstructured.RemoveNestedField(u.Object, "metadata", "creationTimestamp")
	return client.ApplyConfigurationFromUnstructured(u), nil
}
