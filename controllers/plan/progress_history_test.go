package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// This file plays random changes with slow Pods, a short rollout.memberTimeout and long trials. Two
// histories in three have a fault that never heals by itself. The checks are:
//
//   - Within a bounded time, the quorum matches its spec or is Stalled.
//   - The stall lasts until the user acts, and the change finishes once they do what its message asks.
//   - A change of the spec that moves silent followers needs no other action.
//   - Without a lasting fault, the quorum never stalls.

func TestProgressHistories(t *testing.T) {
	stalls := map[Check]int{}
	playAll(t, longHistories(), func(seed uint64) string { return playProgress(seed, func(*model) {}, stalls) })
	t.Logf("%d histories with these stalls: %v", longHistories(), stalls)
}

func TestProgressHistoriesThatOnceFailed(t *testing.T) {
	for seed, name := range map[uint64]string{
		2059:  "a drain evicts a starting joiner",
		3424:  "a scale-down waits for a dead voter",
		3833:  "a scheduled restart begins beside a silent follower",
		4588:  "a migration goes on while a former voter is stuck terminating",
		7610:  "a scheduled restart reaches the silent follower",
		18889: "an observer migrates beside a PVC that stays",
	} {
		if failure := playProgress(seed, func(*model) {}, map[Check]int{}); failure != "" {
			t.Errorf("%s: %s", name, failure)
		}
	}
}

func TestPlantedBugsInProgressAreFound(t *testing.T) {
	need.Long(t)
	inStep := func(edit func(Observation, *Step)) func(*model) {
		return func(m *model) {
			m.plan = func(o Observation) Step {
				s := Next(o)
				edit(o, &s)
				return s
			}
		}
	}
	declares := func(reason string, ends Ending) func(*model) {
		return inStep(func(_ Observation, s *Step) {
			if s.Reason == reason {
				s.Ends = ends
			}
		})
	}
	omits := func(command string) func(*model) {
		return func(m *model) {
			m.conclude = func(o Observation, s Step, out Outcome) Finding {
				f := Conclude(o, s, out)
				f.Message, _, _ = strings.Cut(f.Message, command)
				return f
			}
		}
	}

	for _, bug := range []struct {
		name, failure string
		plant         func(*model)
	}{
		{name: "waits have no limit", failure: "neither finishes nor stalls", plant: inStep(func(_ Observation, s *Step) { s.Ends = EndsAtDeadline })},
		{name: "a retried handoff is progress", failure: "neither finishes nor stalls", plant: declares(v1alpha1.ReasonHandingOff, EndsAtDeadline)},
		{name: "a trial declares no ending", failure: "without a lasting fault", plant: declares(v1alpha1.ReasonLeaderTrial, OpenEnded)},
		{name: "minReadySeconds declares no ending", failure: "without a lasting fault", plant: declares(v1alpha1.ReasonSettling, OpenEnded)},
		{name: "new certificates declare no ending", failure: "without a lasting fault", plant: declares(v1alpha1.ReasonMoving, OpenEnded)},
		{name: "no command for a PVC", failure: "advice does not help", plant: omits("kubectl describe pvc")},
		{name: "no command for a silent leader", failure: "advice does not help", plant: omits("kubectl quorum handoff")},
		{name: "a stall is reported only once", failure: "before the user acts", plant: func(m *model) {
			m.conclude = func(o Observation, s Step, out Outcome) Finding {
				if out.Earlier.Stalled {
					out = Outcome{}
				}
				return Conclude(o, s, out)
			}
		}},
		{name: "a silent follower needs a spare", failure: "reaches no silent follower", plant: inStep(func(o Observation, s *Step) {
			if id, stops := stopped(disruption(*s)); stops && LeaderConfirmed(o) && len(tallyWithout(o, id).unconfirmed) > 0 {
				*s = Step{Reason: v1alpha1.ReasonQuorumAtStake}
			}
		})},
	} {
		t.Run(bug.name, func(t *testing.T) {
			for seed := range uint64(500) {
				stalls := map[Check]int{}
				if strings.Contains(playProgress(seed, bug.plant, stalls), bug.failure) && playProgress(seed, func(*model) {}, stalls) == "" {
					t.Logf("found by history %d", seed)
					return
				}
			}
			t.Error("no history finds it")
		})
	}
}

