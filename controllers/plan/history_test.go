package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// TestConvergence runs new random histories each time, and shrinks one that fails.
func TestConvergence(t *testing.T) {
	need.Long(t)
	rapid.Check(t, func(t *rapid.T) {
		env := environmentOf(rapid.Uint64().Draw(t, "environment"))
		history(func(from, to int) int { return rapid.IntRange(from, to).Draw(t, "n") }, env, nil, t.Fatalf)
	})
}

// TestHistories plays the same histories in each run; make histories plays many.
func TestHistories(t *testing.T) {
	changes := 0
	playAll(t, *histories, func(seed uint64) string {
		n, failure := play(seed, environmentOf(seed), Next)
		changes += n
		return failure
	})
	t.Logf("%d histories with %d changes of the voters", *histories, changes)
}

// In these histories a member is added in the same step that would restart another.
func TestHistoriesThatOnceFailed(t *testing.T) {
	for _, seed := range []uint64{1920, 6068} {
		if _, failure := play(seed, environment{}, Next); failure != "" {
			t.Errorf("history %d: %s", seed, failure)
		}
	}
}

func TestHistoryInWhichALeaderlessVoterHasNoPVC(t *testing.T) {
	if _, failure := play(2699, environment{ages: agesOf(2699)}, Next); failure != "" {
		t.Error(failure)
	}
}

func TestHistoryInWhichAVoterCrashesWhileAnotherIsLost(t *testing.T) {
	if _, failure := play(5141, environmentOf(5141), Next); failure != "" {
		t.Error(failure)
	}
}

func TestHistoryInWhichAScaleUpWaitsForALostDisk(t *testing.T) {
	if _, failure := play(56539, environmentOf(56539), Next); failure != "" {
		t.Error(failure)
	}
}

func TestHistoryInWhichTheLeadersPodIsGoneBeforeAHandoff(t *testing.T) {
	if _, failure := play(2237, environmentOf(2237), Next); failure != "" {
		t.Error(failure)
	}
}

func TestHistoryInWhichTheVoterSetIsUnknownWhileAVoterWaitsForANode(t *testing.T) {
	if _, failure := play(209, environmentOf(209), Next); failure != "" {
		t.Error(failure)
	}
}

// Each planted bug hides a fact from the planner or changes its step. For each, some history must fail
// with the expected reason.
func TestPlantedBugsAreFound(t *testing.T) {
	need.Long(t)
	blind := func(hide change) func(Observation) Step {
		return func(o Observation) Step {
			if o.Identity != nil && o.View != nil {
				hide(&o)
			}
			return Next(o)
		}
	}
	// The search for a rare bug starts at the history that found it last, to save time.
	first := map[string]uint64{"no wait for a vote that is on its way": 523}
	for _, bug := range []struct {
		name, failure string
		plan          func(Observation) Step
	}{
		{"add before remove", "not up to date", func(o Observation) Step {
			s := Next(o)
			for i, a := range s.Actions {
				if out, ok := a.(RemoveVoter); ok && o.emptied(out.NodeID) {
					p, _, _ := o.progress(out.NodeID)
					s.Actions[i] = AddVoter{Leader: out.Leader, Epoch: out.Epoch, VotersOffset: out.VotersOffset, NodeID: out.NodeID, DirectoryID: p.DirectoryID}
				}
			}
			return s
		}},
		{"delete before commit", "before the voter set without it is committed", blind(func(o *Observation) { o.View.VotersCommitted = true })},
		{"no wait for a vote that is on its way", "while its vote is on its way", blind(claims(func(c *Claim) { c.ParkedAt = time.Time{} }, 0, 1, 2, 3, 4, 5, 6))},
		{"no latch", "a second disk is replaced", blind(func(o *Observation) {
			for i := range o.Identity.Replacements {
				o.Identity.Replacements[i].At = time.Time{}
			}
		})},
	} {
		t.Run(bug.name, func(t *testing.T) {
			for i := range uint64(5000) {
				seed := (first[bug.name] + i) % 5000
				if _, failure := play(seed, environment{}, bug.plan); strings.Contains(failure, bug.failure) {
					if _, without := play(seed, environment{}, Next); without != "" {
						t.Fatalf("history %d fails without the bug, too: %s", seed, without)
					}
					t.Logf("found by history %d", seed)
					return
				}
			}
			t.Error("no history finds it")
		})
	}
}

// play runs the history of a seed, and returns how often the voters changed or why it failed.
func play(seed uint64, env environment, plan func(Observation) Step) (changes int, failure string) {
	defer recoverFailure(&failure)
	random := rand.New(rand.NewPCG(seed, 0))
	m := history(func(from, to int) int { return from + random.IntN(to-from+1) }, env, plan, abort)
	return m.changes, ""
}

// twice calls Next, and checks that the same observation gives the same step again.
func (m *model) twice(o Observation) Step {
	s := Next(o)
	if again := Next(m.observe()); !reflect.DeepEqual(s, again) {
		m.fail("the same facts give another step:\n%s", cmp.Diff(s, again))
	}
	return s
}

