package plan

import "slices"

// This file applies storage.whenDeleted: Retain. That can only keep data, so neither a pause nor any stall holds it up.

// Retain returns the actions that keep the PVCs and Secrets from being deleted with the quorum. It needs only the
// observation's Want, Claims, Strays and OwnedSecrets.
func Retain(o Observation) []Action {
	if o.Want.DeleteWithQuorum {
		return nil
	}
	var acts []Action
	for _, c := range slices.Concat(o.Claims, o.Strays) { // a stray may turn out to be the original
		if c.Owned && !c.Deleting {
			acts = append(acts, OwnClaim{Name: c.Name, UID: c.UID, Own: false})
		}
	}
	for _, name := range o.OwnedSecrets {
		acts = append(acts, RetainSecret{Name: name})
	}
	return acts
}

// Retained reports whether the PVCs and Secrets outlive the quorum, after the actions with these results.
func Retained(o Observation, results Results) bool {
	outstanding := func(a Action) bool {
		return !slices.ContainsFunc(results.earlier, func(e attempt) bool { return e.action == a && e.result == Succeeded })
	}
	return !o.Want.DeleteWithQuorum && !slices.ContainsFunc(Retain(o), outstanding)
}
