package controllers

import (
	"context"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
	"github.com/kraft-operator/kraft-operator/controllers/internal/printable"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// This file observes and reports whether storage.whenDeleted: Retain is in effect.

// observeOwnedSecrets finds the Secrets that should outlive the quorum, and would not. It makes no request for those
// that observeSecurity has read, which are usually all.
func (r *MetadataQuorumReconciler) observeOwnedSecrets(ctx context.Context, s *scope) error {
	if s.obs.Want.DeleteWithQuorum || (s.security == nil && s.mq.Status.Security == nil) {
		return nil
	}
	var read map[string]*corev1.Secret
	if s.security != nil {
		read = s.security.live
	}
	names := []string{access.AuthoritySecret(s.mq.Name)}
	for _, u := range access.Users(s.mq.Spec.Security) {
		names = append(names, access.UserSecret(s.mq.Name, u.Name))
	}
	for _, name := range names {
		secret, known := read[name]
		if !known {
			secret = &corev1.Secret{}
			err := r.APIReader.Get(ctx, client.ObjectKey{Namespace: s.mq.Namespace, Name: name}, secret)
			if apierrors.IsForbidden(err) { // the condition Secured reports that
				s.secretsHidden = true
				return nil
			} else if client.IgnoreNotFound(err) != nil {
				return fmt.Errorf("get Secret %s: %w", name, err)
			}
		}
		if secret != nil && metav1.IsControlledBy(secret, s.mq) {
			s.obs.OwnedSecrets = append(s.obs.OwnedSecrets, name)
		}
	}
	return nil
}

// retainSecret removes a Secret's owner reference with an update, because the operator may not patch Secrets.
func (r *MetadataQuorumReconciler) retainSecret(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.RetainSecret) error {
	secret := &corev1.Secret{}
	if err := r.APIReader.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: a.Name}, secret); err != nil {
		return client.IgnoreNotFound(err)
	}
	if !metav1.IsControlledBy(secret, mq) { // WriteSecrets was first
		return nil
	}
	own(mq, secret, false)
	return r.Update(ctx, secret, fieldOwner)
}

// whenDeleted returns status.effective.storage.whenDeleted. It is Retain only once no owner reference is left.
func (s *scope) whenDeleted() v1alpha1.RetentionPolicy {
	last := s.mq.Status.Effective
	switch {
	case !plan.Retained(s.obs, s.results):
		return v1alpha1.Delete
	case s.secretsHidden && last != nil:
		return last.Storage.WhenDeleted
	}
	return v1alpha1.Retain
}

// asksToRetain reports whether a spec that cannot be decoded certainly has storage.whenDeleted: Retain. A value that
// cannot be decoded is missing from the spec, so the default counts only if the problem is known to be elsewhere.
func asksToRetain(mq *v1alpha1.MetadataQuorum, problem error) bool {
	if storage := mq.Spec.Storage; storage != nil && storage.WhenDeleted != nil {
		return *storage.WhenDeleted == v1alpha1.Retain
	}
	for _, path := range []string{"spec", "spec.storage", "spec.storage.whenDeleted"} {
		if strings.HasPrefix(problem.Error(), path+" is ") || strings.Contains(problem.Error(), "; "+path+" is ") {
			return false
		}
	}
	mayBeCut := len(problem.Error()) >= printable.NoteBytesMax
	return !mayBeCut
}

// retainUnobserved removes the owner references of a quorum that the operator does not otherwise observe, and updates
// the status that is about to be written.
func (r *MetadataQuorumReconciler) retainUnobserved(ctx context.Context, mq *v1alpha1.MetadataQuorum, next *v1alpha1.MetadataQuorumStatus) error {
	s := &scope{mq: mq, labels: map[types.UID]map[string]string{}, from: r.APIReader}
	for _, read := range []func(context.Context, *scope) error{r.observeIdentity, r.observeClaims, r.observeOwnedSecrets} {
		if err := read(ctx, s); err != nil {
			return err
		}
	}
	err := r.act(ctx, s, plan.Step{Reason: v1alpha1.ReasonInvalidSpec, Actions: plan.Retain(s.obs)})
	if next.Effective != nil {
		next.Effective.Storage.WhenDeleted = s.whenDeleted()
	}
	return err
}
