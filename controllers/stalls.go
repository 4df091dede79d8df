package controllers

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file keeps the condition Stalled until a reconcile shows that its cause is gone. Every gap would restart the timer
// of its alert, and make a GitOps tool report progress.

// leaderlessReasons are the reasons with which the planner waits for a leader.
var leaderlessReasons = []string{
	v1alpha1.ReasonNoLeader, v1alpha1.ReasonLeaderUnreachable, v1alpha1.ReasonLeaderNotConfirmed, v1alpha1.ReasonLeaderNotCommitting,
}

// checkedWithoutLeader are the stalls that the planner also checks for while it waits for a leader. They explain why there is
// none, so their advice must not outlast their cause. Every other stall lasts through an election.
var checkedWithoutLeader = []string{
	v1alpha1.ReasonIdentityConflict, v1alpha1.ReasonClaimsMissing, v1alpha1.ReasonAdoptionUnfinished, v1alpha1.ReasonClaimOutdated,
	v1alpha1.ReasonFormatFailed, v1alpha1.ReasonRestoreFailed, v1alpha1.ReasonRestoreExpired, v1alpha1.ReasonRecovering,
	v1alpha1.ReasonMajorityLost, v1alpha1.ReasonMemberNotReady, v1alpha1.ReasonDiskFull,
}

// keepStall returns the stall in the previous status instead of an outcome that says nothing about its cause. members is
// the next value of status.members.
func keepStall(mq *v1alpha1.MetadataQuorum, members []v1alpha1.MemberStatus, out outcome) outcome {
	last := meta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionStalled)
	if out.stalled || last == nil || last.ObservedGeneration != mq.Generation {
		return out
	}
	retrying := slices.ContainsFunc(members, func(m v1alpha1.MemberStatus) bool {
		if m.NodeID >= v1alpha1.FirstObserverID && !namesMember(last.Message, m.NodeID) {
			return false // an observer may be down for long without being the cause
		}
		joinerFailed := last.Reason == v1alpha1.ReasonJoinerNotReady && m.Role != v1alpha1.RoleVoter && m.Reason != ""
		return m.Reason == last.Reason || joinerFailed
	})
	interrupted := out.reason == v1alpha1.ReasonActionFailed || out.reason == v1alpha1.ReasonViewStale
	leaderless := slices.Contains(leaderlessReasons, out.reason)
	unchecked := leaderless && !slices.Contains(checkedWithoutLeader, last.Reason)
	if !retrying && !interrupted && !unchecked {
		return out
	}
	return outcome{reason: last.Reason, message: last.Message, stalled: true, failed: out.failed, unchecked: unchecked}
}

// namesMember reports whether a message has the node ID as a word, or as a part of a Pod's or PVC's name.
func namesMember(message string, nodeID int32) bool {
	words := strings.FieldsFunc(message, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	return slices.Contains(words, strconv.Itoa(int(nodeID)))
}
