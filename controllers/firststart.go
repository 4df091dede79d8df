package controllers

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// firstStartGrace is how long the running members of a new quorum may take to elect a leader and become ready.
const firstStartGrace = time.Minute

// startReasons mean a failure in a quorum that has been ready, but every new quorum passes through them.
var startReasons = append([]string{
	v1alpha1.ReasonNoMajorityReady, v1alpha1.ReasonMemberNotReady, v1alpha1.ReasonJoinerNotReady, v1alpha1.ReasonQuorumAtStake,
	v1alpha1.ReasonVoterNotContributing, v1alpha1.ReasonMoving,
}, leaderlessReasons...)

// reportFirstStart replaces those reasons with Bootstrapping while a new quorum starts normally. The messages still say
// what the operator waits for.
func reportFirstStart(next *v1alpha1.MetadataQuorumStatus, o plan.Observation) {
	if !startsNormally(next.Conditions, o) {
		return
	}
	for i, c := range next.Conditions {
		if slices.Contains(startReasons, c.Reason) {
			next.Conditions[i].Reason = v1alpha1.ReasonBootstrapping
		}
	}
}

// startsNormally reports whether the quorum has never been ready, and nothing has failed or is overdue.
func startsNormally(conditions []metav1.Condition, o plan.Observation) bool {
	bootstrapped := meta.FindStatusCondition(conditions, v1alpha1.ConditionBootstrapped)
	ready := meta.FindStatusCondition(conditions, v1alpha1.ConditionReady)
	formed := bootstrapped.Status == metav1.ConditionTrue
	// The API server stores whole seconds.
	unreadySinceBefore := ready.Status == metav1.ConditionFalse && ready.LastTransitionTime.Unix() < bootstrapped.LastTransitionTime.Unix()
	available := meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionQuorumAvailable)
	if (formed && (!unreadySinceBefore || !available)) || meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionStalled) {
		return false
	}
	return !slices.ContainsFunc(o.Pods, func(p plan.Pod) bool {
		failed := p.Restarts > 0 || p.Token != "" || p.Silent || plan.Broken(p)
		overdue := p.Running && o.Now.Sub(p.Started) > firstStartGrace && (!formed || !p.Ready)
		return failed || overdue
	})
}
