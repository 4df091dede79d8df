package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// This file decides which PVC is a member's, and which PVCs are in doubt. See ADR 64.

// ScreenClaims sets Claim.Doubt, and moves the PVCs that are no member's from Claims to Strays.
// Afterwards a node ID has at most one PVC that is not parked, so no rule can pick a copy.
// It needs the identity record and the Pods. A second call changes nothing.
func ScreenClaims(o Observation) Observation {
	expected := expectedIdentityOf(&o)
	claims := make([]Claim, 0, len(o.Claims))
	strays := slices.Clone(o.Strays)

	for i, c := range o.Claims {
		if c.Parked {
			claims = append(claims, c)
			continue
		}

		best, tied := bestClaim(&o, c.NodeID, expected.clusterID)
		isBest := best == &o.Claims[i]
		switch {
		case c.Deleting, c.Doubt != "":
		case c.NodeID == noNodeID, isBest && !tied, expected.isOtherCluster(&c):
			c.Doubt = cmp.Or(expected.contradiction(&o, &c), unacceptedCopy(&o, &c), unrecordedClaim(&o, &c))
		case tied:
			c.Doubt = o.ambiguousClaim(c)
		default:
			c.Doubt = o.secondClaim(c, best)
		}

		// A member keeps a PVC that is in doubt, so that its disk does not count as lost.
		hasMember := c.NodeID != noNodeID && (c.Doubt == "" || o.mayBeMember(c.NodeID))
		deletedCopy := c.Deleting && o.Identity != nil && copyByName(&o, &c)
		if isBest && hasMember && !deletedCopy {
			claims = append(claims, c)
		} else {
			strays = append(strays, c)
		}
	}

	o.Claims, o.Strays = claims, strays
	return o
}

// bestClaim returns the unparked PVC with the best evidence of being this member's, and whether
// another one has the same evidence.
func bestClaim(o *Observation, id int32, clusterID string) (best *Claim, tied bool) {
	for i := range o.Claims {
		c := &o.Claims[i]
		if c.NodeID != id || c.Parked {
			continue
		}
		if best == nil {
			best = c
			continue
		}

		switch order := compareEvidence(o, c, best, clusterID); {
		case order > 0:
			best, tied = c, false
		case order == 0:
			tied = true
			if best.Renamed { // the message then suggests giving up that one
				best = c
			}
		}
	}
	return best, tied
}

func compareEvidence(o *Observation, a, b *Claim, clusterID string) int {
	pod := podOf(o.Pods, a.NodeID)
	for _, holds := range []func(*Claim) bool{
		// A recovery can give its PVC the node ID of a lost disk whose PVC still exists.
		func(c *Claim) bool { return c.Recovery != nil && c.Recovery.Done && !c.Renamed && !c.restored() },
		func(c *Claim) bool { return c.original() && c.ClusterID == clusterID },
		func(c *Claim) bool { return pod != nil && pod.Claim == c.Name },
		func(c *Claim) bool { return o.Memory.Claims[c.NodeID] == c.Name },
		func(c *Claim) bool { return !c.Deleting },
	} {
		switch {
		case holds(a) && !holds(b):
			return 1
		case holds(b) && !holds(a):
			return -1
		}
	}
	return 0
}

// original reports whether the PVC is marked with its own UID, which no copy can be.
func (c *Claim) original() bool { return c.FormattedFor != "" && c.FormattedFor == c.UID }

// restored reports whether the PVC has the mark of another one.
func (c *Claim) restored() bool { return c.FormattedFor != "" && c.FormattedFor != c.UID }

// copied reports whether a user has created the PVC from another one.
func (c *Claim) copied() bool { return c.restored() || (c.Renamed && !c.original()) }

// copyByName reports whether a user has named the PVC, and nothing shows that it is a member's.
func copyByName(o *Observation, c *Claim) bool {
	if !c.Renamed || c.original() {
		return false
	}
	pod := podOf(o.Pods, c.NodeID)
	return o.Memory.Claims[c.NodeID] != c.Name && (pod == nil || pod.Claim != c.Name)
}

// mayBeMember reports whether a node ID has a Pod or is in the status, or the status lists no member.
func (o Observation) mayBeMember(id int32) bool {
	_, listed := o.Memory.Claims[id]
	return listed || len(o.Memory.Claims) == 0 || o.pod(id) != nil
}

// claimInStatus returns the PVC that the status names for a member. That is evidence in the next
// reconcile, so a PVC in doubt never enters the status.
func (o Observation) claimInStatus(c *Claim) string {
	acceptedRival := func(other Claim) bool { return other.NodeID == c.NodeID && other.Accepted }
	switch named := o.Memory.Claims[c.NodeID]; {
	case c.Doubt == "":
		return c.Name
	case named == c.Name, c.Accepted, slices.ContainsFunc(o.Strays, acceptedRival): // see unacceptedCopy
		return named
	}
	return ""
}

// firstDoubt explains the doubt that a user should resolve first, or returns "". Strays come first,
// because the command that accepts restored PVCs would annotate them too.
func firstDoubt(o *Observation) string {
	for _, claims := range [][]Claim{o.Strays, o.Claims} {
		for i := range claims {
			if claims[i].Doubt != "" {
				return claims[i].Doubt
			}
		}
	}
	return ""
}

// expectedIdentity is what the annotations of each PVC must say.
type expectedIdentity struct {
	clusterID string
	voters    []InitialVoter
	source    string // for messages
}

