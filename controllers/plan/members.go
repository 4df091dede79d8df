package plan

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// member is one that should exist, with what there is of it.
type member struct {
	id       int32
	observer bool   // by its node id; a voter that lost its disk is none
	claim    *Claim // the one its Pod should mount, nil if lost or not yet made
	pod      *Pod
	initial  *InitialVoter
}

// members are those that should exist: voters by id, then observers by id. Never 0..replicas-1: observers are those that
// have an unparked claim.
func members(o Observation) []member { return append(wanted(o), observerMembers(o)...) }

// voterSet are the voters of the voter set. Majorities are counted of them, and of nobody else: not of the voters that
// the quorum began with, nor of the Pods below the first observer's id.
func voterSet(o Observation) []member {
	if o.Identity == nil {
		return nil
	}
	ids := make([]int32, 0, 8)
	switch {
	case o.View != nil && len(o.View.Voters) > 0:
		for _, v := range o.View.Voters {
			ids = append(ids, v.NodeID)
		}
	case len(o.Memory.Voters) > 0: // nobody answers
		ids = slices.Clone(o.Memory.Voters)
	default:
		ids = initialIDs(o)
	}
	return membersOf(o, ids)
}

// wanted are the members that should exist beside the observers: those of the voter set, and those that have a claim to
// become one. The voters of the record count until they have begun to be either.
func wanted(o Observation) []member {
	ids := make([]int32, 0, 16)
	for _, m := range voterSet(o) {
		if m.id < v1alpha1.FirstObserverID {
			ids = append(ids, m.id)
		}
	}
	begun := false
	for _, c := range o.Claims {
		if c.NodeID < v1alpha1.FirstObserverID && !c.Parked && !c.Deleting {
			ids, begun = append(ids, c.NodeID), true
		}
	}
	if o.Identity != nil && (!o.Identity.Sealed || !begun) {
		ids = append(ids, initialIDs(o)...)
	}
	return membersOf(o, ids)
}

func initialIDs(o Observation) []int32 {
	var ids []int32
	for _, v := range o.Identity.Voters {
		ids = append(ids, v.NodeID)
	}
	return ids
}

// membersOf are the members with these node ids below the first observer's, each once, by id.
func membersOf(o Observation, ids []int32) []member {
	if o.Identity == nil {
		return nil
	}
	slices.Sort(ids)
	ms := make([]member, 0, len(ids))
	for _, id := range slices.Compact(ids) {
		m := member{id: id, pod: o.pod(id)}
		if i := slices.IndexFunc(o.Identity.Voters, func(v InitialVoter) bool { return v.NodeID == id }); i >= 0 {
			m.initial = &o.Identity.Voters[i]
		}
		m.claim = voterClaim(o, m)
		ms = append(ms, m)
	}
	return ms
}

// voterClaim is the claim of the record as long as it lives, else the one that replaced it.
func voterClaim(o Observation, m member) *Claim {
	var found *Claim
	for i := range o.Claims {
		c := &o.Claims[i]
		if c.NodeID != m.id || c.Parked {
			continue
		}
		if m.initial != nil && c.Name == m.initial.Claim {
			return c
		}
		if found == nil {
			found = c
		}
	}
	return found
}

func observerMembers(o Observation) []member {
	var ms []member
	for _, c := range observerSlots(o) {
		ms = append(ms, member{id: c.NodeID, observer: true, claim: c, pod: o.pod(c.NodeID)})
	}
	return ms
}

// observerSlots are the claims that count as observers, by node id. One that is being deleted holds its place until it
// is gone, and is waited for.
func observerSlots(o Observation) []*Claim {
	var slots []*Claim
	for i := range o.Claims {
		c := &o.Claims[i]
		if c.NodeID < v1alpha1.FirstObserverID || c.Parked {
			continue
		}
		if n := len(slots); n > 0 && slots[n-1].NodeID == c.NodeID {
			continue
		}
		slots = append(slots, c)
	}
	return slots
}

// mayRun: an initial voter's claim runs only once its format is on record, so that a member never starts on a disk
// whose directory id was planned and not yet written.
func (m member) mayRun(o Observation) bool {
	if m.initial == nil || m.claim.Name != m.initial.Claim {
		return true
	}
	return o.Identity.Sealed && m.claim.UID == m.initial.ClaimUID && m.claim.FormattedFor == m.claim.UID
}

// missing: it has no Pod, and one can be made.
func (m member) missing(o Observation) bool {
	return m.pod == nil && m.claim != nil && !m.claim.Deleting && !m.claim.changing() && !o.formatting(m.claim.Name) && m.mayRun(o)
}

func (o Observation) pod(id int32) *Pod {
	for i := range o.Pods {
		if o.Pods[i].NodeID == id {
			return &o.Pods[i]
		}
	}
	return nil
}

func (o Observation) formatting(claim string) bool {
	return slices.ContainsFunc(o.FormatPods, func(p FormatPod) bool { return p.Claim == claim })
}

