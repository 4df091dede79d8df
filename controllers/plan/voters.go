package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Three facts decide who votes next: the voter set in the log says who votes, the claims say who may run, and the spec says
// how many voters there should be. The next step follows from them alone, so another operator can go on where this one
// stopped. One voter changes at a time. Who is to vote follows first, until it holds the whole log; who leaves is voted out
// first, and its Pod goes when that is committed.
//
//	joiner  a member below the first observer's id without a vote, whose claim is neither parked nor being deleted
//	leaver  one whose claim is

// wantedVoters is how many voters there should be; 0 while nobody knows. It is what the spec says, but for a quorum that had
// another number when this operator first saw it: such a one is changed by an edit of the spec, not by an upgrade.
func (o Observation) wantedVoters() int {
	f := o.Identity.Baseline
	switch {
	case f == nil:
		return 0
	case f.Spec == o.Want.Voters:
		return int(f.Set)
	}
	return int(o.Want.Voters)
}

// WantedVoters is how many voters there should be; 0 while nobody knows.
func WantedVoters(o Observation) int { return o.wantedVoters() }

// entry is the voter of the voter set with this node id, nil if there is none.
func (o Observation) entry(id int32) *Progress {
	if o.View == nil {
		return nil
	}
	i := slices.IndexFunc(o.View.Voters, func(p Progress) bool { return p.NodeID == id })
	if i < 0 {
		return nil
	}
	return &o.View.Voters[i]
}

// joins: the member is to become a voter, and is known to be none yet.
func (o Observation) joins(m member) bool {
	return !m.observer && o.View != nil && len(o.View.Voters) > 0 && o.entry(m.id) == nil
}

// joiners are the members that could be voted in, by id.
func joiners(o Observation) []member {
	return slices.DeleteFunc(wanted(o), func(m member) bool {
		return o.entry(m.id) != nil || m.claim == nil || m.claim.Deleting
	})
}

// ready are those of them that have settled: they are voted in first.
func readyJoiners(o Observation) []member {
	return slices.DeleteFunc(joiners(o), func(m member) bool { return m.pod == nil || m.pod.Terminating || settled(o, m).Reason != "" })
}

// missingVoters is how many voters the set lacks: one more while a voter that works is exchanged.
func missingVoters(o Observation) int {
	target := o.wantedVoters()
	if len(leaving(o)) > 0 {
		target++
	}
	return max(target-len(o.View.Voters), 0)
}

// joinersNeeded is how many joiners must have settled before one is voted in: two if both are to come, so that the size is even
// for one pass only.
func joinersNeeded(o Observation) int {
	if l := missingVoters(o); l >= 2 && len(o.View.Voters)%2 == 1 {
		return 2
	}
	return min(missingVoters(o), 1)
}

// nextVoterChange is the one next change of the voter set: who comes in, or who leaves. Neither: there is none, or not yet.
func nextVoterChange(o Observation) (in, out *member) {
	if o.wantedVoters() == 0 {
		return nil, nil
	}
	if len(o.View.Voters) > o.wantedVoters() {
		m := voterToRemove(o, voterSet(o))
		return nil, &m
	}
	if ready := readyJoiners(o); missingVoters(o) > 0 && len(ready) >= joinersNeeded(o) {
		return &ready[0], nil
	}
	return nil, nil
}

// voterToRemove is the voter that leaves: one that lost its disk, then one that doesn't contribute for long, then one whose claim is
// being deleted, then one without room, then one of the fullest node, then of the fullest zone, then the one with the
// highest id.
func voterToRemove(o Observation, all []member) member {
	crowd := func(of func(member) string) func(member) int {
		return func(m member) int {
			n := 0
			for _, other := range all {
				if where := of(m); where != "" && of(other) == where {
					n++
				}
			}
			return n
		}
	}
	rank := func(m member) []int {
		useless, leaves, full := 0, 0, 0
		switch {
		case o.loss(m) != diskKept:
			useless = 2
		case o.broken(m):
			useless = 1
		}
		if m.claim != nil && m.claim.Deleting {
			leaves = 1
		}
		if Fault(o, m.id) != "" { // while nothing is appended it is caught up, and so not broken
			full = 1
		}
		node := crowd(func(m member) string {
			if m.pod == nil {
				return ""
			}
			return m.pod.Node
		})
		zone := crowd(func(m member) string { p, _, _ := o.progress(m.id); return p.Zone })
		return []int{useless, leaves, full, node(m), zone(m), int(m.id)}
	}
	return slices.MaxFunc(all, func(a, b member) int { return slices.Compare(rank(a), rank(b)) })
}

