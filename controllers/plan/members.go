package plan

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// member is a member that should exist, with its PVC and Pod.
type member struct {
	id int32
	// observer is true if the node ID is in the observers' range. It stays false for a voter that has lost its
	// disk, and with it its vote.
	observer bool
	claim    *Claim // the PVC that its Pod should mount; nil if lost or not created yet
	pod      *Pod
	initial  *InitialVoter
}

// members returns the members that should exist: voters, then observers, each sorted by node ID.
// Observers are derived from the PVCs that are not parked, so their IDs may have gaps.
func members(o Observation) []member { return append(wanted(o), observerMembers(o)...) }

// voterSet returns the members of the current voter set. Majorities are counted among these only. They
// can differ from the initial voters, and from the Pods that have a voter's node ID.
func voterSet(o Observation) []member {
	return membersOf(&o, appendVoterIDs(make([]int32, 0, 8), &o))
}

// appendVoterIDs appends the node IDs of the current voter set. Like the other functions that take a pointer to the
// Observation, it runs many times in each reconcile, and a copy would cost more than its work.
func appendVoterIDs(ids []int32, o *Observation) []int32 {
	switch {
	case o.Identity == nil:
		return ids
	case o.View != nil && len(o.View.Voters) > 0:
		for i := range o.View.Voters {
			ids = append(ids, o.View.Voters[i].NodeID)
		}
		return ids
	case len(o.Memory.Voters) > 0: // no voter responds, so use the last known voter set
		return append(ids, o.Memory.Voters...)
	}
	return append(ids, initialIDs(*o)...)
}

// wanted returns the members with a voter's node ID that should exist: those in the voter set, and
// those that already have a PVC and are to join it. During bootstrap it also includes the initial
// voters of the identity record.
func wanted(o Observation) []member {
	ids := appendVoterIDs(make([]int32, 0, 16), &o)
	ids = slices.DeleteFunc(ids, func(id int32) bool { return id >= v1alpha1.FirstObserverID })
	begun := false
	for i := range o.Claims {
		if c := &o.Claims[i]; c.NodeID < v1alpha1.FirstObserverID && !c.Parked && !c.Deleting {
			ids, begun = append(ids, c.NodeID), true
		}
	}
	if o.Identity != nil && (!o.Identity.Sealed || !begun) {
		ids = append(ids, initialIDs(o)...)
	}
	return membersOf(&o, ids)
}

func initialIDs(o Observation) []int32 {
	var ids []int32
	for _, v := range o.Identity.Voters {
		ids = append(ids, v.NodeID)
	}
	return ids
}

// membersOf returns the voter-pool members with these node IDs, sorted and without duplicates.
func membersOf(o *Observation, ids []int32) []member {
	if o.Identity == nil {
		return nil
	}
	ids = sortedSet(ids)
	ms := make([]member, len(ids))
	for i, id := range ids {
		m := &ms[i]
		m.id, m.pod = id, podOf(o.Pods, id)
		if j := slices.IndexFunc(o.Identity.Voters, func(v InitialVoter) bool { return v.NodeID == id }); j >= 0 {
			m.initial = &o.Identity.Voters[j]
		}
		m.claim = voterClaim(o.Claims, id)
	}
	return ms
}

// sortedSet sorts the node IDs in place, and removes duplicates.
func sortedSet(ids []int32) []int32 {
	slices.Sort(ids)
	return slices.Compact(ids)
}

// voterClaim returns the PVC that is not parked. ScreenClaims has left at most one.
func voterClaim(claims []Claim, id int32) *Claim {
	for i := range claims {
		if c := &claims[i]; c.NodeID == id && !c.Parked {
			return c
		}
	}
	return nil
}

func observerMembers(o Observation) []member {
	var ms []member
	for _, c := range observerSlots(o) {
		ms = append(ms, member{id: c.NodeID, observer: true, claim: c, pod: o.pod(c.NodeID)})
	}
	return ms
}

// observerSlots returns one PVC for each observer, sorted by node ID. A PVC that is being deleted
// still counts until it is gone.
func observerSlots(o Observation) []*Claim {
	var slots []*Claim
	for i := range o.Claims {
		c := &o.Claims[i]
		if c.NodeID < v1alpha1.FirstObserverID || c.Parked {
			continue
		}
		slots = append(slots, c)
	}
	return slots
}

// mayRun reports whether the member may start. None may before the seal, not even a voter that replan is dropping.
// An initial voter must also wait until its PVC is recorded as formatted, or it would generate a directory ID other
// than the planned one. No member starts on a PVC that is in doubt, or that still has another PVC's mark.
func (m member) mayRun(o Observation) bool {
	if o.Identity == nil || !o.Identity.Sealed || m.claim.Doubt != "" || m.claim.restored() {
		return false
	}
	if m.initial == nil || m.claim.Name != m.initial.Claim {
		return true
	}
	return m.claim.UID == m.initial.ClaimUID && m.claim.FormattedFor == m.claim.UID
}