// progressHistory is one history.
type progressHistory struct {
	*model
	random *rand.Rand

	faulty             bool      // a lasting fault has begun
	specHasFix         bool      // only the wanted revision ends the members' silence
	certificatesLoaded time.Time // when the members have loaded new certificates

	last  Step
	still int // reconciles since the step's reason last changed
}

func playProgress(seed uint64, plant func(*model), stalls map[Check]int) (failure string) {
	defer recoverFailure(&failure)
	random := rand.New(rand.NewPCG(seed, 9))
	observers := random.IntN(3)
	if random.IntN(20) == 0 {
		observers = 20
	}
	m := environmentOf(seed).runningQuorum(3+2*random.IntN(2), observers)
	h := &progressHistory{model: m, random: random}
	h.drawTimes()

	plant(m)
	plan := m.plan
	m.plan = func(o Observation) Step {
		if o.Now.Before(h.certificatesLoaded) {
			o.Security.Pending = Finding{Reason: v1alpha1.ReasonMoving}
		}
		return plan(o)
	}

	h.drawChange()
	for i := range random.IntN(80) {
		if i == 10 { // more drains would cause so many elections that the rollout pauses
			h.stopDrains()
		}
		h.step()
	}
	h.stopDrains()
	if random.IntN(2) == 0 {
		h.drawChange()
	}
	if random.IntN(3) > 0 {
		h.drawLastingFault()
	}

	for round := 0; h.runUntilStalled(); round++ {
		stalls[h.status.Check]++
		h.checkFixArrives()
		if round == 5 {
			h.failWith("the advice does not help")
		}
		h.followStall()
	}
	return ""
}

func (h *progressHistory) failWith(what string) {
	h.fail("%s: %s: %s\nthe step is %s: %s\n%s", what, h.status.Reason, h.status.Message, h.last.Reason, h.last.Message, h.model)
}

func (h *progressHistory) drawTimes() {
	if h.random.IntN(3) > 0 {
		h.want.MemberTimeout = time.Minute
	}
	switch h.random.IntN(4) {
	case 0:
		h.want.MinReady = time.Hour
	case 1:
		h.want.LeaderTrial = time.Hour
	}
	if h.random.IntN(2) == 0 { // each is within its own timeout, but their sum may exceed memberTimeout
		h.startTakes = time.Duration(h.random.IntN(35)) * time.Second
		h.stopTakes = time.Duration(h.random.IntN(60)) * time.Second
	}
	h.want.MaxUnavailable = 1 + h.random.Int32N(5)
}

func (h *progressHistory) drawChange() {
	switch h.random.IntN(10) {
	case 0, 1:
		h.want.Voters = 1 + 2*h.random.Int32N(3)
	case 2:
		h.want.Observers = h.random.Int32N(6)
	case 3:
		h.certificatesLoaded = h.now.Add(15 * time.Minute)
	case 4:
		h.want.Class = "other"
		h.want.Migrate = true
	case 5:
		if id, ok := h.dispensableVoter(); ok {
			h.claimOf(id).Deleting = true
		}
	case 6:
		h.want.RestartedAt = h.now.Add(time.Duration(h.random.IntN(2)) * time.Hour)
	default:
		h.revision = "r-" + string(h.uid())
	}
}

// dispensableVoter draws a voter, if the quorum can lose one.
func (h *progressHistory) dispensableVoter() (int32, bool) {
	voters := h.voters()
	whole := len(voters) >= 3 && len(h.good()) == len(voters) && h.disks() == len(voters)
	return voters[h.random.IntN(len(voters))].id, whole
}

func (h *progressHistory) drawLastingFault() {
	id, ok := h.dispensableVoter()
	for tries := 0; !ok && tries < 30; tries++ {
		h.step()
		id, ok = h.dispensableVoter()
	}
	if !ok {
		return
	}

	h.faulty = true
	switch h.random.IntN(6) {
	case 0:
		h.mute(1 + h.random.IntN(len(h.voters())))
	case 1:
		h.specHasFix = true
		h.revision = "moved"
		h.mute(len(h.voters()) - h.majority())
	case 2:
		h.claimOf(id).held = true
		h.loseDisk(id)
	case 3:
		h.intercept = h.failHandoff
	case 4: // its node dies
		h.pods[id].Silent = true
		h.pods[id].Ready = false
		h.cut[id] = h.now
		if h.random.IntN(2) == 0 {
			h.kill(id)
		}
	case 5:
		h.mute(1)
		h.drawChange()
	}
}