// broken: the voter can't store records, by its own word, or has not contributed for longer than a member may take.
func (o Observation) broken(m member) bool {
	if o.contributes(m) {
		return false
	}
	if reason, _ := o.fault(m.pod); reason != "" {
		return true
	}
	e := o.entry(m.id)
	switch {
	case e == nil:
		return false
	case e.CaughtUpAge != nil:
		return *e.CaughtUpAge > o.Want.MemberTimeout
	case m.pod == nil:
		return !m.missing(o) // else its Pod is about to be made
	}
	return o.unready(m.pod) > o.Want.MemberTimeout
}

// Gates of votes.

// gateVoterChange must be open for every change of the voter set.
func gateVoterChange(o Observation) Refusal {
	if r := gateLeader(o); r.Reason != "" {
		return r
	}
	v := o.View
	switch {
	case v.Change != nil:
		return Refusal{Reason: v1alpha1.ReasonScalingVoters, Message: fmt.Sprintf("leader %d carries out a change of the voters: %s %d", v.Leader, v.Change.Kind, v.Change.NodeID)}
	case !v.VotersCommitted:
		return Refusal{Reason: v1alpha1.ReasonScalingVoters, Message: fmt.Sprintf("the newest voter set, of %d voters, is not committed yet", len(v.Voters))}
	case !v.ChangesVoters:
		return Refusal{Reason: v1alpha1.ReasonMembersTooOld, Stalled: true, Message: fmt.Sprintf("leader %d runs a release that does not change voters for an operator; set spec.image to the operator's own image, or a later one", v.Leader)}
	case o.handoffRunning():
		return Refusal{Reason: v1alpha1.ReasonHandingOff, Message: fmt.Sprintf("leader %d is handing over to %d", o.Handoff.From, o.Handoff.To)}
	}
	return gateStableLeader(o)
}

// gateIn: without the newcomer a majority of the larger set has everything. From one voter to two that cannot be had.
// An even set needs one more for a majority than the odd one before it, so it is not begun with joiners that keep ending.
func gateAddVoter(o Observation) Refusal {
	if r := gateVoterChange(o); r.Reason != "" {
		return r
	}
	size := len(o.View.Voters) + 1
	for _, m := range joiners(o) {
		if r := gateSteady(o, m.pod, "a voter joins"); r.Reason != "" && size%2 == 0 {
			return r
		}
	}
	if good := len(Contributing(o)); size > 2 && good < size/2+1 {
		return Refusal{Reason: v1alpha1.ReasonQuorumAtStake, Message: fmt.Sprintf("%d of %d voters have everything, and %d are needed before another one joins", good, size-1, size/2+1)}
	}
	return Refusal{}
}

// gateOut: the others go on. If the one that leaves contributes, all others have to, for it could wait. If its disk stays,
// those whose disks go with their Pods don't count: a majority of the disks that are left has to stay, too.
func gateRemoveVoter(o Observation, m member) Refusal {
	if r := gateVoterChange(o); r.Reason != "" {
		return r
	}
	size := len(o.View.Voters) - 1
	need := size/2 + 1
	if o.contributes(m) {
		need = size
	}
	good, staying := 0, 0
	for _, other := range voterSet(o) {
		if other.id != m.id && o.contributes(other) {
			good++
			if o.hasDisk(other) {
				staying++
			}
		}
	}
	switch {
	case good < need:
		return Refusal{Reason: v1alpha1.ReasonQuorumAtStake, Message: fmt.Sprintf("%d of the other %d voters have everything, and %d are needed before voter %d leaves", good, size, need, m.id)}
	case o.hasDisk(m) && staying < size/2+1:
		return Refusal{Reason: v1alpha1.ReasonQuorumAtStake, Message: fmt.Sprintf("%d of the other %d voters have everything on disks that stay, and %d are needed before voter %d leaves", staying, size, size/2+1, m.id)}
	}
	return Refusal{}
}

// Rules of votes.

