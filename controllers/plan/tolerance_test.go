package plan

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// on puts these members on one node. Every other member has its own node.
func on(node string, ids ...int32) change {
	return func(o *Observation) {
		for i := range o.Pods {
			o.Pods[i].Node = PodName("node", o.Pods[i].NodeID)
		}
		pods(func(p *Pod) { p.Node = node }, ids...)(o)
	}
}

func inZone(zone string, ids ...int32) change {
	return func(o *Observation) {
		for i := range o.View.Voters {
			for _, id := range ids {
				if o.View.Voters[i].NodeID == id {
					o.View.Voters[i].Zone = zone
				}
			}
		}
	}
}

func silent(ids ...int32) change {
	return func(o *Observation) {
		pods(func(p *Pod) {
			p.Ready, p.Silent, p.UnreadySince, p.Node = false, true, now.Add(-2*time.Minute), PodName("node", p.NodeID)
		}, ids...)(o)
		if o.View != nil {
			lagging(3*time.Minute, ids...)(o)
		}
	}
}

// newDisk gives these members disks that are not in the voter set.
func newDisk(ids ...int32) change {
	return func(o *Observation) {
		notFollowing(ids...)(o)
		for _, id := range ids {
			o.View.Observers = append(o.View.Observers, Progress{NodeID: id, DirectoryID: "new-" + dir(id), LogEnd: 100, CaughtUpAge: new(time.Duration(0))})
		}
		o.View.Emptied = ids
	}
}

func TestFaultTolerance(t *testing.T) {
	apart := on("")
	for name, c := range map[string]struct {
		o         Observation
		tolerates int
		reason    string
		text      string // a part of the message
	}{
		"each voter has a node":                  {o: quiet(apart), tolerates: 1},
		"five voters":                            {o: build(5, 0, apart), tolerates: 2},
		"the Pods' labels show one zone":         {quiet(apart, pods(func(p *Pod) { p.Zone = "a" }, 0, 1)), 1, v1alpha1.ReasonZoneHoldsMajority, "zone a"},
		"the Nodes cannot be read":               {quiet(apart, pods(func(p *Pod) { p.ZoneUnknown = true }, 0)), 1, v1alpha1.ReasonZonesUnknown, "list Nodes"},
		"one voter":                              {build(1, 0), 0, v1alpha1.ReasonSingleVoter, "one voter"},
		"two voters":                             {build(2, 0, apart), 0, v1alpha1.ReasonEvenSize, "tolerate no failure"},
		"four voters":                            {o: build(4, 0, apart), tolerates: 1},
		"one of three is behind":                 {quiet(apart, lagging(time.Minute, 2)), 0, v1alpha1.ReasonVoterNotContributing, "not caught up: orders-2"},
		"one of three lost its disk":             {quiet(apart, newDisk(2)), 0, v1alpha1.ReasonVoterNotContributing, "not caught up: orders-2"},
		"one of five is behind":                  {o: build(5, 0, apart, lagging(time.Minute, 2)), tolerates: 1},
		"two of three share a node":              {quiet(on("a", 0, 2)), 1, v1alpha1.ReasonNodeHoldsMajority, "node a runs voters orders-0, orders-2"},
		"observers may":                          {o: quiet(on("a", 0, 1000, 1001)), tolerates: 1},
		"two of five do":                         {o: build(5, 0, on("a", 0, 2)), tolerates: 2},
		"and another one is behind":              {build(5, 0, on("a", 0, 2), lagging(time.Minute, 4)), 1, v1alpha1.ReasonNodeHoldsMajority, "node a"},
		"two of three share a zone":              {quiet(apart, inZone("eu-1", 0, 1), inZone("eu-2", 2)), 1, v1alpha1.ReasonZoneHoldsMajority, "zone eu-1 runs voters orders-0, orders-1"},
		"without a leader it is unknown":         {quiet(noLeader), 0, v1alpha1.ReasonNoLeader, ""},
		"there is no quorum yet, nor a majority": {empty(), 0, v1alpha1.ReasonNoLeader, ""},
	} {
		t.Run(name, func(t *testing.T) {
			tolerates, why := FaultTolerance(c.o)
			if tolerates != c.tolerates || why.Reason != c.reason || !strings.Contains(why.Message, c.text) {
				t.Errorf("got %d, %s: %s; want %d, %s: …%s…", tolerates, why.Reason, why.Message, c.tolerates, c.reason, c.text)
			}
		})
	}
}

// joinerWithoutNode adds member 3 as a joiner whose Pod is unschedulable.
func joinerWithoutNode(since time.Duration) change {
	return func(o *Observation) {
		o.Claims = append(o.Claims, Claim{Name: "c3", UID: "u-c3", NodeID: 3, ClusterID: "cluster", Image: "quorum:1", Initial: plan3()})
		o.Pods = append(o.Pods, runningPod(3, newRevision))
		waiting("Unschedulable", 3)(o)
		pods(func(p *Pod) { p.Node, p.Created = "", now.Add(-since) }, 3)(o)
	}
}

