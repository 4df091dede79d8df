package controllers

import (
	"reflect"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// This file decides whose an object is. See ADR 65.

// owner classifies an object's owner.
type owner int

const (
	ours      owner = iota
	oldOwners       // the object belongs to a deleted MetadataQuorum of the same name
	others
)

// ownership classifies an object by the UID in its controller reference, or by its labels if it has no
// such reference. Retained PVCs never have one. Other objects can lose theirs through kubectl delete
// --cascade=orphan or a restore from a backup. A user's copy can have both, so the name must fit too.
func ownership(mq *v1alpha1.MetadataQuorum, obj metav1.Object) owner {
	ref := metav1.GetControllerOf(obj)
	nameFits, labelsFit := resources.Recognize(mq, kindOf(obj), obj)
	switch {
	case !nameFits, ref == nil && !labelsFit:
		return others
	case ref == nil, ref.UID == mq.UID:
		return ours
	case ref.Kind == "MetadataQuorum" && ref.Name == mq.Name:
		return oldOwners
	}
	return others
}

func kindOf(obj metav1.Object) plan.Kind {
	switch obj := obj.(type) {
	case *metav1.PartialObjectMetadata:
		return plan.Kind(obj.Kind)
	case *unstructured.Unstructured:
		return plan.Kind(obj.GetKind())
	default: // decoding clears the kind of a typed object
		return plan.Kind(reflect.TypeOf(obj).Elem().Name())
	}
}

// addConflict records an object with another owner.
func (s *scope) addConflict(kind plan.Kind, obj metav1.Object) {
	conflict := plan.Conflict{Kind: kind, Name: obj.GetName(), OldOwner: ownership(s.mq, obj) == oldOwners}
	s.obs.Conflicts = append(s.obs.Conflicts, conflict)
}

// foundForeign handles a listed object that is not the quorum's. It matters only if the quorum needs
// its name, or has to wait for the garbage collector.
func (s *scope) foundForeign(obj metav1.Object, nameNeeded bool) {
	if nameNeeded || ownership(s.mq, obj) == oldOwners {
		s.addConflict(kindOf(obj), obj)
	}
}
