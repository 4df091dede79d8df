package plan

import (
	"fmt"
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
			actions: []Action{DeleteRevision{"b", "u", "v"}, EvictPod{"orders-0", "u-0", 0}},
		},
	})
}

func TestRollout(t *testing.T) {
	restart := now.Add(-time.Minute)
	restarted := want(func(w *Want) { w.RestartedAt = restart })
	run(t, map[string]row{
		"one observer goes first, after the API server has seen its new Pod": {
			o: quiet(upgrade()), reason: v1alpha1.ReasonReplacing,
			actions: []Action{CheckPod{1000, "c1000", newRevision}, EvictPod{"orders-1000", "u-1000", 1000}},
		},
		"then a follower, not the second observer": {
			o: quiet(upgrade(1000)), reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-2", "u-2", 2}},
		},
		"without observers a follower is the first": {
			o: build(3, 0, upgrade()), reason: v1alpha1.ReasonReplacing,
			actions: []Action{CheckPod{2, "c2", newRevision}, EvictPod{"orders-2", "u-2", 2}},
		},
		"the next follower when the last one has settled": {
			o: quiet(upgrade(1000, 2)), reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-0", "u-0", 0}},
		},
		"it waits while the last one shuts down": {
			o: quiet(upgrade(1000), terminating(2)), reason: v1alpha1.ReasonMemberTerminating,
		},
		"it waits while the last one has no Pod, and creates that Pod": {
			o: quiet(upgrade(1000), noPod(2)), reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{CreateMemberPod{2, "c2", newRevision, time.Time{}}},
		},
		"it waits while the last one is not ready": {
			o: quiet(upgrade(1000, 2), fresh(2), unready(2)), reason: v1alpha1.ReasonMemberNotReady,
		},
		"it waits while the last one is ready and not caught up": {
			o: quiet(upgrade(1000, 2), lagging(3*time.Second, 2)), reason: v1alpha1.ReasonMemberNotCaughtUp,
		},
		"an unknown offset counts as not caught up": {
			o: quiet(upgrade(1000, 2), fresh(2), notFollowing(2)), reason: v1alpha1.ReasonMemberNotCaughtUp,
		},
		"its progress from before its restart does not count": {
			o: quiet(upgrade(1000, 2), fresh(2), pods(func(p *Pod) { p.Started = now }, 2), lagging(time.Second, 2)), reason: v1alpha1.ReasonMemberNotCaughtUp,
		},
		"a lagging voter does not count, however long the fetch timeout is": {
			o:      quiet(upgrade(1000), lagging(20*time.Second, 0), want(func(w *Want) { w.FetchTimeout = time.Minute }), func(o *Observation) { o.Memory.LastLeaderChange = now }),
			reason: v1alpha1.ReasonMemberNotCaughtUp,
		},
		"it waits until the last one has settled": {
			o: quiet(upgrade(1000, 2), fresh(2)), reason: v1alpha1.ReasonSettling,
		},
		"the leader hands over once, to the updated voter with the longest log": {
			o: quiet(upgrade(1000, 0, 2), logEnd(99, 0)), reason: v1alpha1.ReasonHandingOff,
			actions: []Action{HandOff{Leader: 1, Epoch: 7, Target: 2, TargetDir: dir(2), Candidates: []int32{2, 0}, MaxPause: 250 * time.Millisecond, CatchUpTimeout: 10 * time.Second}},
		},
		"not to one whose old address the others may still have, if there is another": {
			o: quiet(upgrade(1000, 0, 2), fresh(2), want(func(w *Want) { w.MinReady = 0 })), reason: v1alpha1.ReasonHandingOff,
			actions: []Action{HandOff{Leader: 1, Epoch: 7, Target: 0, TargetDir: dir(0), Candidates: []int32{0, 2}, MaxPause: 250 * time.Millisecond, CatchUpTimeout: 10 * time.Second}},
		},
		"a leader of an earlier release waits until they have the new one": {
			o: quiet(upgrade(1000, 0, 2), fresh(0, 2), changesNoVoters, want(func(w *Want) { w.MinReady = 0 })), reason: v1alpha1.ReasonNoCaughtUpSuccessor,
		},
		"it waits while the leader hands over": {
			o:      quiet(upgrade(1000, 0, 2), func(o *Observation) { o.Handoff = &Handoff{From: 1, To: 2, FromEpoch: 7, Running: true} }),
			reason: v1alpha1.ReasonHandingOff,
		},
		"a handoff that failed is tried again, not at once": {
			o:      quiet(upgrade(1000, 0, 2), func(o *Observation) { o.Memory.HandoffFailures, o.Memory.LastHandoffEnd = 1, now.Add(-9*time.Second) }),
			reason: v1alpha1.ReasonHandoffBackoff,
		},
		"the second failure doubles the wait": {
			o:      quiet(upgrade(1000, 0, 2), func(o *Observation) { o.Memory.HandoffFailures, o.Memory.LastHandoffEnd = 2, now.Add(-19*time.Second) }),
			reason: v1alpha1.ReasonHandoffBackoff,
		},
		"nor in the reconcile that sees it fail": {
			o:      quiet(upgrade(1000, 0, 2), func(o *Observation) { o.Handoff = &Handoff{ID: "h1", From: 1, To: 2, FromEpoch: 7, Ended: now} }),
			reason: v1alpha1.ReasonHandoffBackoff,
		},
		"no successor for a handoff": {
			o: quiet(upgrade(1000, 0, 2), unready(0, 2), fresh(0, 2)), reason: v1alpha1.ReasonMemberNotReady,
		},
		"the old leader is restarted as a follower": {
			o: quiet(upgrade(1000, 0, 2), leader(2)), reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-1", "u-1", 1}},
		},
		"not before a majority names the new leader": {
			o:      quiet(upgrade(1000, 0, 2), leader(2), func(o *Observation) { o.View.ConfirmedBy = 1 }),
			reason: v1alpha1.ReasonLeaderNotConfirmed,
		},
		"not before the new leader has committed": {
			o:      quiet(upgrade(1000, 0, 2), leader(2), func(o *Observation) { o.View.Committed = false }),
			reason: v1alpha1.ReasonLeaderNotCommitting,
		},
		"not before the old leader follows, or has had time to": {
			o: quiet(upgrade(1000, 0, 2), leader(2), notFollowing(1), func(o *Observation) {
				o.View.Epoch, o.Memory.Epoch, o.Memory.LastLeaderChange = 8, 8, now.Add(-time.Second)
			}),
			reason: v1alpha1.ReasonMemberNotCaughtUp,
		},
		"an old leader that never follows is restarted anyway": {
			o:      quiet(upgrade(1000, 0, 2), leader(2), notFollowing(1)),
			reason: v1alpha1.ReasonReplacingBroken, actions: []Action{DeletePod{"orders-1", "u-1", 1}},
		},
		"a leader that was updated by itself needs no handoff": {
			o: quiet(upgrade(1000, 1), leader(1)), reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-2", "u-2", 2}},
		},
		"the other observers come last": {
			o: quiet(upgrade(1000, 0, 1, 2)), reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-1001", "u-1001", 1001}},
		},
		"an observer that isn't ready is deleted, because no client reads from it": {
			o: quiet(upgrade(1000, 0, 1, 2), unready(1001)), reason: v1alpha1.ReasonReplacing, actions: []Action{DeletePod{"orders-1001", "u-1001", 1001}},
		},
		"no voter is restarted while another one is behind": {
			o: quiet(upgrade(1000), lagging(5*time.Second, 0)), reason: v1alpha1.ReasonMemberNotCaughtUp,
		},
		"a voter that is long behind goes first, if the others are a majority without it": {
			o: quiet(upgrade(1000), lagging(time.Minute, 0)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{DeletePod{"orders-0", "u-0", 0}},
		},
		"if two voters are behind, neither is restarted": {
			o: quiet(upgrade(1000), lagging(time.Minute, 0, 2)), reason: v1alpha1.ReasonQuorumAtStake,
		},
		"five voters keep one to spare": {
			o:      build(5, 0, upgrade(), lagging(time.Minute, 4), func(o *Observation) { o.Pods[4].Revision = newRevision }, noPod(4)),
			reason: v1alpha1.ReasonCreatingMembers, actions: []Action{CreateMemberPod{4, "c4", newRevision, time.Time{}}},
		},
		"a PVC that is being deleted keeps its Pod; the others continue, and not by eviction, which the PDB refuses": {
			o: quiet(upgrade(1000), deletingClaim(2)), reason: v1alpha1.ReasonReplacing, actions: []Action{DeletePod{"orders-0", "u-0", 0}},
		},
		"a voter whose next Pod would find no node stays; the others continue": {
			o: quiet(upgrade(1000), cordoned(2)), reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-0", "u-0", 0}},
		},
		"and the number of voters follows the spec": {
			o: quiet(upgrade(0, 1, 1000, 1001), cordoned(2), want(func(w *Want) { w.Voters = 5 })), reason: v1alpha1.ReasonScalingVoters,
			actions: []Action{RecordBaseline{"u-identity", Baseline{Spec: 5, Set: 5}}, newClaim(quiet(), 3), newClaim(quiet(), 4)},
		},
		"then the node is named": {o: quiet(upgrade(0, 1, 1000, 1001), cordoned(2)), reason: v1alpha1.ReasonNodeCordoned, stalled: true},
		"a follower that isn't ready goes first: the PDB keeps the others": {
			o: quiet(upgrade(1000), full(0), unready(0)), reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-0", "u-0", 0}},
		},
		"so does an observer": {
			o: quiet(upgrade(), unready(1001)), reason: v1alpha1.ReasonReplacing,
			actions: []Action{CheckPod{1001, "c1001", newRevision}, DeletePod{"orders-1001", "u-1001", 1001}},
		},
		"a quorum of one is restarted by plain deletion": {
			o: build(1, 0, upgrade()), reason: v1alpha1.ReasonSingleVoterRestart,
			actions: []Action{CheckPod{0, "c0", newRevision}, DeletePod{"orders-0", "u-0", 0}},
		},
		"leadership that moved more than three times in a rollout stops it": {
			o:      quiet(upgrade(1000), func(o *Observation) { o.Memory.LeaderChanges, o.Memory.LastLeaderChange = 4, now.Add(-time.Minute) }),
			reason: v1alpha1.ReasonLeadershipUnstable, stalled: true,
		},
		"until leadership has been stable": {
			o:      quiet(upgrade(1000), func(o *Observation) { o.Memory.LeaderChanges, o.Memory.LastLeaderChange = 4, now.Add(-6*time.Minute) }),
			reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-2", "u-2", 2}},
		},
		"a Pod that is stuck terminating is named, and never force-deleted": {
			o:      quiet(upgrade(1000), terminating(2), pods(func(p *Pod) { p.TerminatingSince = now.Add(-3 * time.Minute) }, 2)),
			reason: v1alpha1.ReasonTerminatingOnLostNode, stalled: true,
		},
		"a restart that is due takes every older member": {
			o: quiet(restarted), reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-1000", "u-1000", 1000}},
		},
		"a restart takes a broken member first": {
			o: quiet(restarted, waiting("CrashLoopBackOff", 0)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{DeletePod{"orders-0", "u-0", 0}},
		},
		"a restart in the future waits": {
			o: quiet(want(func(w *Want) { w.RestartedAt = now.Add(time.Hour) })), reason: v1alpha1.ReasonUpToDate,
		},
		"a Pod created since then is not restarted again": {
			o: quiet(restarted, created(restart, 1000)), reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-2", "u-2", 2}},
		},
		"nor one annotated with the restart, if clocks differ": {
			o:      quiet(restarted, created(restart.Add(-time.Second), 0, 1, 2, 1000, 1001), pods(func(p *Pod) { p.RestartedAt = restart }, 0, 1, 2, 1000, 1001)),
			reason: v1alpha1.ReasonUpToDate,
		},
		"the new Pod is annotated with the restart": {
			o: quiet(restarted, noPod(1000), created(restart, 0, 1, 2, 1001)), reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{CreateMemberPod{1000, "c1000", newRevision, restart}},
		},
		"a revision that isn't stored yet is stored first": {
			o: quiet(upgrade(), func(o *Observation) { o.Revision = Revision{Name: newRevision} }), reason: v1alpha1.ReasonApplying,
			actions: []Action{CreateRevision{newRevision}},
		},
		"a spec that can't be rendered restarts no member": {
			o: quiet(upgrade(), func(o *Observation) { o.Revision = Revision{Name: newRevision, Invalid: "bad"} }), reason: v1alpha1.ReasonInvalidTemplate, stalled: true,
		},
	})
}

func TestBrokenMembers(t *testing.T) {
	run(t, map[string]row{
		"a bad image stops the rollout at the member it hit, and says so": {
			o: quiet(upgrade(1000), waiting("ImagePullBackOff", 1000), created(now.Add(-90*time.Second), 1000)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"not at once: an image registry may answer the second time": {
			o: quiet(upgrade(1000), waiting("ErrImagePull", 1000), created(now.Add(-30*time.Second), 1000)), reason: v1alpha1.ReasonMemberNotReady,
		},
		"a corrected spec replaces the stuck Pod before anything else": {
			o:      quiet(upgrade(0, 1, 1001), pods(func(p *Pod) { p.Revision = "orders-bad" }, 1000), waiting("ImagePullBackOff", 1000), upgrade(0, 1, 1001, 1000), pods(func(p *Pod) { p.Revision = "orders-bad" }, 1000)),
			reason: v1alpha1.ReasonReplacingBroken, actions: []Action{DeletePod{"orders-1000", "u-1000", 1000}},
		},
		"when all voters crash on a bad spec, the corrected one gets through without a quorum": {
			o: quiet(upgrade(), waiting("CrashLoopBackOff", 0, 1, 2), noView), reason: v1alpha1.ReasonReplacingBroken,
			actions: []Action{CheckPod{0, "c0", newRevision}, DeletePod{"orders-0", "u-0", 0}},
		},
		"one after the other": {
			o: quiet(upgrade(), waiting("CrashLoopBackOff", 0, 1, 2), terminating(0), noView), reason: v1alpha1.ReasonNoLeader,
		},
		"the next one as soon as the last one runs, ready or not": {
			o: quiet(upgrade(0), waiting("CrashLoopBackOff", 1, 2), unready(0), noView), reason: v1alpha1.ReasonReplacingBroken,
			actions: []Action{DeletePod{"orders-1", "u-1", 1}},
		},
		"not before: the corrected spec may be as bad as the last": {
			o: quiet(upgrade(0), waiting("CrashLoopBackOff", 1, 2), waiting("", 0), created(now.Add(-time.Second), 0), noView), reason: v1alpha1.ReasonNoLeader,
		},
		"a spec that broke one member is not applied to a second, unhealthy one": {
			o: quiet(upgrade(1000), waiting("ImagePullBackOff", 1000), waiting("CrashLoopBackOff", 0)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"nor one whose node was drained: it comes back as it was": {
			o: quiet(upgrade(1000), waiting("ImagePullBackOff", 1000), noPod(0), func(o *Observation) {
				o.Revisions = []OldRevision{{oldRevision, "u-old", "u-config"}}
			}),
			reason: v1alpha1.ReasonCreatingMembers, actions: []Action{CreateMemberPod{0, "c0", oldRevision, time.Time{}}},
		},
		"of two missing Pods, only one tries a spec that no member has run": {
			o: quiet(upgrade(), noPod(0, 1000), func(o *Observation) {
				o.Revisions = []OldRevision{{oldRevision, "u-old", "u-config"}}
			}),
			reason: v1alpha1.ReasonCreatingMembers, actions: []Action{CreateMemberPod{0, "c0", newRevision, time.Time{}}, CreateMemberPod{1000, "c1000", oldRevision, time.Time{}}},
		},
		"a container that has just exited is left to the kubelet": {
			o: quiet(upgrade(1000), pods(func(p *Pod) { p.Running, p.Ready = false, false }, 0)), reason: v1alpha1.ReasonMemberNotCaughtUp,
		},
		"with two of three pending, the running one waits": {
			o: quiet(upgrade(0, 2), waiting("Unschedulable", 0, 2), noLeader), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"a Pod that has ended is created again, outdated or not": {
			o: quiet(ended(2)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{DeletePod{"orders-2", "u-2", 2}},
		},
		"missing Pods are created together, without a quorum": {
			o: quiet(noPod(0, 1, 2), noView), reason: v1alpha1.ReasonNoLeader,
			actions: []Action{CreateMemberPod{0, "c0", newRevision, time.Time{}}, CreateMemberPod{1, "c1", newRevision, time.Time{}}, CreateMemberPod{2, "c2", newRevision, time.Time{}}},
		},
		"members that are not ready are left alone": {
			o: quiet(unready(0, 1, 2), noLeader), reason: v1alpha1.ReasonNoLeader,
		},
		"also when they are outdated: they may hold the quorum": {
			o: quiet(upgrade(), unready(0, 1, 2), noLeader), reason: v1alpha1.ReasonNoLeader,
		},
		"a missing Pod comes back as it was, while the new spec can't be rendered": {
			o: quiet(upgrade(), noPod(2), func(o *Observation) {
				o.Revision = Revision{Name: newRevision, Invalid: "bad"}
				o.Revisions = []OldRevision{{oldRevision, "u-old", "u-config"}}
			}),
			reason: v1alpha1.ReasonInvalidTemplate, stalled: true, actions: []Action{CreateMemberPod{2, "c2", oldRevision, time.Time{}}},
		},
		"a broken Pod is left if its PVC would go with it": {
			o: quiet(upgrade(), waiting("CrashLoopBackOff", 0), deletingClaim(0)), reason: v1alpha1.ReasonClaimDeleting, stalled: true,
		},
		"so is one that has ended: it holds its PVC as well": {
			o: quiet(ended(0), deletingClaim(0)), reason: v1alpha1.ReasonClaimDeleting, stalled: true,
		},
		"a Pod stuck terminating on a lost node does not block the corrected spec": {
			o: quiet(upgrade(), waiting("CrashLoopBackOff", 0, 1, 2), terminating(0), noView,
				pods(func(p *Pod) { p.TerminatingSince = now.Add(-3 * time.Minute) }, 0)),
			reason: v1alpha1.ReasonReplacingBroken, actions: []Action{CheckPod{1, "c1", newRevision}, DeletePod{"orders-1", "u-1", 1}},
		},
		"and is named when nothing else can be done": {
			o: quiet(upgrade(1, 2), waiting("", 1), terminating(0), noView,
				pods(func(p *Pod) { p.TerminatingSince = now.Add(-3 * time.Minute) }, 0)),
			reason: v1alpha1.ReasonTerminatingOnLostNode, stalled: true,
		},
		"no Pod is created on a PVC that is being deleted": {
			o: quiet(noPod(2), deletingClaim(2)), reason: v1alpha1.ReasonClaimDeleting,
		},
		"no Pod is created without its ServiceAccount": {
			o: quiet(noPod(2), func(o *Observation) { o.Shared[1].State = SharedAbsent }), reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{CreateShared{KindServiceAccount, "orders-member"}},
		},
		"a voter whose PVC is gone gets another one, never the old one's identity": {
			o: quiet(noPod(2), noClaim(2), lagging(time.Minute, 2)), reason: v1alpha1.ReasonReplacingVoter,
			actions: []Action{CreateClaim{claimName("orders", "u-orders", 2, 1), 2, "cluster", "quorum:1", plan3()}},
		},
		"not without a quorum": {
			o: quiet(noPod(2), noClaim(2), noView), reason: v1alpha1.ReasonNoLeader,
		},
		"ST-23 a majority of lost PVCs stalls": {
			o: quiet(noPod(0, 2), noClaim(0, 2), noView), reason: v1alpha1.ReasonMajorityLost, stalled: true,
		},
		"ST-23 so is a majority of disks that were emptied, one of them before the quorum was lost": {
			o: quiet(noPod(0), noClaim(0), noLeader, unready(1, 2), emptied(2)), reason: v1alpha1.ReasonMajorityLost, stalled: true,
		},
		"ST-23 two of five are no majority": {
			o: build(5, 0, noPod(0, 2), noClaim(0, 2), noLeader), reason: v1alpha1.ReasonNoLeader,
		},
		"ST-04 a member that exited on a fault is reported with its error code, and nothing is done to its disk": {
			o: quiet(crashed("LOG_CORRUPT", 2)), reason: "LogCorrupt", stalled: true,
		},
		"ST-04 so are those that the majority is lost with": {
			o: quiet(crashed("LOG_CORRUPT", 0, 2), noLeader), reason: "LogCorrupt", stalled: true,
		},
		"an unknown error code does not become a reason": {
			o: quiet(crashed("UP_TO_DATE", 2)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"a corrected spec gets through a fault of the old one": {
			o: quiet(upgrade(), crashed("CONFIG_INVALID", 0, 1, 2), noView), reason: v1alpha1.ReasonReplacingBroken,
			actions: []Action{CheckPod{0, "c0", newRevision}, DeletePod{"orders-0", "u-0", 0}},
		},
		"ST-02 a follower without space is named": {
			o: quiet(full(2), unready(2)), reason: v1alpha1.ReasonDiskFull, stalled: true,
		},
		"ST-02 a majority with full disks and no leader stalls": {
			o: quiet(full(0, 2), unready(0, 1, 2), noLeader), reason: v1alpha1.ReasonDiskFull, stalled: true,
		},
		"ST-02 some that exited over a full disk, others that run with one": {
			o: quiet(full(0), unready(0, 1), crashed("DISK_FULL", 2), noLeader), reason: v1alpha1.ReasonDiskFull, stalled: true,
		},
	})
}

func plan3() []InitialVoter { return withoutClaimUIDs(quiet().Identity.Voters) }

func TestBootstrap(t *testing.T) {
	fresh3 := Identity{ClusterID: deriveUUID("u-orders", "cluster"), Image: "quorum:1", Baseline: &Baseline{Spec: 3, Set: 3}}
	for n := range int32(3) {
		fresh3.Voters = append(fresh3.Voters, InitialVoter{NodeID: n, Claim: claimName("orders", "u-orders", n, 0), DirectoryID: deriveUUID("u-orders", "directory/"+fmt.Sprint(n))})
	}
	rebuilt := func(uids ...string) Identity {
		id := Identity{ClusterID: "cluster", Image: "quorum:1", Voters: plan3(), Sealed: len(uids) > 0}
		for i, u := range uids {
			id.Voters[i].ClaimUID = cmpUID(u)
		}
		return id
	}
	formatPod := func(f func(*FormatPod), ids ...int32) change {
		return func(o *Observation) {
			for _, id := range ids {
				p := FormatPod{Name: FormatPodName("orders", id), UID: "u-format", NodeID: id, Claim: o.Claims[id].Name, ClaimUID: o.Claims[id].UID, Revision: newRevision, Phase: "Running"}
				f(&p)
				o.FormatPods = append(o.FormatPods, p)
			}
		}
	}
	succeeded := func(p *FormatPod) { p.Phase = "Succeeded" }
	own := rebuilt()
	own.ClusterID = fresh3.ClusterID
	bare := func(changes ...change) Observation {
		return build(3, 0, append([]change{noPod(0, 1, 2), noView}, changes...)...)
	}
	create := func(id int32) Action {
		c := "c" + fmt.Sprint(id)
		return CreateFormatPod{id, c, cmpUID("u-" + c), newRevision, "cluster", quiet().Identity.Voters}
	}
	run(t, map[string]row{
		"first the identity record is created": {
			o: empty(), reason: v1alpha1.ReasonBootstrapping, actions: []Action{CreateIdentity{fresh3}},
		},
		"a given cluster id is never bootstrapped": {
			o: empty(want(func(w *Want) { w.ClusterID = "cluster" })), reason: v1alpha1.ReasonClaimsMissing, stalled: true,
		},
		"then all PVCs are created, and nothing formats": {
			o: bare(unsealed, unformatted(0, 1, 2), noClaim(1, 2)), reason: v1alpha1.ReasonBootstrapping,
			actions: []Action{CreateClaim{"c1", 1, "cluster", "quorum:1", plan3()}, CreateClaim{"c2", 2, "cluster", "quorum:1", plan3()}},
		},
		"the record is not sealed while a PVC is being formatted": {
			o:      bare(unsealed, unformatted(0, 1, 2), formatPod(succeeded, 0, 1), formatPod(func(*FormatPod) {}, 2)),
			reason: v1alpha1.ReasonBootstrapping,
		},
		"an older operator's seal is removed while all PVCs exist unformatted": {
			o: bare(unformatted(0, 1, 2)), reason: v1alpha1.ReasonBootstrapping, actions: []Action{UnsealIdentity{UID: "u-identity"}},
		},
		"it stays if one is missing": {
			o: bare(unformatted(0, 1, 2), noClaim(0, 1)), reason: v1alpha1.ReasonBootstrapping, actions: []Action{create(2)},
		},
		"a quorum that has run is not planned again": {
			o: empty(func(o *Observation) { o.Memory.Bootstrapped = true }), reason: v1alpha1.ReasonClaimsMissing, stalled: true,
		},
		"the record is sealed once all PVCs are formatted": {
			o: bare(unsealed, unformatted(0, 1, 2), formatPod(succeeded, 0, 1, 2)), reason: v1alpha1.ReasonBootstrapping,
			actions: []Action{SealIdentity{"u-identity", "", quiet().Identity.Voters}},
		},
		"resealing does not give a lost PVC its identity back": {
			o: bare(unsealed, noClaim(1)), reason: v1alpha1.ReasonBootstrapping, actions: []Action{SealIdentity{"u-identity", "", rebuilt("u-c0", "", "u-c2").Voters}},
		},
		"then each PVC is formatted by a Pod of its own": {
			o: bare(unsealed, unformatted(0, 1, 2)), reason: v1alpha1.ReasonBootstrapping,
			actions: []Action{
				CreateFormatPod{0, "c0", "u-c0", newRevision, "cluster", plan3()},
				CreateFormatPod{1, "c1", "u-c1", newRevision, "cluster", plan3()},
				CreateFormatPod{2, "c2", "u-c2", newRevision, "cluster", plan3()},
			},
		},
		"not before the revision is stored": {
			o:      bare(unsealed, unformatted(0, 1, 2), func(o *Observation) { o.Revision = Revision{Name: newRevision} }),
			reason: v1alpha1.ReasonBootstrapping, actions: []Action{CreateRevision{newRevision}},
		},
		"success is recorded before the member's Pod is created": {
			o: bare(unformatted(0), formatPod(func(p *FormatPod) { p.Phase = "Succeeded" }, 0)), reason: v1alpha1.ReasonBootstrapping,
			actions: []Action{
				CreateMemberPod{1, "c1", newRevision, time.Time{}},
				CreateMemberPod{2, "c2", newRevision, time.Time{}},
				RecordFormatted{"c0", "u-c0"},
				DeleteFormatPod{"orders-0-format", "u-format"},
			},
		},
		"a format that failed says so, and is tried again later": {
			o:      build(3, 0, unformatted(0), noPod(0), formatPod(func(p *FormatPod) { p.Phase, p.Token, p.Finished = "Failed", "NOT_WRITABLE", now.Add(-time.Second) }, 0)),
			reason: v1alpha1.ReasonFormatFailed, stalled: true,
		},
		"later": {
			o:      build(3, 0, unformatted(0), noPod(0), formatPod(func(p *FormatPod) { p.Phase, p.Token, p.Finished = "Failed", "NOT_WRITABLE", now.Add(-time.Minute) }, 0)),
			reason: v1alpha1.ReasonFormatFailed, stalled: true, actions: []Action{DeleteFormatPod{"orders-0-format", "u-format"}},
		},
		"a corrected spec replaces a stuck format Pod": {
			o:      build(3, 0, unformatted(0), noPod(0), formatPod(func(p *FormatPod) { p.Phase, p.Revision, p.Problem = "Pending", oldRevision, "ImagePullBackOff" }, 0)),
			reason: v1alpha1.ReasonBootstrapping, actions: []Action{DeleteFormatPod{"orders-0-format", "u-format"}},
		},
		"a PVC that was lost after the seal is never formatted again": {
			o: build(3, 0, noClaim(0), noPod(0), lagging(time.Minute, 0)), reason: v1alpha1.ReasonReplacingVoter,
			actions: []Action{CreateClaim{claimName("orders", "u-orders", 0, 1), 0, "cluster", "quorum:1", plan3()}},
		},
		"a PVC of the planned name that the operator did not create is not trusted": {
			o:      bare(unformatted(0, 1, 2), claims(func(c *Claim) { c.UID = "u-other" }, 0)),
			reason: v1alpha1.ReasonIdentityConflict, stalled: true,
		},
		"PVCs without a record are adopted": {
			o: bare(noIdentity), reason: v1alpha1.ReasonBootstrapping, actions: []Action{CreateIdentity{rebuilt("u-c0", "u-c1", "u-c2")}},
		},
		"whatever voters.replicas says": {
			o: bare(noIdentity, want(func(w *Want) { w.Voters = 5 })), reason: v1alpha1.ReasonBootstrapping, actions: []Action{CreateIdentity{rebuilt("u-c0", "u-c1", "u-c2")}},
		},
		"a PVC that is missing then was lost": {
			o: bare(noIdentity, noClaim(1)), reason: v1alpha1.ReasonBootstrapping, actions: []Action{CreateIdentity{rebuilt("u-c0", "", "u-c2")}},
		},
		"ST-24 unless nothing was ever formatted": {
			o:      bare(noIdentity, noClaim(1), unformatted(0, 2), claims(func(c *Claim) { c.ClusterID = own.ClusterID }, 0, 2)),
			reason: v1alpha1.ReasonBootstrapping, actions: []Action{CreateIdentity{own}},
		},
		"which is unknown for the missing PVC of an earlier resource": {
			o: bare(noIdentity, noClaim(1), unformatted(0, 2)), reason: v1alpha1.ReasonBootstrapping,
			actions: []Action{CreateIdentity{rebuilt("u-c0", "", "u-c2")}},
		},
		"ST-24 an observer's PVC proves that there was a quorum": {
			o: build(3, 1, noIdentity, noClaim(1), unformatted(0, 2), noPod(0, 1, 2, 1000), noView), reason: v1alpha1.ReasonBootstrapping,
			actions: []Action{CreateIdentity{rebuilt("u-c0", "", "u-c2")}},
		},
		"ST-24 a PVC planned as initial and not on record may still be formatted": {
			o: build(3, 0, unformatted(0), noPod(0)), reason: v1alpha1.ReasonBootstrapping, actions: []Action{create(0)},
		},
		"the PVCs of another cluster are not": {
			o: bare(noIdentity, want(func(w *Want) { w.ClusterID = "other" })), reason: v1alpha1.ReasonIdentityConflict, stalled: true,
		},
		"nor is a record of another cluster": {
			o: quiet(want(func(w *Want) { w.ClusterID = "other" })), reason: v1alpha1.ReasonIdentityConflict, stalled: true,
		},
		"PVCs that disagree with each other need manual action": {
			o: bare(noIdentity, claims(func(c *Claim) { c.ClusterID = "other" }, 2)), reason: v1alpha1.ReasonIdentityConflict, stalled: true,
		},
		"a record that can't be read needs manual repair, and is not overwritten": {
			o:      bare(noIdentity, func(o *Observation) { o.Unreadable = "ConfigMap orders-identity: no" }),
			reason: v1alpha1.ReasonIdentityConflict, stalled: true,
		},
		"a restored PVC needs a user's acceptance": {
			o: bare(noIdentity, claims(func(c *Claim) { c.UID = "u-restored" }, 2)), reason: v1alpha1.ReasonIdentityConflict, stalled: true,
		},
		"also while the quorum runs": {
			o: quiet(upgrade(), claims(func(c *Claim) { c.UID = "u-restored" }, 2)), reason: v1alpha1.ReasonIdentityConflict, stalled: true,
		},
		"once a user accepts it, it is recorded first in the seal": {
			o: quiet(claims(func(c *Claim) { c.UID, c.Accepted = "u-restored", true }, 2)), reason: v1alpha1.ReasonBootstrapping,
			actions: []Action{SealIdentity{"u-identity", "", rebuilt("u-c0", "u-c1", "u-restored").Voters}},
		},
		"then on the PVCs, of which some were not restored": {
			o:      quiet(claims(func(c *Claim) { c.FormattedFor = "u-before" }, 2), claims(func(c *Claim) { c.Accepted = true }, 2, 1000)),
			reason: v1alpha1.ReasonBootstrapping, actions: []Action{AcceptClaim{"c2", "u-c2", true}, AcceptClaim{"c1000", "u-c1000", false}},
		},
		"a user cannot accept a PVC that was never formatted: another voter may have had that identity": {
			o: quiet(claims(func(c *Claim) { c.UID, c.Accepted, c.FormattedFor = "u-made", true, "" }, 2)), reason: v1alpha1.ReasonIdentityConflict, stalled: true,
		},
		"a PVC that is being deleted is waited for": {
			o: bare(noIdentity, deletingClaim(2)), reason: v1alpha1.ReasonClaimDeleting,
		},
		"objects of a deleted quorum of this name are waited for": {
			o:      empty(func(o *Observation) { o.Conflicts = []Conflict{{KindConfigMap, "orders-identity", true}} }),
			reason: v1alpha1.ReasonOldOwner,
		},
		"its PVCs, too, if they go with it": {
			o:      empty(func(o *Observation) { o.Conflicts = []Conflict{{KindClaim, "c0", true}} }),
			reason: v1alpha1.ReasonOldOwner,
		},
		"an object of another owner blocks only its own writes and disruptive actions": {
			o: quiet(upgrade(), func(o *Observation) {
				o.Conflicts = []Conflict{{KindService, "orders-bootstrap", false}}
				o.Shared[0].State = SharedAbsent
			}),
			reason: v1alpha1.ReasonNameConflict, stalled: true, actions: []Action{CreateShared{KindService, "orders-peers"}, CheckPod{1000, "c1000", newRevision}},
		},
		"a spec that can't be rendered bootstraps nothing": {
			o:      bare(unsealed, unformatted(0, 1, 2), func(o *Observation) { o.Revision = Revision{Name: newRevision, Invalid: "bad"} }),
			reason: v1alpha1.ReasonInvalidTemplate, stalled: true,
		},
	})
}

// laterDisks gives every voter a PVC other than its initial one.
func laterDisks(o *Observation) {
	claims(func(c *Claim) { c.Name = fmt.Sprintf("d%d", c.NodeID) }, 0, 1, 2)(o)
	pods(func(p *Pod) { p.Claim = fmt.Sprintf("d%d", p.NodeID) }, 0, 1, 2)(o)
}

func TestObservers(t *testing.T) {
	scale := func(n int32) change { return want(func(w *Want) { w.Observers = n }) }
	claim := func(id int32) Action {
		return CreateClaim{claimName("orders", "u-orders", id, 0), id, "cluster", "quorum:1", plan3()}
	}
	run(t, map[string]row{
		"scaling up restarts no member": {
			o: quiet(scale(4)), reason: v1alpha1.ReasonScalingObservers, actions: []Action{claim(1002), claim(1003)},
		},
		"scaling down parks the PVC before the Pod goes": {
			o: quiet(scale(1)), reason: v1alpha1.ReasonScalingObservers, actions: []Action{ParkClaim{"c1001", "u-c1001", 1001, ParkedScaled}},
		},
		"then the Pod": {
			o: quiet(scale(1), parked(1001)), reason: v1alpha1.ReasonScalingObservers, actions: []Action{DeletePod{"orders-1001", "u-1001", 1001}},
		},
		"one Pod per reconcile": {
			o: quiet(scale(0), parked(1000, 1001)), reason: v1alpha1.ReasonScalingObservers, actions: []Action{DeletePod{"orders-1000", "u-1000", 1000}},
		},
		"and the PVC stays": {
			o: quiet(scale(1), parked(1001), noPod(1001)), reason: v1alpha1.ReasonUpToDate,
		},
		"unless storage.whenScaled says Delete": {
			o:      quiet(scale(1), parked(1001), noPod(1001), want(func(w *Want) { w.DeleteWhenScaled = true })),
			reason: v1alpha1.ReasonScalingObservers, actions: []Action{DeleteClaim{"c1001", "u-c1001", 1001}},
		},
		"ST-25 a PVC that was scaled away is used again, and only such a one": {
			o: quiet(scale(4), parked(1000, 1001), noPod(1000, 1001), claims(func(c *Claim) { c.ParkedAs = ParkedReplaced }, 1001)), reason: v1alpha1.ReasonScalingObservers,
			actions: []Action{UnparkClaim{"c1000", "u-c1000", 1000}, claim(1002), claim(1003), claim(1004)},
		},
		"a change of the observers' template restarts no voter": {
			o:      quiet(upgrade(1000), func(o *Observation) { o.Revision.VotersAlike = []string{oldRevision} }),
			reason: v1alpha1.ReasonReplacing, actions: []Action{EvictPod{"orders-1001", "u-1001", 1001}},
		},
		"its Pod stays if it is still there": {
			o: quiet(parked(1001)), reason: v1alpha1.ReasonScalingObservers, actions: []Action{UnparkClaim{"c1001", "u-c1001", 1001}},
		},
		"not if new PVCs are of another class": {
			o:      quiet(parked(1001), noPod(1001), want(func(w *Want) { w.Class = "fast" })),
			reason: v1alpha1.ReasonScalingObservers, actions: []Action{claim(1002)},
		},
		"nor if it was created for another cluster": {
			o:      quiet(parked(1001), noPod(1001), claims(func(c *Claim) { c.ClusterID = "other" }, 1001)),
			reason: v1alpha1.ReasonScalingObservers, actions: []Action{claim(1002)},
		},
		"nor if it is about to be deleted": {
			o:      quiet(parked(1001), noPod(1001), want(func(w *Want) { w.DeleteWhenScaled = true })),
			reason: v1alpha1.ReasonScalingObservers, actions: []Action{claim(1002), DeleteClaim{"c1001", "u-c1001", 1001}},
		},
		"an observer whose disk went with its machine gets another one": {
			o:      quiet(waiting("Unschedulable", 1001), pods(func(p *Pod) { p.Node = "" }, 1001), claims(func(c *Claim) { c.PinnedTo = PinnedNode{Name: "n1", Gone: true} }, 1001)),
			reason: v1alpha1.ReasonMemberNotReady, stalled: true, actions: []Action{ParkClaim{"c1001", "u-c1001", 1001, ParkedReplaced}, claim(1002), DeletePod{"orders-1001", "u-1001", 1001}},
		},
		"an observer whose PVC exists is not created twice": {
			o: quiet(noPod(1001)), reason: v1alpha1.ReasonCreatingMembers, actions: []Action{CreateMemberPod{1001, "c1001", newRevision, time.Time{}}},
		},
		"scaling continues while a rollout waits": {
			o: quiet(scale(3), upgrade(1000), lagging(time.Minute, 0, 2)), reason: v1alpha1.ReasonQuorumAtStake, actions: []Action{claim(1002)},
		},
		"scaling continues without a quorum": {
			o: quiet(scale(1), noView), reason: v1alpha1.ReasonNoLeader, actions: []Action{ParkClaim{"c1001", "u-c1001", 1001, ParkedScaled}},
		},
		"removing an observer postpones the rollout's restart to a later reconcile": {
			o: quiet(scale(1), parked(1001), upgrade(1000)), reason: v1alpha1.ReasonScalingObservers, actions: []Action{DeletePod{"orders-1001", "u-1001", 1001}},
		},
		"an observer's PVC that is being deleted holds its place": {
			o: quiet(deletingClaim(1001), noPod(1001)), reason: v1alpha1.ReasonClaimDeleting,
		},
		"the Pod of an observer without a PVC is deleted": {
			o: quiet(scale(1), noClaim(1001)), reason: v1alpha1.ReasonScalingObservers, actions: []Action{DeletePod{"orders-1001", "u-1001", 1001}},
		},
		"they are scaled when all voters have other disks than the first ones, too": {
			o: build(3, 0, scale(1), laterDisks), reason: v1alpha1.ReasonScalingObservers, actions: []Action{claim(1000)},
		},
		"which earlier operators did not record": {
			o: build(3, 0, scale(1), laterDisks, unformatted(0, 1, 2)), reason: v1alpha1.ReasonApplying,
			actions: []Action{RecordFormatted{"d0", "u-c0"}, RecordFormatted{"d1", "u-c1"}, RecordFormatted{"d2", "u-c2"}},
		},
		"none is created before a voter's disk is formatted": {
			o: build(3, 0, scale(2), unformatted(0, 1, 2), noPod(0, 1, 2), noView), reason: v1alpha1.ReasonBootstrapping,
			actions: []Action{UnsealIdentity{UID: "u-identity"}},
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