// The PDB counts Pods, but must protect a majority of votes.
func TestBudget(t *testing.T) {
	for name, c := range map[string]struct {
		o    Observation
		want int
	}{
		"a single voter may go":                                     {build(1, 0), 0},
		"unless its disk would go with it":                          {build(1, 0, deletingClaim(0), leader(0)), 1},
		"of three one may go":                                       {quiet(), 2},
		"of five one, too":                                          {build(5, 0), 4},
		"none of three, if one of them is on a disk without vote":   {quiet(newDisk(2)), 3},
		"one of five then":                                          {build(5, 0, newDisk(2)), 4},
		"none, if there are two such":                               {build(5, 0, newDisk(2, 4)), 5},
		"none, if a PVC goes with its Pod":                          {quiet(deletingClaim(2)), 3},
		"none, if a PVC is gone":                                    {quiet(noClaim(2), noPod(2)), 3},
		"a voter that is down is counted by Kubernetes":             {quiet(waiting("CrashLoopBackOff", 2)), 2},
		"a voter that runs somewhere else has no disk that we know": {quiet(func(o *Observation) { o.View.Voters = append(o.View.Voters, following(7)) }), 4},
		"of three and one to come":                                  {quiet(joinerWithoutNode(time.Second)), 3},
		"of three if that one has long found no node":               {quiet(joinerWithoutNode(time.Minute)), 2},
		"without a leader the voter set is then unknown":            {quiet(joinerWithoutNode(time.Minute), noLeader), 3},
		"PVCs that are not created yet are not lost":                {build(3, 0, unsealed, noPod(0, 1, 2), noClaim(0, 1, 2), noView), 2},
		"none, if only two are about to be left":                    {quiet(want(func(w *Want) { w.Voters = 1 })), 3},
		"nothing is known yet":                                      {empty(), 0},
	} {
		if got := Budget(c.o); got != c.want {
			t.Errorf("%s: %d Pods have to stay, want %d", name, got, c.want)
		}
	}
}

