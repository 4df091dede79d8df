package controllers

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// Objects are listed and read by their labels, which anybody can change. So a pass sees each object of ours with the labels
// that it should have, and puts them back. Otherwise a claim without its label would be a lost disk, and without the newest
// revision the members would go back to an older image.

// withUnlabelled adds to a list those objects of ours that it lacks, of the names that are expected in it. While it lacks none,
// the API server is asked nothing.
func withUnlabelled[T any, P interface {
	*T
	client.Object
}](ctx context.Context, from client.Reader, namespace string, list []T, expected []string, isOurs func(P) bool) ([]T, error) {
	seen := map[string]bool{"": true}
	for i := range list {
		seen[P(&list[i]).GetName()] = true
	}
	for _, name := range expected {
		if seen[name] {
			continue
		}
		seen[name] = true
		obj := P(new(T))
		switch err := from.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, obj); {
		case apierrors.IsNotFound(err):
		case err != nil:
			return nil, fmt.Errorf("get %T %s: %w", obj, name, err)
		case isOurs(obj):
			list = append(list, *obj)
		}
	}
	return list, nil
}

// controlledBy tells the objects of a quorum by their owner.
func controlledBy[P client.Object](mq *v1alpha1.MetadataQuorum) func(P) bool {
	return func(obj P) bool { return metav1.IsControlledBy(obj, mq) }
}

// expected are the names that the status has for one object of each member.
func (s *scope) expected(name func(v1alpha1.MemberStatus) string) []string {
	var names []string
	for _, m := range s.mq.Status.Members {
		names = append(names, name(m))
	}
	return names
}

// relabel gives the copy that this pass reads its labels, and notes them for act if it lacked any.
func (s *scope) relabel(obj metav1.Object, labels map[string]string) {
	if resources.Relabel(obj, labels) {
		s.labels[obj.GetUID()] = labels
	}
}

// provenClaim: a claim is ours whatever its labels say. One that the identity record contradicts is not: a person is told to
// take the label off such a one, and it has to stay off.
func (s *scope) provenClaim(pvc *corev1.PersistentVolumeClaim) bool {
	return s.obs.Identity != nil && resources.ClaimMatches(pvc, s.obs.Identity) &&
		(metav1.GetControllerOf(pvc) == nil || metav1.IsControlledBy(pvc, s.mq))
}

// relabelClaim asks the status whose claim it is before it asks the claim.
func (s *scope) relabelClaim(pvc *corev1.PersistentVolumeClaim) {
	var last *int32
	if i := slices.IndexFunc(s.mq.Status.Members, func(m v1alpha1.MemberStatus) bool { return m.Claim == pvc.Name }); i >= 0 {
		last = &s.mq.Status.Members[i].NodeID
	}
	s.relabel(pvc, resources.LabelsOfClaim(s.mq, pvc, last))
}

// expectedPods are those of the status, and those of the claims in use.
func (s *scope) expectedPods() []string {
	names := s.expected(func(m v1alpha1.MemberStatus) string { return m.Pod })
	for _, c := range s.obs.Claims {
		if !c.Parked {
			names = append(names, plan.PodName(s.mq.Name, c.NodeID))
		}
	}
	return names
}
