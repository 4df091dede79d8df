package plan

import (
	"slices"
	"time"
)

// This file decides which finding the conditions Ready, Reconciling and Stalled report. No check changes the finding
// of another. See ADR 48.

// Finding is the result of a check. The zero value means that the cause is absent; a gate is then open.
type Finding struct {
	Subject
	// Reason is a condition reason from package v1alpha1, and Message is its text.
	Reason, Message string
	// Unknown is true if the check cannot tell at present whether the cause exists.
	Unknown bool
	Stalled bool // progress needs a user's action, not just time
	// Ends declares why a wait needs no limit. Without it, the wait stalls after rollout.memberTimeout.
	Ends Ending
	// NormalAtStart is true if every new quorum passes through this state. It then has the reason Bootstrapping.
	NormalAtStart bool
	// ExplainsOutage is true if Ready should report this finding, and not the missing leader.
	ExplainsOutage bool
	// Remedy says what the operator does about an outage, or why it does nothing. Ready adds it to its message.
	Remedy string
	Again  time.Duration // when to reconcile again; 0 means the default
}

// Subject says which check has made a finding, and about what. The status keeps that of a stall, so that a later
// reconcile can ask the same check.
type Subject struct {
	Check   Check
	Member  int32  // the node ID, if Check.ConcernsMember
	Request string // for CheckRequest: the description of the rejected action, if it is known
}

// Cause is what a check knows about the cause that it looks for.
type Cause int

// The states of a cause.
const (
	Absent Cause = iota
	Present
	Unknown
)

// Cause returns whether the check has found its cause.
func (f Finding) Cause() Cause {
	switch {
	case f.Unknown:
		return Unknown
	case f.Reason != "":
		return Present
	}
	return Absent
}

// findings are the results of the checks in one reconcile.
type findings struct {
	rule         Finding // the first rule that applies
	nameConflict Finding
	oldOwner     Finding
	unplaced     Finding
	keptClaim    Finding
	scaleDown    Finding

	// These are known only once the step has been executed.
	rejected Finding // the API server or the leader has rejected a request that the step needs
	failed   Finding // a request has failed without a verdict, or an optional one was rejected
	overdue  Finding // a wait has lasted too long
	earlier  Finding // the stall in the status, unless its cause is absent
}

// first returns the finding that the conditions report. A wait never hides a stall.
func (f findings) first() Finding {
	ranking := []Finding{
		f.rejected.ifStalled(),
		f.nameConflict,
		f.unplaced.ifStalled(),
		f.rule.ifStalled(),
		f.keptClaim,
		f.failed.ifStalled(),
		f.overdue,
		f.earlier,
		f.rejected,
		f.failed,
		f.oldOwner,
		f.scaleDown,
		f.unplaced,
		f.rule,
	}
	var found Finding
	if i := slices.IndexFunc(ranking, func(f Finding) bool { return f.Reason != "" }); i >= 0 {
		found = ranking[i]
	}
	// The rule's remedy goes with any finding that does not keep it from acting, such as a stall from before the outage.
	if blocked := f.rejected.Reason != "" || f.nameConflict.Reason != "" || f.oldOwner.Reason != ""; !blocked {
		found.Remedy = f.rule.Remedy
	}
	return found
}

// ifStalled returns the finding if it is a stall. A stall that a check has just found also explains an outage.
func (f Finding) ifStalled() Finding {
	if !f.Stalled {
		return Finding{}
	}
	f.ExplainsOutage = true
	return f
}

// Outcome is what the reconciler knows once it has executed a step.
type Outcome struct {
	Results Results
	// At most one of these is set. Rejected is for a request that the step needs, and that the API server or the leader
	// has rejected. Failed is for any other unsuccessful request.
	Rejected, Failed Finding
	// FailsTooLong is true if requests have been failing for longer than rollout.memberTimeout.
	FailsTooLong bool
	// Earlier is the stall in the status, if the spec has not changed since.
	Earlier Finding
	// WaitingSince is the last result of the function of that name, if the spec has not changed since.
	WaitingSince time.Time
}

// Conclude returns the finding that the conditions report after a step.
func Conclude(o Observation, step Step, out Outcome) Finding {
	f := findings{
		rule: step.finding(), rejected: out.Rejected, failed: out.Failed,
		overdue: overdue(o, step, out), earlier: recheck(o, step, out),
	}
	unexplained := f.overdue.Check == checkWait || f.overdue.Check == checkRoutine // a failed request then says more
	if out.FailsTooLong || unexplained {
		f.rejected.Stalled, f.failed.Stalled = f.rejected.Reason != "", f.failed.Reason != ""
	}
	return withLostPods(o, out.Results, f.first())
}

func (s Step) finding() Finding {
	return Finding{
		Subject: s.Subject, Reason: s.Reason, Message: s.Message, Stalled: s.Stalled, Ends: s.Ends,
		NormalAtStart: s.NormalAtStart, ExplainsOutage: s.ExplainsOutage, Remedy: s.Remedy, Again: s.RequeueAfter,
	}
}

// step returns the step that reports the finding and has these actions.
func (f Finding) step(actions ...Action) Step {
	return Step{
		Subject: f.Subject, Reason: f.Reason, Message: f.Message, Stalled: f.Stalled, Ends: f.Ends,
		NormalAtStart: f.NormalAtStart, ExplainsOutage: f.ExplainsOutage, Remedy: f.Remedy, Actions: actions, RequeueAfter: f.Again,
	}
}
