package plan

import (
	"slices"
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// TestKilledAnywhereInARecovery kills the operator after each action of each reconcile, from the
// accepted verdict until the quorum has its full size again. The next operator starts at once, or
// after ten minutes.
func TestKilledAnywhereInARecovery(t *testing.T) {
	need.Long(t)
	for i, loss := range []majorityLoss{
		{name: "two of three disks", voters: 3, disks: []int32{0, 1}, kept: 2},
		{name: "two of three nodes", voters: 3, nodes: []int32{0, 1}, kept: 2},
		{name: "three of five", voters: 5, disks: []int32{0}, nodes: []int32{1, 2}, kept: 4},
		{name: "all but the observer", voters: 3, disks: []int32{0}, nodes: []int32{1, 2}, kept: 1000},
	} {
		t.Run(loss.name, func(t *testing.T) {
			if i > 1 && !*exhaustive {
				t.Skip("slow: make histories runs it")
			}
			for pass, actions := range loss.recoverWith(t, killed{pass: -1}) {
				for done := 1; done <= actions; done++ {
					loss.recoverWith(t, killed{pass, done, 0})
					loss.recoverWith(t, killed{pass, done, 600})
				}
				if actions == 0 { // only the report is lost
					loss.recoverWith(t, killed{pass: pass})
				}
			}
		})
	}
}

// majorityLoss lists the voters that lose their disks or nodes, and the remaining member with the best
// log.
type majorityLoss struct {
	name         string
	voters       int32
	disks, nodes []int32
	kept         int32
}

// killed says in which reconcile and after how many actions the operator dies, and for how many
// seconds it is down.
type killed struct{ pass, actions, seconds int }

// recoverWith runs one recovery, and returns how many actions each reconcile has planned.
func (l majorityLoss) recoverWith(t *testing.T, k killed) []int {
	t.Helper()
	m := formed(t, l.voters)
	m.fail = func(format string, args ...any) { t.Fatalf("killed at %+v: "+format, append([]any{k}, args...)...) }
	kept := m.claimOf(l.kept)
	for _, id := range l.disks {
		m.loseDisk(id)
	}
	var away []*modelClaim
	for _, id := range l.nodes {
		away = append(away, m.loseNode(id))
	}
	m.untilReason(v1alpha1.ReasonMajorityLost)
	kept.end = m.end + 1 // a record that no other member has
	dir, end := kept.dir, kept.end
	m.acceptVerdict()

	var planned []int
	for changed, complete := 0, false; ; {
		o, works := m.observe(), everything
		if len(planned) == k.pass {
			works = k.actions
		}
		s := m.reconcile(works)
		planned = append(planned, len(s.Actions))
		if works == everything { // the report comes last, and only it completes the request
			done, _, _, _ := Answer(o, s)
			complete = complete || done
		} else {
			m.memory = o.Memory
			for range k.seconds {
				m.tick()
			}
		}
		m.request.Complete = complete
		if slices.ContainsFunc(s.Actions[:min(works, len(s.Actions))], is[CreateRecoverPod]) {
			changed++
			for _, c := range away {
				if p := m.pods[c.NodeID]; !c.Parked || p != nil && p.Claim == c.Name {
					m.fail("the kept disk is changed, and voter %d would start if its node came back\n%s", c.NodeID, m)
				}
			}
		}
		if s.Reason == v1alpha1.ReasonUpToDate {
			if changed != 1 || !complete || kept.Recovery != nil || len(m.recoverPods) > 0 {
				m.fail("the disk was changed %d times, want once; complete: %t, mark: %v, Pods left: %v", changed, complete, kept.Recovery, m.recoverPods)
			}
			break
		}
		if len(planned) > 300 {
			m.fail("the recovery does not end: %s: %s\n%s", s.Reason, s.Message, m)
		}
	}
	m.nodesReturn()
	m.endsWith(int(l.voters)-1, []int32{0, 1, 2, 3, 4}[:l.voters]...)
	if !slices.Contains(m.set, entry{kept.NodeID, dir}) || kept.end < end {
		m.fail("the quorum does not go on from claim %s\n%s", kept.Name, m)
	}
	return planned
}
