package plan

import (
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
