package plan

import (
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// This file checks that the identity record, the PVCs and the spec describe the same cluster.

// identityConflict stops all changes while it is unclear which cluster the data belongs to.
func identityConflict(o Observation) (Step, bool) {
	if why := conflictOfIdentity(o); why != "" {
		return stall(v1alpha1.ReasonIdentityConflict, "%s", why)
	}
	return Step{}, false
}

// conflictOfIdentity explains why the identity record, the PVCs and the spec disagree, or returns "".
func conflictOfIdentity(o Observation) string {
	if o.Unreadable != "" {
		return o.Unreadable + "; restore its content, or delete it so that it is rebuilt from the PVCs"
	}
	cluster, from := o.Want.ClusterID, "spec.clusterID"
	var planned []InitialVoter
	if o.Identity != nil {
		if cluster != "" && cluster != o.Identity.ClusterID {
			return fmt.Sprintf("spec.clusterID is %s, but ConfigMap %s says %s; apply the resource again with that ID, or without one", cluster,
				IdentityName(o.Want.Name), o.Identity.ClusterID)
		}
		cluster = o.Identity.ClusterID
		from = "ConfigMap " + IdentityName(o.Want.Name)
		planned = o.Identity.Voters
	}
	for _, c := range o.Claims {
		if c.Parked || c.Deleting {
			continue
		}
		switch {
		case c.ClusterID == "" || len(c.Initial) == 0:
			return fmt.Sprintf("PVC %s has this quorum's label but no identity annotations. %s", c.Name, o.howToChoose(c))
		case cluster != "" && c.ClusterID != cluster:
			return fmt.Sprintf("PVC %s belongs to cluster %s, but %s says %s. %s", c.Name, c.ClusterID, from, cluster, o.howToChoose(c))
		case planned != nil && !samePlan(planned, c.Initial) && !o.replanning(planned, c):
			return fmt.Sprintf("PVC %s has a different initial voter set than %s. %s", c.Name, from, o.howToChoose(c))
		case c.FormattedFor != "" && c.FormattedFor != c.UID && !c.Accepted:
			return fmt.Sprintf("PVC %s was restored or cloned (it has UID %s, but was formatted as %s), "+
				"so its data may be out of date. If it is the latest, is in its original namespace, and no other copy is running: %s. "+
				"If not, retire the PVC: %s",
				c.Name, c.UID, c.FormattedFor,
				shellquote.Command("kubectl annotate pvc -n %s -l %s=%s %s=true",
					o.Want.Namespace, v1alpha1.LabelQuorum, o.Want.Name, v1alpha1.AnnotationAcceptRestored),
				shellquote.Command("kubectl annotate pvc -n %s %s %s=%s", o.Want.Namespace, c.Name, v1alpha1.AnnotationParked, ParkedReplaced))
		}
		if o.Identity != nil && o.Identity.Sealed {
			for _, v := range o.Identity.Voters {
				if v.Claim == c.Name && v.ClaimUID != c.UID && !c.acceptedCopy() {
					return fmt.Sprintf("PVC %s is not the one recorded in ConfigMap %s, so it was recreated or restored outside the "+
						"operator. %s", c.Name, IdentityName(o.Want.Name), o.howToChoose(c))
				}
			}
		}
		if o.Identity == nil && planned == nil {
			// There is no identity record, so compare the remaining PVCs with this first one.
			cluster = c.ClusterID
			from = "PVC " + c.Name
			planned = c.Initial
		}
	}
	return ""
}

// replanning reports whether a PVC's plan differs from another only because the rule replan has not finished.
func (o Observation) replanning(other []InitialVoter, c Claim) bool {
	isSealed := o.Identity != nil && o.Identity.Sealed
	related := reduces(c.Initial, other) || reduces(other, c.Initial)
	return related && !isSealed && !mayHaveRun(o, c.ClusterID)
}

// howToChoose tells the user how to go on with or without a PVC that contradicts the others.
func (o Observation) howToChoose(c Claim) string {
	return fmt.Sprintf("The PVC may hold data. To use that data, run %s. To continue without it, run %s",
		o.adoptCommand(), shellquote.Command("kubectl label pvc -n %s %s %s-", o.Want.Namespace, c.Name, v1alpha1.LabelQuorum))
}

// acceptedCopy reports whether a user has confirmed that the PVC is a good copy of a formatted one.
// The confirmation is ignored for a PVC that was never formatted, because there was no voter's disk to
// copy.
func (c *Claim) acceptedCopy() bool { return c.Accepted && c.FormattedFor != "" }

// acceptRestored lets restored PVCs replace their originals once a user has accepted them. It first
// writes their UIDs to the identity record, and then updates the PVCs. No member starts on a restored
// PVC before both are done.
func acceptRestored(o Observation) (Step, bool) {
	if o.Identity == nil {
		return Step{}, false
	}
	voters, reseal := slices.Clone(o.Identity.Voters), false
	var acts []Action
	for _, c := range o.Claims {
		if !c.Accepted || c.Deleting {
			continue
		}
		acts = append(acts, AcceptClaim{c.Name, c.UID, c.acceptedCopy()})
		for i := range voters {
			if voters[i].Claim == c.Name && voters[i].ClaimUID != c.UID && o.Identity.Sealed {
				voters[i].ClaimUID, reseal = c.UID, true
			}
		}
	}
	s := Step{Reason: v1alpha1.ReasonBootstrapping, ExplainsOutage: !o.Memory.Bootstrapped, RequeueAfter: pollBusy}
	switch {
	case reseal:
		s.Message, s.Actions = "recording the restored PVCs in the identity record", []Action{SealIdentity{o.Identity.UID, o.Identity.ResourceVersion, voters}}
	case len(acts) > 0:
		s.Message, s.Actions = "accepting the restored PVCs", acts
	}
	return s, len(s.Actions) > 0
}

// samePlan compares two initial voter sets, ignoring the PVC UIDs that the seal adds.
func samePlan(a, b []InitialVoter) bool { return slices.EqualFunc(a, b, InitialVoter.same) }

func (v InitialVoter) same(other InitialVoter) bool {
	return v.NodeID == other.NodeID && v.Claim == other.Claim && v.DirectoryID == other.DirectoryID
}
