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

// conditionTable lists the conditions in the order of a new status. To add one, add a row.
var conditionTable = []struct {
	name string
	of   func(conditionFacts) condition
}{
	{v1alpha1.ConditionQuorumAvailable, func(f conditionFacts) condition { return f.available }},
	{v1alpha1.ConditionBootstrapped, bootstrappedCondition},
	{v1alpha1.ConditionSafeToRestart, safeToRestartCondition},
	{v1alpha1.ConditionFaultTolerant, faultTolerantCondition},
	{v1alpha1.ConditionPaused, pausedCondition},
	{v1alpha1.ConditionHibernated, hibernatedCondition},
	{v1alpha1.ConditionEarlierVolumesFound, earlierVolumesCondition},
	{v1alpha1.ConditionStalled, stalledCondition},
	{v1alpha1.ConditionReconciling, reconcilingCondition},
	{v1alpha1.ConditionReady, readyCondition},
}

// condition is the value of one condition. The zero value removes the condition from the status. Those
// that signal an unusual state, such as Stalled, are removed instead of being set to False.
type condition struct {
	status          metav1.ConditionStatus
	reason, message string
}

// conditionFacts is what the conditions are computed from.
type conditionFacts struct {
	obs       plan.Observation
	out       outcome
	available condition // QuorumAvailable
	formed    bool      // an earlier reconcile has set Bootstrapped
	done      bool      // the operator has nothing left to do
	unready   string    // names a member that should be ready and caught up but is not, or is ""

	earlierVolumes string // see scope.earlierVolumes
}

// setConditions sets the conditions of conditionTable. lastTransitionTime changes only when a
// condition's status does.
func setConditions(next *v1alpha1.MetadataQuorumStatus, s *scope, out outcome) {
	facts := conditionFactsOf(s.obs, out, next.Conditions)
	facts.earlierVolumes = s.earlierVolumes
	for _, row := range conditionTable {
		c := row.of(facts)
		if c.status == "" {
			meta.RemoveStatusCondition(&next.Conditions, row.name)
			continue
		}
		meta.SetStatusCondition(&next.Conditions, metav1.Condition{
			Type: row.name, Status: c.status, Reason: c.reason, Message: c.message,
			ObservedGeneration: s.mq.Generation, LastTransitionTime: metav1.NewTime(s.obs.Now),
		})
	}
}

func conditionFactsOf(o plan.Observation, out outcome, previous []metav1.Condition) conditionFacts {
	f := conditionFacts{
		obs: o, out: out,
		formed: meta.IsStatusConditionTrue(previous, v1alpha1.ConditionBootstrapped),
		done:   plan.Done(out.reason) || o.Want.Paused && nothingHeldBack(o),
	}
	if !o.Want.Hibernated {
		f.unready = notReady(o)
	}
	f.available = availableCondition(f, meta.FindStatusCondition(previous, v1alpha1.ConditionQuorumAvailable))
	return f
}

func availableCondition(f conditionFacts, last *metav1.Condition) condition {
	o := f.obs
	available, why := quorumAvailable(o)
	c := condition{available, why.Reason, why.Message}
	if o.Identity == nil && o.Unreadable == "" && f.formed && plan.Lived(o) && last != nil {
		// The identity record was deleted and is being recreated. Keep the previous condition meanwhile.
		c = condition{last.Status, last.Reason, last.Message}
	}
	if c.status != metav1.ConditionTrue && o.Want.Hibernated && !o.Want.Paused && !f.out.stalled {
		// This applies even if only some Pods have stopped so far.
		return condition{metav1.ConditionFalse, hibernating.Reason, hibernating.Message}
	}
	return c
}

func bootstrappedCondition(f conditionFacts) condition {
	if f.formed || f.available.status == metav1.ConditionTrue {
		return condition{metav1.ConditionTrue, v1alpha1.ReasonBootstrapped, "the quorum's log exists"}
	}
	return condition{metav1.ConditionFalse, v1alpha1.ReasonBootstrapping, f.out.message}
}

func safeToRestartCondition(f conditionFacts) condition {
	if why := plan.SafeToRestart(f.obs); why.Reason != "" {
		return condition{metav1.ConditionFalse, why.Reason, why.Message}
	}
	return condition{metav1.ConditionTrue, v1alpha1.ReasonSafe, "the next voter can be restarted safely"}
}

func faultTolerantCondition(f conditionFacts) condition {
	switch _, why := plan.FaultTolerance(f.obs); why.Reason {
	case "":
		return condition{metav1.ConditionTrue, v1alpha1.ReasonFaultTolerant, "any one voter, node or zone may fail without stopping appends"}
	case v1alpha1.ReasonNoLeader, v1alpha1.ReasonZonesUnknown:
		return condition{metav1.ConditionUnknown, why.Reason, why.Message}
	default:
		return condition{metav1.ConditionFalse, why.Reason, why.Message}
	}
}

func pausedCondition(f conditionFacts) condition {
	if !f.obs.Want.Paused {
		return condition{}
	}
	return condition{metav1.ConditionTrue, v1alpha1.ReasonPaused, "spec.paused is set"}
}

func hibernatedCondition(f conditionFacts) condition {
	if !f.obs.Want.Hibernated || f.obs.Identity == nil || len(f.obs.Pods) > 0 {
		return condition{}
	}
	return condition{metav1.ConditionTrue, v1alpha1.ReasonHibernated, "spec.hibernated is set, and all members have stopped"}
}

func stalledCondition(f conditionFacts) condition {
	if !f.out.stalled {
		return condition{}
	}
	return condition{metav1.ConditionTrue, f.out.reason, f.out.message}
}

func reconcilingCondition(f conditionFacts) condition {
	switch {
	case f.out.stalled:
		return condition{}
	case !f.done:
		return condition{metav1.ConditionTrue, f.out.reason, f.out.message}
	case f.unready != "":
		return condition{metav1.ConditionTrue, v1alpha1.ReasonMembersNotReady, f.unready}
	}
	return condition{}
}

func readyCondition(f conditionFacts) condition {
	want, reason := f.obs.Want, f.out.reason
	// These steps run without a leader, so their reason is more informative than "no leader".
	building := reason == v1alpha1.ReasonRecovering ||
		!f.formed && (reason == v1alpha1.ReasonBootstrapping || reason == v1alpha1.ReasonRestoring)
	explained := f.out.stalled && !f.out.unchecked
	switch {
	case f.available.status == metav1.ConditionUnknown && f.formed && !explained:
		return f.available
	case f.available.status != metav1.ConditionTrue && !want.Paused && !want.Hibernated && !explained && !building:
		return condition{metav1.ConditionFalse, f.available.reason, f.available.message}
	case !f.done:
		return condition{metav1.ConditionFalse, reason, f.out.message}
	case f.unready != "":
		return condition{metav1.ConditionFalse, v1alpha1.ReasonMembersNotReady, f.unready}
	}
	return condition{metav1.ConditionTrue, reason, f.out.message}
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
	out := outcome{reason: step.Reason, message: step.Message, stalled: step.Stalled, failed: step.Failed || actErr != nil}
	var refused *refusal
	switch {
	case errors.As(actErr, &refused) && refused.optional && step.Stalled:
	case refused != nil:
		out.reason = refused.Reason
		out.message = refused.Message
		out.stalled = refused.Stalled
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
