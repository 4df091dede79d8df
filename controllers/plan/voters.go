package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file changes the voter set.
//
// The next change depends only on the voter set in the log, the PVCs and the spec, so another operator
// instance can continue at any point. One voter changes at a time. A new voter first catches up as an
// observer. A leaving voter is first removed from the set, and its Pod is deleted once that is
// committed.
//
// A joiner is a member of the voter pool that is not in the voter set, and whose PVC is neither parked
// nor being deleted. A leaver is such a member whose PVC is parked or being deleted.

// wantedVoters returns the wanted size of the voter set, or 0 before the Baseline is recorded. It is
// spec.voters.replicas, unless the quorum had another size when the Baseline was recorded and the spec
// has not been edited since.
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

// WantedVoters returns the wanted size of the voter set, or 0 if it is not known yet.
func WantedVoters(o Observation) int { return o.wantedVoters() }

// entry returns the voter set's entry for a node ID, or nil.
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

// joins reports whether m is in the voter pool and known not to be in the voter set yet.
func (o Observation) joins(m member) bool {
	voterSetKnown := o.View != nil && len(o.View.Voters) > 0
	return !m.observer && voterSetKnown && o.entry(m.id) == nil
}

// joiners returns the members that could be added to the voter set, sorted by node ID.
func joiners(o Observation) []member {
	return slices.DeleteFunc(wanted(o), func(m member) bool {
		return o.entry(m.id) != nil || m.claim == nil || m.claim.Deleting
	})
}

// readyJoiners returns the joiners that have been ready and caught up for minReadySeconds. They are
// added to the voter set first.
func readyJoiners(o Observation) []member {
	return slices.DeleteFunc(joiners(o), func(m member) bool { return m.pod == nil || m.pod.Terminating || settled(o, m).Reason != "" })
}

// missingVoters returns how many voters have to be added. A healthy voter that is being replaced
// counts as missing, because its replacement joins before it leaves.
func missingVoters(o Observation) int {
	target := o.wantedVoters()
	if len(leaving(o)) > 0 {
		target++
	}
	return max(target-len(o.View.Voters), 0)
}

// joinersNeeded returns how many joiners must be ready and caught up before the next one is added.
// When the voter set grows by two, both must be, so that the set has an even size only briefly.
func joinersNeeded(o Observation) int {
	if l := missingVoters(o); l >= 2 && len(o.View.Voters)%2 == 1 {
		return 2
	}
	return min(missingVoters(o), 1)
}

// nextVoterChange returns the member to add or to remove next. Both are nil if no change is due yet.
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

// voterToRemove chooses the voter that leaves. In order of preference: one that lost its disk, one
// that is broken, the one that is being exchanged, one that is still to be exchanged, one with a full
// disk, one on the node with the most voters, one in the zone with the most voters, and the one with
// the highest ID.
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
	exchanged := leaving(o)
	rank := func(m member) []int {
		useless := 0
		leaves := 0
		full := 0
		switch {
		case o.loss(m) != diskKept:
			useless = 2
		case o.broken(m):
			useless = 1
		}
		switch {
		case slices.ContainsFunc(exchanged, func(l member) bool { return l.id == m.id }):
			leaves = 3
		case m.claim != nil && m.claim.Deleting:
			// Remove this voter before a healthy one. Its disk is about to go, so gateRemoveVoter may let no other
			// voter leave while it stays.
			leaves = 2
		case o.Want.Migrate && o.mismatched(m):
			leaves = 1
		}
		// Check for a full disk separately. While nothing is appended, such a voter stays caught up, so the method
		// broken does not report it.
		if Fault(o, m.id) != "" {
			full = 1
		}
		node := crowd(func(m member) string {
			if m.pod == nil {
				return ""
			}
			return m.pod.Node
		})
		zone := crowd(o.zone)
		return []int{useless, leaves, full, node(m), zone(m), int(m.id)}
	}
	return slices.MaxFunc(all, func(a, b member) int { return slices.Compare(rank(a), rank(b)) })
}

