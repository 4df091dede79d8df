package resources

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

func TestOnlyAPVCWithoutDataCountsAsPending(t *testing.T) {
	type spec = corev1.PersistentVolumeClaimSpec
	for name, c := range map[string]struct {
		spec                 spec
		phase                corev1.PersistentVolumeClaimPhase
		pending, provisioned bool
	}{
		"without a volume":        {phase: corev1.ClaimPending, pending: true},
		"while it is bound":       {spec: spec{VolumeName: "pv"}, phase: corev1.ClaimPending},
		"with a lost volume":      {spec: spec{VolumeName: "pv"}, phase: corev1.ClaimLost},
		"with a selector":         {spec: spec{Selector: &metav1.LabelSelector{}}, phase: corev1.ClaimPending},
		"restoring a snapshot":    {spec: spec{DataSource: &corev1.TypedLocalObjectReference{}}, phase: corev1.ClaimPending},
		"with its own new volume": {spec: spec{VolumeName: "pvc-u1"}, phase: corev1.ClaimBound, provisioned: true},
		"with another PVC's":      {spec: spec{VolumeName: "pvc-u0"}, phase: corev1.ClaimBound},
		"with a snapshot's copy":  {spec: spec{VolumeName: "pvc-u1", DataSource: &corev1.TypedLocalObjectReference{}}, phase: corev1.ClaimBound},
	} {
		pvc := &corev1.PersistentVolumeClaim{Spec: c.spec, Status: corev1.PersistentVolumeClaimStatus{Phase: c.phase}}
		pvc.UID, pvc.Labels = "u1", map[string]string{v1alpha1.LabelNodeID: "0"}
		got, err := ReadClaim(pvc, "")
		if err != nil || got.Pending != c.pending || got.Provisioned != c.provisioned {
			t.Errorf("%s: pending %t, provisioned %t, error %v; want %t and %t", name, got.Pending, got.Provisioned, err, c.pending, c.provisioned)
		}
	}
}

func TestAResizeErrorEndsOnceTheVolumeHasGrown(t *testing.T) {
	var pvc corev1.PersistentVolumeClaim
	for _, step := range []struct {
		adds corev1.PersistentVolumeClaimConditionType
		want plan.Resize
	}{
		{adds: corev1.PersistentVolumeClaimResizing, want: plan.Resize{Begun: true}},
		{adds: corev1.PersistentVolumeClaimControllerResizeError, want: plan.Resize{Begun: true, Problem: "ControllerResizeError"}},
		{adds: corev1.PersistentVolumeClaimFileSystemResizePending, want: plan.Resize{Begun: true, AtNode: true}},
		{adds: corev1.PersistentVolumeClaimNodeResizeError, want: plan.Resize{Begun: true, AtNode: true, Problem: "NodeResizeError"}},
	} {
		added := corev1.PersistentVolumeClaimCondition{Type: step.adds, Status: corev1.ConditionTrue, Message: string(step.adds)}
		pvc.Status.Conditions = append(pvc.Status.Conditions, added)
		if got := resize(&pvc); got != step.want {
			t.Errorf("after %s: got %+v, want %+v", step.adds, got, step.want)
		}
	}
}
