package controllers

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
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
		Pending:        withUncoveredVoters(securityPending(sec), sec.plan.VoterAddresses),
		NewAddresses:   newAddresses(sec),
	}
}

// newAddresses returns what the user's certificate has against a change of spec.advertisedAddress. One that
// cannot be read blocks the change too.
func newAddresses(sec *security) plan.Finding {
	if sec.problem != nil && sec.facts.Spec.ServerCertificateSecretName != nil {
		return securityPending(sec)
	}

	p := sec.plan.NewAddresses
	if p.Message == "" {
		return plan.Finding{}
	}
	return plan.Finding{Reason: v1alpha1.ReasonAddressChangeBlocked, Message: p.Message, Stalled: !p.Temporary, Ends: plan.EndsByOwnTimeout}
}

// withUncoveredVoters reports the voters that the user's certificate lacks, unless there is another stall.
func withUncoveredVoters(pending plan.Finding, voters access.AddressProblem) plan.Finding {
	if pending.Stalled || voters.Message == "" {
		return pending
	}
	return plan.Finding{Reason: v1alpha1.ReasonCertificateIncomplete, Message: voters.Message, Stalled: !voters.Temporary}
}

// securityPending translates the reason of the condition Secured into what it means for Ready. An
// unknown reason stalls, so that a new one cannot go unnoticed.
func securityPending(sec *security) plan.Finding {
	if p := sec.problem; p != nil {
		return plan.Finding{Reason: p.Reason, Message: p.Message, Stalled: p.Stalled}
	}
	switch p := sec.plan; p.Reason {
	case v1alpha1.ReasonSecured, v1alpha1.ReasonPlainAllowed, v1alpha1.ReasonPlain, v1alpha1.ReasonNewAuthority,
		v1alpha1.ReasonCertificateIncomplete:
		if len(p.Writes) > 0 {
			return plan.Finding{Reason: v1alpha1.ReasonApplying, Message: "writing Secrets"}
		}
		return plan.Finding{}
	case v1alpha1.ReasonMoving:
		return plan.Finding{Reason: p.Reason, Message: p.Message, Stalled: p.Overdue, NormalAtStart: true}
	default:
		return plan.Finding{Reason: p.Reason, Message: p.Message, Stalled: true}
	}
}
