package resources

import (
	"strconv"
	"time"

	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// closedMinAvailable is the minAvailable of a closed PDB. No pool has that many Pods, so the PDB stays closed while its pool
// grows. With any other value, a user has opened the PDB, and its annotations no longer count.
const closedMinAvailable = 1000

// ClosedUntil returns the deadline of a PDB that CloseBudget has closed, and zero for any other.
func ClosedUntil(pdb *policyv1.PodDisruptionBudget) time.Time {
	until, _ := readClosed(pdb)
	return until
}

// CloseBudget makes a PDB allow no eviction, and stores on it what OpenBudget needs. It leaves alone a PDB whose
// minAvailable a user has removed or made a percentage.
func CloseBudget(pdb *policyv1.PodDisruptionBudget, until time.Time) {
	OpenBudget(pdb)
	ordinary := pdb.Spec.MinAvailable
	if ordinary == nil || ordinary.Type != intstr.Int {
		return
	}
	metav1.SetMetaDataAnnotation(&pdb.ObjectMeta, v1alpha1.AnnotationClosedUntil, until.UTC().Format(time.RFC3339))
	metav1.SetMetaDataAnnotation(&pdb.ObjectMeta, v1alpha1.AnnotationMinAvailable, ordinary.String())
	pdb.Spec.MinAvailable = new(intstr.FromInt32(closedMinAvailable))
}

// OpenBudget restores the ordinary minAvailable of a closed PDB.
func OpenBudget(pdb *policyv1.PodDisruptionBudget) {
	if until, ordinary := readClosed(pdb); !until.IsZero() {
		pdb.Spec.MinAvailable = new(intstr.FromInt32(ordinary))
	}
	delete(pdb.Annotations, v1alpha1.AnnotationClosedUntil)
	delete(pdb.Annotations, v1alpha1.AnnotationMinAvailable)
}

// OrdinaryMinAvailable returns the minAvailable that a PDB has once it is open, or 0 if that is no number.
func OrdinaryMinAvailable(pdb *policyv1.PodDisruptionBudget) int {
	if until, ordinary := readClosed(pdb); !until.IsZero() {
		return int(ordinary)
	}
	if pdb.Spec.MinAvailable == nil {
		return 0
	}
	return int(pdb.Spec.MinAvailable.IntVal)
}

func readClosed(pdb *policyv1.PodDisruptionBudget) (until time.Time, ordinary int32) {
	if pdb.Spec.MinAvailable == nil || pdb.Spec.MinAvailable.IntVal != closedMinAvailable {
		return time.Time{}, 0
	}
	until, timeErr := time.Parse(time.RFC3339, pdb.Annotations[v1alpha1.AnnotationClosedUntil])
	n, numberErr := strconv.ParseInt(pdb.Annotations[v1alpha1.AnnotationMinAvailable], 10, 32)
	if timeErr != nil || numberErr != nil || n < 0 {
		return time.Time{}, 0
	}
	return until, int32(n)
}
