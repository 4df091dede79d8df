package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// rivals gives every voter a local disk on a node that these members could take.
func rivals(ids ...int32) change {
	return claims(func(c *Claim) { c.Rivals = ids }, 0, 1, 2)
}

func votersPlacedAlike(o *Observation) { o.Revision.VotersPlacedAlike = true }

// crowdedUpdate is an update that leaves the placement as it is. Observer 1000 has the new revision
// and no node, and could take that of any voter.
func crowdedUpdate(changes ...change) Observation {
	return build(3, 1, slices.Concat([]change{upgrade(1000), votersPlacedAlike, unscheduled(1000), rivals(1000)}, changes)...)
}

func TestAVoterKeepsItsOnlyNode(t *testing.T) {
	const waits, replaces = v1alpha1.ReasonMemberNotReady, v1alpha1.ReasonReplacingBroken
	recreate := func(id int32) []Action {
		p := runningPod(id, "")
		return []Action{dryRun(id), DeletePod{Pod: p.Name, UID: p.UID, NodeID: id}}
	}
	create := func(id int32) []Action {
		return []Action{CreateMemberPod{NodeID: id, Claim: runningPod(id, "").Claim, Revision: newRevision}}
	}
	updated := func(ids ...int32) change { return withRevision(newRevision, ids...) }
	newPlacement := func(o *Observation) { o.Revision.VotersPlacedAlike = false }
	onlyRestarts := func(o *Observation) {
		updated(0, 1, 2)(o)
		o.Want.RestartedAt = now.Add(-10 * time.Minute)
	}
	noVerdict := pods(func(p *Pod) { p.Problem, p.Created = "", now }, 1000)
	onNode := pods(func(p *Pod) { *p = runningPod(1000, newRevision) }, 1000)
	fullDisks := func(o *Observation) {
		full(0, 2)(o)
		unready(0, 2)(o)
	}

	run(t, map[string]row{
		"a follower waits":         {o: crowdedUpdate(), reason: waits},
		"the leader waits":         {o: crowdedUpdate(updated(0, 2)), reason: waits},
		"a mere restart waits":     {o: crowdedUpdate(onlyRestarts), reason: waits},
		"a single voter waits":     {o: build(1, 1, upgrade(1000), votersPlacedAlike, unscheduled(1000), rivals(1000)), reason: waits},
		"the wait stalls":          {o: crowdedUpdate(created(now.Add(-time.Hour), 1000)), reason: waits, stalled: true},
		"before a verdict":         {o: crowdedUpdate(updated(2), noVerdict), reason: waits},
		"before the Pod exists":    {o: crowdedUpdate(updated(2), noPod(1000)), reason: v1alpha1.ReasonCreatingMembers, actions: create(1000)},
		"not for a quota's victim": {o: crowdedUpdate(noPod(1000), overQuota(1000)), reason: v1alpha1.ReasonReplacing, actions: append(create(1000), evict(2)...)},
		"not without a rival":      {o: crowdedUpdate(rivals()), reason: v1alpha1.ReasonReplacing, actions: evict(2)},
		"not once it has a node":   {o: crowdedUpdate(updated(2), onNode), reason: v1alpha1.ReasonReplacing, actions: evict(0)},

		"a lost Pod returns": {o: crowdedUpdate(noPod(2)), reason: v1alpha1.ReasonCreatingMembers, actions: create(2)},
		"an evicted Pod is replaced": {
			o: crowdedUpdate(ended(2), evicted(2)), reason: replaces, actions: []Action{DeletePod{Pod: "orders-2", UID: "u-2", NodeID: 2}},
		},
		"a crashing voter is replaced":     {o: crowdedUpdate(crashed("", 2), notFollowing(2)), reason: replaces, actions: recreate(2)},
		"a voter that lags is replaced":    {o: crowdedUpdate(lagging(time.Hour, 2)), reason: replaces, actions: recreate(2)},
		"a voter with a full disk goes on": {o: crowdedUpdate(full(2), unready(2)), reason: v1alpha1.ReasonReplacing, actions: evict(2)},
		"so does one of a full majority":   {o: crowdedUpdate(fullDisks), reason: replaces, actions: recreate(2)},
		"a restart in an outage goes on": {
			o: separated(votersPlacedAlike, updated(1000), unscheduled(1000), rivals(1000)), reason: replaces, actions: recreate(2),
		},

		"a commit for observers reaches the rival": {
			o: crowdedUpdate(withRevision(oldRevision, 1000)), reason: replaces, actions: recreate(1000),
		},
		"so does a new placement of all members": {
			o: crowdedUpdate(withRevision(oldRevision, 1000), newPlacement), reason: replaces, actions: recreate(1000),
		},
		"a commit that drops the anti-affinity reaches the voters": {
			o:      crowdedUpdate(newPlacement, rivals(), pods(func(p *Pod) { p.RepelledByOutdated = true }, 1000)),
			reason: v1alpha1.ReasonReplacing, actions: evict(2),
		},
	})
}

