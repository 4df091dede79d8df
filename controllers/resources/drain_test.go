package resources

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestAClosedPDBKeepsItsOrdinaryValue(t *testing.T) {
	until := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	pdb, looser := budget(orders(`{}`), v1alpha1.PoolVoters, 3), budget(orders(`{}`), v1alpha1.PoolVoters, 2)
	CloseBudget(pdb, until.Add(time.Minute))
	CloseBudget(pdb, until)
	CloseBudget(looser, until)
	if got := ClosedUntil(pdb); !got.Equal(until) {
		t.Errorf("the PDB is closed until %s, want %s", got, until)
	}
	if OrdinaryMinAvailable(pdb) != 3 || Current(pdb, looser) {
		t.Error("closed PDBs are not compared by their ordinary values")
	}
	OpenBudget(pdb)
	if pdb.Spec.MinAvailable.IntVal != 3 || pdb.Annotations[v1alpha1.AnnotationClosedUntil] != "" {
		t.Errorf("the opened PDB has minAvailable %s and the annotations %v, want 3 and no deadline", pdb.Spec.MinAvailable, pdb.Annotations)
	}
}

// A user overwrites minAvailable, and leaves the annotations.
func TestLeftoverAnnotationsDoNotRelaxAPDB(t *testing.T) {
	pdb := budget(orders(`{}`), v1alpha1.PoolVoters, 2)
	CloseBudget(pdb, time.Unix(1e9, 0))
	pdb.Spec.MinAvailable = new(intstr.FromInt32(4))
	OpenBudget(pdb)
	if got := pdb.Spec.MinAvailable.IntVal; got != 4 {
		t.Errorf("minAvailable is %d, want 4", got)
	}
}
