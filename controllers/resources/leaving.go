package resources

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// IgnoreLeavingVoters makes a voter Pod's spread constraints and anti-affinity, including the user's,
// skip voters that are being replaced. A new voter is scheduled while the old one still runs. If the
// old one counted, all nodes and zones would look equally full, and two voters could end up together.
func IgnoreLeavingVoters(pod *corev1.Pod) {
	if pod.Labels[v1alpha1.LabelPool] != v1alpha1.PoolVoters {
		return
	}
	narrow := func(selector **metav1.LabelSelector) {
		if *selector == nil { // selects no Pod
			return
		}
		*selector = (*selector).DeepCopy() // terms may share a selector
		(*selector).MatchExpressions = append((*selector).MatchExpressions,
			metav1.LabelSelectorRequirement{Key: v1alpha1.LabelLeaving, Operator: metav1.LabelSelectorOpDoesNotExist})
	}
	for i := range pod.Spec.TopologySpreadConstraints {
		narrow(&pod.Spec.TopologySpreadConstraints[i].LabelSelector)
	}
	if pod.Spec.Affinity == nil || pod.Spec.Affinity.PodAntiAffinity == nil {
		return
	}
	// Required terms are left alone: the old voter's own term would keep the new one away anyway.
	preferred := pod.Spec.Affinity.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution
	for i := range preferred {
		narrow(&preferred[i].PodAffinityTerm.LabelSelector)
	}
}