// broken reports whether the voter reports a storage error, or has not contributed for longer than
// memberTimeout.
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
		return !m.missing(o) // a voter whose Pod is about to be created is not broken
	}
	return o.unready(m.pod) > o.Want.MemberTimeout
}

// Gates for changes of the voter set.

// gateVoterChange must be open for every change of the voter set.
func gateVoterChange(o Observation) Refusal {
	if r := gateLeader(o); r.Reason != "" {
		return r
	}
	v := o.View
	switch {
	case v.Change != nil:
		return Refusal{Reason: v1alpha1.ReasonScalingVoters, Message: fmt.Sprintf("leader %d is changing the voter set: %s %d", v.Leader,
			v.Change.Kind, v.Change.NodeID)}
	case !v.VotersCommitted:
		return Refusal{Reason: v1alpha1.ReasonScalingVoters, Message: fmt.Sprintf("the newest voter set, of %d voters, is not committed yet", len(v.Voters))}
	case !v.ChangesVoters:
		return Refusal{
			Reason: v1alpha1.ReasonMembersTooOld, Stalled: true,
			Message: fmt.Sprintf("leader %d runs a release that does not let the operator change voters; "+
				"set spec.image to the operator's own image, or a later one", v.Leader),
		}
	case o.handoffRunning():
		return Refusal{Reason: v1alpha1.ReasonHandingOff, Message: fmt.Sprintf("leader %d is handing off to member %d", o.Handoff.From, o.Handoff.To)}
	}
	return gateStableLeader(o)
}

// gateAddVoter requires that the voters that are already caught up form a majority of the enlarged
// set, without counting the new voter. Growing from one voter to two is exempt.
//
// Growing to an even size raises the majority, so in that case the gate also stays closed while a
// joiner is crash-looping.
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
		return Refusal{
			Reason:  v1alpha1.ReasonQuorumAtStake,
			Message: fmt.Sprintf("%d of %d voters are caught up, and %d are needed before another one joins", good, size-1, size/2+1),
		}
	}
	return Refusal{}
}

// gateRemoveVoter requires that the remaining voters can continue. If m contributes, the removal is
// not urgent, so all others must be caught up. If m's disk is intact, a majority of the remaining
// voters must also have disks that are not being deleted.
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
		return Refusal{
			Reason:  v1alpha1.ReasonQuorumAtStake,
			Message: fmt.Sprintf("%d of the other %d voters are caught up, and %d are needed before voter %d leaves", good, size, need, m.id),
		}
	case o.hasDisk(m) && staying < size/2+1:
		return Refusal{
			Reason: v1alpha1.ReasonQuorumAtStake,
			Message: fmt.Sprintf("%d of the other %d voters are caught up on disks that are not being deleted, "+
				"and %d are needed before voter %d leaves", staying, size, size/2+1, m.id),
		}
	}
	return Refusal{}
}

// Rules that change the voter set.

// finishChange completes a change of the voter set before any member is restarted. Halfway through a
// change the set has an even size, which tolerates no more failures than the next smaller odd size.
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

// shrink removes a surplus voter before a rollout would restart it.
func shrink(o Observation) (Step, bool) {
	if o.wantedVoters() == 0 || len(o.View.Voters) <= o.wantedVoters() {
		return Step{}, false
	}
	return applyVoterChange(o)
}

// applyVoterChange makes the next change of the voter set if its gate is open.
func applyVoterChange(o Observation) (Step, bool) {
	in, out := nextVoterChange(o)
	switch {
	case in != nil && gateAddVoter(o).Reason == "":
		p, _, _ := o.progress(in.id)
		return do(v1alpha1.ReasonScalingVoters, fmt.Sprintf("adding voter %d; the voter set will have %d", in.id, len(o.View.Voters)+1),
			AddVoter{Leader: o.View.Leader, Epoch: o.View.Epoch, VotersOffset: o.View.VotersOffset, NodeID: in.id, DirectoryID: p.DirectoryID})
	case out != nil && gateRemoveVoter(o, *out).Reason == "":
		return removeVoter(o, *out)
	}
	return Step{}, false
}