// finishChange goes on with a change of the voters that was begun: an even number of voters is no better than one less, and
// nobody is restarted meanwhile.
func finishChange(o Observation) (Step, bool) {
	v := o.View
	if !v.VotersCommitted || (v.Change != nil && v.Change.Changes()) {
		return refused(gateVoterChange(o))
	}
	if len(v.Voters)%2 == 1 {
		return Step{}, false
	}
	return applyVoterChange(o)
}

// shrink votes a voter out that is one too many, before it would be restarted for a new spec.
func shrink(o Observation) (Step, bool) {
	if o.wantedVoters() == 0 || len(o.View.Voters) <= o.wantedVoters() {
		return Step{}, false
	}
	return applyVoterChange(o)
}

// applyVoterChange makes the next change of the voters if it may be made now.
func applyVoterChange(o Observation) (Step, bool) {
	in, out := nextVoterChange(o)
	switch {
	case in != nil && gateAddVoter(o).Reason == "":
		p, _, _ := o.progress(in.id)
		return do(v1alpha1.ReasonScalingVoters, fmt.Sprintf("voter %d joins: there will be %d", in.id, len(o.View.Voters)+1),
			AddVoter{Leader: o.View.Leader, Epoch: o.View.Epoch, VotersOffset: o.View.VotersOffset, NodeID: in.id, DirectoryID: p.DirectoryID})
	case out != nil && gateRemoveVoter(o, *out).Reason == "":
		return removeVoter(o, *out)
	}
	return Step{}, false
}

// removeVoter removes a voter from the set; a leader hands over first, and the next pass finds it a follower.
func removeVoter(o Observation, m member) (Step, bool) {
	if m.id != o.View.Leader {
		return do(v1alpha1.ReasonScalingVoters, fmt.Sprintf("voter %d leaves: there will be %d", m.id, len(o.View.Voters)-1),
			RemoveVoter{Leader: o.View.Leader, Epoch: o.View.Epoch, VotersOffset: o.View.VotersOffset, NodeID: m.id, DirectoryID: o.entry(m.id).DirectoryID})
	}
	if stays := staying(o, m); len(successors(o, m, stays)) > 0 {
		return handOff(o, m, stays) // any other would have to hand over again
	}
	return handOff(o, m, func(member) bool { return true })
}

// staying tells the voters that are left when this one has gone, and all others that are too many.
func staying(o Observation, first member) func(member) bool {
	like := func(a member) func(member) bool { return func(b member) bool { return a.id == b.id } }
	left := slices.DeleteFunc(slices.Clone(voterSet(o)), like(first))
	for len(left) > max(o.wantedVoters(), 1) {
		left = slices.DeleteFunc(left, like(voterToRemove(o, left)))
	}
	return func(m member) bool { return slices.ContainsFunc(left, like(m)) }
}

// changeVoters brings the number of voters in line with the spec, or says what that waits for.
func changeVoters(o Observation) (Step, bool) {
	if o.wantedVoters() == 0 {
		return Step{}, false
	}
	if len(o.View.Voters) == o.wantedVoters() && missingVoters(o) == 0 {
		if s, ok := exchange(o); ok {
			return s, true
		}
		return leaversGo(o)
	}
	if s, ok := applyVoterChange(o); ok {
		return s, true
	}
	in, out := nextVoterChange(o)
	switch {
	case in != nil:
		return refused(gateAddVoter(o))
	case out != nil:
		return refused(gateRemoveVoter(o, *out))
	}
	if r := gateVoterChange(o); r.Reason != "" {
		return refused(r)
	}
	return refused(joinersWait(o))
}

// leaversGo waits until those that were voted out are gone.
func leaversGo(o Observation) (Step, bool) {
	for _, p := range o.Pods {
		if p.NodeID < v1alpha1.FirstObserverID && !slices.ContainsFunc(wanted(o), func(m member) bool { return m.id == p.NodeID }) {
			if o.onLostNode(&p) {
				return refused(stuckTerminating(&p))
			}
			return wait(v1alpha1.ReasonScalingVoters, "voter %d has left; its Pod goes next", p.NodeID)
		}
	}
	return Step{}, false
}

