package plan

import (
	"cmp"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// A user can remove a finalizer, and the operator reads each kind of object from a cache of its own. So any Pod or PVC can be
// missing from any observation. This test removes one from each observation of the histories.
func TestAnyPodOrPVCMayBeMissing(t *testing.T) {
	need.Long(t)
	random := rand.New(rand.NewPCG(*firstHistory, 0))
	planAndReport := func(o Observation) {
		defer func() {
			if r := recover(); r != nil {
				t.Fatalf("%v\n%s", r, debug.Stack())
			}
		}()
		Conclude(o, Next(o), Outcome{})
		Remember(o)
		Members(o)
		FaultTolerance(o)
		SafeToRestart(o)
	}
	plan := func(o Observation) Step {
		incomplete := o
		if i := random.IntN(len(o.Pods) + len(o.Claims) + 1); i < len(o.Pods) {
			incomplete.Pods = slices.Delete(slices.Clone(o.Pods), i, i+1)
		} else if i -= len(o.Pods); i < len(o.Claims) {
			incomplete.Claims = slices.Delete(slices.Clone(o.Claims), i, i+1)
		}
		planAndReport(incomplete)
		return Next(o)
	}
	for i := range (*histories + 19) / 20 {
		seed := *firstHistory + i
		_, faults := play(seed, environmentOf(seed), plan)
		_, leaderless := playLeaderless(seed, environmentOf(seed), plan)
		updates := playUpdates(seed, environmentOf(seed), plan, map[string]int{})
		failure := cmp.Or(faults, leaderless, updates, playDisasters(seed, plan), playOperations(seed, func(m *model) { m.plan = plan }), playMistakes(seed, plan), playNodes(seed, plan))
		if failure != "" {
			t.Errorf("history %d: %s", seed, failure)
		}
	}
}
