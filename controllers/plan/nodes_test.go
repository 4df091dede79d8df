package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// excluded pins these members' PVCs to a node that the wanted revision excludes.
func excluded(ids ...int32) change {
	return claims(func(c *Claim) { c.PinnedTo = PinnedNode{Name: "n1", Excluded: true} }, ids...)
}

// tainted pins these members' PVCs to a node with a taint.
func tainted(passes bool, ids ...int32) change {
	return claims(func(c *Claim) { c.PinnedTo = PinnedNode{Name: "n1", Taint: "batch:NoSchedule", TaintPasses: passes} }, ids...)
}

// unscheduled makes these members' Pods unschedulable since a minute.
func unscheduled(ids ...int32) change {
	return func(o *Observation) {
		waiting(corev1.PodReasonUnschedulable, ids...)(o)
		pods(func(p *Pod) { p.Node, p.Created = "", now.Add(-time.Minute) }, ids...)(o)
		lagging(time.Minute, ids...)(o)
	}
}

// nodeGoneFor deletes the Node that has the members' disks. The operator first saw that d ago.
func nodeGoneFor(d time.Duration, ids ...int32) change {
	return func(o *Observation) {
		o.Memory.NodeGoneSince = map[string]time.Time{}
		claims(func(c *Claim) {
			c.PinnedTo = PinnedNode{Name: "n1", Gone: true}
			o.Memory.NodeGoneSince[c.Name] = now.Add(-d)
		}, ids...)(o)
	}
}

// newPVC gives a voter a PVC that has never held a vote, on which it has copied the log.
func newPVC(id int32) change {
	return func(o *Observation) {
		claims(func(c *Claim) { c.Name, c.UID, c.FormattedFor = "new", "u-new", "" }, id)(o)
		pods(func(p *Pod) { p.Claim = "new" }, id)(o)
		newDisk(id)(o)
	}
}

func TestStrandedMembers(t *testing.T) {
	lostPodOf := func(revision string) change {
		return func(o *Observation) {
			noPod(2)(o)
			o.Memory.PodRevisions = map[string]string{"c2": revision}
			o.Revisions = []OldRevision{{Name: revision, UID: "u-own", Config: "u-own-config"}, {Name: oldRevision, UID: "u-old", Config: "u-config"}}
		}
	}
	ownRevision := []Action{CreateMemberPod{NodeID: 2, Claim: "c2", Revision: "orders-own"}}
	run(t, map[string]row{
		"a voter on an excluded node is skipped": {
			o: quiet(upgrade(1000), excluded(2)), reason: v1alpha1.ReasonReplacing, actions: evict(0),
		},
		"and then reported": {o: quiet(upgrade(0, 1, 1000, 1001), excluded(2)), reason: v1alpha1.ReasonNodeExcluded, stalled: true},
		"a leader without a possible successor does not hide that": {
			o: quiet(upgrade(1000, 1001), excluded(0, 2)), reason: v1alpha1.ReasonNodeExcluded, stalled: true,
		},
		"nor does it hold up the exchange": {
			o: quiet(upgrade(1000, 1001), excluded(0, 2), deletingClaim(2)), reason: v1alpha1.ReasonReplacingVoter, actions: []Action{line(2)},
		},
		"an observer whose PVC is being deleted is not forgotten": {
			o: quiet(upgrade(0, 1, 2, 1000), excluded(1001), deletingClaim(1001)), reason: v1alpha1.ReasonClaimDeleting, stalled: true,
		},
		"no member is stopped while its node cannot be read": {
			o: quiet(upgrade(1000), claims(func(c *Claim) { c.PinnedTo.Unknown = true }, 2)), reason: v1alpha1.ReasonApplying,
		},
		"a drained observer does not hide a bad image": {
			o:      quiet(upgrade(1000, 1001), cordoned(1000), unscheduled(1000), waiting("ImagePullBackOff", 1001)),
			reason: v1alpha1.ReasonMemberNotReady, stalled: true,
		},
		"a drained voter keeps a new placement from the next voter": {
			o: quiet(upgrade(2, 1000, 1001), cordoned(2), unscheduled(2), noPod(0), func(o *Observation) {
				o.Revisions = []OldRevision{{Name: oldRevision, UID: "u-old", Config: "u-config"}}
			}),
			reason: v1alpha1.ReasonCreatingMembers, actions: []Action{CreateMemberPod{NodeID: 0, Claim: "c0", Revision: oldRevision}},
		},
		"a Pod that cannot start is not replaced by one that cannot be scheduled": {
			o: quiet(upgrade(0, 1, 1000, 1001), excluded(2), unscheduled(2)), reason: v1alpha1.ReasonNodeExcluded, stalled: true,
		},
		"a lost Pod gets its own revision again": {
			o: quiet(upgrade(1000), excluded(2), lostPodOf("orders-own")), reason: v1alpha1.ReasonCreatingMembers, actions: ownRevision,
		},
		"also while its node cannot be read": {
			o:      quiet(upgrade(1000), claims(func(c *Claim) { c.PinnedTo.Unknown = true }, 2), lostPodOf("orders-own")),
			reason: v1alpha1.ReasonCreatingMembers, actions: ownRevision,
		},
		"a taint holds a member as a cordon does":    {o: quiet(upgrade(0, 1, 1000, 1001), tainted(false, 2)), reason: v1alpha1.ReasonNodeCordoned, stalled: true},
		"for disk pressure, the operator only waits": {o: quiet(upgrade(0, 1, 1000, 1001), tainted(true, 2)), reason: v1alpha1.ReasonNodeCordoned},
		"and that hides no unreachable node": {
			o:      quiet(upgrade(0, 1, 1000, 1001), tainted(true, 2), unready(2), pods(func(p *Pod) { p.Silent = true }, 2)),
			reason: v1alpha1.ReasonNodeNotReady, stalled: true,
		},
		"a drained voter may only wait for a reboot": {o: quiet(cordoned(2), unscheduled(2)), reason: v1alpha1.ReasonNodeCordoned},
		"a voter that the spec keeps off its node waits in vain": {
			o: quiet(excluded(2), unscheduled(2)), reason: v1alpha1.ReasonNodeExcluded, stalled: true,
		},
	})
	if s := Next(quiet(cordoned(1, 2), unscheduled(1, 2), noLeader)); strings.Contains(s.Message, "delete pvc") {
		t.Errorf("without a leader, the message advises deleting a PVC: %s", s.Message)
	}
}

