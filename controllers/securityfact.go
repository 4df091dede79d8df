package controllers

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/controllers/access"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// securityFact summarizes the state of certificates and users for the planner.
func securityFact(sec *security) plan.Security {
	if sec == nil {
		return plan.Security{}
	}
	waiting := func(m access.Member) bool { return m.HasPod && sec.unwritten(m.NodeID) }
	return plan.Security{
		WritesDue:      len(sec.plan.Writes) > 0 || sec.problem != nil,
		MembersWaiting: !sec.planned() || slices.ContainsFunc(sec.facts.Members, waiting),
		Plaintext:      sec.step == identity.StepPlain,
	}
}