// removeVoter removes m from the voter set. If m is the leader, it hands off first, and a later
// reconcile removes it as a follower.
func removeVoter(o Observation, m member) (Step, bool) {
	if m.id != o.View.Leader {
		return do(v1alpha1.ReasonScalingVoters, fmt.Sprintf("removing voter %d; the voter set will have %d", m.id, len(o.View.Voters)-1),
			RemoveVoter{Leader: o.View.Leader, Epoch: o.View.Epoch, VotersOffset: o.View.VotersOffset, NodeID: m.id, DirectoryID: o.entry(m.id).DirectoryID})
	}
	if stays := staying(o, m); len(successors(o, m, stays)) > 0 {
		return handOff(o, m, stays) // a successor that is about to leave would have to hand off again
	}
	return handOff(o, m, func(member) bool { return true })
}

// staying returns a predicate for the voters that remain after the given voter and all other surplus
// voters have left.
func staying(o Observation, first member) func(member) bool {
	like := func(a member) func(member) bool { return func(b member) bool { return a.id == b.id } }
	left := slices.DeleteFunc(slices.Clone(voterSet(o)), like(first))
	for len(left) > max(o.wantedVoters(), 1) {
		left = slices.DeleteFunc(left, like(voterToRemove(o, left)))
	}
	return func(m member) bool { return slices.ContainsFunc(left, like(m)) }
}

// changeVoters brings the number of voters in line with the spec, or reports what that is waiting for.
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

// leaversGo waits until the Pods of removed voters are gone.
func leaversGo(o Observation) (Step, bool) {
	for _, p := range o.Pods {
		if p.NodeID < v1alpha1.FirstObserverID && !slices.ContainsFunc(wanted(o), func(m member) bool { return m.id == p.NodeID }) {
			if o.onLostNode(&p) {
				return refused(stuckTerminating(p.Name, p.Node))
			}
			return wait(v1alpha1.ReasonScalingVoters, "voter %d has left; its Pod is deleted next", p.NodeID)
		}
	}
	return Step{}, false
}

// joinersWait reports the joiners that the next change is waiting for.
func joinersWait(o Observation) Refusal {
	message := fmt.Sprintf("%d voters, %d wanted", len(o.View.Voters), o.wantedVoters())
	reason := v1alpha1.ReasonScalingVoters
	if m := migratingVoter(o); m != nil {
		reason, message = v1alpha1.ReasonMigratingStorage, fmt.Sprintf("a new voter with a new PVC replaces voter %d", m.id)
	} else if l := leaving(o); len(l) > 0 {
		message = fmt.Sprintf("PVC %s of voter %d is being deleted, and a new voter joins first", l[0].claim.Name, l[0].id)
	}
	var names []string
	var cause string
	for _, m := range joiners(o) {
		names = append(names, fmt.Sprint("member ", m.id))
		if m.pod == nil {
			continue
		}
		_, why := o.notReadyCause(m.pod)
		cause = cmp.Or(cause, why)
		if r := settled(o, m); r.Stalled {
			message = fmt.Sprintf("%s; voter %d cannot join. %s", message, m.id, r.Message)
			if how := o.howToReplace(m.claim); !strings.Contains(message, how) {
				message += fmt.Sprintf(". It uses PVC %s. %s", m.claim.Name, how)
			}
			return Refusal{Reason: v1alpha1.ReasonJoinerNotReady, Stalled: true, Message: message}
		}
	}
	if len(names) == 0 {
		return Refusal{Reason: reason, Message: message + "; creating members"}
	}
	return Refusal{Reason: reason, Message: fmt.Sprintf("%s; waiting for %s to catch up%s", message, strings.Join(names, " and "), parenthesis(cause))}
}

// Routine actions for voters.

// recordBaseline records the quorum's voter count and storage size as this operator first sees them,
// so that only later edits of the spec take effect. It updates that Baseline after such an edit.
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