func TestAWaitSaysWhenItEndsAndHowToEndIt(t *testing.T) {
	gone := nodeGoneFor(time.Minute, 2)
	longPending := created(now.Add(-time.Hour), 2)
	memory := func(f func(*Memory)) change { return func(o *Observation) { f(&o.Memory) } }
	const deletion = "kubectl delete pvc"
	for name, c := range map[string]struct {
		o    Observation
		says []string
	}{
		"a deleted node": {quiet(gone, unscheduled(2)), []string{"node n1", "2026-11-30T12:04:00Z", deletion}},
		"a node that is deleted long after its drain": {quiet(gone, unscheduled(2), longPending), []string{"2026-11-30T12:04:00Z", deletion}},
		"soon after a replacement":                    {quiet(gone, unscheduled(2), replacedEarlier(time.Minute, 0)), []string{"2026-11-30T12:09:00Z", deletion}},
		"while another PVC is being deleted":          {quiet(gone, unscheduled(2), deletingClaim(0)), []string{"Bring that node back", deletion}},
		"a disk that fails twice":                     {quiet(newDisk(2), replacedEarlier(time.Minute, 2)), []string{"2026-11-30T12:59:00Z", deletion}},
		"a taint":                                     {quiet(upgrade(0, 1, 1000, 1001), tainted(false, 2)), []string{"kubectl taint node n1 batch:NoSchedule-", deletion}},
		"a drained voter that an exchange waits for":  {quiet(cordoned(2), unscheduled(2), deletingClaim(0)), []string{"Keep PVC c2", "kubectl uncordon n1"}},
		"disk pressure":                               {quiet(upgrade(0, 1, 1000, 1001), tainted(true, 2)), []string{"batch:NoSchedule", "has recovered"}},
		"unstable leadership": {
			quiet(upgrade(1000), memory(func(m *Memory) { m.LeaderChanges, m.LastLeaderChange = 4, now })), []string{"2026-11-30T12:05:00Z", "the image"},
		},
		"a failed handoff": {
			quiet(upgrade(1000, 0, 2), memory(func(m *Memory) { m.HandoffFailures, m.LastHandoffEnd = 2, now })), []string{"2026-11-30T12:00:20Z", "quorum handoff"},
		},
	} {
		message := Next(c.o).Message
		missing := slices.ContainsFunc(c.says, func(part string) bool { return !strings.Contains(message, part) })
		if missing || strings.Contains(message, deletion) != slices.Contains(c.says, deletion) {
			t.Errorf("%s: the message is %q, want %q", name, message, c.says)
		}
	}
}

