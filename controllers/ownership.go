package controllers

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// addConflict records an object with another owner.
func (s *scope) addConflict(kind plan.Kind, obj metav1.Object) {
	conflict := plan.Conflict{Kind: kind, Name: obj.GetName(), OldOwner: resources.OwnershipOf(s.mq, obj) == resources.OldOwners}
	s.obs.Conflicts = append(s.obs.Conflicts, conflict)
}

// foundForeign handles a listed object that is not the quorum's. It matters only if the quorum needs
// its name, or has to wait for the garbage collector.
func (s *scope) foundForeign(obj metav1.Object, nameNeeded bool) {
	if nameNeeded || resources.OwnershipOf(s.mq, obj) == resources.OldOwners {
		s.addConflict(resources.KindOf(obj), obj)
	}
}