// history injects random faults into a quorum that the planner manages. The model's invariants must
// hold after every action, and once the faults stop, the quorum must match the spec. With ages, the faults
// begin in an old quorum, and otherwise before it is created.
func history(draw func(from, to int) int, env environment, plan func(Observation) Step, fail func(string, ...any)) *model {
	voters := int32(1 + 2*draw(0, 2))
	m := newModel(voters, int32(draw(0, 3)), fail)
	if plan != nil {
		m.plan = plan
	}
	if ages := env.ages; ages != nil {
		m.settle(300)
		m.growOld(ages)
		if ages.IntN(4) == 0 { // a fault that has the quiet quorum to itself
			m.cutOff(m.leader)
			for range 5 {
				m.reconcile(everything)
			}
		}
	}
	m.startDrains(env.drains)
	m.want.DeleteWhenScaled = draw(0, 1) == 1
	// With all kinds of fault enabled, the voter set rarely changes. So two of three histories use only
	// some kinds, and all of them scale the voters.
	kinds := 1<<27 - 1
	if draw(0, 2) > 0 {
		kinds = draw(0, kinds)&(draw(0, kinds)|kinds>>15<<15) | 1<<16
	}
	specs := 1
	lost := 0
	for range draw(20, 150) {
		fault := draw(0, 26)
		id := int32(draw(0, int(max(voters, m.want.Voters))-1))
		if kinds&(1<<fault) == 0 {
			fault = -1
		}
		works := everything
		switch fault {
		case 0: // a new spec
			specs++
			m.revision = fmt.Sprintf("r%d", specs)
			m.bad[m.revision] = draw(0, 3) == 0
		case 1: // the old spec again
			m.revision = fmt.Sprintf("r%d", draw(1, specs))
		case 2:
			m.want.Observers = int32(draw(0, 4))
		case 3: // a user deletes a Pod
			m.kill(id)
		case 4: // a process dies
			if p := m.pods[id]; p != nil && p.Running {
				m.crash(p)
			}
		case 5: // the kubelet evicts a Pod
			if p := m.pods[id]; p != nil && !p.Terminating {
				p.Phase, p.Running, p.Ready = corev1.PodFailed, false, false
			}
		case 6:
			if m.isCut(id) {
				delete(m.cut, id)
			} else {
				m.cutOff(id)
			}
		case 7: // leadership moves by itself
			if good := m.goodOrNone(); m.leader >= 0 && slices.Contains(good, id) && id != m.leader {
				m.lead(id)
			}
		case 8:
			m.silent = !m.silent
		case 9, 10: // the API server rejects all writes from the k-th on
			works = draw(0, 3)
		case 11: // status is deleted
			m.memory = Memory{}
		case 12: // a user requests a restart
			m.want.RestartedAt = m.now.Add(time.Duration(draw(-5, 5)) * time.Second)
		case 13: // a user deletes the identity record
			m.identity = nil
		case 14: // a user deletes an observer's PVC
			for _, name := range slices.Sorted(maps.Keys(m.claims)) {
				if c := m.claims[name]; c.NodeID >= v1alpha1.FirstObserverID {
					c.Deleting = true
					m.kill(c.NodeID)
					break
				}
			}
		case 16:
			m.want.Voters = int32(1 + 2*draw(0, 3))
		case 17: // the next voter change is delayed on its way to the leader
			m.slow = time.Duration(draw(1, 7)) * time.Second
		case 20:
			m.commitTakes = time.Duration(draw(1, 15)) * time.Second
		case 21: // a second operator plans on the same state, and acts after the first one's next reconcile
			for _, a := range m.plan(m.observe()).Actions {
				if changesVoters(a) || is[ParkClaim](a) || is[RecordReplacement](a) {
					m.late = append(m.late, lateAction{a, m.now.Add(2 * time.Second)})
				}
			}
		case 24: // another StorageClass, with or without a migration
			m.want.Class, m.want.Migrate = fmt.Sprint("class-", draw(0, 1)), draw(0, 2) > 0
		case 25:
			m.want.Hibernated = draw(0, 3) == 0
		case 23:
			m.nodesReturn()
		case 15, 18, 19, 22: // a voter's disk is lost, as long as the others can do without it
			p := m.pods[id]
			if lost > 1 || p == nil || m.identity == nil || !m.isVoter(id) || len(m.voters()) < 3 || m.disks() <= m.majority() || len(m.late) > 0 {
				break
			}
			lost++
			c := m.claims[p.Claim]
			if fault == 22 {
				m.loseNode(id)
				break
			}
			if fault == 18 { // a user deletes the PVC and does nothing else
				c.Deleting = true
				break
			}
			if fault == 19 { // the volume comes back empty
				m.diskGone[c.dir] = true
				c.lostDir = c.dir
				c.dir, c.end = "", 0
			} else {
				c.Deleting = true
			}
			m.kill(id)
		}
		m.reconcile(works)
	}
	// Stop the faults, and apply a valid spec.
	m.stopDrains()
	m.cut, m.silent, m.want.Hibernated = map[int32]time.Time{}, false, false
	specs++
	m.revision = fmt.Sprintf("r%d", specs)
	m.settle(1200)
	for id, p := range m.pods {
		if p.Revision != m.revision {
			fail("pod %d runs %s, want %s", id, p.Revision, m.revision)
		}
	}
	if got := len(observerSlots(m.observe())); got != int(m.want.Observers) {
		fail("%d observers, want %d", got, m.want.Observers)
	}
	if got := len(m.voters()); got != m.wanted() || len(m.pods) != got+int(m.want.Observers) {
		fail("%d voters and %d Pods, want %d voters and %d observers\n%s", got, len(m.pods), m.wanted(), m.want.Observers, m)
	}
	if draw(0, 2) == 0 {
		m.checkForecast(draw)
	}
	return m
}