func TestWaitBetweenReplacements(t *testing.T) {
	previous := replacedEarlier(time.Minute, 0)
	for name, c := range map[string]struct {
		o     Observation
		waits bool
	}{
		"the PVC is being deleted":                {o: quiet(previous, deletingClaim(2))},
		"the PVC is gone, and there is a new one": {o: quiet(previous, newPVC(2))},
		"the volume came back empty":              {o: quiet(previous, newDisk(2)), waits: true},
		"the previous disk still votes":           {o: quiet(replacementRecorded(time.Minute, 0), newPVC(2)), waits: true},
		"the previous voter has not joined again": {o: quiet(previous, newPVC(2), want(func(w *Want) { w.Voters = 5 })), waits: true},
		"another voter is behind":                 {o: build(5, 0, previous, newPVC(2), lagging(time.Minute, 4)), waits: true},
		"the same node ID was moved in the hour":  {o: quiet(replacedEarlier(time.Minute, 2), newPVC(2))},
		"and then its volume came back empty":     {o: quiet(replacedEarlier(59*time.Minute, 2), newDisk(2)), waits: true},
	} {
		if s := Next(c.o); slices.ContainsFunc(s.Actions, is[RecordReplacement]) == c.waits {
			t.Errorf("%s: got %v (%s), want a wait: %t", name, s.Actions, s.Message, c.waits)
		}
	}
}

// orderlyMove reports whether a replacement may follow the previous one at once.
func (m *model) orderlyMove(a RecordReplacement) bool {
	next, previous := a.Replacements[len(a.Replacements)-1], a.Replacements[len(a.Replacements)-2]
	for _, c := range m.claims {
		if !c.Deleting && (c.dir == next.DirectoryID || c.lostDir == next.DirectoryID) {
			return false
		}
	}
	return !slices.Contains(m.voters(), entry{id: previous.NodeID, dir: previous.DirectoryID})
}

// follow reconciles until the step has the reason, and does what its message says.
func (m *model) follow(reason string) {
	m.followAdvice(m.untilReason(reason).Message)
}

func TestDrainLocalDisksAtTheSpeedOfTheCopy(t *testing.T) {
	m := formed(t, 3)
	start := m.now
	for id := range int32(3) {
		m.claimOf(id).PinnedTo = PinnedNode{Name: "n", Cordoned: true}
		m.drain(1, id)
		m.follow(v1alpha1.ReasonNodeCordoned)
		m.untilReason(v1alpha1.ReasonUpToDate)
	}
	m.endsWith(6, 0, 1, 2)
	if took := m.now.Sub(start); took > 3*time.Minute {
		t.Errorf("replacing three nodes took %s", took)
	}
}

func TestNewNodeSelectorStopsNoVoter(t *testing.T) {
	m := formed(t, 3)
	start := m.now
	for id := range int32(3) {
		m.claimOf(id).PinnedTo = PinnedNode{Name: "n", Excluded: true}
	}
	m.revision = "r2"
	m.plan = func(o Observation) Step {
		if len(m.liveVoters()) < 3 {
			t.Fatalf("fewer than three voters run\n%s", m)
		}
		return Next(o)
	}
	for range 3 {
		m.follow(v1alpha1.ReasonNodeExcluded)
	}
	m.endsWith(6, 1, 2, 3)
	if took := m.now.Sub(start); took > 3*time.Minute {
		t.Errorf("replacing three nodes took %s", took)
	}
}

func TestMovingAllVotersTakesFewElections(t *testing.T) {
	for name, c := range map[string]struct {
		next         func(m *model)
		electionsMax int32
	}{
		"in the order of the messages": {next: func(m *model) { m.follow(v1alpha1.ReasonNodeExcluded) }, electionsMax: 1},
		"from the lowest ID up, which begins with the leader": {
			next: func(m *model) {
				m.untilReason(v1alpha1.ReasonNodeExcluded)
				voters := m.liveVoters()
				m.claimOf(voters[slices.IndexFunc(voters, func(id int32) bool { return m.claimOf(id).PinnedTo.Excluded })]).Deleting = true
			},
			electionsMax: 2,
		},
	} {
		for _, voters := range []int32{3, 5, 7} {
			m := formed(t, voters)
			start, epoch := m.now, m.epoch
			for id := range voters {
				m.claimOf(id).PinnedTo = PinnedNode{Name: "n", Excluded: true}
			}
			m.revision = "r2"
			for range voters {
				c.next(m)
			}
			m.settle(1200)
			if elections, took := m.epoch-epoch, m.now.Sub(start); elections > c.electionsMax || took > time.Duration(voters)*40*time.Second {
				t.Errorf("%s: moving %d voters took %s and %d elections, want at most %d", name, voters, took, elections, c.electionsMax)
			}
		}
	}
}

func TestAQuorumThatLosesAllPodsDuringAMoveStartsAgain(t *testing.T) {
	for moved := range 3 {
		m := formed(t, 3)
		for id := range int32(3) {
			m.claimOf(id).PinnedTo = PinnedNode{Name: "n", Excluded: true}
		}
		m.revision = "r2"
		for range moved {
			m.follow(v1alpha1.ReasonNodeExcluded)
		}
		m.untilReason(v1alpha1.ReasonNodeExcluded)
		clear(m.pods)
		m.until("all voters", func(Step) bool { return len(Contributing(m.observe())) == 3 })
		for range 3 - moved {
			m.follow(v1alpha1.ReasonNodeExcluded)
		}
		m.settle(1200)
	}
}

