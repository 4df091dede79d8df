package controllers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/access"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// cachedSecrets holds a quorum's Secrets as they were last read. Like the informer cache, it is never
// the basis of a write.
type cachedSecrets struct {
	at   time.Time
	live map[string]*corev1.Secret
}

const (
	secretsCacheTTL = time.Minute
	clockSkewMax    = 5 * time.Minute
)

// readSecrets reads the quorum's Secrets, the users' passwords and the record.
func (r *MetadataQuorumReconciler) readSecrets(ctx context.Context, s *scope) (err error) {
	sec := s.security
	read := cachedSecrets{at: s.obs.Now, live: map[string]*corev1.Secret{}}
	if kept := r.quorums.get(s.mq).secrets; kept != nil && s.cached && s.obs.Now.Sub(kept.at).Abs() < r.interval(secretsCacheTTL) {
		read = cachedSecrets{at: kept.at, live: maps.Clone(kept.live)}
		// Ask again for the missing ones, because the quorum must not stall for a Secret that has just appeared.
		maps.DeleteFunc(read.live, func(_ string, secret *corev1.Secret) bool { return secret == nil })
	}
	sec.live = read.live
	if err := r.readSecret(ctx, s, access.AuthoritySecret(s.mq.Name)); err != nil {
		return err
	}
	if sec.record, err = access.ReadRecord(sec.facts); err != nil {
		return &refusal{Reason: v1alpha1.ReasonInvalidSecret, Stalled: true, Message: err.Error()}
	}
	for _, name := range access.SecretNames(sec.facts, sec.record) {
		if err := r.readSecret(ctx, s, name); err != nil {
			return err
		}
	}
	for _, u := range access.Users(&sec.facts.Spec) {
		if u.PasswordSecretName == nil {
			continue
		}
		if err := r.readSecret(ctx, s, *u.PasswordSecretName); err != nil {
			return err
		}
		if secret := sec.live[*u.PasswordSecretName]; secret != nil {
			sec.facts.Passwords[u.Name] = access.Password{Text: string(secret.Data[access.PasswordKey]), Version: secret.ResourceVersion}
		}
	}
	if name := sec.facts.Spec.ServerCertificateSecretName; name != nil {
		if err := r.readSecret(ctx, s, *name); err != nil {
			return err
		}
		if secret := sec.live[*name]; secret != nil {
			sec.facts.ServerSecret = secret.Data
		}
	}
	r.quorums.update(s.mq, func(q *quorumState) { q.secrets = &read })
	return nil
}

func (r *MetadataQuorumReconciler) readSecret(ctx context.Context, s *scope, name string) error {
	secret, known := s.security.live[name]
	if !known {
		secret = &corev1.Secret{}
		switch err := r.APIReader.Get(ctx, client.ObjectKey{Namespace: s.mq.Namespace, Name: name}, secret); {
		case apierrors.IsNotFound(err):
			secret = nil
		case apierrors.IsForbidden(err):
			return &refusal{
				Reason: v1alpha1.ReasonForbidden, Stalled: true,
				Message: fmt.Sprintf("the operator may not read Secret %s: apply the RBAC role of this release, "+
					"which allows it to get, create, update and delete Secrets", name),
			}
		case err != nil:
			return fmt.Errorf("get Secret %s: %w", name, err)
		}
		if secret != nil {
			dropUnneeded(s, secret)
		}
		s.security.live[name] = secret
	}
	if secret == nil {
		return nil
	}
	s.security.secretBytes += secret.Size()
	if s.security.secretBytes > access.SecretsBytesMax {
		return &refusal{Reason: v1alpha1.ReasonInvalidSecret, Stalled: true, Message: fmt.Sprintf(
			"the quorum's Secrets exceed the limit of %d MiB at Secret %s: remove labels, annotations or keys that were added to them",
			access.SecretsBytesMax>>20, name)}
	}
	if resources.OwnershipOf(s.mq, secret) == resources.Ours {
		s.security.facts.Secrets[name] = resources.ReadSecret(s.mq, secret)
	}
	return nil
}

