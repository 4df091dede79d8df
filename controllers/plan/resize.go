package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Resize is the state of a volume expansion.
type Resize struct {
	// Since is the last result of ExpansionSince, from status.members. The times of the PVC's conditions are no substitute,
	// because external-resizer renews them with every retry.
	Since   time.Time
	Begun   bool   // the resizer has called the storage driver. It reports nothing more about a call that times out.
	Problem string // the storage driver's error, or ""
	GaveUp  bool   // the size is infeasible. Some drivers, such as that of Amazon EBS, report a refusal only as a Problem.
	AtNode  bool   // the volume has grown, but its file system has not
}

func (r Resize) failed() bool { return r.GaveUp || r.Problem != "" }

// answered reports whether a storage driver has reported on the expansion. A StorageClass can allow expansion
// although nothing performs it.
func (r Resize) answered() bool { return r.Begun || r.AtNode || r.failed() }

// expanding reports whether a PVC in use requests more than its volume has.
func (c Claim) expanding() bool {
	return !c.Parked && !c.Deleting && c.Volume > 0 && c.Asked > c.Volume
}

// ExpansionSince returns when the operator first saw that the spec waits for this PVC's current request, or zero. Kubernetes
// does not allow withdrawing a request, so it no longer counts once the spec fits the volume.
func ExpansionSince(o Observation, claim string) time.Time {
	c := o.claim(claim)
	if c == nil || !c.expanding() || o.Want.Size <= c.Volume || o.needsResize(*c) {
		return time.Time{}
	}
	return cmp.Or(c.Resize.Since, o.Now)
}

// expansionObstacle says why a PVC's expansion needs a user, or returns "".
func (o Observation) expansionObstacle(c Claim) string {
	since := ExpansionSince(o, c.Name)
	if since.IsZero() {
		return ""
	}
	revert := "set spec.storage.size back to " + SizeText(c.Volume)
	switch r, age := c.Resize, o.Now.Sub(since); {
	case r.GaveUp, r.failed() && age > problemGrace:
		return fmt.Sprintf("its storage driver could not expand the volume%s. Fix that, ask for less, or %s", parenthesis(r.Problem), revert)
	case age <= o.Want.MemberTimeout:
		return ""
	case r.AtNode:
		return "the volume has grown, and its file system has not. Some storage drivers do that only when a Pod starts: set spec.rollout.restartedAt"
	case r.Begun:
		return "its storage driver has not finished within rollout.memberTimeout. Read the PVC's events, or " + revert
	}
	return fmt.Sprintf("no storage driver has begun the expansion within rollout.memberTimeout. "+
		"Check that the driver of StorageClass %q can expand volumes, or %s", c.Class, revert)
}

// neverExpands reports whether a PVC's volume is no longer expected to grow.
func (o Observation) neverExpands(c Claim) bool {
	return !c.Resize.AtNode && o.expansionObstacle(c) != ""
}

// growVolumes expands the volumes that are smaller than the size in the spec. It does not wait for a
// leader or a rollout, because a full disk may be what blocks both.
func growVolumes(o Observation) []Action {
	var acts []Action
	for _, c := range o.Claims {
		if o.needsResize(c) {
			acts = append(acts, ResizeClaim{c.Name, c.UID, c.Asked, o.Want.Size})
		}
	}
	return acts
}

// needsResize reports whether a PVC should request the size in the spec instead. Volumes never shrink: a smaller
// size only lowers a request that the storage driver has refused. Until then, external-resizer would ignore it.
func (o Observation) needsResize(c Claim) bool {
	size := o.Want.Size
	// Kubernetes allows lowering a failed request only to a size above the volume's current capacity.
	back := c.Resize.failed() && c.Asked > size && size > c.Volume
	bound := c.Volume > 0 && !c.VolumeLost // the API server rejects changes to unbound PVCs
	inUse := !c.Parked && !c.Deleting
	tooSmall := max(c.Asked, c.Volume) < size
	return (tooSmall || back) && bound && inUse && o.resizeRequested()
}

