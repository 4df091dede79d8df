package controllers

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file keeps the condition Stalled until a reconcile shows that its cause is gone. Every gap would restart the timer
// of its alert, and make a GitOps tool report progress.

// leaderlessReasons are the reasons with which the planner waits for a leader.
var leaderlessReasons = []string{
	v1alpha1.ReasonNoLeader, v1alpha1.ReasonLeaderUnreachable, v1alpha1.ReasonLeaderNotConfirmed, v1alpha1.ReasonLeaderNotCommitting,
}

// checkedWithLeader are the stalls that the planner does not check for while it waits for a leader.
var checkedWithLeader = []string{
	v1alpha1.ReasonInvalidTemplate, v1alpha1.ReasonInvalidConfig, v1alpha1.ReasonDataLimitReached, v1alpha1.ReasonReplacedTwice,
	v1alpha1.ReasonVoterReplaced, v1alpha1.ReasonJoinerNotReady, v1alpha1.ReasonMembersTooOld, v1alpha1.ReasonVolumeNotGrown,
	v1alpha1.ReasonVolumeNotModified, v1alpha1.ReasonExternalPending, v1alpha1.ReasonNotRestored, v1alpha1.ReasonNodeCordoned,
	v1alpha1.ReasonLeadershipUnstable, v1alpha1.ReasonSettling, v1alpha1.ReasonMemberNotCaughtUp, v1alpha1.ReasonDisruptionBudget,
	v1alpha1.ReasonInvalidSecret, v1alpha1.ReasonImageTooOld, v1alpha1.ReasonCertificateExpired, v1alpha1.ReasonMoving,
}

// keepStall returns the stall in the previous status instead of an outcome that says nothing about its cause. members is
// the next value of status.members.
func keepStall(mq *v1alpha1.MetadataQuorum, members []v1alpha1.MemberStatus, out outcome) outcome {
	last := meta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionStalled)
	if out.stalled || last == nil || last.ObservedGeneration != mq.Generation {
		return out
	}
	retrying := slices.ContainsFunc(members, func(m v1alpha1.MemberStatus) bool {
		joinerFailed := last.Reason == v1alpha1.ReasonJoinerNotReady && m.Role != v1alpha1.RoleVoter && m.Reason != ""
		return m.Reason == last.Reason || joinerFailed
	})
	interrupted := out.reason == v1alpha1.ReasonActionFailed || out.reason == v1alpha1.ReasonViewStale
	leaderless := slices.Contains(leaderlessReasons, out.reason)
	unchecked := leaderless && slices.Contains(checkedWithLeader, last.Reason)
	if !retrying && !interrupted && !unchecked {
		return out
	}
	return outcome{reason: last.Reason, message: last.Message, stalled: true, failed: out.failed, unchecked: unchecked}
}
