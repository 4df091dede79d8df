package plan

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

const gi = int64(1 << 30)

// sized sets the size in the spec, while every PVC requests and has 1Gi.
func sized(size int64) change {
	return func(o *Observation) {
		o.Want.Size = size
		claims(func(c *Claim) { c.Asked, c.Volume = gi, gi }, 0, 1, 2, 1000, 1001)(o)
	}
}

func found(size int64) change { return func(o *Observation) { o.Identity.Baseline.Size = size } }

// withoutBaseline removes the Baseline, as if no operator that can expand volumes had seen the quorum yet.
func withoutBaseline(specSize int64) change {
	return func(o *Observation) {
		o.Identity.Baseline, o.Memory.SpecSize = nil, specSize
		o.View = nil
	}
}

func resizing(r Resize, asked int64, ids ...int32) change {
	return claims(func(c *Claim) { c.Resize, c.Asked = r, asked }, ids...)
}

func TestGrowVolumes(t *testing.T) {
	grown := func(ids ...int32) []Action {
		var acts []Action
		for _, c := range quiet().Claims {
			for _, id := range ids {
				if c.NodeID == id {
					acts = append(acts, ResizeClaim{c.Name, c.UID, gi, 2 * gi})
				}
			}
		}
		return acts
	}
	for sentence, test := range map[string]struct {
		o    Observation
		want []Action
	}{
		"a larger size grows all":                             {quiet(sized(2 * gi)), grown(0, 1, 2, 1000, 1001)},
		"the same size does nothing":                          {quiet(sized(gi)), nil},
		"a smaller size does nothing":                         {quiet(sized(gi / 2)), nil},
		"what a user has grown stays":                         {quiet(sized(2*gi), resizing(Resize{}, 3*gi, 1)), grown(0, 2, 1000, 1001)},
		"parked and deleted PVCs are left alone":              {quiet(sized(2*gi), parked(1000), deletingClaim(0)), grown(1, 2, 1001)},
		"a PVC without a volume can't change":                 {quiet(sized(2*gi), claims(func(c *Claim) { c.Volume = 0 }, 0)), grown(1, 2, 1000, 1001)},
		"no leader is needed":                                 {quiet(sized(2*gi), noView), grown(0, 1, 2, 1000, 1001)},
		"an upgrade of the operator grows nothing":            {quiet(sized(2*gi), found(2*gi)), nil},
		"nor before the baseline is recorded":                 {quiet(sized(2*gi), withoutBaseline(2*gi)), nil},
		"an edit counts all the same":                         {quiet(sized(2*gi), withoutBaseline(gi)), grown(0, 1, 2, 1000, 1001)},
		"so does a resource that no operator has seen":        {quiet(sized(2*gi), withoutBaseline(0)), grown(0, 1, 2, 1000, 1001)},
		"a driver that gave up is not asked again":            {quiet(sized(2*gi), resizing(Resize{GaveUp: true}, 2*gi, 0, 1, 2, 1000, 1001)), nil},
		"a request that the driver gave up on can be lowered": {quiet(sized(2*gi), resizing(Resize{}, 2*gi, 1, 2, 1000, 1001), resizing(Resize{GaveUp: true}, 9*gi, 0)), []Action{ResizeClaim{"c0", "u-c0", 9 * gi, 2 * gi}}},
		"but only to more than the volume has":                {quiet(sized(gi), resizing(Resize{GaveUp: true}, 9*gi, 0)), nil},
		"a request is never lowered below the capacity":       {quiet(sized(gi), resizing(Resize{}, 9*gi, 0)), nil},
	} {
		t.Run(sentence, func(t *testing.T) {
			if diff := cmp.Diff(test.want, growVolumes(test.o)); diff != "" {
				t.Errorf("actions differ (-want +got):\n%s", diff)
			}
		})
	}
}

