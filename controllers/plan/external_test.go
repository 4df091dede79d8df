package plan

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestLoadBalancerIsDeletedOnlyWithAConfirmedLeader(t *testing.T) {
	surplus := func(o *Observation) {
		o.External = External{Wanted: true, Surplus: []Shared{{Kind: KindService, Name: "s"}, {Kind: "TCPRoute", Name: "r"}}}
	}
	want := []Action{DeleteExternal{Kind: KindService, Name: "s"}, DeleteExternal{Kind: "TCPRoute", Name: "r"}}
	if diff := cmp.Diff(want, external(quiet(surplus))); diff != "" {
		t.Errorf("with a leader: %s", diff)
	}
	if diff := cmp.Diff(want[1:], external(quiet(surplus, noView))); diff != "" {
		t.Errorf("without one: %s", diff)
	}
}

func TestAnAddressThatNeverComesStalls(t *testing.T) {
	for waited, stalled := range map[time.Duration]bool{time.Second: false, time.Hour: true} {
		step := Next(quiet(func(o *Observation) {
			o.External = External{Wanted: true, Pending: "no address", Since: o.Now.Add(-waited)}
		}))
		if step.Reason != v1alpha1.ReasonExternalPending || step.Stalled != stalled {
			t.Errorf("after %v: %+v", waited, step)
		}
	}
}
