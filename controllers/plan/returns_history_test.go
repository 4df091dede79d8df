package plan

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// These histories lose Pods beside users' copies and revisions that admission rejects. The checks
// are in model_returns_test.go.

func TestLostPodHistories(t *testing.T) {
	playAll(t, *histories, func(seed uint64) string { return playLostPods(seed, Next) })
}

func TestPlantedBugsInLostPodsAreFound(t *testing.T) {
	need.Long(t)
	for failure, edit := range map[string]func(Observation, *Step){
		"a member gets no Pod": func(o Observation, s *Step) {
			if len(o.Strays) > 0 {
				s.Actions = nil
			}
		},
		"uses a user's copy": func(o Observation, s *Step) {
			for i, a := range s.Actions {
				if pod, ok := a.(CreateMemberPod); ok && len(o.Strays) > 0 {
					pod.Claim = o.Strays[0].Name
					s.Actions[i] = pod
				}
			}
		},
		"is in doubt": func(o Observation, s *Step) {
			o.Strays = nil
			*s = Next(o)
		},
	} {
		plan := func(o Observation) Step {
			s := Next(o)
			edit(o, &s)
			return s
		}
		found := false
		for seed := uint64(0); seed < 100 && !found; seed++ {
			found = strings.Contains(playLostPods(seed, plan), failure)
		}
		if !found {
			t.Errorf("no history fails with %q", failure)
		}
	}
}

func playLostPods(seed uint64, plan func(Observation) Step) (failure string) {
	defer recoverFailure(&failure)
	random := rand.New(rand.NewPCG(seed, 10))
	m := environment{ages: agesOf(seed)}.runningQuorum(1+2*random.IntN(3), random.IntN(3))
	if len(m.voters()) > 1 && random.IntN(3) == 0 { // the identity record does not name a replaced disk
		m.loseDisk(0)
		m.settle(600)
	}

	m.plan = plan
	m.returns.rejected = map[string]bool{}
	for range 2 + random.IntN(4) {
		m.drawObstacle(random)
		for range random.IntN(12) {
			m.reconcile(everything)
		}
		m.drawLostPods(random)
		for range random.IntN(25) {
			m.reconcile(everything)
		}
	}

	// The update goes on without a new spec.
	m.returns = returnState{}
	clear(m.bad)
	m.settle(1200)
	return ""
}

func (m *model) drawObstacle(random *rand.Rand) {
	switch random.IntN(10) {
	case 0, 1, 2:
		m.drawCopy(random)
	case 3:
		m.returns.conflicts = []Conflict{{Kind: KindService, Name: "orders-bootstrap"}}
	case 4, 5:
		m.revision = "r-" + string(m.uid())
		m.returns.rejected[m.revision] = true
	case 6: // a new policy, and the spec that complies with it
		for _, old := range m.revisions {
			m.returns.rejected[old] = true
		}
		m.revision = "r-" + string(m.uid())
	case 7:
		m.revision = "r-" + string(m.uid())
		m.bad[m.revision] = random.IntN(2) == 0
	case 8:
		m.want.Observers = random.Int32N(4)
	case 9: // the status is deleted
		m.memory = Memory{}
	}
}

// drawCopy clones a PVC in use, under a name that sorts before or after the original's.
func (m *model) drawCopy(random *rand.Rand) {
	names := slices.Sorted(maps.Keys(m.claims))
	c := m.claims[names[random.IntN(len(names))]].Claim
	if c.Parked {
		return
	}

	if onlyLabels := random.IntN(3) == 0; onlyLabels {
		c = Claim{NodeID: c.NodeID}
	}
	c.UID = m.uid()
	c.Name = fmt.Sprintf("%c-copy-%s", "az"[random.IntN(2)], c.UID)
	c.Renamed = random.IntN(4) > 0
	c.Accepted = random.IntN(4) == 0
	c.Deleting = random.IntN(6) == 0 && c.Renamed // once its original is parked, only its name tells
	m.returns.copies = append(m.returns.copies, c)
}

func (m *model) drawLostPods(random *rand.Rand) {
	all := random.IntN(4) == 0
	for _, id := range slices.Sorted(maps.Keys(m.pods)) {
		switch p := m.pods[id]; {
		case p.Terminating, !all && random.IntN(3) > 0:
		case random.IntN(3) == 0: // the kubelet evicts it
			p.Phase = corev1.PodFailed
			p.Running, p.Ready = false, false
		default:
			m.kill(id)
		}
	}
}