// dropUnneeded removes from a Secret what the operator need not keep in memory.
func dropUnneeded(s *scope, secret *corev1.Secret) {
	own := resources.OwnershipOf(s.mq, secret) == resources.Ours
	secret.Data = s.security.facts.NeededData(secret.Name, own, secret.Data)
	if !own { // it is never written
		secret.Annotations, secret.ManagedFields = nil, nil
	}
}

// writeSecrets carries out the plan's writes. Each one is conditional on the version that was read.
func (r *MetadataQuorumReconciler) writeSecrets(ctx context.Context, s *scope) (err error) {
	sec := s.security
	if sec.problem != nil {
		return sec.problem
	}
	defer func() { errors.As(err, &sec.problem) }()
	r.quorums.update(s.mq, func(q *quorumState) { q.secrets = nil })
	defer r.refreshSecretVolumes(ctx, s, slices.DeleteFunc(slices.Clone(s.mounting), func(id int32) bool { return !sec.unwritten(id) }))
	var errs []error
	clockChecked := false
	for _, w := range slices.Clone(sec.plan.Writes) {
		var err error
		if !clockChecked && w.Data != nil {
			err = r.checkClock(ctx, s, w)
			clockChecked = err == nil
		}
		if err == nil {
			_, err = r.writeSecret(ctx, r.Client, s, w)
		}
		switch {
		case err == nil:
			sec.plan.Writes = slices.DeleteFunc(sec.plan.Writes, func(other access.Write) bool { return other.Name == w.Name })
			log.FromContext(ctx).Info("Changed a Secret", "details", w.Name)
		case w.Name == access.AuthoritySecret(s.mq.Name):
			return err
		default:
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// refreshSecretVolumes changes an annotation on the Pods of the members whose Secrets were written.
// This makes the kubelet refresh the Pod's volumes immediately. If it fails, the kubelet still does so
// within two minutes.
func (r *MetadataQuorumReconciler) refreshSecretVolumes(ctx context.Context, s *scope, members []int32) {
	for _, p := range s.obs.Pods {
		if slices.Contains(members, p.NodeID) && !s.security.unwritten(p.NodeID) {
			_ = r.annotate(ctx, kube.PodRef(s.mq, p.Name), p.UID, v1alpha1.AnnotationWritten, s.security.facts.Now.UTC().Format(time.RFC3339Nano))
		}
	}
}

// checkClock prevents an operator with a wrong clock from issuing certificates that clients reject. It
// learns the API server's time from the managed fields of a dry run.
func (r *MetadataQuorumReconciler) checkClock(ctx context.Context, s *scope, w access.Write) error {
	tried, err := r.writeSecret(ctx, client.NewDryRunClient(r.Client), s, w)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(tried.ManagedFields, func(f metav1.ManagedFieldsEntry) bool {
		return f.Manager == string(fieldOwner) && f.Time != nil && f.Time.Sub(s.security.facts.Now).Abs() > clockSkewMax
	}) {
		return &refusal{
			Reason: v1alpha1.ReasonClockWrong, Stalled: true,
			Message: fmt.Sprintf("the clocks of the operator and of the API server differ by more than %s, "+
				"so the operator writes no Secrets: correct the wrong clock", clockSkewMax),
		}
	}
	return nil
}

func (r *MetadataQuorumReconciler) writeSecret(ctx context.Context, c client.Client, s *scope, w access.Write) (*corev1.Secret, error) {
	live := s.security.live[w.Name]
	if live != nil && resources.OwnershipOf(s.mq, live) != resources.Ours {
		return nil, ownershipConflict(s.mq, "Secret", live)
	}
	// Copy the data: the response is decoded into it, and several Secrets share the same byte slices.
	secret := resources.Secret(s.mq, live, w, s.security.facts.Now).DeepCopy()
	own(s.mq, secret, w.Owned)
	var err error
	switch {
	case w.Data == nil:
		err = client.IgnoreNotFound(c.Delete(ctx, secret, client.Preconditions{UID: &secret.UID}))
	case live == nil:
		err = c.Create(ctx, secret, fieldOwner)
	default:
		err = c.Update(ctx, secret, fieldOwner)
	}
	if refused := refusalOf("Secret "+w.Name, false, err); refused != nil {
		return nil, refused
	} else if err != nil {
		return nil, fmt.Errorf("write Secret %s: %w", w.Name, err)
	}
	return secret, nil
}
