package plan

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestEveryStatusOfAnUpdateIsReadAndWrittenBack(t *testing.T) {
	held := new(int32(1))
	for name, test := range map[string]struct {
		status v1alpha1.RolloutStatus
		phase  Phase
	}{
		"an empty status":          {phase: Rolling},
		"no update":                {status: v1alpha1.RolloutStatus{StableRevision: "b", PreviousRevision: "a"}, phase: Rolling},
		"a held voter":             {status: v1alpha1.RolloutStatus{HeldVoter: held}, phase: Holding},
		"one that leads by chance": {status: v1alpha1.RolloutStatus{HeldVoter: held, EvictedEpoch: 7}, phase: Holding},
		"a trial":                  {status: v1alpha1.RolloutStatus{HeldVoter: held, TrialStarted: true}, phase: OnTrial},
		"a requested hand-back":    {status: v1alpha1.RolloutStatus{HandBackRequested: true}, phase: HandBackRequested},
		"a successful one":         {status: v1alpha1.RolloutStatus{HandBackRequested: true, HandBackSucceeded: true}, phase: HandedBack},
	} {
		u := ReadUpdate(&test.status)
		written := v1alpha1.RolloutStatus{StableRevision: "stale", HeldVoter: held, TrialStarted: true, HandBackRequested: true, HandBackSucceeded: true}
		u.Write(&written)
		if diff := cmp.Diff(test.status, written); u.Phase != test.phase || diff != "" {
			t.Errorf("%s: got phase %d, want %d; the status differs (-read +written):\n%s", name, u.Phase, test.phase, diff)
		}
	}
}

func TestARevisionBecomesStableOnlyIfAVoterRunsItSteadily(t *testing.T) {
	for want, crashing := range map[string][]int32{oldRevision: {0, 1, 2}, newRevision: {0, 1}} {
		o := build(3, 0, restartedAgo(6, 5*time.Second, crashing...))
		if got := (Update{StableRevision: oldRevision}).nextStable(o); got != want {
			t.Errorf("with voters %v in a crash loop, the stable revision is %s, want %s", crashing, got, want)
		}
	}
}
