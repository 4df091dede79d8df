package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// AddressProblem says why clients would reject members at their advertised addresses.
type AddressProblem struct {
	Message string // "" if there is no problem
	// Temporary is true if the operator is waiting for another certificate, which may solve it.
	Temporary bool
}

const usePodNames = "set advertisedAddress: Pod"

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

	keepAddress := "set advertisedAddress: Service"
	if f.WantsServices {
		keepAddress = usePodNames
	}
	return AddressProblem{
		Message: "spec.advertisedAddress would give members names that their server certificate does not cover: " +
			howToCover(f, lacking) + ", or " + keepAddress + r.spareNamesAdvice(f, lacking[0]),
		Temporary: r.awaitsServerCertificate(f),
	}
}

// uncoveredVoters finds the voters that advertise a Service which the user's certificate does not
// cover, although clients in the cluster bootstrap with that certificate.
func (r *Record) uncoveredVoters(f Facts) AddressProblem {
	bootstrap, _, _ := strings.Cut(f.Bootstrap, ":")
	if !f.WantsServices || r.Server == nil || f.goal() == identity.StepPlain || !r.serverCovers(bootstrap) {
		return AddressProblem{}
	}

	var lacking []string
	for _, m := range f.Members {
		if m.NodeID < v1alpha1.FirstObserverID && m.NextInternal == "" && !r.serverCovers(m.Internal) {
			lacking = append(lacking, m.Internal)
		}
	}
	if len(lacking) == 0 {
		return AddressProblem{}
	}

	return AddressProblem{
		Message: "the server certificate does not cover every voter, so clients that trust only its issuer " +
			"cannot write while such a voter leads: " + howToCover(f, lacking) + ", or " + usePodNames +
			r.spareNamesAdvice(f, lacking[0]),
		Temporary: r.awaitsServerCertificate(f),
	}
}

// howToCover tells the user to add hosts, which share their domain, to the certificate.
func howToCover(f Facts, hosts []string) string {
	names := strings.Join(hosts[:min(len(hosts), listedMax)], ", ")
	if len(hosts) > listedMax {
		names += fmt.Sprintf(" and %d more", len(hosts)-listedMax)
	}
	_, domain, _ := strings.Cut(hosts[0], ".")
	return fmt.Sprintf("add %s, or *.%s, to the certificate in Secret %s and keep its other names",
		names, domain, *f.Spec.ServerCertificateSecretName)
}

// spareNamesAdvice names the hosts of the next voter and the next observer, in the domain of a
// member's host. It returns "" if the certificate covers both.
func (r *Record) spareNamesAdvice(f Facts, memberHost string) string {
	_, domain, _ := strings.Cut(memberHost, ".")
	var spare []string
	for _, id := range []int32{0, v1alpha1.FirstObserverID} {
		for slices.ContainsFunc(f.Members, func(m Member) bool { return m.NodeID == id }) {
			id++
		}
		if host := fmt.Sprintf("%s-%d.%s", f.Quorum, id, domain); !r.serverCovers(host) {
			spare = append(spare, host)
		}
	}
	if len(spare) == 0 {
		return ""
	}

	return fmt.Sprintf(". Without the wildcard, also add %s, because the replacement of a disk or a scale-up "+
		"takes the next free node IDs", strings.Join(spare, " and "))
}

// awaitsServerCertificate reports whether another certificate may soon replace the one in use.
func (r *Record) awaitsServerCertificate(f Facts) bool {
	reason, _ := r.serverCertificateProblem(f)
	return r.awaits(f, *f.Spec.ServerCertificateSecretName) || (reason == v1alpha1.ReasonMoving && !f.ExternalPending)
}

func (r *Record) serverCovers(host string) bool {
	chain, err := identity.ReadCertificates([]byte(r.Server.PEM))
	return err == nil && chain[0].VerifyHostname(host) == nil
}