// restartDue is spec.rollout.restartedAt once its time has come.
func (o Observation) restartDue() time.Time {
	if o.Want.RestartedAt.After(o.Now) {
		return time.Time{}
	}
	return o.Want.RestartedAt
}

// outdated: made from another revision, or before a restart that is due. The annotation is asked first, since the
// clock that stamps Pods and the one that sets restartedAt may differ.
func (o Observation) outdated(p *Pod) bool {
	if p.Revision != o.Revision.Name && (p.NodeID >= v1alpha1.FirstObserverID || !slices.Contains(o.Revision.VotersAlike, p.Revision)) {
		return true
	}
	due := o.restartDue()
	return p.LacksSecret || p.RestartedAt.Before(due) && p.Created.Before(due)
}

// revisionForNewPod is the revision that a Pod is made from now: the wanted one, or "" while it's being stored. A member that is
// gone comes back as it was, from an older revision that serves, while the wanted one can't be rendered, and while it has
// not been shown to run: a drained node must not take a second voter into a spec that may have broken the first. Of
// several that are gone the first one tries.
func revisionForNewPod(o Observation, m member, tried bool) string {
	wanted := o.Revision.Name
	switch {
	case o.Revision.Invalid != "":
		wanted = ""
	case !replaceable(o):
		return ""
	case !failing(o, m) && (!tried || runs(o)):
		return wanted
	}
	for _, r := range slices.Backward(o.Revisions) {
		if r.Config != "" && (wanted == "" || serves(o, r.Name)) {
			return r.Name
		}
	}
	return wanted
}

// noNodeID is no node id.
const noNodeID int32 = -1

// failing: a member made from the wanted revision doesn't run, not yet or not any more, and the next one might fare no better.
func failing(o Observation, next member) bool {
	return slices.ContainsFunc(members(o), func(m member) bool {
		if m.id == next.id || m.pod == nil || !next.observer && o.unplacedObserver(m) {
			return false
		}
		return m.pod.Revision == o.Revision.Name && !m.pod.Running && !o.unschedulableAnyway(m.pod)
	})
}

// unplaced: the scheduler finds no node for the Pod.
func (p *Pod) unplaced() bool {
	return p.Phase == corev1.PodPending && p.Node == "" && p.Problem == corev1.PodReasonUnschedulable
}

// placedApart: the member is an observer without a place, and that says nothing about voters, who ask for nothing new.
func (o Observation) unplacedObserver(m member) bool {
	return m.observer && (o.overQuota(m) || m.pod != nil && m.pod.unplaced()) && o.Revision.VotersPlacedAlike
}

// overQuota: the member has no vote, and no Pod because a quota refused the last one.
func (o Observation) overQuota(m member) bool {
	return m.pod == nil && slices.Contains(o.Memory.OverQuota, m.id) &&
		!slices.ContainsFunc(voterSet(o), func(voter member) bool { return voter.id == m.id })
}

// voterMakesRoom: a voter is about to get a new Pod. A quota stops counting the old one when its process has ended, before that
// Pod is gone and the new one can be made.
func voterFreesQuota(o Observation) bool {
	if c := o.recovering(); voterTerminating(o) || c != nil && c.changing() {
		return true
	}
	return slices.ContainsFunc(voterSet(o), func(m member) bool {
		diskGoes := m.claim == nil || m.claim.Deleting
		if m.pod == nil {
			return diskGoes && gateLeader(o).Reason == "" // without a leader it gets no new one
		}
		return m.pod.ended() && !m.pod.Terminating && !m.pod.Rejected && !diskGoes
	})
}

// observerMakesRoom: an observer with a lower id is about to get a new Pod.
func observerFreesQuota(o Observation, id int32) bool {
	return slices.ContainsFunc(observerMembers(o), func(m member) bool {
		return m.id < id && m.pod != nil && (m.pod.Terminating || m.pod.ended() && !m.pod.Rejected) && !o.onLostNode(m.pod)
	})
}

// placedAlike: the wanted revision asks for nothing new for members like this one.
func (o Observation) placedAlike(id int32) bool {
	if id < v1alpha1.FirstObserverID {
		return o.Revision.VotersPlacedAlike
	}
	return o.Revision.PlacedAlike
}

// noPlace: there is no node for the member, or no room in a quota. The wanted revision is not why.
func (o Observation) lacksCapacity(m member) bool {
	if m.pod == nil {
		return o.overQuota(m) && o.placedAlike(m.id)
	}
	return o.unschedulableAnyway(m.pod)
}

// crowdedOut: there is no node for the Pod, and its revision is not why.
func (o Observation) unschedulableAnyway(p *Pod) bool {
	if !p.unplaced() {
		return false
	}
	c := o.claim(p.Claim)
	return p.Revision != o.Revision.Name || o.placedAlike(p.NodeID) || c != nil && c.PinnedTo.Gone
}

// runs: a member made from the wanted revision does.
func runs(o Observation) bool {
	return slices.ContainsFunc(members(o), func(m member) bool {
		return m.pod != nil && m.pod.Revision == o.Revision.Name && m.pod.Running && !m.pod.Terminating
	})
}

