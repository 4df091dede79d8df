package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file limits every wait. One that does not declare how it ends stalls the quorum after
// rollout.memberTimeout without progress, and overdue.go names its cause. Conclude applies the limit
// after planning, so it changes no action. See ADR 56.

// Ending says why a wait ends without a user's action.
type Ending int

// The endings.
const (
	OpenEnded        Ending = iota // the wait may last forever
	EndsAtDeadline                 // it ends at a known time
	EndsByOwnTimeout               // its check stalls after a timeout of its own
	EndsWithPod                    // a running Pod copies or converts data, which may take any time
)

// waitUntil is like wait, for a wait that declares its ending.
func waitUntil(ends Ending, reason, format string, args ...any) (Step, bool) {
	s, ok := wait(reason, format, args...)
	s.Ends = ends
	return s, ok
}

// WaitingSince returns since when the operator has been in open-ended waits without progress, or
// zero if it is not in one. The status stores it for the next Outcome.
func WaitingSince(o Observation, step Step, out Outcome) time.Time {
	idle := Done(step.Reason) || o.Want.Paused || o.Want.Deleting || o.NamespaceDeleting
	stalledAnyway := step.Stalled || out.Rejected.Stalled || out.Failed.Stalled || out.FailsTooLong
	progressed := out.Results.anySucceeded(func(a Action) bool { return isProgress(o, a) })
	if idle || stalledAnyway || progressed || stallHasEnded(o, step, out.Earlier) || endsByItself(o, step, out) {
		return time.Time{}
	}

	if step.Reason == v1alpha1.ReasonHandoffBackoff {
		return out.WaitingSince // only an attempt starts the time, so that a corrected spec gets one
	}
	return cmp.Or(out.WaitingSince, o.Now)
}

// isProgress reports whether an action brings the quorum closer to its spec. Actions that can repeat
// forever do not count.
func isProgress(o Observation, a Action) bool {
	switch a := a.(type) {
	case CreateIdentity, SealIdentity, CreateFormatPod, RecordFormatted, AcceptClaim, MarkRecovery, CreateRecoverPod,
		CreateClaim, ParkClaim, UnparkClaim, DeleteClaim, DiscardClaim, RecordReplacement,
		AddVoter, RemoveVoter, EvictPod, StopMembers:
		return true
	case HandOff: // it can fail after the leader has accepted it, so a retry does not count
		return Remember(o).HandoffFailures == 0
	case DeletePod: // recreating a Pod that has failed is a retry
		p := o.pod(a.NodeID)
		return p != nil && !p.ended()
	default:
		return false
	}
}

// stallHasEnded reports whether the operator has left an overdue wait, so that the next wait gets its own time.
// If one of waitCauses explains the present wait, the stall only changes its cause.
func stallHasEnded(o Observation, step Step, earlier Finding) bool {
	if !earlier.Check.OfWait() || recheckWait(o, step, earlier).Cause() == Present {
		return false
	}

	current := causeOfWait(o, step).Check
	return current != earlier.Check && current.waitCause() == nil
}

// endsByItself reports whether the step's wait has declared an ending, or is for members that stop or start.
func endsByItself(o Observation, step Step, out Outcome) bool {
	createdPod := out.Results.anySucceeded(func(a Action) bool {
		_, creates := a.(CreateMemberPod)
		return creates
	})
	if step.Ends != OpenEnded || (createdPod && step.Reason == v1alpha1.ReasonCreatingMembers) {
		return true
	}

	// Most gates wait for a voter that stops or starts without naming it, and that voter has its own timeouts.
	return voterTerminating(o) || slices.ContainsFunc(wanted(o), o.startsInTime)
}

// startsInTime reports whether a member of the voter pool does not serve as a voter yet, and has time left.
func (o Observation) startsInTime(m member) bool {
	if !m.pod.existsNotTerminating() {
		return false
	}
	if m.pod.Ready && (!LeaderConfirmed(o) || o.contributes(m)) {
		return false
	}

	f := settled(o, m)
	return f.Cause() == Present && !f.Stalled
}