// resizeRequested reports whether storage.size applies to existing PVCs. If the stored Baseline has a
// size, it applies only after it is edited.
func (o Observation) resizeRequested() bool {
	found := o.Memory.SpecSize
	if o.Identity != nil && o.Identity.Baseline != nil {
		found = o.Identity.Baseline.Size
	}
	return o.Want.Size != found
}

// ClaimSize returns the size of a new PVC. It is at least that of the voters' PVCs, which a user may
// have expanded by hand, because the same log has to fit.
func ClaimSize(o Observation) int64 {
	size := o.Want.Size
	if NeverStarted(o) {
		return size
	}
	for _, c := range o.Claims {
		holdsLog := c.NodeID < v1alpha1.FirstObserverID && !c.Parked && !c.Pending
		switch {
		case !holdsLog:
		case c.Volume > 0 && c.Asked > c.Volume && !c.Resize.AtNode: // the storage may never provide that size
			size = max(size, c.Volume)
		default:
			size = max(size, c.Asked)
		}
	}
	return size
}

// growing reports the expansions that a storage driver has answered. They say more than the full disk that they are to cure,
// but must not hide a member that is down for another reason.
func growing(o Observation) (Step, bool) {
	down := func(m member) bool {
		return !m.pod.mayServe() || (!m.pod.Ready && !slices.Contains(o.View.BelowReserve, m.id))
	}
	if LeaderConfirmed(o) && slices.ContainsFunc(members(o), down) {
		return Step{}, false
	}
	return reportExpansions(o, Resize.answered)
}

// unansweredExpansion reports the expansions that no storage driver has begun. That may last forever, so it is the last rule.
func unansweredExpansion(o Observation) (Step, bool) {
	return reportExpansions(o, func(r Resize) bool { return !r.answered() })
}

func reportExpansions(o Observation, include func(Resize) bool) (Step, bool) {
	var waits string
	for _, c := range o.Claims {
		if !c.expanding() || !include(c.Resize) || ExpansionSince(o, c.Name).IsZero() {
			continue
		}
		if why := o.expansionObstacle(c); why != "" {
			return stall(v1alpha1.ReasonVolumeNotGrown, "%s; %s", c.sizes(), why)
		}
		waits = cmp.Or(waits, c.sizes())
	}
	if waits == "" {
		return Step{}, false
	}
	s, ok := waitUntil(EndsByOwnTimeout, v1alpha1.ReasonResizingStorage, "%s; waiting for its storage driver", waits)
	s.RequeueAfter = pollQuiet // a change of the PVC triggers a reconcile
	return s, ok
}

func (c Claim) sizes() string {
	return fmt.Sprintf("PVC %s requests %s and has %s", c.Name, SizeText(c.Asked), SizeText(c.Volume))
}

// spaceAdvice continues a message about a member that lacks disk space. That message may hide the one about an
// expansion, so it must not keep advising a larger size.
func (o Observation) spaceAdvice(claim string) string {
	switch c := o.claim(claim); {
	case ExpansionSince(o, claim).IsZero():
		return "raise storage.size"
	case o.expansionObstacle(*c) == "":
		return fmt.Sprintf("wait for the expansion of PVC %s", claim)
	case c.Resize.answered():
		return fmt.Sprintf("check the expansion of PVC %s: %s", claim, o.expansionObstacle(*c))
	}
	others := slices.DeleteFunc(Contributing(o), func(id int32) bool { return id == o.claim(claim).NodeID })
	if replaceable := LeaderConfirmed(o) && len(others) >= majority(o); !replaceable {
		return fmt.Sprintf("enlarge the volume of PVC %s by hand, because no storage driver expands it", claim)
	}
	return fmt.Sprintf("get a larger volume, because no storage driver expands PVC %s. %s", claim, HowToEnlarge(o, claim))
}

// SizeText formats a number of bytes as a Kubernetes quantity, such as 10Gi.
func SizeText(bytes int64) string { return resource.NewQuantity(bytes, resource.BinarySI).String() }
