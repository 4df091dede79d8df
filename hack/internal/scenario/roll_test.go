package scenario

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestAnyVoterMayWinAHandoff(t *testing.T) {
	leader := &v1alpha1.LeaderStatus{NodeID: 1, Epoch: 5}
	for name, c := range map[string]struct {
		handoff *v1alpha1.HandoffStatus
		good    bool
	}{
		"the named one won":     {&v1alpha1.HandoffStatus{To: 1, ToEpoch: 5, Outcome: v1alpha1.HandoffSucceeded}, true},
		"another one won":       {&v1alpha1.HandoffStatus{To: 2, ToEpoch: 5, Outcome: v1alpha1.HandoffFailed}, true},
		"status names a loser":  {&v1alpha1.HandoffStatus{To: 2, ToEpoch: 5, Outcome: v1alpha1.HandoffSucceeded}, false},
		"it was given up":       {&v1alpha1.HandoffStatus{To: 2, Outcome: v1alpha1.HandoffFailed}, false},
		"it is an earlier one":  {&v1alpha1.HandoffStatus{To: 1, ToEpoch: 4, Outcome: v1alpha1.HandoffSucceeded}, false},
		"there was none at all": {nil, false},
	} {
		if _, err := describeHandoff("orders", leader, &v1alpha1.RolloutStatus{LastHandoff: c.handoff}); (err == nil) != c.good {
			t.Errorf("%s: got %v, want it to pass: %t", name, err, c.good)
		}
	}
}

func TestAHandoffIsDescribedWithItsRequestAndItsPause(t *testing.T) {
	leader := &v1alpha1.LeaderStatus{NodeID: 1, Epoch: 5}
	gap := &metav1.Duration{Duration: 47200 * time.Microsecond}
	for want, handoff := range map[string]v1alpha1.HandoffStatus{
		"orders-0 handed off to orders-1 with EndQuorumEpoch, and the quorum paused writes for 47 ms": {
			To: 1, ToEpoch: 5, Outcome: v1alpha1.HandoffSucceeded, WriteGap: gap,
		},
		"orders-0 handed off to orders-2 with EndQuorumEpoch, but orders-1 won the election": {
			To: 2, ToEpoch: 5, Outcome: v1alpha1.HandoffFailed,
		},
	} {
		got, err := describeHandoff("orders", leader, &v1alpha1.RolloutStatus{LastHandoff: &handoff})
		if got != want || err != nil {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
}
