package plan

import (
	"fmt"
	"maps"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestRejectedPods(t *testing.T) {
	rejected := func(age time.Duration, ids ...int32) change {
		return pods(func(p *Pod) {
			p.Phase, p.Running, p.Ready, p.Started = corev1.PodFailed, false, false, time.Time{}
			p.Rejected, p.Problem, p.Created = true, "SysctlForbidden", now.Add(-age)
		}, ids...)
	}
	run(t, map[string]row{
		"one stays, and holds up the rollout": {
			o: build(3, 0, upgrade(2), rejected(time.Second, 2)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"it is reported without a quorum, too": {
			o: quiet(rejected(time.Second, 0, 1, 2), noView), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"it is tried again": {
			o: quiet(rejected(rejectedRetry, 2)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{DeletePod{"orders-2", "u-2", 2}},
		},
		"a corrected spec is taken at once": {
			o: quiet(upgrade(0, 1), rejected(time.Second, 2)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{dryRun(2), DeletePod{"orders-2", "u-2", 2}},
		},
		"an outdated one stays if it would come back as it is": {
			o: quiet(upgrade(1000), rejected(time.Second, 2, 1000)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
	})
}

// The quorum becomes Stalled within a bounded time, even if no cause is known.
func TestMajorityThatDoesNotStart(t *testing.T) {
	run(t, map[string]row{
		"for a moment": {o: quiet(waiting("", 0, 2), created(now.Add(-time.Minute), 0, 2), noLeader), reason: v1alpha1.ReasonNoLeader},
		"for an hour":  {o: quiet(waiting("", 0, 2), created(now.Add(-time.Hour), 0, 2), noLeader), reason: v1alpha1.ReasonMemberNotReady, stalled: true},
	})
}

// After an outage of the storage, only a new Pod mounts its volume for writing again.
func TestARequestedRestartReplacesEachCrashingPodOnce(t *testing.T) {
	for _, c := range []struct {
		voters  int
		broken  []int32
		lasting bool // the new Pods crash too
	}{
		{voters: 3, broken: []int32{0, 1, 2, 1000}},
		{voters: 3, broken: []int32{0, 1, 2, 1000}, lasting: true},
		{voters: 5, broken: []int32{1, 3}},
		{voters: 5, broken: []int32{0, 1, 2, 3}},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			m := environment{}.runningQuorum(c.voters, 1)
			m.fail = t.Fatalf
			outage := true
			pass := func() {
				for range 200 {
					for _, id := range c.broken {
						if p := m.pods[id]; p != nil && outage {
							p.readOnly = true
						}
					}
					m.tick()
					m.reconcile(everything)
				}
			}

			pass()
			before := maps.Clone(m.podsCreated)
			outage = c.lasting
			m.want.RestartedAt = m.now
			pass()

			for id, created := range m.podsCreated {
				if got := created - before[id]; got != 1 {
					t.Errorf("member %d got %d new Pods, want 1", id, got)
				}
			}
			if m.status.Stalled != c.lasting || Done(m.status.Reason) == c.lasting {
				t.Errorf("got %+v, want a stall: %t", m.status.Finding, c.lasting)
			}
		})
	}
}

func TestARequestedRestartDoesNotSpreadABadRevision(t *testing.T) {
	m := environment{}.runningQuorum(3, 0)
	m.fail = t.Fatalf
	m.revision = "bad"
	m.bad["bad"] = true
	for range 100 {
		m.reconcile(everything)
	}

	for _, p := range m.pods {
		p.readOnly = true
	}
	m.want.RestartedAt = m.now
	for range 200 {
		m.reconcile(everything)

		updated := 0
		for _, p := range m.pods {
			if p.Revision == "bad" {
				updated++
			}
		}
		if updated > 1 {
			t.Fatalf("%d members have the bad revision\n%s", updated, m)
		}
	}
	if !m.status.Stalled {
		t.Errorf("got %+v, want a stall", m.status.Finding)
	}
}