// missing reports whether the member has no Pod and one can be created.
func (m member) missing(o Observation) bool {
	c := m.claim
	if m.pod != nil || c == nil {
		return false
	}
	goingAway := c.Deleting || o.unwanted(c)
	beingPrepared := c.changing() || o.formatting(c.Name)
	return !goingAway && !beingPrepared && m.mayRun(o)
}

func (o Observation) pod(id int32) *Pod { return podOf(o.Pods, id) }

// podOf is like the method Observation.pod, for hot loops, where each call of that method would copy
// the whole Observation.
func podOf(pods []Pod, id int32) *Pod {
	for i := range pods {
		if pods[i].NodeID == id {
			return &pods[i]
		}
	}
	return nil
}

// ScaledDown reports whether a member's Pod is left over from a scale-down, so that no other Pod will replace it.
func ScaledDown(o Observation, id int32) bool {
	p := o.pod(id)
	return p != nil && slices.ContainsFunc(o.Claims, func(c Claim) bool { return c.Name == p.Claim && c.ParkedAs == ParkedScaled })
}

func (o Observation) formatting(claim string) bool {
	return slices.ContainsFunc(o.FormatPods, func(p FormatPod) bool { return p.Claim == claim })
}

// restartDue returns spec.rollout.restartedAt, or zero while that is in the future.
func (o Observation) restartDue() time.Time {
	if o.Want.RestartedAt.After(o.Now) {
		return time.Time{}
	}
	return o.Want.RestartedAt
}

// outdated reports whether a Pod was created from another revision, or before a requested restart.
func (o Observation) outdated(p *Pod) bool {
	return o.onOldRevision(p) || p.LacksSecret || o.olderThanRestart(p)
}

// olderThanRestart reports whether a Pod predates a requested restart. The Pod's annotation is checked as well as its creation
// time, because restartedAt may come from a clock that differs from the API server's.
func (o Observation) olderThanRestart(p *Pod) bool {
	due := o.restartDue()
	return p.RestartedAt.Before(due) && p.Created.Before(due)
}

// onOldRevision reports whether a Pod's revision differs from the wanted one in a way that concerns its pool.
func (o Observation) onOldRevision(p *Pod) bool {
	alike := p.NodeID < v1alpha1.FirstObserverID && slices.Contains(o.Revision.VotersAlike, p.Revision)
	return p.Revision != o.Revision.Name && !alike
}

// noNodeID stands for no member.
const noNodeID int32 = -1

// unplaced reports whether the scheduler finds no node for the Pod.
func (p *Pod) unplaced() bool {
	return p.Phase == corev1.PodPending && p.Node == "" && p.Problem == corev1.PodReasonUnschedulable
}

// unplacedObserver reports whether m is an observer that lacks a node or quota, while the voters'
// scheduling requirements are unchanged. Its failure then predicts nothing for voters.
func (o Observation) unplacedObserver(m member) bool {
	lacksRoom := o.overQuota(m) || (m.pod != nil && m.pod.unplaced())
	return m.observer && lacksRoom && o.Revision.VotersPlacedAlike
}

// placedAlike reports whether the wanted revision leaves the scheduling requirements of this member's
// pool unchanged.
func (o Observation) placedAlike(id int32) bool {
	if id < v1alpha1.FirstObserverID {
		return o.Revision.VotersPlacedAlike
	}
	return o.Revision.PlacedAlike
}

// lacksCapacity reports whether the member has no node or no quota, for a reason other than the wanted
// revision.
func (o Observation) lacksCapacity(m member) bool {
	if m.pod == nil {
		return o.refusedService(m) || (o.overQuota(m) && o.placedAlike(m.id))
	}
	return o.unschedulableAnyway(m.pod)
}

// downAnyway reports whether the member is unreachable, or lacks a node or quota, for a reason other than the
// wanted revision.
func (o Observation) downAnyway(m member) bool {
	return o.lacksCapacity(m) || (m.pod != nil && o.unreachable(m.pod))
}

// unschedulableAnyway reports whether the Pod is unschedulable for a reason other than the wanted
// revision.
func (o Observation) unschedulableAnyway(p *Pod) bool {
	if !p.unplaced() {
		return false
	}
	c := o.claim(p.Claim)
	// A voter's node that may come back is no excuse. The revision may exclude it too, and must not reach a second voter.
	observer := p.NodeID >= v1alpha1.FirstObserverID
	volumeNodeUnavailable := c != nil && (c.PinnedTo.Gone || (observer && (c.PinnedTo.NotReady || c.PinnedTo.closed())))
	return o.onOldRevision(p) || o.placedAlike(p.NodeID) || volumeNodeUnavailable || p.RepelledByOutdated
}

// revisionStored reports whether the wanted revision is stored, so that a deleted Pod can be recreated.
func revisionStored(o Observation) bool { return o.Revision.Stored && o.Revision.Config }

// accountExists reports whether the ServiceAccount exists. The API server rejects Pods without it.
func accountExists(o Observation) bool {
	return !slices.ContainsFunc(o.Shared, func(s Shared) bool {
		return s.Kind == KindServiceAccount && s.State == SharedAbsent
	})
}

