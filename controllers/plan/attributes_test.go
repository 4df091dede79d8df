package plan

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestVolumeAttributesClass(t *testing.T) {
	// with sets the class in the spec. All PVCs have the class "fast", except that of voter 2.
	with := func(class string, second Attributes, more ...change) Observation {
		o := quiet(sized(gi), claims(func(c *Claim) { c.Attributes.Class = "fast" }, 0, 1, 1000, 1001), claims(func(c *Claim) { c.Attributes = second }, 2))
		o.Want.AttributesClass = class
		for _, change := range more {
			change(&o)
		}
		return o
	}
	changing := func(state corev1.PersistentVolumeClaimModifyVolumeStatus) Observation {
		return with("fast", Attributes{Class: "fast", State: state, Problem: "too many IOPS"})
	}
	for name, c := range map[string]struct {
		o       Observation
		actions []Action
		stall   string
	}{
		"a PVC without the class gets it":        {o: with("fast", Attributes{}), actions: []Action{ModifyClaim{Name: "c2", UID: "u-c2", Class: "fast"}}},
		"the PVCs keep a class that was removed": {o: with("", Attributes{Class: "fast", State: corev1.PersistentVolumeClaimModifyVolumeInfeasible})},
		"an unbound PVC is immutable":            {o: with("fast", Attributes{}, claims(func(c *Claim) { c.Volume = 0 }, 2))},
		"a change in progress is no failure":     {o: changing(corev1.PersistentVolumeClaimModifyVolumeInProgress)},
		"the class does not exist":               {o: changing(corev1.PersistentVolumeClaimModifyVolumePending), stall: "create that class"},
		"the driver rejects the class":           {o: changing(corev1.PersistentVolumeClaimModifyVolumeInfeasible), stall: "PVC c2 (too many IOPS)"},
	} {
		step := Next(c.o)
		if diff := cmp.Diff(c.actions, step.Actions); diff != "" {
			t.Errorf("%s: actions (-want +got):\n%s", name, diff)
		}
		stalled := step.Stalled && step.Reason == v1alpha1.ReasonVolumeNotModified
		if stalled != (c.stall != "") || !strings.Contains(step.Message, c.stall) {
			t.Errorf("%s: got %+v, want the stall %q", name, step, c.stall)
		}
	}
}

func TestAPendingClaimIsOutdatedByAnotherAttributesClass(t *testing.T) {
	o := quiet()
	c := &Claim{Request: o.Want.StorageRequest()}
	o.Want.AttributesClass = "fast"
	if !o.corrected(c) {
		t.Errorf("a PVC for %q is kept under %q", c.Request, o.Want.StorageRequest())
	}
}
