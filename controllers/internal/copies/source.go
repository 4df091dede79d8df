package copies

import (
	"context"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// source is a user's Secret, which the goroutines of its copies share.
type source struct {
	mu     sync.Mutex
	secret *corev1.Secret
}

// readSource reads a user's Secret. The result is empty if the Secret is missing, forbidden or not the
// quorum's, which the quorum's conditions report.
func (c Copier) readSource(ctx context.Context, mq *v1alpha1.MetadataQuorum, name string) (*source, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	secret := &corev1.Secret{}
	err := c.Reader.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: name}, secret)
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) {
		return nil, err
	}

	if err != nil || resources.OwnershipOf(mq, secret) != resources.Ours {
		secret = &corev1.Secret{}
	}
	return &source{secret: secret}, nil
}

// addNamespace lists a namespace on the Secret, so that the user is revoked when that namespace leaves
// the spec. It must succeed before the namespace gets the password, and fails if the Secret has
// changed since it was read.
func (s *source) addNamespace(ctx context.Context, writer client.Writer, namespace string) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	listed := resources.CopiedTo(s.secret)
	if slices.Contains(listed, namespace) {
		return nil
	}

	next := s.secret.DeepCopy()
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, v1alpha1.AnnotationCopiedTo, strings.Join(append(listed, namespace), " "))
	if err := writer.Update(ctx, next, fieldOwner); err != nil {
		return err
	}
	s.secret = next
	return nil
}
