package identity

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// Trust verifies certificates. It accepts those that name its Cluster and are signed directly by one
// of its Authorities.
type Trust struct {
	Cluster     string
	Authorities []*x509.Certificate
}

// Verify checks the first certificate of a chain and returns its identity.
//
// The validity period is enforced only for users. Members and the operator must still connect after a
// clock jump, or when certificates were not renewed in time: a healthy quorum must not stop for that.
// To revoke a stolen key, replace the CA.
func (t Trust) Verify(chain []*x509.Certificate, now time.Time) (Name, error) {
	if len(chain) == 0 {
		return Name{}, errors.New("no certificate was presented")
	}
	leaf := chain[0]
	name, err := NameOf(leaf)
	switch {
	case err != nil:
		return Name{}, err
	case name.Cluster != t.Cluster:
		return Name{}, fmt.Errorf("the certificate of %s is for another cluster, not %s", name, t.Cluster)
	}
	for _, authority := range t.Authorities {
		if leaf.CheckSignatureFrom(authority) != nil {
			continue
		}
		if name.Kind != User {
			return name, nil
		}
		for _, c := range []*x509.Certificate{leaf, authority} {
			if now.Before(c.NotBefore) || now.After(c.NotAfter) {
				return Name{}, fmt.Errorf("the certificate of %s is only valid from %s to %s", name, c.NotBefore.Format(time.RFC3339),
					c.NotAfter.Format(time.RFC3339))
			}
		}
		return name, nil
	}
	return Name{}, fmt.Errorf("the certificate of %s is not signed by a trusted CA", name)
}
