package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file has the rules that change the voter set. voters_gates.go says when a change is safe,
// voters_removal.go chooses the voter that leaves, and voters_pool.go creates and removes PVCs and Pods.
//
// The next change depends only on the voter set in the log, the PVCs and the spec, so another operator
// instance can continue at any point. One voter changes at a time. A new voter first catches up as an
// observer. A leaving voter is first removed from the set, and its Pod is deleted once that is
// committed.
//
// A joiner is a member of the voter pool that is not in the voter set, and whose PVC is neither parked
// nor being deleted. A leaver is such a member whose PVC is parked or being deleted.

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
		return do(v1alpha1.ReasonScalingVoters, fmt.Sprintf("adding voter %s; the voter set will have %d", o.podName(in.id), len(o.View.Voters)+1),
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
		return do(v1alpha1.ReasonScalingVoters, fmt.Sprintf("removing voter %s; the voter set will have %d", o.podName(m.id), len(o.View.Voters)-1),
			RemoveVoter{Leader: o.View.Leader, Epoch: o.View.Epoch, VotersOffset: o.View.VotersOffset, NodeID: m.id, DirectoryID: o.entry(m.id).DirectoryID})
	}
	// A successor that is about to leave, or to be moved to another node, would have to hand off again.
	stays := staying(o, m)
	staysOnItsNode := func(heir member) bool { return stays(heir) && !heir.stranded() }
	for _, fits := range []func(member) bool{staysOnItsNode, stays} {
		if len(successors(o, m, fits)) > 0 {
			return handOff(o, m, fits)
		}
	}
	return handOff(o, m, func(member) bool { return true })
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
				return refused(p.stuckTerminating())
			}
			if r := gateStableLeader(o); r.Reason != "" && !p.Terminating { // scaleVoters waits for that gate too
				return refused(r)
			}
			if c := o.claim(p.Claim); c != nil && c.Parked && !p.Terminating {
				return wait(v1alpha1.ReasonScalingVoters, "voter %s has left; its Pod is deleted at %s", o.podName(p.NodeID), clock(c.ParkedAt.Add(leaverGrace)))
			}
			return wait(v1alpha1.ReasonScalingVoters, "voter %s has left; waiting until its Pod is gone", o.podName(p.NodeID))
		}
	}
	return Step{}, false
}

// joinersWait reports the joiners that the next change is waiting for.
func joinersWait(o Observation) Finding {
	message := fmt.Sprintf("%d voters, %d wanted", len(o.View.Voters), o.wantedVoters())
	reason := v1alpha1.ReasonScalingVoters
	if m := migratingVoter(o); m != nil {
		reason, message = v1alpha1.ReasonMigratingStorage, fmt.Sprintf("a new voter with a new PVC replaces voter %s", o.podName(m.id))
	} else if l := leaving(o); len(l) > 0 {
		message = fmt.Sprintf("PVC %s of voter %s is being deleted, and a new voter joins first", l[0].claim.Name, o.podName(l[0].id))
	}
	var names []string
	var cause string
	for _, m := range joiners(o) {
		names = append(names, o.podName(m.id))
		if m.pod == nil || (m.pod.Terminating && !o.onLostNode(m.pod)) { // its next Pod gets the whole timeout
			continue
		}
		_, why := o.notReadyCause(m.pod)
		cause = cmp.Or(cause, why)
		if r := settled(o, m); r.Stalled {
			message = fmt.Sprintf("%s; voter %s cannot join. %s", message, o.podName(m.id), r.Message)
			if o.foreignMemberAdvice(m) == "" { // otherwise settled has given that advice
				message += fmt.Sprintf(". It uses PVC %s. %s", m.claim.Name, o.howToReplace(m.claim))
			}
			return Finding{Subject: checkJoiner.about(m.id), Reason: v1alpha1.ReasonJoinerNotReady, Stalled: true, Message: message}
		}
	}
	if len(names) == 0 {
		return Finding{Reason: reason, Message: message + "; creating members"}
	}
	return Finding{Reason: reason, Message: fmt.Sprintf("%s; waiting for %s to catch up%s", message, strings.Join(names, " and "), parenthesis(cause))}
}
