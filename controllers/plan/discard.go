package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file has the one rule by which the operator deletes a PVC that no retention policy covers. A PVC's
// spec is immutable, so a corrected spec needs a new PVC. But Kubernetes may bind a PVC to any existing PV,
// and deleting the PVC can then erase data of which the operator knows nothing.
//
// So the operator deletes only a PVC that has never had a volume. The PVC alone does not show that, because
// Kubernetes first writes the binding to the PV. The steps are:
//
//  1. Delete the PVC's Pod, for which the scheduler may be choosing a PV.
//  2. Wait for bindingGrace.
//  3. Check that no PV claims the PVC.
//  4. Delete the PVC, unless it has changed. The usual rules then create a new one.

// bindingGrace is how long the scheduler may still bind a PV for a Pod that is gone.
const bindingGrace = 5 * time.Second

// Binding is what the PVs say about a pending PVC.
type Binding int

// The results of step 3.
const (
	BindingUnchecked Binding = iota
	BindingNone              // no PV claims the PVC
	BindingStarted           // the PV in Claim.VolumeName does
	BindingHidden            // the operator may not list PVs
)

// StorageRequest describes the spec's storage. Each PVC is annotated with the value that it was created
// for. Its own spec is no substitute, because the cluster adds the default class and may change any field.
func (w Want) StorageRequest() string {
	request := "class=" + w.Class + " mode=" + w.Mode + " size=" + SizeText(w.Size)
	if w.AttributesClass != "" { // stored PVCs without a class have the text without this part
		request += " attributes=" + w.AttributesClass
	}
	return request
}

// neverBound reports whether the operator has created the PVC, and the PVC shows no trace of a volume.
func (c *Claim) neverBound() bool {
	createdByOperator := c.ClusterID != "" && len(c.Initial) > 0
	return createdByOperator && c.Pending && c.FormattedFor == ""
}

// unwanted reports whether the operator means to delete the PVC. Such a PVC gets no new Pod.
func (o Observation) unwanted(c *Claim) bool {
	if c.Deleting || !c.neverBound() {
		return false
	}
	switch o.stage() {
	case stageUnrecorded:
		return !c.Parked && abandoned(o)
	case stageForming:
		return c.Parked || o.corrected(c)
	case stageSealed:
		mayReplaceClaim := !isInitial(o.Identity.Voters, *c) || LeaderConfirmed(o) // only a leader can replace an initial voter
		return c.Parked || (o.corrected(c) && mayReplaceClaim)
	default:
		return false
	}
}

// corrected reports whether a pending PVC was created for another spec. The scheduler accepts no other node
// for a PVC once it has selected one, so a new placement needs a new PVC too.
func (o Observation) corrected(c *Claim) bool {
	storageChanged := c.Request != o.Want.StorageRequest()
	placementMayDiffer := c.NodeSelected && c.Revision != o.Revision.Name
	return storageChanged || placementMayDiffer
}

// abandoned reports whether the PVCs are those of an earlier resource of this name that never got a volume.
func abandoned(o Observation) bool {
	claims := unparked(o.Claims)
	if len(claims) == 0 || o.Want.ClusterID != "" {
		return false
	}
	cluster := claims[0].ClusterID
	anyBound := slices.ContainsFunc(claims, func(c Claim) bool { return !c.neverBound() })
	return !anyBound && !o.planned(cluster) && !mayHaveRun(o, cluster)
}

// AwaitsBindingCheck reports whether the PVC has reached step 3, so that the observation should include
// its Binding.
func AwaitsBindingCheck(o Observation, c Claim) bool {
	unusedLongEnough := !c.UnusedSince.IsZero() && o.Now.Sub(c.UnusedSince) >= bindingGrace
	return unusedLongEnough && o.unwanted(&c)
}

// discardClaims takes each unwanted PVC through the steps above.
func discardClaims(o Observation) []Action {
	var acts []Action
	for i := range o.Claims {
		c := &o.Claims[i]
		if !o.unwanted(c) {
			continue
		}
		acts = append(acts, releaseClaim(o, c)...)
		if AwaitsBindingCheck(o, *c) && c.Binding == BindingNone {
			acts = append(acts, DiscardClaim{c.Name, c.UID, c.ResourceVersion})
		}
	}
	return acts
}

// releaseClaim deletes the Pods that wait for a PVC's volume. A scale-down deletes the member's Pod of a parked PVC.
func releaseClaim(o Observation, c *Claim) []Action {
	var acts []Action
	for _, p := range o.FormatPods {
		if p.Claim == c.Name && !p.Terminating {
			acts = append(acts, DeleteFormatPod{p.Name, p.UID})
		}
	}
	for _, p := range o.Pods {
		if p.Claim == c.Name && !p.Terminating && !c.Parked {
			acts = append(acts, DeletePod{p.Name, p.UID, p.NodeID})
		}
	}
	return acts
}

// keptClaim finds a PVC that step 3 keeps the operator from deleting, if the rules have nothing else to do.
func keptClaim(o Observation, planned Step) Finding {
	if len(planned.Actions) > 0 {
		return Finding{}
	}
	for _, c := range o.Claims {
		if c.Parked || !AwaitsBindingCheck(o, c) {
			continue
		}
		var why string
		switch {
		case c.Binding == BindingHidden:
			why = "the operator may not list PVs, so it cannot check that none is being bound to it"
		case c.Binding == BindingStarted && o.Now.Sub(c.UnusedSince) > problemGrace:
			why = fmt.Sprintf("PV %s is reserved for it", c.VolumeName)
		default:
			continue
		}
		return Finding{
			Subject: Subject{Check: checkKeptClaim}, Reason: v1alpha1.ReasonClaimOutdated, Stalled: true, ExplainsOutage: true, Again: pollQuiet,
			Message: fmt.Sprintf("PVC %s is pending and was created for another spec, but %s. %s", c.Name, why, o.howToReplace(&c)),
		}
	}
	return Finding{}
}

func unparked(claims []Claim) []Claim {
	return slices.DeleteFunc(slices.Clone(claims), func(c Claim) bool { return c.Parked })
}