// serves: a voter runs it. Not "is ready": while leadership moves nobody is.
func serves(o Observation, revision string) bool {
	return slices.ContainsFunc(voterSet(o), func(m member) bool {
		return m.pod != nil && m.pod.Revision == revision && m.pod.Running && !m.pod.Terminating
	})
}

// replaceable: what takes the place of a removed Pod can be made.
func replaceable(o Observation) bool { return o.Revision.Stored && o.Revision.Config }

// accountExists: the API server refuses a Pod whose ServiceAccount isn't there.
func accountExists(o Observation) bool {
	return !slices.ContainsFunc(o.Shared, func(s Shared) bool {
		return s.Kind == KindServiceAccount && s.State == SharedAbsent
	})
}

// ended: the Pod won't run again.
func (p *Pod) ended() bool { return p.Phase == corev1.PodFailed || p.Phase == corev1.PodSucceeded }

// progress of a replica: as a voter if it is one under its directory id, else as an observer. A leader remembers disks that
// were lost or voted out for a while, under the same node id; the one that it heard of last is the one that runs.
func (o Observation) progress(id int32) (p Progress, voter, ok bool) {
	if o.View == nil {
		return Progress{}, false, false
	}
	for i, list := range [][]Progress{o.View.Voters, o.View.Observers} {
		for _, other := range list {
			if other.NodeID == id && (!ok || fresher(other, p)) {
				p, voter, ok = other, i == 0, true
			}
		}
	}
	return p, voter, ok
}

func fresher(a, b Progress) bool {
	return a.CaughtUpAge != nil && (b.CaughtUpAge == nil || *a.CaughtUpAge < *b.CaughtUpAge)
}

// caughtUp: by offset, within the fetch timeout, and in this life of its process: what a leader remembers of a member
// from before its restart counts for nothing.
func (o Observation) caughtUp(m member) bool {
	p, _, ok := o.progress(m.id)
	return ok && m.pod != nil && !m.pod.Terminating && m.pod.Running && o.current(m, p)
}

// current: a patient quorum (a long fetch timeout) is no reason to count on a voter that has not been heard of for long;
// one that follows is caught up every half second.
func (o Observation) current(m member, p Progress) bool {
	if p.CaughtUpAge == nil || *p.CaughtUpAge > min(o.Want.FetchTimeout, silentAfter) {
		return false
	}
	if up, ok := o.View.Uptime[m.id]; ok { // two ages need no common clock
		return m.id == o.View.Leader || *p.CaughtUpAge+responseSkew < up
	}
	return m.id == o.View.Leader || o.Now.Add(-*p.CaughtUpAge).After(m.pod.Started)
}

// uptime is how long a member's process has run: by its own word, which needs no common clock, else by its node's.
func (o Observation) uptime(p *Pod) time.Duration {
	if o.View != nil {
		if up, ok := o.View.Uptime[p.NodeID]; ok {
			return up
		}
	}
	return o.Now.Sub(p.Started)
}

// responseSkew is how much later than its leader a member may have been heard in one look, more or less.
const responseSkew = 500 * time.Millisecond

// contributes: a voter of the voter set, under its directory id, that is caught up. It counts for commits and elections.
func (o Observation) contributes(m member) bool {
	_, voter, ok := o.progress(m.id)
	return ok && voter && o.caughtUp(m)
}

// Contributing is the node ids of the voters that count for commits and elections right now, by id.
func Contributing(o Observation) []int32 {
	var ids []int32
	for _, m := range voterSet(o) {
		if o.contributes(m) {
			ids = append(ids, m.id)
		}
	}
	return ids
}

// CaughtUp reports whether a member holds what its leader has, by offset, within the fetch timeout.
func CaughtUp(o Observation, nodeID int32) bool {
	return o.caughtUp(member{id: nodeID, pod: o.pod(nodeID)})
}

// Outdated reports whether a Pod should be replaced by a roll.
func Outdated(o Observation, p Pod) bool { return o.outdated(&p) }

// Member is one member that should exist, for the report.
type Member struct {
	NodeID int32
	Voter  bool   // in the voter set, under its directory id; as it was told last while the quorum doesn't answer
	Claim  string // "" if it has none
	Pod    *Pod
	// Progress as its leader knows it, nil if unknown.
	Progress *Progress
}

// Members are all that should exist, by node id.
func Members(o Observation) []Member {
	var out []Member
	voters := voterSet(o)
	for _, m := range members(o) {
		x := Member{NodeID: m.id, Pod: m.pod, Voter: slices.ContainsFunc(voters, func(v member) bool { return v.id == m.id })}
		if m.claim != nil {
			x.Claim = m.claim.Name
		}
		if p, voter, ok := o.progress(m.id); ok {
			x.Progress, x.Voter = &p, voter
		}
		out = append(out, x)
	}
	slices.SortFunc(out, func(a, b Member) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return out
}

// majority of the voter set.
func majority(o Observation) int { return len(voterSet(o))/2 + 1 }
