package plan

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Security summarizes the plan of package access. It is zero for a quorum without certificates.
type Security struct {
	WritesDue      bool // there are Secrets to write, or they cannot be read
	MembersWaiting bool // the Secret of a member that has a Pod may not be up to date
	Plaintext      bool // the members do not use TLS yet
	// Pending explains why spec.security is not in effect. It is zero if it is.
	Pending Finding
	// NewAddresses explains why clients could not verify the members after a change of spec.advertisedAddress.
	NewAddresses Finding
}

// writeSecrets returns the action that writes the Secrets, if one is due. It comes first in a step, so
// that Secrets exist before the Pods that mount them. A member that is already broken may be restarted
// even if the write fails.
func writeSecrets(o Observation, s Step) []Action {
	if !o.Security.WritesDue || conflictOfIdentity(o) != "" {
		return nil
	}
	onlyRepairs := s.Reason == v1alpha1.ReasonReplacingBroken || s.Reason == v1alpha1.ReasonIdentityConflict
	return []Action{WriteSecrets{Required: o.Security.MembersWaiting && !onlyRepairs}}
}

// securityPending keeps a quorum from being Ready until spec.security is in effect. A change that the
// spec did not ask for, such as a certificate renewal, leaves a ready quorum Ready unless it stalls.
func securityPending(o Observation) (Step, bool) {
	r := o.Security.Pending
	if r.Reason == "" || !r.Stalled && o.Memory.Ready {
		return Step{}, false
	}

	// Package access limits the time for loading new files, but not for a restart that mounts them.
	if !slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.LacksSecret }) {
		r.Ends = EndsByOwnTimeout
	}
	return refused(r)
}
