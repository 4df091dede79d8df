package plan

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file applies storage.volumeAttributesClassName to existing PVCs.

// Attributes is a PVC's VolumeAttributesClass, and the state of the change to that class.
type Attributes struct {
	Class   string
	State   corev1.PersistentVolumeClaimModifyVolumeStatus // "" unless the storage driver reports an unfinished change
	Problem string                                         // the storage driver's error, or ""
}

// modifyVolumes gives the PVCs in use the class in the spec. Kubernetes does not allow removing a class, so
// the PVCs keep theirs if the spec has none. A pending PVC is immutable, and discardClaims replaces it.
func modifyVolumes(o Observation) []Action {
	var acts []Action
	for _, c := range o.Claims {
		if o.takesAttributes(c) && c.Attributes.Class != o.Want.AttributesClass {
			acts = append(acts, ModifyClaim{Name: c.Name, UID: c.UID, Class: o.Want.AttributesClass})
		}
	}
	return acts
}

func (o Observation) takesAttributes(c Claim) bool {
	bound := c.Volume > 0 && !c.VolumeLost
	inUse := !c.Parked && !c.Deleting
	return o.Want.AttributesClass != "" && bound && inUse
}

// notModified reports a class that a volume cannot get. It does not wait for a change in progress, which can
// take hours while the volume works as usual.
func notModified(o Observation) (Step, bool) {
	for _, c := range o.Claims {
		a := c.Attributes
		if !o.takesAttributes(c) || a.Class != o.Want.AttributesClass {
			continue
		}
		switch a.State {
		case corev1.PersistentVolumeClaimModifyVolumePending:
			return stall(v1alpha1.ReasonVolumeNotModified, "PVC %s waits for VolumeAttributesClass %s; "+
				"create that class, or correct storage.volumeAttributesClassName", c.Name, a.Class)
		case corev1.PersistentVolumeClaimModifyVolumeInfeasible:
			return stall(v1alpha1.ReasonVolumeNotModified, "the storage driver rejects VolumeAttributesClass %s for PVC %s%s; "+
				"set storage.volumeAttributesClassName to another class", a.Class, c.Name, parenthesis(a.Problem))
		default:
		}
	}
	return Step{}, false
}
