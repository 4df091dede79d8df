package controllers

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// setConditions sets all conditions. lastTransitionTime changes only when a condition's status does.
func setConditions(next *v1alpha1.MetadataQuorumStatus, s *scope, out outcome) {
	o := s.obs
	set := func(t string, value metav1.ConditionStatus, reason, message string) {
		meta.SetStatusCondition(&next.Conditions, metav1.Condition{
			Type: t, Status: value, Reason: reason, Message: message,
			ObservedGeneration: s.mq.Generation, LastTransitionTime: metav1.NewTime(o.Now),
		})
	}
	// flag sets a condition that signals an unusual state, such as Stalled. It is removed instead of being
	// set to False.
	flag := func(t string, value bool, reason, message string) {
		if value {
			set(t, metav1.ConditionTrue, reason, message)
		} else {
			meta.RemoveStatusCondition(&next.Conditions, t)
		}
	}

	reason, message, stalled := out.reason, out.message, out.stalled
	available, why := quorumAvailable(o)
	formed := meta.IsStatusConditionTrue(next.Conditions, v1alpha1.ConditionBootstrapped) && (o.Identity != nil || plan.Lived(o))
	if last := meta.FindStatusCondition(next.Conditions, v1alpha1.ConditionQuorumAvailable); o.Identity == nil && o.Unreadable == "" && formed && last != nil {
		// The identity record was deleted and is being recreated. Keep the previous condition meanwhile.
		available, why = last.Status, plan.Refusal{Reason: last.Reason, Message: last.Message}
	}
	if available != metav1.ConditionTrue && o.Want.Hibernated && !o.Want.Paused && !stalled {
		available, why = metav1.ConditionFalse, hibernating // even if only some Pods have stopped so far
	}
	set(v1alpha1.ConditionQuorumAvailable, available, why.Reason, why.Message)

	if formed || available == metav1.ConditionTrue {
		set(v1alpha1.ConditionBootstrapped, metav1.ConditionTrue, v1alpha1.ReasonBootstrapped, "the quorum's log exists")
	} else {
		set(v1alpha1.ConditionBootstrapped, metav1.ConditionFalse, v1alpha1.ReasonBootstrapping, message)
	}

	safe := plan.SafeToRestart(o)
	if safe.Reason == "" {
		set(v1alpha1.ConditionSafeToRestart, metav1.ConditionTrue, v1alpha1.ReasonSafe, "the next voter can be restarted safely")
	} else {
		set(v1alpha1.ConditionSafeToRestart, metav1.ConditionFalse, safe.Reason, safe.Message)
	}

	switch _, why := plan.FaultTolerance(o); why.Reason {
	case "":
		set(v1alpha1.ConditionFaultTolerant, metav1.ConditionTrue, v1alpha1.ReasonFaultTolerant, "any one voter, node or zone may fail without stopping appends")
	case v1alpha1.ReasonNoLeader, v1alpha1.ReasonZonesUnknown:
		set(v1alpha1.ConditionFaultTolerant, metav1.ConditionUnknown, why.Reason, why.Message)
	default:
		set(v1alpha1.ConditionFaultTolerant, metav1.ConditionFalse, why.Reason, why.Message)
	}

	flag(v1alpha1.ConditionPaused, o.Want.Paused, v1alpha1.ReasonPaused, "spec.paused is set")
	hibernated := o.Want.Hibernated && o.Identity != nil && len(o.Pods) == 0
	flag(v1alpha1.ConditionHibernated, hibernated, v1alpha1.ReasonHibernated, "spec.hibernated is set, and all members have stopped")
	unready := ""
	if !o.Want.Hibernated {
		unready = notReady(o)
	}
	done := plan.Done(reason) || o.Want.Paused && nothingHeldBack(o)
	flag(v1alpha1.ConditionStalled, stalled, reason, message)
	switch {
	case stalled:
		flag(v1alpha1.ConditionReconciling, false, "", "")
	case !done:
		flag(v1alpha1.ConditionReconciling, true, reason, message)
	default:
		flag(v1alpha1.ConditionReconciling, unready != "", v1alpha1.ReasonMembersNotReady, unready)
	}
	// These steps run without a leader, so their reason is more informative than "no leader".
	building := reason == v1alpha1.ReasonRecovering ||
		!formed && (reason == v1alpha1.ReasonBootstrapping || reason == v1alpha1.ReasonRestoring)
	switch {
	case available == metav1.ConditionUnknown && formed && !stalled:
		set(v1alpha1.ConditionReady, metav1.ConditionUnknown, why.Reason, why.Message)
	case available != metav1.ConditionTrue && !o.Want.Paused && !o.Want.Hibernated && !stalled && !building:
		set(v1alpha1.ConditionReady, metav1.ConditionFalse, why.Reason, why.Message)
	case !done:
		set(v1alpha1.ConditionReady, metav1.ConditionFalse, reason, message)
	case unready != "":
		set(v1alpha1.ConditionReady, metav1.ConditionFalse, v1alpha1.ReasonMembersNotReady, unready)
	default:
		set(v1alpha1.ConditionReady, metav1.ConditionTrue, reason, message)
	}
}

