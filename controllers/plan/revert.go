package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file recognizes a revert: a return to the stable revision, or to the one before it. A revert has no trial, and
// moves leadership as soon as one voter that clients can reach can take it. See ADR 44.

// nextStable returns the last revision that all voters ran under a leader, and one of them steadily,
// or "" if that is unknown.
func (u Update) nextStable(o Observation) string {
	voters := voterSet(o)
	if len(voters) == 0 || !LeaderConfirmed(o) || slices.ContainsFunc(voters, func(m member) bool { return !m.pod.keepsRunning() }) {
		return u.StableRevision
	}
	first := voters[0].pod.Revision
	if slices.ContainsFunc(voters, func(m member) bool { return !o.sameForVoters(m.pod.Revision, first) }) {
		return u.StableRevision
	}
	if !slices.ContainsFunc(voters, func(m member) bool { return o.provesRevision(m.pod) }) {
		return u.StableRevision
	}
	return first
}

// nextPrevious returns the stable revision before the given one, or "". A revision that a complete revert has
// left is no way back, so that applying it again gets a trial.
func (u Update) nextPrevious(o Observation, stable string) string {
	was, previous := u.StableRevision, u.PreviousRevision
	switch {
	case o.sameForVoters(stable, previous): // a late revert is complete
		return ""
	case !o.sameForVoters(stable, was): // an update is complete
		return was
	case previous != "" && u.lateRevertUndone(o):
		return ""
	}
	return previous
}

// lateRevertUndone reports whether the spec has returned to the stable revision during a late revert, and the last
// voter on the previous revision is being restarted.
func (u Update) lateRevertUndone(o Observation) bool {
	if !o.wantedForVoters(u.StableRevision) || len(oldVoters(o)) > 0 {
		return false
	}
	return slices.ContainsFunc(voterSet(o), func(m member) bool {
		if m.pod != nil {
			return o.sameForVoters(m.pod.Revision, u.PreviousRevision)
		}
		return m.claim != nil && o.sameForVoters(o.Memory.PodRevisions[m.claim.Name], u.PreviousRevision)
	})
}

// sameForVoters reports whether two revisions differ at most in the observers' settings.
func (o Observation) sameForVoters(a, b string) bool {
	forVoters := func(revision string) string { return cmp.Or(o.VotersRevisions[revision], revision) }
	return forVoters(a) == forVoters(b) || (o.wantedForVoters(a) && o.wantedForVoters(b))
}

// handBack moves leadership to a voter that runs the revision to which the spec has returned. It skips the gates,
// because it restarts nothing, and the leader may be rejecting every write.
func handBack(o Observation) (Step, bool) {
	if !revertMustMoveLeader(o) {
		return Step{}, false
	}
	if o.handoffRunning() {
		return refused(gateOneAtATime(o, nil))
	}
	heirs, _ := gateDNSCache(o, handBackCandidates(o))
	if len(heirs) == 0 {
		return Step{}, false
	}
	h := handOffTo(o, heirs)
	message := fmt.Sprintf("the spec was reverted: leader %s is handing back to member %s in epoch %d", o.podName(h.Leader), o.podName(h.Target), h.Epoch)
	return do(v1alpha1.ReasonHandingOff, message, h)
}

// awaitHandBack holds the restarts of a revert while handBack waits for DNS caches, so that all
// voters are up for its election. The rollout calls it, so that the wait delays no repair.
func awaitHandBack(o Observation) Finding {
	if !revertMustMoveLeader(o) {
		return Finding{}
	}
	_, cached := gateDNSCache(o, handBackCandidates(o))
	return cached
}

// revertMustMoveLeader reports whether the confirmed leader runs a revision that a revert is leaving.
func revertMustMoveLeader(o Observation) bool {
	if !o.update().reverts() || !LeaderConfirmed(o) || o.recovering() != nil {
		return false
	}
	leader := o.pod(o.View.Leader)
	return leader != nil && o.onOldRevision(leader)
}

// handBackCandidates returns the reverted voters that could take over, or nil if no handoff is due.
func handBackCandidates(o Observation) []Progress {
	if !o.update().handBackDue(o) {
		return nil
	}
	return successors(o, member{id: o.View.Leader}, func(m member) bool { return !o.onOldRevision(m.pod) })
}

// handBackDue reports whether the revert may request a handoff. One that has failed is not repeated, so that a leader
// that cannot hand off does not hold up the revert. One that has succeeded is, within the limit on leader changes.
func (u Update) handBackDue(o Observation) bool {
	return u.Phase == Reverting || (u.Phase == HandedBack && gateStableLeader(o).Cause() == Absent)
}

// revertedVoterLed reports whether a voter on the wanted revision leads, or has led since the last reconcile.
func revertedVoterLed(o Observation) bool {
	// The successor may have lost leadership before the operator saw it lead.
	h := o.justHandedOff()
	unseen := h != nil && o.pod(h.To) != nil && !o.onOldRevision(o.pod(h.To))
	return o.updatedVoterLeads() || unseen
}