// joinersWait says what the next vote waits for: members that are still on their way.
func joinersWait(o Observation) Refusal {
	message := fmt.Sprintf("%d voters, %d wanted", len(o.View.Voters), o.wantedVoters())
	if l := leaving(o); len(l) > 0 {
		message = fmt.Sprintf("claim %s of voter %d is being deleted, and a new voter joins first", l[0].claim.Name, l[0].id)
	}
	var names []string
	for _, m := range joiners(o) {
		names = append(names, fmt.Sprint("member ", m.id))
		if m.pod == nil {
			continue
		}
		if r := settled(o, m); r.Stalled {
			return Refusal{Reason: v1alpha1.ReasonJoinerNotReady, Stalled: true, Message: fmt.Sprintf("%s; voter %d cannot join. %s. To make it anew, delete its claim %s", message, m.id, r.Message, m.claim.Name)}
		}
	}
	if len(names) == 0 {
		return Refusal{Reason: v1alpha1.ReasonScalingVoters, Message: message + "; making more"}
	}
	return Refusal{Reason: v1alpha1.ReasonScalingVoters, Message: fmt.Sprintf("%s; waiting for %s to have all of the log", message, strings.Join(names, " and "))}
}

// Standing duties of votes.

// recordBaseline keeps what the numbers of the spec meant when this operator first saw the quorum.
func recordBaseline(o Observation) []Action {
	f := o.Identity.Baseline
	switch {
	case f == nil && gateLeader(o).Reason == "" && o.View.VotersCommitted:
		set := int32(len(o.View.Voters))
		return []Action{RecordBaseline{o.Identity.UID, Baseline{Spec: o.Memory.SpecVoters, Set: set + 1 - set%2, Size: o.Memory.SpecSize}}}
	case f == nil:
		return nil
	}
	now := *f
	if f.Spec != o.Want.Voters {
		now.Spec, now.Set = o.Want.Voters, o.Want.Voters
	}
	if f.Size != o.Want.Size {
		now.Size = 0
	}
	if now == *f {
		return nil
	}
	return []Action{RecordBaseline{o.Identity.UID, now}}
}

// recordDisks writes down which claims hold the disks of later voters, as format does for the first ones. A claim that is
// restored from a backup shows by that: its copy of the log is older than what the voter has acknowledged.
func recordDisks(o Observation) []Action {
	var acts []Action
	for _, m := range wanted(o) {
		c := m.claim
		if c == nil || c.Deleting || c.FormattedFor != "" || (m.initial != nil && m.initial.Claim == c.Name) {
			continue
		}
		if m.pod != nil && m.pod.Running && m.pod.Claim == c.Name {
			acts = append(acts, RecordFormatted{c.Name, c.UID})
		}
	}
	return acts
}

// leaverGrace is how long a parked claim keeps its Pod: a vote that was asked for before may still be on its way.
const leaverGrace = 10 * time.Second

// keepParkedPods takes back the restart of a joiner whose claim the same pass parks. Its Pod would not be made again, so it has
// to stay for leaveTime.
func keepParkedPods(standing, acts []Action) []Action {
	for _, a := range standing {
		park, ok := a.(ParkClaim)
		if !ok || park.NodeID >= v1alpha1.FirstObserverID {
			continue
		}
		acts = slices.DeleteFunc(acts, func(a Action) bool {
			evict, evicts := a.(EvictPod)
			del, deletes := a.(DeletePod)
			return evicts && evict.NodeID == park.NodeID || deletes && del.NodeID == park.NodeID
		})
	}
	return acts
}

// scaleVoters makes the claims of members that are to become voters, and clears away those that are not.
func scaleVoters(o Observation) []Action {
	if o.wantedVoters() == 0 || gateVoterChange(o).Reason != "" {
		return nil
	}
	var acts []Action
	coming := joiners(o)
	for _, id := range freeVoterIDs(o, joinersNeeded(o)-len(coming)) {
		acts = append(acts, newClaim(o, id))
	}
	for _, m := range coming {
		if o.unmountable(m.claim, m.pod) || o.unboundAndOutdated(m) { // it has no vote to lose, so it needs no latch
			acts = append(acts, ParkClaim{m.claim.Name, m.claim.UID, m.id, ParkedReplaced})
		}
	}
	for _, m := range surplus(o, coming) {
		acts = append(acts, ParkClaim{m.claim.Name, m.claim.UID, m.id, ParkedScaled})
	}
	return append(acts, cleanUpLeavers(o)...)
}

