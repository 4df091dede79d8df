package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// formatRetry is the delay between attempts to format a PVC.
const formatRetry = 10 * time.Second

// bootstrap takes a quorum from nothing, or from existing PVCs, to the state in which every initial
// PVC is formatted. The order makes a crash at any point harmless:
//
//  1. Create the identity record, and then the PVCs.
//  2. Run a format Pod on each PVC, and keep the Pods that have succeeded.
//  3. Seal the record.
//  4. Mark each PVC as formatted. Only then may its member start.
//
// So no member of an unsealed quorum has voted, and its PVCs may be recreated. A PVC that is missing
// after the seal was lost, and is never recreated with the same directory ID. Older operators seal
// earlier, but also before step 4, so this holds after a downgrade too.
func bootstrap(o Observation) (Step, bool) {
	switch {
	case o.Identity == nil:
		return createIdentity(o)
	case !o.Identity.Sealed && mayHaveRun(o, *o.Identity):
		// A user has removed the seal. Seal only the PVCs that remain.
		return seal(o)
	case o.Identity.Sealed && sealedEarly(o):
		return do(v1alpha1.ReasonBootstrapping, "unsealing the identity record, because no member has started",
			UnsealIdentity{o.Identity.UID, o.Identity.ResourceVersion})
	}
	if !o.Identity.Sealed {
		for _, rule := range []func(Observation) (Step, bool){replan, sealFormatted, correctClaims, initialClaims} {
			if step, ok := rule(o); ok {
				return step, true
			}
		}
	}
	if step, ok := restoring(o); ok {
		return step, true
	}
	return format(o)
}

// createIdentity writes the identity record. It is new, or rebuilt from the annotations of existing
// PVCs.
func createIdentity(o Observation) (Step, bool) {
	for _, p := range o.FormatPods {
		if c := o.claim(p.Claim); !p.Terminating && (c == nil || c.Deleting) {
			return do(v1alpha1.ReasonBootstrapping, "deleting the format Pod of a deleted PVC", DeleteFormatPod{p.Name, p.UID})
		}
	}
	var claims []Claim
	for _, c := range o.Claims {
		if c.Parked {
			continue
		}
		if held := slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.Claim == c.Name }); c.Deleting && !held {
			return wait(v1alpha1.ReasonClaimDeleting, "PVC %s is being deleted; waiting until it is gone", c.Name)
		}
		claims = append(claims, c)
	}
	if len(claims) > 0 {
		return adopt(o, claims)
	}
	if o.Want.ClusterID != "" {
		return stall(v1alpha1.ReasonClaimsMissing, "spec.clusterID asks for cluster %s, but it has no PVCs; restore them, "+
			"or remove spec.clusterID to create a new cluster", o.Want.ClusterID)
	}
	id := Identity{ClusterID: deriveUUID(o.Want.UID, "cluster"), Image: o.Want.Image, Baseline: &Baseline{Spec: o.Want.Voters, Set: o.Want.Voters}}
	for n := range o.Want.Voters {
		id.Voters = append(id.Voters, InitialVoter{
			NodeID:      n,
			Claim:       claimName(o.Want.Name, o.Want.UID, n, 0),
			DirectoryID: deriveUUID(o.Want.UID, fmt.Sprintf("directory/%d", n)),
		})
	}
	if mayHaveRun(o, id) {
		return stall(v1alpha1.ReasonClaimsMissing, "the quorum has run, but its PVCs and ConfigMap %s are gone; restore the PVCs, "+
			"or delete this MetadataQuorum and apply it again to create a new cluster", IdentityName(o.Want.Name))
	}
	if o.Want.Restore != nil {
		return planRestore(o, id)
	}
	return do(v1alpha1.ReasonBootstrapping, "creating the identity record", CreateIdentity{id})
}

