package plan

import (
	"strconv"
	"strings"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// This file is about the volumes that an earlier quorum with the same name has left.

// RetainedVolume is a PV with the reclaim policy Retain that a PVC of a quorum with this name has used.
type RetainedVolume struct {
	Name  string
	Claim string // the PVC in its claimRef
}

// CreatesIdentity reports whether the quorum has no identity record and has never run, so that the observation
// should include AdoptionClaims.
func CreatesIdentity(o Observation) bool {
	return o.Identity == nil && !o.Memory.Bootstrapped && len(o.Pods) == 0 && !o.Want.Paused && !o.Want.Deleting
}

// unfinishedAdoption keeps a quorum from starting empty, or on only some of its volumes, while the PVCs of
// `kubectl quorum adopt` show that a user means to bring back its data.
func unfinishedAdoption(o Observation) (Step, bool) {
	if len(o.AdoptionClaims) == 0 {
		return Step{}, false
	}
	return stall(v1alpha1.ReasonAdoptionUnfinished, "an adoption of volumes has not finished. To finish it, set spec.paused: true and run: %s. "+
		"To give up the adoption instead, check that kubectl get pv shows the reclaim policy Retain for them, and run: %s",
		o.adoptCommand(), shellquote.Command("kubectl delete pod,pvc -n %s %s --ignore-not-found", o.Want.Namespace, o.AdoptionClaims))
}

// CreatedNew reports whether this resource has created its cluster, instead of taking it over from existing PVCs.
func CreatedNew(o Observation) bool { return o.Identity != nil && o.planned(o.Identity.ClusterID) }

// namesClaim reports whether this resource could have created a PVC with this name, such as that of a replaced voter.
func (w Want) namesClaim(name string) bool {
	const countMax = 64 // a count is reused once its PVC is gone, so counts stay low
	number, _, _ := strings.Cut(strings.TrimPrefix(name, w.Name+"-"), "-")
	id, err := strconv.ParseInt(number, 10, 32)
	if err != nil {
		return false
	}
	for count := range countMax {
		if name == claimName(w.Name, w.UID, int32(id), count) {
			return true
		}
	}
	return false
}