// misfit: the claim has not got a volume, and the spec asks for another kind by now.
func (o Observation) unboundAndOutdated(m member) bool {
	c, p := m.claim, m.pod
	return c.Volume == 0 && !o.matchesStorageSpec(c) && p != nil && p.Node == "" && o.unready(p) > problemGrace
}

// asWanted: a new claim would be of the same kind.
func (o Observation) matchesStorageSpec(c *Claim) bool {
	return c.Mode == o.Want.Mode && (o.Want.Class == "" || c.Class == o.Want.Class)
}

// unparkVoters takes back a claim that the operator has set aside and whose disk votes after all: its vote was still on its way,
// or its node came back at the last moment. What a person has set aside stays so.
func unparkVoters(o Observation) []Action {
	var acts []Action
	for _, m := range voterSet(o) {
		c := o.mounted(m.id)
		if m.claim == nil && c != nil && c.Parked && m.id < v1alpha1.FirstObserverID && (c.ParkedAs == ParkedScaled && o.entry(m.id) != nil || o.replacementRecorded(m) && o.contributes(m)) {
			acts = append(acts, UnparkClaim{c.Name, c.UID, m.id})
		}
	}
	return acts
}

// surplus are the joiners that the set doesn't lack: first those that have not settled, then the highest ids.
func surplus(o Observation, coming []member) []member {
	extra := len(coming) - missingVoters(o)
	if extra <= 0 {
		return nil
	}
	ready := map[int32]bool{}
	for _, m := range readyJoiners(o) {
		ready[m.id] = true
	}
	slices.SortFunc(coming, func(a, b member) int {
		if ready[a.id] != ready[b.id] {
			if ready[a.id] {
				return 1
			}
			return -1
		}
		return int(b.id - a.id)
	})
	return coming[:extra]
}

// cleanUpLeavers removes the Pods of those that left, and their claims if storage.whenScaled says so.
func cleanUpLeavers(o Observation) []Action {
	var acts []Action
	for _, p := range o.Pods {
		if p.NodeID >= v1alpha1.FirstObserverID || p.Terminating || o.entry(p.NodeID) != nil {
			continue
		}
		c := o.claim(p.Claim)
		switch {
		case c != nil && !c.Parked && !c.Deleting:
		case c != nil && !c.Parked:
			acts = append(acts, ParkClaim{c.Name, c.UID, c.NodeID, ParkedReplaced})
		case c == nil || o.Now.Sub(c.ParkedAt) >= leaverGrace:
			acts = append(acts, DeletePod{p.Name, p.UID, p.NodeID})
		}
	}
	for _, c := range o.Claims {
		used := slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.Claim == c.Name })
		if c.NodeID < v1alpha1.FirstObserverID && c.ParkedAs == ParkedScaled && !c.Deleting && o.Want.DeleteWhenScaled && !used {
			acts = append(acts, DeleteClaim{c.Name, c.UID, c.NodeID})
		}
	}
	return acts
}

// freeVoterIDs are the n lowest ids that no voter and no claim in use holds. One whose Pod is still on its way out is
// waited for, unless its node is gone.
func freeVoterIDs(o Observation, n int) []int32 {
	held := map[int32]bool{}
	for _, c := range o.Claims {
		held[c.NodeID] = held[c.NodeID] || !c.Parked
	}
	var ids []int32
	for id := int32(0); len(ids) < n && id < v1alpha1.FirstObserverID; id++ {
		if held[id] || o.entry(id) != nil {
			continue
		}
		if p := o.pod(id); p != nil {
			if !o.onLostNode(p) && !p.Silent {
				n--
			}
			continue
		}
		ids = append(ids, id)
	}
	return ids
}

// newClaim is a further claim of a voter. Count 0 was the initial one, whose name alone gives the right to be formatted as
// an initial voter's.
func newClaim(o Observation, id int32) CreateClaim {
	name := ""
	for count := 1; name == "" || o.claim(name) != nil; count++ {
		name = claimName(o.Want.Name, o.Want.UID, id, count)
	}
	return CreateClaim{name, id, o.Identity.ClusterID, o.Identity.Image, withoutClaimUIDs(o.Identity.Voters)}
}
