package resources

import (
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

func TestPVCThatContradictsTheIdentityIsNotRelabelled(t *testing.T) {
	voters := []plan.InitialVoter{{Claim: "orders-0-a", ClaimUID: "sealed", DirectoryID: "d"}}
	id := &plan.Identity{ClusterID: "ours", Voters: voters, Sealed: true}
	for annotation, want := range map[string]bool{
		"other": true, v1alpha1.AnnotationClusterID: false, v1alpha1.AnnotationInitialVoters: false, v1alpha1.AnnotationFormatted: false,
	} {
		pvc := Claim(orders("{}"), plan.CreateClaim{Name: "orders-0-a", ClusterID: "ours", Initial: voters}, 1)
		if ClaimMatches(pvc, id) {
			t.Error("a PVC matches that the record was not sealed with")
		}
		pvc.UID, pvc.Annotations[annotation] = "sealed", "other"
		if got := ClaimMatches(pvc, id); got != want {
			t.Errorf("with another %s: matches is %t, want %t", annotation, got, want)
		}
	}
}

func TestARecoveredClaimKeepsItsNewNodeID(t *testing.T) {
	mq := orders("{}")
	pvc := Claim(mq, plan.CreateClaim{Name: "orders-1000-a", NodeID: 1000}, 1)
	expect := func(when string, last *int32) {
		t.Helper()
		if got := LabelsOfClaim(mq, pvc, last)[v1alpha1.LabelNodeID]; got != "3" {
			t.Errorf("%s: node id is %q, want 3", when, got)
		}
	}
	Recovery(mq, pvc, &plan.Recovery{NodeID: 3, Done: true})
	expect("before the status knows", new(int32(1000)))
	Recovery(mq, pvc, nil)
	expect("without a status", nil)
	pvc.Labels = nil
	expect("without labels", new(int32(3)))
}