func TestOnlyAJoinersPodWaitsForThePDB(t *testing.T) {
	for name, c := range map[string]struct {
		o    Observation
		id   int32
		want bool
	}{
		"one without a vote":              {quiet(), 3, true},
		"also during an election":         {quiet(noLeader), 3, true},
		"a voter":                         {quiet(), 2, false},
		"a voter during an election":      {quiet(noLeader), 2, false},
		"an observer":                     {quiet(), 1000, false},
		"any Pod while no voter responds": {quiet(noView), 3, false},
	} {
		var results Results
		results.Record(ApplyShared{Kind: KindBudget}, Failed)
		if got := !results.Admit(c.o, CreateMemberPod{NodeID: c.id}); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestDeadNodes(t *testing.T) {
	for name, c := range map[string]struct {
		o      Observation
		reason string
		texts  []string
	}{
		"an unreachable node is named, with the commands to run": {
			quiet(silent(2)), v1alpha1.ReasonNodeNotReady,
			[]string{"node-2 is unreachable", "make sure that the machine is off", "kubectl taint node node-2 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute", "kubectl delete node node-2"},
		},
		"also when a rollout waits for it": {
			quiet(silent(2), upgrade(1000)), v1alpha1.ReasonNodeNotReady, []string{"kubectl delete node node-2", "no other voter is restarted"},
		},
		"also when two missing voters leave no leader": {
			quiet(silent(0, 2), noLeader), v1alpha1.ReasonNodeNotReady, []string{"1 of 3 voters run", "kubectl delete node node-0"},
		},
		"also when a Pod is terminating on an unreachable node": {
			quiet(terminating(2), pods(func(p *Pod) { p.TerminatingSince, p.Node = now.Add(-3*time.Minute), "n7" }, 2)), v1alpha1.ReasonTerminatingOnLostNode,
			[]string{"kubectl delete node n7"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := Next(c.o)
			if s.Reason != c.reason || !s.Stalled || len(s.Actions) > 0 {
				t.Errorf("got %s, stalled %t, %v: %s", s.Reason, s.Stalled, s.Actions, s.Message)
			}
			for _, text := range c.texts {
				if !strings.Contains(s.Message, text) {
					t.Errorf("no %q in %q", text, s.Message)
				}
			}
			if strings.Contains(s.Message, "--force") {
				t.Errorf("an unreachable process may still vote: %s", s.Message)
			}
		})
	}
	if r := NoMajority(quiet(silent(0, 2), noLeader)); r.Reason != v1alpha1.ReasonNodeNotReady {
		t.Errorf("no majority: got %s: %s", r.Reason, r.Message)
	}
}

// overQuota records that a ResourceQuota rejected these members' Pods in the last reconcile.
func overQuota(ids ...int32) change {
	return func(o *Observation) { o.Memory.WithoutPod, o.Memory.OverQuota = ids, ids }
}

// Problems of observers do not affect commits, so they must not block voters.
func TestObserversDoNotBlockVoters(t *testing.T) {
	next := evict(0)
	alike := func(o *Observation) { o.Revision.PlacedAlike = true }
	votersAlike := func(o *Observation) { o.Revision.VotersPlacedAlike = true }
	refusedPod := overQuota(1001)
	settledJoiners := func(ids ...int32) change {
		return func(o *Observation) {
			for _, id := range ids {
				o.View.Observers = append(o.View.Observers, following(id))
			}
		}
	}
	unplaced := func(ids ...int32) change {
		return func(o *Observation) {
			waiting("Unschedulable", ids...)(o)
			pods(func(p *Pod) { p.Node = "" }, ids...)(o)
		}
	}
	run(t, map[string]row{
		"one that crashes":    {o: quiet(upgrade(2, 1000), crashed("DISK_IO_ERROR", 1000)), reason: v1alpha1.ReasonReplacing, actions: next},
		"one that is behind":  {o: quiet(upgrade(2, 1000), lagging(time.Minute, 1000)), reason: v1alpha1.ReasonReplacing, actions: next},
		"one that shuts down": {o: quiet(upgrade(2, 1000), terminating(1001)), reason: v1alpha1.ReasonReplacing, actions: next},
		"one without a Pod": {
			o: quiet(upgrade(2, 1000), noPod(1001)), reason: v1alpha1.ReasonReplacing,
			actions: append([]Action{CreateMemberPod{NodeID: 1001, Claim: "c1001", Revision: newRevision}}, next...),
		},
		"but the first has to show that a new revision runs": {
			o: quiet(upgrade(1000), unready(1000), fresh(1000)), reason: v1alpha1.ReasonMemberNotReady,
		},
		"unless it lacks quota, and the revision is not the cause": {
			o: build(3, 1, upgrade(1000), unplaced(1000), alike), reason: v1alpha1.ReasonReplacing,
			actions: evict(2),
		},
		"the revision may be the cause": {
			o: build(3, 1, upgrade(1000), unplaced(1000)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"but not for voters, if only observers ask for another place": {
			o: quiet(upgrade(1000), unplaced(1000), votersAlike), reason: v1alpha1.ReasonReplacing,
			actions: evict(2),
		},
		"and such a voter comes back with the new revision": {
			o: quiet(upgrade(1000), unplaced(1000), votersAlike, noPod(2), func(o *Observation) {
				o.Revisions = []OldRevision{{oldRevision, "u-old", "u-config"}}
			}),
			reason: v1alpha1.ReasonCreatingMembers, actions: []Action{CreateMemberPod{NodeID: 2, Claim: "c2", Revision: newRevision}},
		},
		"the next observer waits then": {
			o: quiet(upgrade(0, 1, 2, 1000), unplaced(1000), votersAlike), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"a voter joins meanwhile": {
			o:      quiet(upgrade(0, 1, 2, 1000), unplaced(1000), func(o *Observation) { o.View.Voters = o.View.Voters[:1] }, leader(0), settledJoiners(1, 2)),
			reason: v1alpha1.ReasonScalingVoters, actions: []Action{AddVoter{0, 7, -1, 1, dir(1)}},
		},
		"not one that keeps exiting": {
			o: quiet(upgrade(0, 1, 2, 1000), unplaced(1000), func(o *Observation) {
				o.View.Voters, o.View.Uptime = o.View.Voters[:1], map[int32]time.Duration{2: time.Minute}
			}, leader(0), settledJoiners(1, 2), pods(func(p *Pod) { p.Restarts = 3 }, 2)),
			reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"one whose Pod a quota refuses shows nothing: another one goes first": {
			o: quiet(upgrade(), noPod(1001), alike, refusedPod), reason: v1alpha1.ReasonReplacing,
			actions: []Action{
				CreateMemberPod{NodeID: 1001, Claim: "c1001", Revision: newRevision},
				CheckPod{1000, "c1000", newRevision},
				DeletePod{"orders-1000", "u-1000", 1000},
			},
		},
		"not if that Pod is tried for the first time": {
			o: quiet(upgrade(), noPod(1001), alike), reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{CreateMemberPod{NodeID: 1001, Claim: "c1001", Revision: newRevision}},
		},
		"nor if something else has prevented its creation": {
			o: quiet(upgrade(), noPod(1001), alike, votersAlike, refusedPod, func(o *Observation) { o.Memory.OverQuota = nil }), reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{CreateMemberPod{NodeID: 1001, Claim: "c1001", Revision: newRevision}},
		},
		"the one that went first takes its quota back, and tries the new revision": {
			o: quiet(upgrade(), noPod(1000, 1001), func(o *Observation) {
				o.Memory.WithoutPod, o.Revisions = []int32{1000}, []OldRevision{{oldRevision, "u-old", "u-config"}}
			}),
			reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{
				CreateMemberPod{NodeID: 1001, Claim: "c1001", Revision: newRevision},
				CreateMemberPod{NodeID: 1000, Claim: "c1000", Revision: oldRevision},
			},
		},
		"voters go first if a quota refuses the only observer": {
			o: build(3, 1, upgrade(), noPod(1000), votersAlike, overQuota(1000)), reason: v1alpha1.ReasonReplacing,
			actions: []Action{CreateMemberPod{NodeID: 1000, Claim: "c1000", Revision: newRevision}, CheckPod{2, "c2", newRevision}, EvictPod{"orders-2", "u-2", 2}},
		},
		"nor if the new revision asks for more": {
			o: quiet(upgrade(), noPod(1001), refusedPod), reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{CreateMemberPod{NodeID: 1001, Claim: "c1001", Revision: newRevision}},
		},
		"a voter that is gone gets the new revision all the same": {
			o: build(3, 1, upgrade(1000), unplaced(1000), alike, noPod(2), func(o *Observation) {
				o.Revisions = []OldRevision{{oldRevision, "u-old", "u-config"}}
			}),
			reason: v1alpha1.ReasonCreatingMembers, actions: []Action{CreateMemberPod{NodeID: 2, Claim: "c2", Revision: newRevision}},
		},
		"in the end it is named": {
			o: quiet(unplaced(1001)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
	})
}

// A member without a vote waits for quota while a voter's quota becomes free.
func TestFreeQuotaGoesToVoters(t *testing.T) {
	tried := CreateMemberPod{NodeID: 1001, Claim: "c1001", Revision: newRevision}
	run(t, map[string]row{
		"it is not tried while a voter's Pod shuts down": {
			o: quiet(noPod(1001), overQuota(1001), terminating(2)), reason: v1alpha1.ReasonMemberTerminating,
		},
		"nor while that of an observer before it does": {
			o: quiet(noPod(1001), overQuota(1001), terminating(1000)), reason: v1alpha1.ReasonMemberTerminating,
		},
		"nor when that observer's Pod has ended": {
			o: quiet(noPod(1001), overQuota(1001), ended(1000)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{DeletePod{"orders-1000", "u-1000", 1000}},
		},
		"nor when a voter's Pod has ended": {
			o: quiet(noPod(1001), overQuota(1001), ended(2)), reason: v1alpha1.ReasonReplacingBroken, actions: []Action{DeletePod{"orders-2", "u-2", 2}},
		},
		"nor before a voter that lost its disk has a new one": {
			o: quiet(noPod(2, 1001), noClaim(2), lagging(time.Minute, 2), overQuota(1001)), reason: v1alpha1.ReasonReplacingVoter,
			actions: []Action{newClaim(quiet(), 2)},
		},
		"without a leader it is: a verdict may need its log": {
			o: mostLost(noPod(1001), overQuota(1001)), reason: v1alpha1.ReasonMajorityLost, stalled: true, actions: []Action{tried},
		},
		"but not while the kept disk is changed": {
			o: mostLost(requested("dir-2:7:100"), marked(false), noPod(2, 1001), overQuota(1001), recoverPod(corev1.PodRunning)), reason: v1alpha1.ReasonRecovering,
		},
		"one that no quota has refused does not wait": {
			o: quiet(noPod(1001), terminating(2)), reason: v1alpha1.ReasonMemberTerminating, actions: []Action{tried},
		},
		"it is tried after the voter": {
			o: quiet(noPod(2, 1001), overQuota(2, 1001)), reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{CreateMemberPod{NodeID: 2, Claim: "c2", Revision: newRevision}, tried},
		},
		"it does not block a corrected spec when all voters crash": {
			o: quiet(upgrade(), waiting("CrashLoopBackOff", 0, 1, 2), noView, noPod(1001), overQuota(1001)), reason: v1alpha1.ReasonReplacingBroken,
			actions: []Action{tried, CheckPod{0, "c0", newRevision}, DeletePod{"orders-0", "u-0", 0}},
		},
		"a voter that was refused waits for no other": {
			o: quiet(noPod(1), overQuota(1), terminating(2)), reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{CreateMemberPod{NodeID: 1, Claim: "c1", Revision: newRevision}},
		},
	})
}