// expectedIdentityOf takes it from the identity record, or else from the first PVC that fits the spec.
func expectedIdentityOf(o *Observation) expectedIdentity {
	if id := o.Identity; id != nil {
		return expectedIdentity{clusterID: id.ClusterID, voters: id.Voters, source: "ConfigMap " + IdentityName(o.Want.Name)}
	}

	spec := expectedIdentity{clusterID: o.Want.ClusterID, source: "spec.clusterID"}
	for _, c := range o.Claims {
		if !c.Parked && !c.Deleting && spec.contradiction(o, &c) == "" {
			return expectedIdentity{clusterID: c.ClusterID, voters: c.Initial, source: "PVC " + c.Name}
		}
	}
	return spec
}

func (e expectedIdentity) isOtherCluster(c *Claim) bool {
	return e.clusterID != "" && c.ClusterID != "" && c.ClusterID != e.clusterID
}

// contradiction explains why a PVC's metadata is not that of this cluster, or returns "".
func (e expectedIdentity) contradiction(o *Observation, c *Claim) string {
	var why string
	switch {
	case c.Unusable != "":
		why = fmt.Sprintf("has this quorum's label but cannot be used (%s)", c.Unusable)
	case c.ClusterID == "" || len(c.Initial) == 0:
		why = "has this quorum's label but no identity annotations"
	case e.isOtherCluster(c):
		why = fmt.Sprintf("belongs to cluster %s, but %s says %s", c.ClusterID, e.source, e.clusterID)
	case e.voters != nil && !samePlan(e.voters, c.Initial) && !o.replanning(e.voters, *c):
		why = "has a different initial voter set than " + e.source
	default:
		return ""
	}
	return fmt.Sprintf("PVC %s %s. %s", c.Name, why, o.howToChoose(*c))
}

// unacceptedCopy explains why a copy cannot take the place of its missing original yet, or returns "".
func unacceptedCopy(o *Observation, c *Claim) string {
	var evidence string
	switch {
	case c.restored():
		evidence = fmt.Sprintf("it has UID %s, but was formatted as %s", c.UID, c.FormattedFor)
	case copyByName(o, c): // its original had no mark
		evidence = "the operator has not given it its name"
	default:
		return ""
	}

	annotate := shellquote.Command("kubectl annotate pvc -n %s %s", o.Want.Namespace, c.Name)
	switch named := o.Memory.Claims[c.NodeID]; {
	case !c.Accepted:
		return fmt.Sprintf("PVC %s was restored or cloned (%s), so its data may be out of date. "+
			"If it is the latest, is in its original namespace, and no other copy is running: %s. "+
			"If not, retire the PVC: %s %s=%s",
			c.Name, evidence,
			shellquote.Command("kubectl annotate pvc -n %s -l %s=%s %s=true",
				o.Want.Namespace, v1alpha1.LabelQuorum, o.Want.Name, v1alpha1.AnnotationAcceptRestored),
			annotate, v1alpha1.AnnotationParked, ParkedReplaced)
	case named != "" && named != c.Name:
		// A refused annotation stays on the copy. It must not take effect when the original is lost.
		return fmt.Sprintf("PVC %s was accepted while member %s still had PVC %s, so its data may be out of date. "+
			"To decide again, first run: %s %s-",
			c.Name, o.podName(c.NodeID), named, annotate, v1alpha1.AnnotationAcceptRestored)
	}
	return ""
}

// unrecordedClaim explains that a PVC has an initial voter's name but not its UID, or returns "".
func unrecordedClaim(o *Observation, c *Claim) string {
	replaced := func(v InitialVoter) bool { return v.Claim == c.Name && v.ClaimUID != c.UID }
	if o.Identity == nil || !o.Identity.Sealed || c.acceptedCopy() || !slices.ContainsFunc(o.Identity.Voters, replaced) {
		return ""
	}
	return fmt.Sprintf("PVC %s is not the one recorded in ConfigMap %s, so it was recreated or restored outside the "+
		"operator. %s", c.Name, IdentityName(o.Want.Name), o.howToChoose(*c))
}

func (o Observation) secondClaim(c Claim, own *Claim) string {
	refusal := ""
	if c.Accepted {
		refusal = ", and refuses its annotation " + v1alpha1.AnnotationAcceptRestored
	}
	return fmt.Sprintf("PVC %s has the labels of member %s, whose PVC is %s. The operator does not use it%s. "+
		"Updates, scaling and disk repairs wait until you remove its label, which keeps its data: %s",
		c.Name, o.podName(c.NodeID), own.Name, refusal, o.unlabelCommand(c))
}

func (o Observation) ambiguousClaim(c Claim) string {
	var names []string
	for _, other := range o.Claims {
		if other.NodeID == c.NodeID && !other.Parked {
			names = append(names, other.Name)
		}
	}
	return fmt.Sprintf("PVCs %s have the labels of member %s, and nothing shows which one is its own. "+
		"Remove the label from each copy. If %s is one, run: %s", list(names), o.podName(c.NodeID), c.Name, o.unlabelCommand(c))
}

// howToChoose tells the user how to go on with or without a PVC that contradicts the others.
func (o Observation) howToChoose(c Claim) string {
	return fmt.Sprintf("The PVC may hold data. To use that data, run %s. To continue without it, run %s",
		o.adoptCommand(), o.unlabelCommand(c))
}

func (o Observation) unlabelCommand(c Claim) string {
	return shellquote.Command("kubectl label pvc -n %s %s %s-", o.Want.Namespace, c.Name, v1alpha1.LabelQuorum)
}
