package plan

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file remembers that a member's Pod has failed. A retry deletes the Pod or restarts its container, and so erases
// the evidence. No action depends on the result; it only keeps the failure in the status.

// Failure returns the reason of a member's last failure, until a retry has succeeded. Otherwise it returns "".
func Failure(o Observation, m Member) string {
	c := o.claim(m.Claim)
	if c == nil || c.Deleting {
		return "" // the next attempt uses another volume
	}
	earlier := o.Memory.Failures[m.NodeID]
	switch {
	case c.Recovery != nil && !c.Recovery.Done:
		return oneShotFailure(o.RecoverPods, c, v1alpha1.ReasonRecovering, earlier)
	case m.Pod == nil && c.FormattedFor == "" && isInitial(c.Initial, *c) && Restores(c.Initial):
		return oneShotFailure(o.FormatPods, c, v1alpha1.ReasonRestoreFailed, earlier)
	case m.Pod == nil && c.FormattedFor == "" && isInitial(c.Initial, *c):
		return oneShotFailure(o.FormatPods, c, v1alpha1.ReasonFormatFailed, earlier)
	}
	return o.memberFailure(m.Pod, earlier)
}

// oneShotFailure is Failure for a PVC that waits for one of the Pods to succeed.
func oneShotFailure(pods []FormatPod, c *Claim, reason, earlier string) string {
	phase := corev1.PodPending
	if i := slices.IndexFunc(pods, func(p FormatPod) bool { return p.ClaimUID == c.UID }); i >= 0 {
		phase = pods[i].Phase
	}
	retrying := earlier == reason && phase != corev1.PodSucceeded && !c.Pending
	if phase == corev1.PodFailed || retrying {
		return reason
	}
	return ""
}

// memberFailure is Failure for a member that should run. p may be nil.
func (o Observation) memberFailure(p *Pod, earlier string) string {
	if slices.Contains([]string{v1alpha1.ReasonFormatFailed, v1alpha1.ReasonRestoreFailed, v1alpha1.ReasonRecovering}, earlier) {
		earlier = "" // that work is done
	}
	switch {
	case p == nil, p.Terminating:
		return earlier
	case p.Ready, p.Silent, o.outOfService(p):
		return ""
	}
	reason, why := o.notReadyCause(p)
	waits := slices.Contains(slowProblems, p.Problem) && o.unready(p) <= o.Want.MemberTimeout
	if p.Rejected || (why != "" && !waits) {
		return reason
	}
	return earlier
}

// FirstStartGrace is how long the running members of a new quorum may take to elect a leader and become ready.
const FirstStartGrace = time.Minute

// PodsStartNormally reports whether no member of a new quorum has failed or is overdue.
func PodsStartNormally(o Observation) bool {
	formed := o.Memory.Bootstrapped || LeaderConfirmed(o)
	return !slices.ContainsFunc(o.Pods, func(p Pod) bool {
		broken := p.Problem != "" && !slices.Contains(slowProblems, p.Problem)
		failed := p.Restarts > 0 || p.ErrorCode != "" || p.Silent || broken
		overdue := p.Running && o.Now.Sub(p.Started) > FirstStartGrace && (!formed || !p.Ready)
		return failed || overdue
	})
}