// adopt rebuilds the identity record from the PVCs' annotations. The rule identityConflict has already
// checked that the PVCs agree with each other.
func adopt(o Observation, claims []Claim) (Step, bool) {
	id := Identity{ClusterID: claims[0].ClusterID, Image: claims[0].Image, Voters: slices.Clone(claims[0].Initial)}
	if Restores(id.Voters) {
		// A restored quorum starts with one voter. Record the number from the spec, or the operator would take one
		// voter for the wanted size.
		id.Baseline = &Baseline{Spec: o.Want.Voters, Set: o.Want.Voters}
	}
	id.Sealed = mayHaveRun(o, id)
	if !id.Sealed && !o.planned(id.ClusterID) {
		if o.Want.ClusterID == "" && !slices.ContainsFunc(claims, func(c Claim) bool { return !c.Pending }) {
			return do(v1alpha1.ReasonBootstrapping, "deleting the unbound PVCs of an earlier quorum of this name", discard(claims)...)
		}
		// The earlier resource's status is gone, so nothing shows that no member ran on a missing PVC.
		id.Sealed = len(claims) < len(id.Voters)
	}
	if id.Sealed {
		id.Voters = sealed(id.Voters, claims)
	}
	return do(v1alpha1.ReasonBootstrapping, fmt.Sprintf("adopting the PVCs of cluster %s", id.ClusterID), CreateIdentity{id})
}

// planned reports whether a cluster ID was derived from this resource, and not adopted from PVCs.
func (o Observation) planned(clusterID string) bool {
	return clusterID == deriveUUID(o.Want.UID, "cluster")
}

// mayHaveRun reports whether anything besides the seal suggests that a member of this cluster has
// started: the status, a member's Pod, a PVC that is marked as formatted, or a later member's PVC.
func mayHaveRun(o Observation, id Identity) bool {
	return o.Memory.Bootstrapped || len(o.Pods) > 0 || slices.ContainsFunc(o.Claims, func(c Claim) bool {
		return c.ClusterID == id.ClusterID && (c.FormattedFor != "" || c.Parked || !isInitial(id.Voters, c))
	})
}

// NeverStarted reports whether the quorum has an identity record, and none of its members has ever started.
func NeverStarted(o Observation) bool {
	return o.Identity != nil && !o.Identity.Sealed && !mayHaveRun(o, *o.Identity)
}

func isInitial(voters []InitialVoter, c Claim) bool {
	return slices.ContainsFunc(voters, func(v InitialVoter) bool { return v.Claim == c.Name })
}

// sealedEarly reports whether the record is sealed although no member can start yet, as older operators
// leave it. All sealed PVCs must exist, because only they show that no member has started.
func sealedEarly(o Observation) bool {
	lost := slices.ContainsFunc(o.Identity.Voters, func(v InitialVoter) bool {
		c := o.claim(v.Claim)
		return c == nil || c.UID != v.ClaimUID
	})
	return !lost && !mayHaveRun(o, *o.Identity) && !allFormatted(o)
}

// allFormatted reports whether a format Pod has succeeded on each initial PVC.
func allFormatted(o Observation) bool {
	return !slices.ContainsFunc(o.Identity.Voters, func(v InitialVoter) bool {
		c, p := o.claim(v.Claim), o.formatPod(v.NodeID)
		return c == nil || c.Deleting || p == nil || p.Terminating || p.ClaimUID != c.UID || p.Phase != corev1.PodSucceeded
	})
}

// sealFormatted seals the record once all PVCs are formatted. It precedes the rule correctClaims, so
// that a finished restore is kept even if the spec has just changed.
func sealFormatted(o Observation) (Step, bool) {
	if !allFormatted(o) {
		return Step{}, false
	}
	return seal(o)
}

func seal(o Observation) (Step, bool) {
	id := o.Identity
	return do(v1alpha1.ReasonBootstrapping, "sealing the identity record", SealIdentity{id.UID, id.ResourceVersion, sealed(id.Voters, o.Claims)})
}

// Lived reports whether the PVCs show that the quorum has been started. It does not need the identity
// record.
func Lived(o Observation) bool {
	return slices.ContainsFunc(o.Claims, func(c Claim) bool { return c.FormattedFor != "" && !c.Parked })
}

// sealed returns the voters with the UIDs of their existing PVCs filled in.
func sealed(voters []InitialVoter, claims []Claim) []InitialVoter {
	voters = slices.Clone(voters)
	for i := range voters {
		for _, c := range claims {
			if c.Name == voters[i].Claim {
				voters[i].ClaimUID = c.UID
			}
		}
	}
	return voters
}