func TestSpreadAdvice(t *testing.T) {
	nodes := func(nodes ...Node) change { return func(o *Observation) { o.Nodes = nodes } }
	immovable := func(ids ...int32) change { return claims(func(c *Claim) { c.Immovable = true }, ids...) }
	namespace := want(func(w *Want) { w.Namespace = "shop" })
	together, spare := on("a", 1, 2), nodes(Node{Name: "a"}, Node{Name: "b"})
	for name, c := range map[string]struct {
		o    Observation
		want string
	}{
		"a free node":                {o: quiet(namespace, together, spare), want: "To move voter orders-2, run: kubectl delete pod -n shop orders-2"},
		"one volume can follow":      {o: quiet(namespace, together, spare, immovable(2)), want: "kubectl delete pod -n shop orders-1"},
		"no volume can follow":       {o: quiet(namespace, together, spare, immovable(1, 2)), want: "kubectl delete pvc -n shop c2 --wait=false"},
		"two nodes":                  {o: quiet(together, nodes(Node{Name: "a"}, Node{Name: "node-0"}))},
		"all on one of two nodes":    {o: quiet(on("a", 0, 1, 2), spare)},
		"the nodes are unknown":      {o: quiet(together)},
		"no node holds a majority":   {o: quiet(on(""), spare)},
		"a rolling update is due":    {o: quiet(together, spare, upgrade(0))},
		"a voter is being exchanged": {o: quiet(together, spare, deletingClaim(0))},
		"a voter is down":            {o: build(5, 0, on("a", 0, 1, 2), spare, lagging(time.Minute, 4))},
		"five voters on three nodes": {o: build(5, 0, on("a", 0, 1, 2), nodes(Node{Name: "node-3"})), want: "To move voter orders-2"},
		"a free zone": {
			o: quiet(on(""), inZone("x", 0, 1), inZone("y", 2), nodes(Node{Name: "b", Zone: "z"})), want: "enough zones to avoid that. To move voter orders-1",
		},
		"two zones": {o: quiet(on(""), inZone("x", 0, 1), inZone("y", 2), nodes(Node{Name: "b", Zone: "y"}, Node{Name: "c"}))},
	} {
		got := SpreadAdvice(c.o)
		if _, why := FaultTolerance(c.o); !strings.Contains(got, c.want) || (got == "") != (c.want == "") || !strings.HasSuffix(why.Message, got) {
			t.Errorf("%s: the advice is %q and the condition %q, want %q", name, got, why.Message, c.want)
		}
	}
}

func TestAdviceForANodeThatIsOutOfService(t *testing.T) {
	off := func(ids ...int32) change {
		return func(o *Observation) {
			unscheduled(ids...)(o)
			claims(func(c *Claim) {
				c.PinnedTo = PinnedNode{Name: "n1", NotReady: true, OutOfService: true, Cordoned: true, Taint: "batch:NoSchedule"}
			}, ids...)(o)
		}
	}
	earlier := Next(quiet(off(2))).finding()
	for name, c := range map[string]struct {
		o        Observation
		replaces string // the PVC to delete, or ""
	}{
		"a voter":                             {o: quiet(off(2)), replaces: "c2"},
		"an observer":                         {o: quiet(off(1000)), replaces: "c1000"},
		"during an update":                    {o: quiet(upgrade(2, 1000, 1001), off(2)), replaces: "c2"},
		"two of five voters":                  {o: build(5, 0, off(2, 3)), replaces: "c2"},
		"during an election":                  {o: quiet(off(2), noLeader)},
		"a majority":                          {o: quiet(off(0, 2), noLeader)},
		"another PVC is being deleted":        {o: quiet(off(2), deletingClaim(0))},
		"the other disks are partly off, too": {o: build(5, 0, off(2, 3), deletingClaim(0))},
	} {
		t.Run(name, func(t *testing.T) {
			f := Conclude(c.o, Next(c.o), Outcome{Earlier: earlier})
			if f.Reason != v1alpha1.ReasonNodeNotReady || !f.Stalled || strings.Contains(f.Message, "tolerat") {
				t.Errorf("got %s (stalled: %t): %s", f.Reason, f.Stalled, f.Message)
			}
			named := ""
			if command := deleteCommand.FindStringSubmatch(f.Message); command != nil {
				named = command[1]
			}
			if named != c.replaces || (named == "") != strings.Contains(f.Message, "kubectl delete node n1") {
				t.Errorf("the message names PVC %q for deletion, want %q, or else the Node: %s", named, c.replaces, f.Message)
			}
		})
	}
}
