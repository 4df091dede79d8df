package resources

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestOnlyAPVCWithoutDataCountsAsPending(t *testing.T) {
	type spec = corev1.PersistentVolumeClaimSpec
	bound := map[string]string{"pv.kubernetes.io/bound-by-controller": "yes"}
	for name, c := range map[string]struct {
		spec              spec
		annotations       map[string]string
		phase             corev1.PersistentVolumeClaimPhase
		pending, preBound bool
	}{
		"without a volume":     {phase: corev1.ClaimPending, pending: true},
		"while it is bound":    {spec: spec{VolumeName: "pv"}, annotations: bound, phase: corev1.ClaimPending},
		"with a lost volume":   {spec: spec{VolumeName: "pv"}, annotations: bound, phase: corev1.ClaimLost},
		"with a user's volume": {spec: spec{VolumeName: "pv"}, phase: corev1.ClaimPending, preBound: true},
		"with a selector":      {spec: spec{Selector: &metav1.LabelSelector{}}, phase: corev1.ClaimPending, preBound: true},
		"restoring a snapshot": {spec: spec{DataSource: &corev1.TypedLocalObjectReference{}}, phase: corev1.ClaimPending, preBound: true},
	} {
		pvc := &corev1.PersistentVolumeClaim{Spec: c.spec, Status: corev1.PersistentVolumeClaimStatus{Phase: c.phase}}
		pvc.Labels, pvc.Annotations = map[string]string{v1alpha1.LabelNodeID: "0"}, c.annotations
		got, err := ReadClaim(pvc, "")
		if err != nil || got.Pending != c.pending || got.PreBound != c.preBound {
			t.Errorf("%s: pending %t, pre-bound %t, error %v; want %t and %t", name, got.Pending, got.PreBound, err, c.pending, c.preBound)
		}
	}
}
