package access

import (
	"fmt"
	"strings"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// AddressProblem says why a change of spec.advertisedAddress would make clients reject the members.
type AddressProblem struct {
	Message string // "" if there is no problem
	// Temporary is true if the operator is waiting for another certificate, which may solve it.
	Temporary bool
}

// addressProblem finds the members whose present name the user's certificate covers, but not their
// next one. It judges the certificate that the members get, which may be older than its Secret.
func (r *Record) addressProblem(f Facts) AddressProblem {
	if r.Server == nil {
		return AddressProblem{}
	}

	var lacking []string
	for _, m := range f.Members {
		if m.NextInternal != "" && r.serverCovers(m.Internal) && !r.serverCovers(m.NextInternal) {
			lacking = append(lacking, m.NextInternal)
		}
	}
	if len(lacking) == 0 {
		return AddressProblem{}
	}

	name := *f.Spec.ServerCertificateSecretName
	names := strings.Join(lacking[:min(len(lacking), listedMax)], ", ")
	if len(lacking) > listedMax {
		names += fmt.Sprintf(" and %d more", len(lacking)-listedMax)
	}
	_, domain, _ := strings.Cut(lacking[0], ".")
	reason, _ := r.serverCertificateProblem(f)
	return AddressProblem{
		Message: fmt.Sprintf("spec.advertisedAddress would give members names that their server certificate does not cover: "+
			"add %s, or *.%s, to the certificate in Secret %s and keep its other names, or revert the field", names, domain, name),
		Temporary: r.awaits(f, name) || (reason == v1alpha1.ReasonMoving && !f.ExternalPending),
	}
}

func (r *Record) serverCovers(host string) bool {
	chain, err := identity.ReadCertificates([]byte(r.Server.PEM))
	return err == nil && chain[0].VerifyHostname(host) == nil
}
