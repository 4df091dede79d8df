package resources

import (
	"testing"

	policyv1 "k8s.io/api/policy/v1"
)

func TestMaxUnavailableSetsTheObserversPDB(t *testing.T) {
	for observers, want := range map[string]int32{
		`{"replicas": 20}`:                          19,
		`{"replicas": 20, "maxUnavailable": 3}`:     17,
		`{"replicas": 19, "maxUnavailable": "25%"}`: 15,
		`{"replicas": 3, "maxUnavailable": "25%"}`:  2,
		`{"replicas": 3, "maxUnavailable": "100%"}`: 1,
		`{"replicas": 1, "maxUnavailable": 5}`:      0,
		`{"replicas": 0, "maxUnavailable": 5}`:      0,
	} {
		pdb := Shared(orders(`{"observers": `+observers+`}`), 2)[0].(*policyv1.PodDisruptionBudget)
		if got := pdb.Spec.MinAvailable.IntVal; got != want {
			t.Errorf("%s: minAvailable is %d, want %d", observers, got, want)
		}
	}
}