func TestARequestedRestartEndsAnOutageDespiteARival(t *testing.T) {
	m := newModel(3, 1, t.Fatalf)
	m.settle(300)
	m.plan = func(o Observation) Step {
		rivals(1000)(&o)
		return Next(o)
	}

	// The stable revision's node pool is gone, and the repair cannot start on voter 0.
	m.opaque = newOpaqueFaults()
	m.opaque.revisions["r1"] = corev1.PodReasonUnschedulable
	m.opaque.members[0], m.opaque.members[1000] = corev1.PodReasonUnschedulable, corev1.PodReasonUnschedulable
	m.revision = "repair"
	m.opaque.placements[m.revision] = "new pool"
	clear(m.pods)
	m.run(70)
	m.wantLeader(t, false)

	m.want.RestartedAt = m.now
	m.run(30)
	m.wantLeader(t, true)
}

func TestTheForecastNamesTheWaitForARival(t *testing.T) {
	f := Predict(crowdedUpdate(), accepted)
	if !f.Stalls || len(f.Restarted) > 0 || !strings.Contains(f.Message, "Add a node for Pod orders-1000") {
		t.Errorf("got %+v, want a stall that names the Pod, and no restart", f)
	}

	for name, o := range map[string]Observation{
		"the commit replaces its Pod": crowdedUpdate(withRevision(oldRevision, 1000)),
		"the commit removes it":       crowdedUpdate(want(func(w *Want) { w.Observers = 0 })),
	} {
		if f := Predict(o, accepted); f.Stalls || !slices.Contains(f.Restarted, 1) {
			t.Errorf("%s: got %+v, want a complete update", name, f)
		}
	}
}

// One commit adds members that find no node, and changes a setting.
func TestAnUpdateBesideARivalStallsUntilTheUserFollowsTheAdvice(t *testing.T) {
	for name, c := range map[string]struct {
		voters, observers int32
		advice            string
		follow            func(*model)
	}{
		"fewer observers":    {voters: 3, observers: 1, advice: "lower observers.replicas", follow: func(m *model) { m.want.Observers = 0 }},
		"fewer voters":       {voters: 5, advice: "lower voters.replicas", follow: func(m *model) { m.want.Voters = 3 }},
		"an observer's node": {voters: 3, observers: 1, advice: "Add a node for Pod orders-1000", follow: func(m *model) { m.noRoom = nil }},
		"the joiners' nodes": {voters: 5, advice: "Add a node for Pod orders-3", follow: func(m *model) { m.noRoom = nil }},
	} {
		t.Run(name, func(t *testing.T) {
			m := environment{}.runningQuorum(3, 0)
			m.fail = t.Fatalf
			m.plan = func(o Observation) Step {
				votersPlacedAlike(&o)
				rivals(3, 4, 1000)(&o)
				return Next(o)
			}

			m.noRoom = map[int32]bool{3: true, 4: true, 1000: true}
			m.revision, m.want.Voters, m.want.Observers = "r2", c.voters, c.observers
			for end := m.now.Add(m.want.MemberTimeout + time.Minute); m.now.Before(end); m.tick() {
				m.reconcile(everything)
			}

			for id := range int32(3) {
				if m.pods[id].Revision != "r1" {
					t.Errorf("voter %d was restarted", id)
				}
			}
			if !m.status.Stalled || !strings.Contains(m.status.Message, c.advice) {
				t.Fatalf("got %+v, want a stall that says %q", m.status.Finding, c.advice)
			}

			c.follow(m)
			m.settle(600)
		})
	}
}