// initialClaims creates the missing PVCs of an unsealed quorum. It first deletes the format Pod of a
// deleted PVC: that Pod keeps the PVC from going, and would mount the next PVC of that name.
func initialClaims(o Observation) (Step, bool) {
	var acts []Action
	var deleting []string
	for _, v := range o.Identity.Voters {
		c, p := o.claim(v.Claim), o.formatPod(v.NodeID)
		switch {
		case c != nil && !c.Deleting:
		case c == nil && p == nil:
			acts = append(acts, CreateClaim{v.Claim, v.NodeID, o.Identity.ClusterID, o.Identity.Image, o.Identity.Voters})
		case p != nil && !p.Terminating:
			acts = append(acts, DeleteFormatPod{p.Name, p.UID})
		default:
			deleting = append(deleting, v.Claim)
		}
	}
	switch {
	case len(acts) > 0:
		return do(v1alpha1.ReasonBootstrapping, "creating the voters' PVCs", acts...)
	case len(deleting) > 0:
		return wait(v1alpha1.ReasonClaimDeleting, "waiting until these deleted PVCs and their Pods are gone: %s", list(deleting))
	}
	return Step{}, false
}

// format formats each initial PVC that has not been formatted yet.
func format(o Observation) (Step, bool) {
	var acts []Action
	var waits []string
	var failed, stuck, cause string
	for _, m := range membersOf(o, initialIDs(o)) {
		fp := o.formatPod(m.id)
		c := m.claim
		due := m.initial != nil && c != nil && c.Name == m.initial.Claim && !c.Deleting && !m.mayRun(o)
		switch {
		case fp != nil && fp.Terminating:
			waits = append(waits, fp.Name)
		case fp != nil && (!due || fp.ClaimUID != c.UID): // the Pod is no longer needed, or its PVC is gone
			acts = append(acts, DeleteFormatPod{fp.Name, fp.UID})
		case fp != nil && fp.Phase == corev1.PodSucceeded && o.Identity.Sealed:
			acts = append(acts, RecordFormatted{c.Name, c.UID}, DeleteFormatPod{fp.Name, fp.UID})
		case fp != nil && fp.Revision != o.Revision.Name && replaceable(o):
			// The spec has changed, perhaps to fix this Pod, so recreate the Pod from the new revision.
			acts = append(acts, DeleteFormatPod{fp.Name, fp.UID})
		case fp != nil && fp.Phase == corev1.PodSucceeded: // the Pod stays until the record is sealed
		case fp != nil && fp.Phase == corev1.PodFailed:
			failed = fmt.Sprintf("Pod %s could not format PVC %s%s", fp.Name, c.Name, parenthesis(fp.Token, o.describeProblem(fp.Problem, fp.Detail, fp.Claim)))
			if o.Now.Sub(fp.Finished) >= formatRetry {
				acts = append(acts, DeleteFormatPod{fp.Name, fp.UID})
			}
		case fp != nil:
			why := parenthesis(fp.Token, o.describeProblem(fp.Problem, fp.Detail, fp.Claim))
			waits = append(waits, fp.Name)
			cause = cmp.Or(cause, why) // the Pods usually have the same problem
			if age := o.Now.Sub(fp.Created); stuck == "" && !fp.Created.IsZero() && (why != "" && age > o.stallsAfter(fp.Problem) ||
				age > o.Want.MemberTimeout) {
				stuck = fmt.Sprintf("Pod %s, which formats PVC %s, is not running%s", fp.Name, c.Name, why) + o.misplacedAdvice(*c)
			}
		case due && !replaceable(o):
			waits = append(waits, "revision "+o.Revision.Name)
		case due && !accountExists(o):
			waits = append(waits, "the ServiceAccount")
		case due:
			acts = append(acts, CreateFormatPod{m.id, c.Name, c.UID, o.Revision.Name, o.Identity.ClusterID, o.Identity.Voters})
		}
	}
	switch {
	case failed != "":
		s, ok := stall(v1alpha1.ReasonFormatFailed, "%s; retrying", failed)
		s.Actions, s.RequeueAfter = acts, formatRetry
		return s, ok
	case stuck != "":
		if !o.Identity.Sealed && len(o.Identity.Voters) > 1 {
			stuck += ". No member starts until every voter has a volume: correct the spec, add capacity, or lower voters.replicas"
		}
		s, ok := stall(v1alpha1.ReasonMemberNotReady, "%s", stuck)
		s.Actions = acts
		return s, ok
	case len(acts) > 0:
		return do(v1alpha1.ReasonBootstrapping, "formatting the voters' PVCs", acts...)
	case len(waits) > 0 && o.Revision.Invalid != "":
		return invalidTemplate(o)
	case len(waits) > 0:
		return wait(v1alpha1.ReasonBootstrapping, "formatting the voters' PVCs; waiting for %s%s", list(waits), cause)
	}
	return Step{}, false
}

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
			return fmt.Sprintf("spec.clusterID is %s, but ConfigMap %s says %s; correct the ID, or create another MetadataQuorum", cluster,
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
			return fmt.Sprintf("PVC %s has this quorum's label but no identity annotations; delete it, or remove the label", c.Name)
		case cluster != "" && c.ClusterID != cluster:
			return fmt.Sprintf("PVC %s belongs to cluster %s, but %s says %s; remove the PVC's quorum label, or delete it", c.Name, c.ClusterID, from, cluster)
		case planned != nil && !samePlan(planned, c.Initial):
			return fmt.Sprintf("PVC %s has a different initial voter set than %s; remove the PVC's quorum label, or delete it", c.Name, from)
		case c.FormattedFor != "" && c.FormattedFor != c.UID && !c.Accepted:
			return fmt.Sprintf("PVC %s was restored or cloned (it has UID %s, but was formatted as %s), "+
				"so its data may be out of date. If it is the latest and no other copy is running: "+
				"kubectl annotate pvc -n %s -l %s=%s %s=true. If not, retire the PVC: kubectl annotate pvc -n %s %s %s=%s",
				c.Name, c.UID, c.FormattedFor, o.Want.Namespace, v1alpha1.LabelQuorum, o.Want.Name, v1alpha1.AnnotationAcceptRestored,
				o.Want.Namespace, c.Name, v1alpha1.AnnotationParked, ParkedReplaced)
		}
		if o.Identity != nil && o.Identity.Sealed {
			for _, v := range o.Identity.Voters {
				if v.Claim == c.Name && v.ClaimUID != c.UID && !c.acceptedCopy() {
					return fmt.Sprintf("PVC %s is not the one recorded in ConfigMap %s, so it was recreated or restored outside the "+
						"operator; remove the PVC's quorum label, or delete it", c.Name, IdentityName(o.Want.Name))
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
	switch {
	case reseal:
		return do(v1alpha1.ReasonBootstrapping, "recording the restored PVCs in the identity record",
			SealIdentity{o.Identity.UID, o.Identity.ResourceVersion, voters})
	case len(acts) > 0:
		return do(v1alpha1.ReasonBootstrapping, "accepting the restored PVCs", acts...)
	}
	return Step{}, false
}

// samePlan compares two initial voter sets, ignoring the PVC UIDs that the seal adds.
func samePlan(a, b []InitialVoter) bool {
	return slices.EqualFunc(a, b, func(a, b InitialVoter) bool {
		return a.NodeID == b.NodeID && a.Claim == b.Claim && a.DirectoryID == b.DirectoryID
	})
}

// Bootstrapped reports whether the quorum's log exists: a leader has committed something.
func Bootstrapped(o Observation) bool {
	return o.Identity != nil && o.Identity.Sealed && o.View != nil && o.View.Leader >= 0 && o.View.Committed
}

func (o Observation) claim(name string) *Claim {
	for i := range o.Claims {
		if o.Claims[i].Name == name {
			return &o.Claims[i]
		}
	}
	return nil
}

func (o Observation) formatPod(id int32) *FormatPod {
	for i := range o.FormatPods {
		if o.FormatPods[i].NodeID == id {
			return &o.FormatPods[i]
		}
	}
	return nil
}

// parenthesis returns the first non-empty string in parentheses, after a space.
func parenthesis(words ...string) string {
	for _, w := range words {
		if w != "" {
			return " (" + w + ")"
		}
	}
	return ""
}
