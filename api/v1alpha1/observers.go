package v1alpha1

import "k8s.io/apimachinery/pkg/util/intstr"

// MaxUnavailableObservers returns observers.maxUnavailable as a number: at most one less than the observers, but at least 1.
func MaxUnavailableObservers(spec *MetadataQuorumSpec) int32 {
	observers := spec.Observers
	if observers.MaxUnavailable == nil || observers.Replicas == nil {
		return 1
	}
	replicas := int(*observers.Replicas)
	n, err := intstr.GetScaledValueFromIntOrPercent(observers.MaxUnavailable, replicas, false)
	if err != nil { // the CRD admits no such value
		return 1
	}
	return int32(max(min(n, replicas-1), 1))
}