// recordDisks marks the PVCs of voters that were added later as formatted, as the function format does
// for initial voters. The mark holds the PVC's UID, so it reveals a copy that was restored from a
// backup. Such a copy may lack records that the voter has acknowledged.
func recordDisks(o Observation) []Action {
	var acts []Action
	for _, m := range wanted(o) {
		c := m.claim
		unmarked := c != nil && !c.Deleting && c.FormattedFor == ""
		if !unmarked || isInitial(o.Identity.Voters, *c) {
			continue
		}
		if m.pod != nil && m.pod.Running && m.pod.Claim == c.Name {
			acts = append(acts, RecordFormatted{c.Name, c.UID})
		}
	}
	return acts
}

// leaverGrace is how long a member's Pod keeps running after its PVC is parked, because a request to
// add that member to the voter set may still be in flight.
const leaverGrace = 10 * time.Second

// keepParkedPods drops the restart of a joiner whose PVC is parked by a routine action of the same
// step. The Pod would not be recreated, and it has to keep running for leaverGrace.
func keepParkedPods(standing, acts []Action) []Action {
	for _, a := range standing {
		park, ok := a.(ParkClaim)
		if !ok || park.NodeID >= v1alpha1.FirstObserverID {
			continue
		}
		acts = slices.DeleteFunc(acts, func(a Action) bool {
			evict, evicts := a.(EvictPod)
			del, deletes := a.(DeletePod)
			if evicts {
				return evict.NodeID == park.NodeID
			}
			return deletes && del.NodeID == park.NodeID
		})
	}
	return acts
}

// scaleVoters creates PVCs for new voters, and cleans up after members that have left or are no longer
// needed.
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
		if o.unmountable(m.claim, m.pod) {
			// A joiner has no vote, so its PVC is replaced without the cooldown that applies to voters.
			acts = append(acts, ParkClaim{m.claim.Name, m.claim.UID, m.id, ParkedReplaced})
		}
	}
	for _, m := range surplus(o, coming) {
		acts = append(acts, ParkClaim{m.claim.Name, m.claim.UID, m.id, ParkedScaled})
	}
	return append(acts, cleanUpLeavers(o)...)
}

// unparkVoters takes a PVC back into use if the operator parked it, but its disk turns out to be in
// the voter set. That happens if the request to add the voter was still in flight, or if its lost node
// returned at the last moment. PVCs that a user parked stay parked.
func unparkVoters(o Observation) []Action {
	var acts []Action
	for _, m := range voterSet(o) {
		c := o.mounted(m.id)
		runsOnParkedClaim := m.claim == nil && c != nil && c.Parked
		if !runsOnParkedClaim || m.id >= v1alpha1.FirstObserverID {
			continue
		}
		joinedLate := c.ParkedAs == ParkedScaled && o.entry(m.id) != nil
		cameBack := o.replacementRecorded(m) && o.contributes(m)
		if joinedLate || cameBack {
			acts = append(acts, UnparkClaim{c.Name, c.UID, m.id})
		}
	}
	return acts
}

// surplus returns the joiners that are not needed: first those that have not settled, then those with
// the highest IDs.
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

// cleanUpLeavers deletes the Pods of removed voters, and their PVCs if storage.whenScaled is Delete.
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
		ofRemovedVoter := c.NodeID < v1alpha1.FirstObserverID && c.ParkedAs == ParkedScaled
		policyDeletes := ofRemovedVoter && o.Want.DeleteWhenScaled
		if policyDeletes && !used && !c.Deleting {
			acts = append(acts, DeleteClaim{c.Name, c.UID, c.NodeID})
		}
	}
	return acts
}

// freeVoterIDs returns up to n of the lowest IDs that no voter and no unparked PVC uses. If the old
// Pod of such an ID still exists, it returns one ID fewer, so that the caller waits for that ID. If
// that Pod's node is lost, it takes a higher ID instead.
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

// newClaim returns the action that creates a new PVC for a voter ID. The count in the PVC's name
// starts at 1, because count 0 is reserved for initial voters, whose PVCs are formatted with planned
// directory IDs.
func newClaim(o Observation, id int32) CreateClaim {
	name := ""
	for count := 1; name == "" || o.claim(name) != nil; count++ {
		name = claimName(o.Want.Name, o.Want.UID, id, count)
	}
	return CreateClaim{name, id, o.Identity.ClusterID, o.Identity.Image, withoutClaimUIDs(o.Identity.Voters)}
}