// mute keeps the operator from some voters, which still replicate.
func (h *progressHistory) mute(count int) {
	muted := map[int32]bool{}
	for _, i := range h.random.Perm(len(h.voters()))[:count] {
		muted[h.voters()[i].id] = true
	}
	h.muted = func(id int32) bool { return muted[id] && h.pods[id] != nil && h.pods[id].Revision != "moved" }
}

// failHandoff lets the leader accept each handoff, and then abort it, unless it may pause for a second.
func (h *progressHistory) failHandoff(a Action) bool {
	request, ok := a.(HandOff)
	if !ok || request.MaxPause >= time.Second {
		return false
	}
	h.handoff = &Handoff{ID: string(h.uid()), From: request.Leader, To: request.Target, FromEpoch: request.Epoch, Reason: "too slow"}
	return true
}

// step reconciles once. To save CPU time, more time passes between reconciles while nothing happens.
func (h *progressHistory) step() {
	s := h.reconcile(everything)
	h.still++
	if s.Reason != h.last.Reason || len(s.Actions) > 0 {
		h.still = 0
	}
	h.last = s
	if h.status.Stalled && !h.faulty {
		h.failWith("the quorum stalls without a lasting fault")
	}
	if h.still < 2 {
		return
	}

	skip := min(time.Second<<min(h.still, 10), 15*time.Minute)
	for _, p := range h.pods {
		if !p.keepsServing() && !p.Silent {
			skip = min(skip, 10*time.Second)
		}
	}
	h.now = h.now.Add(skip)
	h.tick()
}

// runUntilStalled returns false if the quorum matches its spec first.
func (h *progressHistory) runUntilStalled() bool {
	// Between two changes of the members, only these waits may follow each other.
	bound := h.want.MinReady + h.want.LeaderTrial + cooldownSameID + 2*h.want.MemberTimeout + 30*time.Minute
	changed := h.now
	for range 5000 {
		h.step()
		switch {
		case h.status.Stalled:
			return true
		case finished(h.last) && !h.want.RestartedAt.After(h.now):
			return false
		case slices.ContainsFunc(h.last.Actions, func(a Action) bool { return !is[HandOff](a) }):
			changed = h.now
		case h.now.Sub(changed) > bound:
			h.failWith("the change neither finishes nor stalls")
		}
	}
	h.failWith("the operator keeps acting, and the change neither finishes nor stalls")
	return false
}

// checkFixArrives requires that silent followers do not wait for each other. A single one may be the way back of a trial.
func (h *progressHistory) checkFixArrives() {
	if !h.specHasFix || h.muted(h.leader) {
		return
	}
	if silent := slices.DeleteFunc(h.good(), func(id int32) bool { return !h.muted(id) }); len(silent) > 1 {
		h.failWith("the fix reaches no silent follower")
	}
}

// followStall waits for a while, and then does what the message of Stalled asks, and nothing else.
func (h *progressHistory) followStall() {
	overdue := h.status.Check.OfWait()
	for range 6 {
		h.step()
		if overdue && !h.status.Stalled {
			h.failWith("the stall ends before the user acts")
		}
	}

	says := func(format string, args ...any) bool {
		return strings.Contains(h.status.Message+" ", fmt.Sprintf(format, args...))
	}
	switch {
	case says("NetworkPolicy") && !h.specHasFix:
		h.muted = nil
	case says("Raise maxPause") && (!says("kubectl delete pod") || h.random.IntN(2) == 0):
		h.want.HandoffMaxPause = time.Second
	default:
		h.runCommands(says)
	}

	h.still = 0
	for i := 0; i < 20 && h.status.Stalled; i++ {
		h.step()
	}
}

func (h *progressHistory) runCommands(says func(string, ...any) bool) {
	for name, c := range h.claims {
		if says("kubectl describe pvc -n '' %s ", name) {
			c.held = false
		}
	}

	for _, id := range slices.Sorted(maps.Keys(h.pods)) {
		switch p := h.pods[id]; {
		case says("kubectl quorum handoff --to %d ", id):
			h.lead(id)
		case says("kubectl delete pod -n '' %s ", p.Name):
			if len(h.good()) <= h.majority() || h.claimOf(id).Deleting {
				h.failWith("the advice costs the majority or a disk")
			}
			h.kill(id)
		case p.Silent && says("out-of-service"):
			delete(h.pods, id)
			delete(h.cut, id)
		}
	}
}
