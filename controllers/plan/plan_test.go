package plan

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// row is one case of the policy: an observation, and the expected reason and actions.
type row struct {
	o       Observation
	reason  string
	actions []Action
	stalled bool
}

func run(t *testing.T, rows map[string]row) {
	t.Helper()
	for name, r := range rows {
		t.Run(name, func(t *testing.T) {
			s := Next(r.o)
			got := Step{Reason: s.Reason, Stalled: s.Stalled, Actions: s.Actions}
			if diff := cmp.Diff(Step{Reason: r.reason, Stalled: r.stalled, Actions: r.actions}, got); diff != "" {
				t.Errorf("step differs (-want +got), message %q:\n%s", s.Message, diff)
			}
			if s.RequeueAfter <= 0 {
				t.Error("no next look: the quorum sends no watch events")
			}
			if again := Next(r.o); !cmp.Equal(s, again) {
				t.Errorf("the same facts give another step:\n%s", cmp.Diff(s, again))
			}
		})
	}
}

func TestQuietTimes(t *testing.T) {
	run(t, map[string]row{
		"nothing is left to do":         {o: quiet(), reason: v1alpha1.ReasonUpToDate},
		"a quorum of one is up to date": {o: build(1, 0), reason: v1alpha1.ReasonUpToDate},
		"a deleted quorum is left to the garbage collector": {
			o: quiet(upgrade(), noPod(0), want(func(w *Want) { w.Deleting = true })), reason: v1alpha1.ReasonDeleting,
		},
		"a paused quorum is left alone whatever else is wrong": {
			o: quiet(upgrade(), noPod(0), ended(1), want(func(w *Want) { w.Paused, w.Observers = true, 9 })), reason: v1alpha1.ReasonPaused,
		},
		"a paused quorum gets whenDeleted: Retain": {
			o: quiet(noPod(0), claims(func(c *Claim) { c.Owned, c.Exposed = true, true }, 1), func(o *Observation) {
				o.Want.Paused, o.OwnedSecrets = true, []string{"s"}
			}),
			reason: v1alpha1.ReasonPaused, actions: []Action{OwnClaim{Name: "c1", UID: "u-c1"}, RetainSecret{Name: "s"}},
		},
		"a paused quorum does not get whenDeleted: Delete": {
			o: quiet(want(func(w *Want) { w.Paused, w.DeleteWithQuorum = true, true })), reason: v1alpha1.ReasonPaused,
		},
		"a conflict of identity does not hold up whenDeleted: Retain": {
			o:      quiet(claims(func(c *Claim) { c.Owned = true }, 1), want(func(w *Want) { w.ClusterID = "another" })),
			reason: v1alpha1.ReasonIdentityConflict, stalled: true, actions: []Action{OwnClaim{Name: "c1", UID: "u-c1"}},
		},
		"missing objects are created, and outdated ones are updated": {
			o: quiet(func(o *Observation) {
				o.Shared = []Shared{{KindBudget, "orders-voters", "u-b", SharedOutdated}, {KindService, "orders-peers", "", SharedAbsent}, {KindServiceAccount, "orders-member", "u", SharedDeleting}}
			}),
			reason:  v1alpha1.ReasonApplying,
			actions: []Action{ApplyShared{KindBudget, "orders-voters", "u-b"}, CreateShared{KindService, "orders-peers"}},
		},
		"an unhealthy member is named": {
			o: quiet(unready(1001)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"a stale view is not used": {
			o: quiet(func(o *Observation) { o.View.At = now.Add(-3 * time.Second) }), reason: v1alpha1.ReasonViewStale,
		},
		"PVCs follow storage.whenDeleted, parked ones too": {
			o:      quiet(parked(1001), noPod(1001), want(func(w *Want) { w.DeleteWithQuorum, w.Observers = true, 1 })),
			reason: v1alpha1.ReasonApplying,
			actions: []Action{
				OwnClaim{"c0", "u-c0", true},
				OwnClaim{"c1", "u-c1", true},
				OwnClaim{"c2", "u-c2", true},
				OwnClaim{"c1000", "u-c1000", true},
				OwnClaim{"c1001", "u-c1001", true},
			},
		},
		"orphans get their owner back, and PVCs their protection from pruning": {
			o: quiet(claims(func(c *Claim) { c.Exposed = true }, 1000), func(o *Observation) {
				o.Orphans = []Orphan{{KindConfigMap, "orders-identity", "u-identity"}, {KindPod, "orders-1", "u-1"}}
			}),
			reason: v1alpha1.ReasonApplying,
			actions: []Action{
				Adopt{KindConfigMap, "orders-identity", "u-identity"}, Adopt{KindPod, "orders-1", "u-1"}, ProtectClaim{"c1000", "u-c1000"},
			},
		},
		"a spec that went back to an old revision makes that one the newest": {
			o:      quiet(func(o *Observation) { o.Revision.Newest = false }),
			reason: v1alpha1.ReasonApplying, actions: []Action{RaiseRevision{newRevision}},
		},
		"revisions that no Pod uses are dropped beyond ten, the oldest first": {
			o: quiet(func(o *Observation) {
				for _, n := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"} {
					o.Revisions = append(o.Revisions, OldRevision{Name: n, UID: "u", Config: "v"})
				}
				o.Pods[0].Revision = "a" // and so not dropped
			}, func(o *Observation) { o.Want.Paused = false }),
			reason:  v1alpha1.ReasonReplacing, // voter 0 is outdated
			actions: []Action{DeleteRevision{"b", "u", "v"}, dryRun(0), EvictPod{"orders-0", "u-0", 0}},
		},
	})
}

// A joiner does not count as a voter until the voter set contains it.
func TestRoles(t *testing.T) {
	joins := func(o *Observation) { o.Claims = append(o.Claims, Claim{Name: "c3", UID: "u-c3", NodeID: 3}) }
	for name, o := range map[string]Observation{
		"while a leader tells":     quiet(joins),
		"while there is no leader": quiet(joins, noLeader),
		"while no member responds": quiet(joins, noView, func(o *Observation) { o.Memory.Voters = []int32{0, 1, 2} }),
		"before there is a log":    build(3, 0, joins, noView),
	} {
		for _, m := range Members(o) {
			if want := m.NodeID < 3; m.Voter != want {
				t.Errorf("%s: member %d is a voter: %t, want %t", name, m.NodeID, m.Voter, want)
			}
		}
	}
}

func TestAPausedQuorumSaysThatItRemovesOwnerReferences(t *testing.T) {
	paused := want(func(w *Want) { w.Paused = true })
	for says, o := range map[string]Observation{
		"only updates the status":      quiet(paused),
		"removes the owner references": quiet(paused, claims(func(c *Claim) { c.Owned = true }, 1)),
	} {
		if got := Next(o).Message; !strings.Contains(got, says) {
			t.Errorf("the message is %q, want %q in it", got, says)
		}
	}
}
