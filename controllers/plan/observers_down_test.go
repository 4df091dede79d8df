package plan

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func onDeadNode(ids ...int32) change {
	return pods(func(p *Pod) { p.Ready, p.Silent = false, true }, ids...)
}

// evictedFromDeadNode is the state of an observer five minutes after its node has failed.
func evictedFromDeadNode(ids ...int32) change {
	return pods(func(p *Pod) { p.Ready, p.Terminating, p.TerminatingSince = false, true, now.Add(-time.Hour) }, ids...)
}

func withoutNode(ids ...int32) change {
	return func(o *Observation) {
		waiting(corev1.PodReasonUnschedulable, ids...)(o)
		pods(func(p *Pod) { p.Node = "" }, ids...)(o)
	}
}

func TestAnObserverThatIsDownDelaysNoUpdate(t *testing.T) {
	diskOn := func(node PinnedNode) change { return claims(func(c *Claim) { c.PinnedTo = node }, 1001) }
	check := CheckPod{NodeID: 1000, Claim: "c1000", Revision: newRevision}
	deleteCanary := DeletePod{Pod: "orders-1000", UID: "u-1000", NodeID: 1000} // the PDB would refuse an eviction
	run(t, map[string]row{
		"its node is unreachable": {o: quiet(upgrade(), onDeadNode(1001)), reason: v1alpha1.ReasonReplacing, actions: []Action{check, deleteCanary}},
		"it is stuck terminating": {o: quiet(upgrade(), evictedFromDeadNode(1001)), reason: v1alpha1.ReasonReplacing, actions: []Action{check, deleteCanary}},
		"it was the canary":       {o: quiet(upgrade(1001), onDeadNode(1001)), reason: v1alpha1.ReasonReplacing, actions: []Action{check, deleteCanary}},
		"it had crashed before its node failed": {
			o: quiet(upgrade(1000, 1001), crashed("", 1001), evictedFromDeadNode(1001)), reason: v1alpha1.ReasonReplacing, actions: evict(2),
		},
		"its disk is on a failed node, and the revision changes the placement": {
			o:      quiet(upgrade(1001), withoutNode(1001), diskOn(PinnedNode{Name: "n1", NotReady: true})),
			reason: v1alpha1.ReasonReplacing, actions: []Action{check, deleteCanary},
		},
		"or on a cordoned node": {
			o: quiet(upgrade(1001), withoutNode(1001), cordoned(1001)), reason: v1alpha1.ReasonReplacing, actions: []Action{check, deleteCanary},
		},
		"the canary comes back updated, although no observer shows that the revision can be scheduled": {
			o: quiet(upgrade(1001), withoutNode(1001), noPod(1000), func(o *Observation) {
				o.Revisions = []OldRevision{{Name: oldRevision, UID: "u-old", Config: "u-config"}}
				o.Revision.SameQuota = []string{oldRevision}
			}),
			reason: v1alpha1.ReasonCreatingMembers, actions: []Action{CreateMemberPod{NodeID: 1000, Claim: "c1000", Revision: newRevision}},
		},
		"an observer comes back updated while the second voter starts": {
			o: quiet(upgrade(0, 2, 1000), noPod(1001), waiting("", 0), created(now, 0), func(o *Observation) {
				o.Revisions = []OldRevision{{Name: oldRevision, UID: "u-old", Config: "u-config"}}
			}),
			reason: v1alpha1.ReasonMemberNotReady, actions: []Action{CreateMemberPod{NodeID: 1001, Claim: "c1001", Revision: newRevision}},
		},
		"one that the revision may have made unschedulable stops the update": {
			o: quiet(upgrade(1001), withoutNode(1001)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"so does one that fails on the revision": {
			o: quiet(upgrade(1000), crashed("", 1000), onDeadNode(1001)), reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"the status names it when all others are updated": {
			o: quiet(upgrade(0, 1, 2, 1000), onDeadNode(1001)), reason: v1alpha1.ReasonNodeNotReady, stalled: true,
		},
	})
}

func TestAnObserverThatHadNoNodeBeforeANewPlacementDelaysNoVoter(t *testing.T) {
	for observers := int32(1); observers <= 3; observers++ {
		m := newModel(3, observers, t.Fatalf)
		m.settle(300)
		m.noRoom = map[int32]bool{1000: true}
		m.kill(1000)
		m.until("a Pending observer", func(Step) bool { return m.pods[1000] != nil && m.pods[1000].unplaced() })
		m.revision = "r2"
		m.until("updated voters", func(Step) bool { return StableRevision(m.observe()) == "r2" })
		if got := m.pods[1000].Revision; got != "r2" {
			t.Errorf("the Pending observer keeps revision %s, although the new one might fit", got)
		}
		clear(m.noRoom)
		m.settle(300)
	}
}

func TestWhichObserversAScaleDownRemoves(t *testing.T) {
	zones := func(names ...string) change {
		return func(o *Observation) {
			for i, name := range names {
				o.pod(1000 + int32(i)).Zone = name
			}
		}
	}
	justCreated := claims(func(c *Claim) { c.Created = now.Add(-5 * time.Second) }, 1000)
	for name, test := range map[string]struct {
		changes []change
		want    []int32 // of observers 1000 to 1003, in this order
	}{
		"the highest IDs":                   {want: []int32{1003, 1002}},
		"unreachable":                       {[]change{onDeadNode(1000)}, []int32{1000, 1003}},
		"stuck terminating":                 {[]change{evictedFromDeadNode(1000)}, []int32{1000}},
		"unschedulable":                     {[]change{withoutNode(1000)}, []int32{1000}},
		"crashing":                          {[]change{crashed("", 1000)}, []int32{1000}},
		"a full disk":                       {[]change{full(1000), unready(1000)}, []int32{1000}},
		"over quota":                        {[]change{noPod(1000), func(o *Observation) { o.Memory.OverQuota = []int32{1000} }}, []int32{1000}},
		"unready for long":                  {[]change{unready(1000)}, []int32{1000}},
		"new, and not serving yet":          {[]change{justCreated, noPod(1000)}, []int32{1000}},
		"its PVC is being deleted":          {[]change{deletingClaim(1000), evictedFromDeadNode(1000)}, []int32{1000}},
		"but not without a leader":          {[]change{deletingClaim(1000), noLeader}, []int32{1003}},
		"a dead one while none is ready":    {[]change{noLeader, unready(1001, 1002, 1003), onDeadNode(1000)}, []int32{1000}},
		"not one that is shutting down":     {[]change{terminating(1000), unready(1000)}, []int32{1003}},
		"not one that is between two Pods":  {[]change{noPod(1000)}, []int32{1003}},
		"not one that has just restarted":   {[]change{fresh(1000), unready(1000)}, []int32{1003}},
		"the fullest zone":                  {[]change{zones("a", "a", "b", "c")}, []int32{1001, 1003}},
		"zones are counted after each step": {[]change{zones("a", "a", "b", "b")}, []int32{1003, 1001}},
		"health comes before the zone":      {[]change{zones("a", "b", "b", "b"), crashed("", 1000)}, []int32{1000, 1003}},
	} {
		o := build(3, 4, test.changes...)
		o.Want.Observers -= int32(len(test.want))
		var got []int32
		for _, a := range Next(o).Actions {
			if park, ok := a.(ParkClaim); ok {
				got = append(got, park.NodeID)
			}
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
