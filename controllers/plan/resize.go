package plan

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Resize is what is known of a volume that grows.
type Resize struct {
	Since   time.Time // when the storage driver or the kubelet first said something of it, zero if neither has
	Problem string    // in the storage driver's words, "" for none
	GaveUp  bool      // the driver doesn't try again until the claim asks for another size
	AtNode  bool      // the volume has grown, its file system has not
}

// growVolumes asks for larger volumes where the spec does. It needs no leader and waits for no roll: a full disk may be what
// holds up both. A smaller size in the spec takes nothing away, but for what the storage driver can't provide anyway.
func growVolumes(o Observation) []Action {
	if !o.resizeRequested() {
		return nil
	}
	var acts []Action
	for _, c := range o.Claims {
		size := o.Want.Size
		back := c.Resize.GaveUp && c.Asked > size && size > c.Volume // the API server takes nothing back but to more than there is
		bound := c.Volume > 0 && !c.VolumeLost                       // the API server lets no other claim change
		if bound && !c.Parked && !c.Deleting && (c.Asked < size || back) {
			acts = append(acts, ResizeClaim{c.Name, c.UID, c.Asked, size})
		}
	}
	return acts
}

// sizeIsWish: the size in the spec says how large volumes should be. For a quorum that an operator before this one has made
// it does so from its first edit on: an upgrade resizes nothing.
func (o Observation) resizeRequested() bool {
	found := o.Memory.SpecSize
	if o.Identity.Baseline != nil {
		found = o.Identity.Baseline.Size
	}
	return o.Want.Size != found
}

// ClaimSize is what a new claim asks for: the log of voters whose claims a person has made larger has to fit, too.
func ClaimSize(o Observation) int64 {
	size := o.Want.Size
	for _, c := range o.Claims {
		if c.NodeID < v1alpha1.FirstObserverID && !c.Parked && !c.Resize.GaveUp {
			size = max(size, c.Asked)
		}
	}
	return size
}

// growing says which volume is still to grow, and what keeps it from that.
func growing(o Observation) (Step, bool) {
	var waits string
	for _, c := range o.Claims {
		if c.Parked || c.Deleting || c.Volume == 0 || c.Asked <= c.Volume || c.Resize.GaveUp && o.Want.Size <= c.Volume {
			continue
		}
		r, what := c.Resize, fmt.Sprintf("claim %s asks for %s and has %s", c.Name, SizeText(c.Asked), SizeText(c.Volume))
		age := time.Duration(0)
		if !r.Since.IsZero() {
			age = o.Now.Sub(r.Since)
		}
		switch {
		case r.GaveUp || r.Problem != "" && age > problemGrace:
			return stall(v1alpha1.ReasonVolumeNotGrown, "%s; its storage driver could not make the volume larger%s", what, parenthesis(r.Problem))
		case r.AtNode && age > o.Want.MemberTimeout:
			return stall(v1alpha1.ReasonVolumeNotGrown, "%s; the volume has grown, and its file system has not. Some storage drivers do that only when a Pod starts: set spec.rollout.restartedAt", what)
		case age > o.Want.MemberTimeout:
			return stall(v1alpha1.ReasonVolumeNotGrown, "%s; its storage driver has been at it for long", what)
		case waits == "":
			waits = what
		}
	}
	if waits == "" {
		return Step{}, false
	}
	s, ok := wait(v1alpha1.ReasonResizingStorage, "%s; waiting for its storage driver", waits)
	s.RequeueAfter = pollQuiet // a change of the claim is told
	return s, ok
}

// SizeText is a number of bytes as people write it, such as 10Gi.
func SizeText(bytes int64) string { return resource.NewQuantity(bytes, resource.BinarySI).String() }