// existsNotTerminating reports whether the Pod exists and is not being deleted.
func (p *Pod) existsNotTerminating() bool { return p != nil && !p.Terminating }

// keepsRunning reports whether the member's container runs, and is not being stopped.
func (p *Pod) keepsRunning() bool { return p.existsNotTerminating() && p.Running }

// unreachable reports whether the Pod's node does not respond, so that the Pod cannot be removed.
func (o Observation) unreachable(p *Pod) bool { return p.Silent || o.onLostNode(p) }

// claimDeleting reports whether the member's disk would be deleted with its Pod.
func (m member) claimDeleting() bool { return m.claim != nil && m.claim.Deleting }

// ended reports whether the Pod has terminated and will not run again.
func (p *Pod) ended() bool { return p.Phase == corev1.PodFailed || p.Phase == corev1.PodSucceeded }

// progress returns the leader's progress entry for a node ID, and whether that entry is a voter's. A
// node ID can have several entries, because the leader keeps listing lost or removed disks for a
// while. The entry that was caught up most recently belongs to the running member.
func (o Observation) progress(id int32) (p Progress, voter, ok bool) {
	if o.View == nil {
		return Progress{}, false, false
	}
	for i, list := range [][]Progress{o.View.Voters, o.View.Observers} {
		for _, other := range list {
			if other.NodeID == id && (!ok || fresher(other, p)) {
				p = other
				voter = i == 0
				ok = true
			}
		}
	}
	return p, voter, ok
}

func fresher(a, b Progress) bool {
	return a.CaughtUpAge != nil && (b.CaughtUpAge == nil || *a.CaughtUpAge < *b.CaughtUpAge)
}

// caughtUp reports whether the member reached the leader's log end within the fetch timeout. Progress
// from before the member's last restart does not count.
func (o Observation) caughtUp(m member) bool {
	p, _, ok := o.progress(m.id)
	return ok && m.pod.keepsRunning() && o.current(m, p)
}

// current reports whether progress p shows that the member's current process has caught up recently.
// "Recently" means within the fetch timeout, but never more than silentAfter, because a healthy
// follower catches up every half second.
func (o Observation) current(m member, p Progress) bool {
	if p.CaughtUpAge == nil || *p.CaughtUpAge > min(o.Want.FetchTimeout, silentAfter) {
		return false
	}
	if up, ok := o.View.Uptime[m.id]; ok { // comparing two durations needs no common clock
		return m.id == o.View.Leader || *p.CaughtUpAge+responseSkew < up
	}
	return m.id == o.View.Leader || o.Now.Add(-*p.CaughtUpAge).After(m.pod.Started)
}

// uptime returns how long a member's process has run. It prefers the member's own report, which does
// not depend on the node's clock.
func (o Observation) uptime(p *Pod) time.Duration {
	if o.View != nil {
		if up, ok := o.View.Uptime[p.NodeID]; ok {
			return up
		}
	}
	return o.Now.Sub(p.Started)
}

// responseSkew is the assumed maximum time between the responses of the leader and of another member
// in one poll.
const responseSkew = 500 * time.Millisecond

// contributes reports whether m is in the voter set with its current disk and is caught up, so that it
// counts for commits and elections.
func (o Observation) contributes(m member) bool {
	_, voter, ok := o.progress(m.id)
	return ok && voter && o.caughtUp(m)
}

// confirms reports whether voter m has told the operator that it follows the current leader, or leads.
func (o Observation) confirms(m member) bool { return !slices.Contains(o.View.Unconfirmed, m.id) }

// Contributing returns the sorted node IDs of the voters that currently count for commits and
// elections.
func Contributing(o Observation) []int32 {
	var ids []int32
	for _, m := range voterSet(o) {
		if o.contributes(m) {
			ids = append(ids, m.id)
		}
	}
	return ids
}

// CaughtUp reports whether a member reached the leader's log end within the fetch timeout.
func CaughtUp(o Observation, nodeID int32) bool {
	return o.caughtUp(member{id: nodeID, pod: o.pod(nodeID)})
}

// Outdated reports whether a rollout should replace the Pod.
func Outdated(o Observation, p Pod) bool { return o.outdated(&p) }

// Member describes a member that should exist, for the status.
type Member struct {
	NodeID int32
	// Voter is true if the member is in the voter set with its current disk. While no voter responds, it is
	// the last known value.
	Voter bool
	Claim string // name of its PVC; "" if it has none
	Pod   *Pod
	// Progress is as the leader reports it, or nil if unknown.
	Progress *Progress
}

// Members returns all members that should exist, sorted by node ID.
func Members(o Observation) []Member {
	var out []Member
	voters := voterSet(o)
	for _, m := range members(o) {
		x := Member{NodeID: m.id, Pod: m.pod, Voter: slices.ContainsFunc(voters, func(v member) bool { return v.id == m.id })}
		if m.claim != nil {
			x.Claim = o.claimInStatus(m.claim)
		}
		if p, voter, ok := o.progress(m.id); ok {
			x.Progress, x.Voter = &p, voter
		}
		out = append(out, x)
	}
	slices.SortFunc(out, func(a, b Member) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return out
}
