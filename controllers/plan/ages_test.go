package plan

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// All Pods in these rows are an hour old.
func TestTimeoutsStartWithTheirCause(t *testing.T) {
	electedAgo := func(d time.Duration) change { return func(o *Observation) { o.Memory.LastLeaderChange = now.Add(-d) } }
	readyFor := func(d time.Duration, ids ...int32) change {
		return pods(func(p *Pod) { p.ReadySince = now.Add(-d) }, ids...)
	}
	unreadyFor := func(d time.Duration, ids ...int32) change {
		return pods(func(p *Pod) { p.Ready, p.UnreadySince = false, now.Add(-d) }, ids...)
	}
	run(t, map[string]row{
		"a new leader has not heard from the silent one": {
			o: quiet(notFollowing(0), func(o *Observation) { o.View.Epoch++ }), reason: v1alpha1.ReasonMemberNotCaughtUp,
		},
		"nor a minute later": {o: quiet(notFollowing(0), electedAgo(time.Minute)), reason: v1alpha1.ReasonMemberNotCaughtUp},
		"that stalls memberTimeout after the election": {
			o: quiet(notFollowing(0), electedAgo(11*time.Minute)), reason: v1alpha1.ReasonMemberNotCaughtUp, stalled: true,
		},
		"most voters have just crashed": {
			o: quiet(noLeader, crashed("", 0, 1), unreadyFor(time.Second, 0, 1)), reason: v1alpha1.ReasonNoLeader,
		},
		"that stalls a minute later": {
			o: quiet(noLeader, crashed("", 0, 1), unreadyFor(61*time.Second, 0, 1)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"a member is still unready when a long outage ends": {
			o: quiet(electedAgo(time.Second), readyFor(time.Second, 1, 2), unreadyFor(30*time.Minute, 0)), reason: v1alpha1.ReasonMemberNotReady,
		},
		"but an ordinary election does not end its stall": {
			o: quiet(electedAgo(time.Second), unreadyFor(30*time.Minute, 0)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
	})
}

func TestTheWaitForADeletedNodeEndsOnlyWhenItReturns(t *testing.T) {
	earlier := nodeGoneFor(time.Minute, 2)
	node := func(n PinnedNode) change { return claims(func(c *Claim) { c.PinnedTo = n }, 2) }
	for name, c := range map[string]struct {
		o    Observation
		want time.Time
	}{
		"it has just been deleted": {o: quiet(node(PinnedNode{Gone: true})), want: now},
		"it is still gone":         {o: quiet(earlier), want: now.Add(-time.Minute)},
		"a read has failed":        {o: quiet(earlier, node(PinnedNode{Unknown: true})), want: now.Add(-time.Minute)},
		"it is back":               {o: quiet(earlier, node(PinnedNode{Name: "n1"}))},
	} {
		if got := Remember(c.o).NodeGoneSince["c2"]; !got.Equal(c.want) {
			t.Errorf("%s: the node is gone since %v, want %v", name, got, c.want)
		}
	}
}