func TestVolumesThatGrow(t *testing.T) {
	since := func(age time.Duration) time.Time { return now.Add(-age) }
	for sentence, test := range map[string]struct {
		resize  Resize
		asked   int64
		reason  string
		stalled bool
	}{
		"nothing grows":                                {Resize{}, gi, v1alpha1.ReasonUpToDate, false},
		"it was just asked for":                        {Resize{}, 2 * gi, v1alpha1.ReasonResizingStorage, false},
		"no driver has answered yet":                   {Resize{Since: since(9 * time.Minute)}, 2 * gi, v1alpha1.ReasonResizingStorage, false},
		"no driver answers":                            {Resize{Since: since(11 * time.Minute)}, 2 * gi, v1alpha1.ReasonVolumeNotGrown, true},
		"a driver has answered late":                   {Resize{Since: since(11 * time.Minute), Begun: true}, 2 * gi, v1alpha1.ReasonVolumeNotGrown, true},
		"the driver is resizing":                       {Resize{Since: since(time.Minute), Begun: true}, 2 * gi, v1alpha1.ReasonResizingStorage, false},
		"the driver has been resizing for a long time": {Resize{Since: since(time.Hour), Begun: true}, 2 * gi, v1alpha1.ReasonVolumeNotGrown, true},
		"the driver complains, and may continue":       {Resize{Since: since(time.Second), Problem: "busy"}, 2 * gi, v1alpha1.ReasonResizingStorage, false},
		"the driver complains for a while":             {Resize{Since: since(2 * time.Minute), Problem: "busy"}, 2 * gi, v1alpha1.ReasonVolumeNotGrown, true},
		"the driver gave up":                           {Resize{GaveUp: true, Problem: "too large"}, 2 * gi, v1alpha1.ReasonVolumeNotGrown, true},
		"the file system waits for a restart":          {Resize{Since: since(time.Hour), AtNode: true}, 2 * gi, v1alpha1.ReasonVolumeNotGrown, true},
		"the driver gave up, and it's settled":         {Resize{GaveUp: true}, gi, v1alpha1.ReasonUpToDate, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			if s := Next(quiet(sized(test.asked), found(test.asked), resizing(test.resize, test.asked, 1))); s.Reason != test.reason || s.Stalled != test.stalled {
				t.Errorf("got %s (stalled: %t): %s; want %s (stalled: %t)", s.Reason, s.Stalled, s.Message, test.reason, test.stalled)
			}
		})
	}
}

// A user reverts a size that the storage driver could not provide, which clears the problem.
func TestVolumeThatNeverGrewIsForgotten(t *testing.T) {
	if s := Next(quiet(sized(gi), resizing(Resize{GaveUp: true}, 9*gi, 1))); s.Reason != v1alpha1.ReasonUpToDate {
		t.Errorf("got %s: %s", s.Reason, s.Message)
	}
}

func TestUnansweredExpansion(t *testing.T) {
	unanswered := resizing(Resize{Since: now.Add(-time.Hour)}, 9*gi, 0, 1, 2, 1000, 1001)
	run(t, map[string]row{
		"it does not hide a missing voter":  {o: quiet(sized(9*gi), unanswered, unscheduled(2)), reason: v1alpha1.ReasonMemberNotReady},
		"nor a full disk":                   {o: quiet(sized(9*gi), unanswered, full(2), unready(2)), reason: v1alpha1.ReasonDiskFull, stalled: true},
		"it ends when the size is reverted": {o: quiet(sized(gi), unanswered), reason: v1alpha1.ReasonUpToDate},
	})
	if got := ClaimSize(quiet(sized(gi), unanswered)); got != gi {
		t.Errorf("after the revert, a new PVC asks for %s, want 1Gi", SizeText(got))
	}
}

// The PVC that replaces a lost one is as large as those of the other voters.
func TestGrownByHandThenLost(t *testing.T) {
	if got := ClaimSize(quiet(sized(gi), resizing(Resize{AtNode: true}, 3*gi, 0, 1), resizing(Resize{GaveUp: true}, 9*gi, 2))); got != 3*gi {
		t.Errorf("a new PVC asks for %s, want 3Gi", SizeText(got))
	}
}

// The Baseline records the size with which the PVCs were found, until the spec is first edited.
func TestUpgradeFindsOtherNumbers(t *testing.T) {
	o := quiet(sized(2*gi), func(o *Observation) { o.Identity.Baseline, o.Memory.SpecSize, o.Memory.SpecVoters = nil, 2*gi, 1 })
	note := func(f Baseline) []Action { return []Action{RecordBaseline{"u-identity", f}} }
	if diff := cmp.Diff(note(Baseline{Spec: 1, Set: 3, Size: 2 * gi}), recordBaseline(o)); diff != "" {
		t.Errorf("first (-want +got):\n%s", diff)
	}
	o.Want.Voters = 1
	for _, found := range []*Baseline{nil, {Spec: 1, Set: 3, Size: 2 * gi}} { // three voters although replicas is 1, on PVCs that are smaller than the spec
		o.Identity.Baseline = found
		if diff := cmp.Diff(recordBaseline(o), Next(o).Actions); diff != "" {
			t.Errorf("with %+v noted, nothing else may be done (-want +got):\n%s", found, diff)
		}
	}
	o.Want.Voters, o.Identity.Baseline = 3, &Baseline{Spec: 3, Set: 3, Size: 2 * gi}
	if diff := cmp.Diff([]Action(nil), recordBaseline(o)); diff != "" {
		t.Errorf("then (-want +got):\n%s", diff)
	}
	o.Want.Size = 3 * gi
	if diff := cmp.Diff(note(Baseline{Spec: 3, Set: 3}), recordBaseline(o)); diff != "" {
		t.Errorf("after an edit (-want +got):\n%s", diff)
	}
}
