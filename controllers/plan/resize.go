package plan

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Resize is the state of a volume expansion.
type Resize struct {
	Since   time.Time // when the storage driver or the kubelet first reported on it; zero if neither has
	Problem string    // the storage driver's error, or ""
	GaveUp  bool      // the driver retries only when the PVC requests another size
	AtNode  bool      // the volume has grown, but its file system has not
	// UnansweredSince is the last result of the function UnansweredSince, from status.members.
	UnansweredSince time.Time
}

// expanding reports whether a PVC in use requests more than its volume has.
func (c Claim) expanding() bool {
	return !c.Parked && !c.Deleting && c.Volume > 0 && c.Asked > c.Volume
}

// unanswered reports whether no storage driver has reported on a PVC's expansion. A StorageClass can allow expansion
// although nothing performs it.
func (c Claim) unanswered() bool {
	return c.Volume > 0 && c.Asked > c.Volume && c.Resize.Since.IsZero() && !c.Resize.GaveUp
}

// UnansweredSince returns when the operator first saw that the spec waits for an expansion of this PVC which no storage
// driver has answered, or zero. Kubernetes records no such time. It does not allow withdrawing the request either, so
// the request no longer counts once the spec fits the volume.
func UnansweredSince(o Observation, claim string) time.Time {
	c := o.claim(claim)
	switch {
	case c == nil || !c.expanding() || !c.unanswered() || o.Want.Size <= c.Volume:
		return time.Time{}
	case c.Resize.UnansweredSince.IsZero():
		return o.Now
	}
	return c.Resize.UnansweredSince
}

// neverExpands reports whether a PVC's expansion has been unanswered for longer than rollout.memberTimeout.
func (o Observation) neverExpands(claim string) bool {
	since := UnansweredSince(o, claim)
	return !since.IsZero() && o.Now.Sub(since) > o.Want.MemberTimeout
}

// growVolumes expands the volumes that are smaller than the size in the spec. It does not wait for a
// leader or a rollout, because a full disk may be what blocks both. Volumes never shrink: a smaller
// size in the spec only lowers a request that the storage driver could not fulfil.
func growVolumes(o Observation) []Action {
	if !o.resizeRequested() {
		return nil
	}
	var acts []Action
	for _, c := range o.Claims {
		size := o.Want.Size
		// Kubernetes allows lowering a failed request only to a size above the volume's current capacity.
		back := c.Resize.GaveUp && c.Asked > size && size > c.Volume
		bound := c.Volume > 0 && !c.VolumeLost // the API server rejects changes to unbound PVCs
		inUse := !c.Parked && !c.Deleting
		tooSmall := max(c.Asked, c.Volume) < size
		if needsResize := tooSmall || back; bound && inUse && needsResize {
			acts = append(acts, ResizeClaim{c.Name, c.UID, c.Asked, size})
		}
	}
	return acts
}

// resizeRequested reports whether storage.size applies to existing PVCs. For a quorum created by an
// older operator it applies only after it is edited, so that an operator upgrade resizes nothing.
func (o Observation) resizeRequested() bool {
	found := o.Memory.SpecSize
	if o.Identity.Baseline != nil {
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
		resizeFailed := c.Resize.GaveUp || c.Resize.Problem != ""
		switch {
		case !holdsLog || resizeFailed:
		case c.unanswered():
			size = max(size, c.Volume)
		default:
			size = max(size, c.Asked)
		}
	}
	return size
}

// growing reports a volume expansion that a storage driver has begun, and that is in progress or has failed.
func growing(o Observation) (Step, bool) {
	var waits string
	for _, c := range o.Claims {
		if !c.expanding() || c.unanswered() || (c.Resize.GaveUp && o.Want.Size <= c.Volume) {
			continue
		}
		r, what := c.Resize, c.sizes()
		age := time.Duration(0)
		if !r.Since.IsZero() {
			age = o.Now.Sub(r.Since)
		}
		switch {
		case r.GaveUp || r.Problem != "" && age > problemGrace:
			return stall(v1alpha1.ReasonVolumeNotGrown, "%s; its storage driver could not expand the volume%s", what, parenthesis(r.Problem))
		case r.AtNode && age > o.Want.MemberTimeout:
			return stall(v1alpha1.ReasonVolumeNotGrown, "%s; the volume has grown, and its file system has not. "+
				"Some storage drivers do that only when a Pod starts: set spec.rollout.restartedAt", what)
		case age > o.Want.MemberTimeout:
			return stall(v1alpha1.ReasonVolumeNotGrown, "%s; its storage driver has not finished within rollout.memberTimeout", what)
		case waits == "":
			waits = what
		}
	}
	return awaitDriver(waits)
}

// unansweredExpansion reports an expansion that no storage driver has begun. That may last forever, so it is the last rule.
func unansweredExpansion(o Observation) (Step, bool) {
	var waits string
	for _, c := range o.Claims {
		switch {
		case o.neverExpands(c.Name):
			return stall(v1alpha1.ReasonVolumeNotGrown, "%s; no storage driver has begun the expansion within rollout.memberTimeout. "+
				"Check that the driver of StorageClass %q can expand volumes, or set spec.storage.size back to %s", c.sizes(), c.Class, SizeText(c.Volume))
		case waits == "" && !UnansweredSince(o, c.Name).IsZero():
			waits = c.sizes()
		}
	}
	return awaitDriver(waits)
}

// awaitDriver waits for the expansion that sizes describes, unless that is "".
func awaitDriver(sizes string) (Step, bool) {
	if sizes == "" {
		return Step{}, false
	}
	s, ok := wait(v1alpha1.ReasonResizingStorage, "%s; waiting for its storage driver", sizes)
	s.RequeueAfter = pollQuiet // a change of the PVC triggers a reconcile
	return s, ok
}

func (c Claim) sizes() string {
	return fmt.Sprintf("PVC %s requests %s and has %s", c.Name, SizeText(c.Asked), SizeText(c.Volume))
}

// spaceAdvice continues a message about a member that lacks disk space. That message hides the one about an
// unanswered expansion, so it must not keep advising a larger size.
func (o Observation) spaceAdvice(claim string) string {
	switch {
	case UnansweredSince(o, claim).IsZero():
		return "raise storage.size"
	case !o.neverExpands(claim):
		return fmt.Sprintf("wait for the expansion of PVC %s", claim)
	}
	others := slices.DeleteFunc(Contributing(o), func(id int32) bool { return id == o.claim(claim).NodeID })
	if replaceable := LeaderConfirmed(o) && len(others) >= majority(o); !replaceable {
		return fmt.Sprintf("enlarge the volume of PVC %s by hand, because no storage driver expands it", claim)
	}
	return fmt.Sprintf("get a larger volume, because no storage driver expands PVC %s. %s", claim, HowToEnlarge(o, claim))
}

// SizeText formats a number of bytes as a Kubernetes quantity, such as 10Gi.
func SizeText(bytes int64) string { return resource.NewQuantity(bytes, resource.BinarySI).String() }
