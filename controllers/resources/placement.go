package resources

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Where members run is decided when their Pod is made, also from a revision that an earlier operator stored: a Pod that
// runs is never moved for it.

// spread wishes for one member of a pool a node, and for few in a zone, where the user says nothing of either. It wishes
// only: a strict rule would keep a voter from coming back to the crowded zone in which its disk is.
//
// The scheduler gives no score for spreading to a node that lacks the key of any one constraint. So the one constraint
// here is by host name, which every node has. Zones come in by anti-affinity: to it a node without a zone is as good as
// a zone of its own. Host names stand there, too, so that an empty zone with one node doesn't get two voters while
// another zone has free nodes.
func spread(s *corev1.PodSpec, quorum, pool string) {
	selector := labelSelector(poolSelector(quorum, pool))
	constraint := func(key string) corev1.TopologySpreadConstraint {
		return corev1.TopologySpreadConstraint{MaxSkew: 1, TopologyKey: key, WhenUnsatisfiable: corev1.ScheduleAnyway, LabelSelector: selector}
	}
	earlier := []corev1.TopologySpreadConstraint{constraint(corev1.LabelHostname), constraint(corev1.LabelTopologyZone)}
	if s.Affinity == nil && equality.Semantic.DeepEqual(s.TopologySpreadConstraints, earlier) {
		s.TopologySpreadConstraints = nil
	}
	if len(s.TopologySpreadConstraints) > 0 || (s.Affinity != nil && s.Affinity.PodAntiAffinity != nil) {
		return
	}
	s.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{constraint(corev1.LabelHostname)}
	setDefault(&s.Affinity, corev1.Affinity{})
	s.Affinity.PodAntiAffinity = &corev1.PodAntiAffinity{}
	for _, key := range []string{corev1.LabelHostname, corev1.LabelTopologyZone} {
		s.Affinity.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution = append(
			s.Affinity.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution,
			corev1.WeightedPodAffinityTerm{Weight: 100, PodAffinityTerm: corev1.PodAffinityTerm{TopologyKey: key, LabelSelector: selector}},
		)
	}
}

// PlacedAlike reports whether two revisions ask the scheduler for the same, for members of one pool: if Pods of one find no node,
// those of the other would not either.
func PlacedAlike(quorum, pool string, a, b *Stored) bool {
	asks := func(s *Stored) any {
		spec := s.Observer.Spec.DeepCopy()
		if pool == v1alpha1.PoolVoters {
			spec = s.Voter.Spec.DeepCopy()
		}
		spread(spec, quorum, pool) // earlier operators wished otherwise
		var resources []corev1.ResourceList
		for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
			resources = append(resources, c.Resources.Requests, c.Resources.Limits)
		}
		return []any{
			spec.NodeSelector, spec.Affinity, spec.Tolerations, spec.TopologySpreadConstraints, spec.SchedulerName,
			spec.PriorityClassName, spec.RuntimeClassName, spec.Overhead, spec.ResourceClaims, resources,
		}
	}
	return equality.Semantic.DeepEqual(asks(a), asks(b))
}

// tolerations keep a voter on a node that no longer answers: moving it helps nobody, for its disk stays there. Who says
// how long a voter is to stay there has his way.
func tolerations(users []corev1.Toleration, pool string) []corev1.Toleration {
	all := slices.Clone(users)
	if pool != v1alpha1.PoolVoters {
		return all
	}
	for _, key := range []string{corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable} {
		if !slices.ContainsFunc(users, func(t corev1.Toleration) bool { return tolerates(t, key) }) {
			all = append(all, corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute})
		}
	}
	return all
}

// tolerates: the toleration fits a taint with this key, no value, and the effect that ends Pods.
func tolerates(t corev1.Toleration, key string) bool {
	return (t.Key == key || t.Key == "" && t.Operator == corev1.TolerationOpExists) &&
		(t.Effect == "" || t.Effect == corev1.TaintEffectNoExecute) &&
		(t.Operator == corev1.TolerationOpExists || t.Value == "")
}
