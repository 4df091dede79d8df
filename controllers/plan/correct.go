package plan

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file applies a corrected spec to PVCs that hold no data. A PVC's spec is immutable, so the
// operator deletes the PVC, and the usual rules create a new one.

// StorageRequest describes the spec's storage. Each PVC is annotated with the value that it was created
// for. Its own spec is no substitute, because the cluster adds the default class and may change any field.
func (w Want) StorageRequest() string {
	return "class=" + w.Class + " mode=" + w.Mode + " size=" + SizeText(w.Size)
}

// disposable reports whether the operator may delete a PVC on which no member has run. If it has a
// volume, that must have been provisioned for this resource, and the quorum must not have started.
func (o Observation) disposable(c Claim) bool {
	if c.PreBound || c.FormattedFor != "" {
		return false
	}
	return c.Pending || NeverStarted(o) && o.planned(c.ClusterID)
}

// storageCorrected reports whether the storage spec has changed since the PVC was created, and the PVC
// has no volume that fits.
func (o Observation) storageCorrected(c Claim) bool {
	return c.Request != o.Want.StorageRequest() && (c.Pending || !o.Want.Matches(c) || c.Volume < o.Want.Size)
}

// placementCorrected reports whether the PVC got its volume under an earlier spec, on a node or in a
// zone where the scheduler cannot place the current spec's Pod.
func (o Observation) placementCorrected(c Claim) bool {
	p := o.formatPod(c.NodeID)
	if p == nil || c.Pending || c.Revision == o.Revision.Name || p.Revision != o.Revision.Name {
		return false
	}
	return p.Problem == corev1.PodReasonUnschedulable && strings.Contains(strings.ToLower(p.Detail), "volume") &&
		o.Now.Sub(p.Created) > problemGrace
}

// misplacedAdvice tells how to replace an initial voter's PVC whose volume is in the wrong place, if the
// other voters have started without it. Operators up to 0.3.0 let them. The operator does not delete the
// PVC itself, because it deletes no volume of a quorum that has run.
func (o Observation) misplacedAdvice(c Claim) string {
	if !o.Identity.Sealed || !LeaderConfirmed(o) || !o.placementCorrected(c) {
		return ""
	}
	return fmt.Sprintf(". The quorum runs without this voter. To give it a new volume, run: kubectl delete pvc -n %s %s --wait=false",
		o.Want.Namespace, c.Name)
}

// correctClaims deletes the PVCs of an unsealed quorum that were created for a wrong spec.
func correctClaims(o Observation) (Step, bool) {
	wrong := slices.DeleteFunc(unparked(o.Claims), func(c Claim) bool {
		return c.Deleting || !o.disposable(c) || !o.storageCorrected(c) && !o.placementCorrected(c)
	})
	if len(wrong) == 0 {
		return Step{}, false
	}
	return do(v1alpha1.ReasonBootstrapping, "recreating empty PVCs, because the spec has changed", discard(wrong)...)
}

// replan deletes the PVCs of an unsealed quorum, and then its identity record, if the spec now asks for
// fewer voters or for a restore. More voters need no new record, because they can join later.
func replan(o Observation) (Step, bool) {
	id, claims := o.Identity, unparked(o.Claims)
	changed := len(id.Voters) > int(o.Want.Voters) || o.Want.Restore != nil && !Restores(id.Voters)
	kept := slices.ContainsFunc(claims, func(c Claim) bool { return !o.disposable(c) })
	if !changed || kept || !o.planned(id.ClusterID) || o.Want.ClusterID != "" {
		return Step{}, false
	}
	acts := discard(claims)
	for _, p := range o.FormatPods {
		if !p.Terminating {
			acts = append(acts, DeleteFormatPod{p.Name, p.UID})
		}
	}
	if len(claims) == 0 && len(o.FormatPods) == 0 {
		acts = []Action{DeleteIdentity{id.UID, id.ResourceVersion}}
	}
	return do(v1alpha1.ReasonBootstrapping, "recreating the empty PVCs and the identity record, because the spec has changed", acts...)
}

// discardPending deletes the PVCs of a sealed quorum that never got a volume, if they are parked or the
// storage spec has changed. Only a leader can replace an initial voter, so its PVC stays until there is one.
func discardPending(o Observation) []Action {
	if !o.Identity.Sealed {
		return nil
	}
	return discard(slices.DeleteFunc(slices.Clone(o.Claims), func(c Claim) bool {
		due := c.Parked || o.storageCorrected(c) && (!isInitial(o.Identity.Voters, c) || LeaderConfirmed(o))
		return !o.disposable(c) || !due
	}))
}

func discard(claims []Claim) []Action {
	var acts []Action
	for _, c := range claims {
		if !c.Deleting {
			acts = append(acts, DiscardClaim{c.Name, c.UID, c.ResourceVersion})
		}
	}
	return acts
}

func unparked(claims []Claim) []Claim {
	return slices.DeleteFunc(slices.Clone(claims), func(c Claim) bool { return c.Parked })
}
