package plan

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestReadyWaitsForSecurity(t *testing.T) {
	pending := func(r Finding) change { return func(o *Observation) { o.Security.Pending = r } }
	moving, clockWrong := Finding{Reason: v1alpha1.ReasonMoving}, Finding{Reason: v1alpha1.ReasonClockWrong, Stalled: true}
	wasReady := func(o *Observation) { o.Memory.Ready = true }
	run(t, map[string]row{
		"a change of the spec is waited for": {o: quiet(pending(moving)), reason: v1alpha1.ReasonMoving},
		"a renewal is not": {
			o:      quiet(pending(moving), wasReady, func(o *Observation) { o.Security.WritesDue = true }),
			reason: v1alpha1.ReasonUpToDate, actions: []Action{WriteSecrets{}},
		},
		"an image without TLS stalls, also after an upgrade of the operator": {
			o: quiet(pending(clockWrong), wasReady), reason: v1alpha1.ReasonClockWrong, stalled: true,
		},
		"but not while a newer one is rolled out": {
			o: build(3, 0, pending(clockWrong), upgrade(2)), reason: v1alpha1.ReasonReplacing, actions: evict(0),
		},
	})
}

func TestAPodThatWaitsForANodeStallsOnlyAfterMemberTimeout(t *testing.T) {
	for age, stalled := range map[time.Duration]bool{4 * time.Minute: false, 11 * time.Minute: true} {
		since := now.Add(-age)
		unschedulable := func(ids ...int32) change {
			return func(o *Observation) { waiting(corev1.PodReasonUnschedulable, ids...)(o); created(since, ids...)(o) }
		}
		formatting := func(o *Observation) {
			o.FormatPods = []FormatPod{{
				Name: "orders-0-format", Claim: "c0", ClaimUID: "u-c0", Revision: newRevision,
				Phase: corev1.PodPending, Created: since, Problem: corev1.PodReasonUnschedulable,
			}}
		}
		for name, o := range map[string]Observation{
			"a format Pod":       build(1, 0, unsealed, unformatted(0), noPod(0), noView, formatting),
			"all voters":         build(3, 0, unschedulable(0, 1, 2), noView),
			"an updated voter":   build(3, 0, upgrade(2), unschedulable(2)),
			"another observer's": quiet(unschedulable(1001)),
		} {
			if s := Next(o); s.Stalled != stalled || !strings.Contains(s.Message, "Unschedulable") {
				t.Errorf("%s after %s: stalled %t with %q, want %t and the scheduler's reason", name, age, s.Stalled, s.Message, stalled)
			}
		}
	}
}

func TestAVolumeThatIsLargeEnoughIsNotResized(t *testing.T) {
	sizes := func(asked, volume int64, ids ...int32) change {
		return claims(func(c *Claim) { c.Asked, c.Volume = asked<<30, volume<<30 }, ids...)
	}
	five := want(func(w *Want) { w.Size = 5 << 30 })
	run(t, map[string]row{
		"all are": {o: build(3, 0, five, sizes(1, 100, 0, 1, 2)), reason: v1alpha1.ReasonUpToDate},
		"one is not": {
			o: build(3, 0, five, sizes(1, 100, 0, 1), sizes(1, 4, 2)), reason: v1alpha1.ReasonResizingStorage,
			actions: []Action{ResizeClaim{"c2", "u-c2", 1 << 30, 5 << 30}},
		},
	})
}

func TestALostMajoritySaysHowToStartOver(t *testing.T) {
	const startOver = "kubectl delete mq -n '' orders && kubectl wait pod -n '' -l kraft-operator.io/quorum=orders --for=delete --timeout=5m" +
		" && kubectl delete pvc -n '' -l kraft-operator.io/quorum=orders"
	nothingLeft := mostLost(noClaim(1000, 1001), noPod(1000, 1001), func(o *Observation) { o.Survivors = []Survivor{{NodeID: 2}} })
	for recoverable, o := range map[bool]Observation{true: mostLost(), false: nothingLeft} {
		if got := Next(o).Message; !strings.Contains(got, startOver) || strings.Contains(got, "QuorumRecovery") != recoverable {
			t.Errorf("got %q; want how to start over, and a recovery only if a log is left (%t)", got, recoverable)
		}
	}
}