// nothingHeldBack reports whether the operator would have nothing to do if the quorum were not paused.
// Such a paused quorum counts as Ready, or a deployment pipeline would wait for it forever.
func nothingHeldBack(o plan.Observation) bool {
	o.Want.Paused = false
	return plan.Done(plan.Next(o).Reason)
}

// outcomeOf combines the planned step with the result of executing it. The failure of an optional
// action does not hide why the step is stalled.
func outcomeOf(step plan.Step, actErr error) outcome {
	out := outcome{reason: step.Reason, message: step.Message, stalled: step.Stalled, failed: actErr != nil}
	var refused *refusal
	switch {
	case errors.As(actErr, &refused) && refused.optional && step.Stalled:
	case refused != nil:
		out.reason, out.message, out.stalled = refused.Reason, refused.Message, refused.Stalled
	case actErr != nil:
		// The error text changes with every attempt, so it goes only to the log.
		out.reason, out.message = v1alpha1.ReasonActionFailed, "a request to the API server or the quorum failed and will be retried: "+step.Message
	}
	return out
}

var hibernating = plan.Refusal{Reason: v1alpha1.ReasonHibernated, Message: "spec.hibernated is set"}

// quorumAvailable reports whether a majority of voters confirms a leader that commits.
func quorumAvailable(o plan.Observation) (metav1.ConditionStatus, plan.Refusal) {
	if o.Identity == nil {
		return metav1.ConditionFalse, plan.Refusal{Reason: v1alpha1.ReasonNotBootstrapped, Message: "there is no quorum yet"}
	}
	if o.Want.Hibernated && !slices.ContainsFunc(o.Pods, func(p plan.Pod) bool { return !p.Terminating }) {
		return metav1.ConditionFalse, hibernating
	}
	if refused := plan.NoMajority(o); refused.Reason != "" {
		return metav1.ConditionFalse, refused
	}
	if why := plan.Unobservable(o); why.Reason != "" {
		return metav1.ConditionUnknown, why
	}
	v := o.View
	switch refused := plan.SafeToRestart(o); refused.Reason { // the first check of SafeToRestart is that of the leader
	case v1alpha1.ReasonViewStale:
		return metav1.ConditionUnknown, refused
	case v1alpha1.ReasonNoLeader, v1alpha1.ReasonLeaderNotConfirmed, v1alpha1.ReasonLeaderNotCommitting:
		return metav1.ConditionFalse, refused
	}
	if why := plan.Fault(o, v.Leader); why != "" { // it has not handed off yet, or all disks are full
		return metav1.ConditionFalse, plan.Refusal{Reason: v1alpha1.ReasonDiskFull, Message: fmt.Sprintf("leader %d: %s", v.Leader, why)}
	}
	return metav1.ConditionTrue, plan.Refusal{
		Reason:  v1alpha1.ReasonAvailable,
		Message: fmt.Sprintf("%s is the leader, confirmed by a majority of %d voters", plan.PodName(o.Want.Name, v.Leader), len(v.Voters)),
	}
}

// notReady names the first member that is not ready and caught up, or returns "".
func notReady(o plan.Observation) string {
	for _, m := range plan.Members(o) {
		who := "member " + strconv.Itoa(int(m.NodeID))
		switch {
		case m.Pod == nil:
			return who + " has no Pod"
		case !m.Pod.Ready:
			return who + " is not ready" + parenthesis(memberMessage(o, m.Pod))
		case !plan.CaughtUp(o, m.NodeID):
			return who + " has not caught up with the leader yet"
		}
	}
	return ""
}

func parenthesis(s string) string {
	if s == "" {
		return ""
	}
	return " (" + s + ")"
}
