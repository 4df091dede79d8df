package plan

import (
	"slices"
	"strings"
	"testing"
)

func TestOnlyTheVolumesOfAnotherResourceAreEarlier(t *testing.T) {
	o := quiet()
	own := []RetainedVolume{{Name: "in-use", Claim: "c1"}, {Name: "replaced", Claim: claimName("orders", o.Want.UID, 2, 1)}}
	if got := EarlierVolumes(o, own); got != "" {
		t.Errorf("the quorum's own volumes cause the warning %q", got)
	}
	earlier := slices.Concat(own, []RetainedVolume{{Name: "b", Claim: claimName("orders", "u-earlier", 2, 1)}, {Name: "a", Claim: "orders-pv-0123abcd"}})
	if got := EarlierVolumes(o, earlier); !strings.Contains(got, ": a, b. ") {
		t.Errorf("got %q, want a warning about a and b", got)
	}
}
