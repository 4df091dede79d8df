package access

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// phase is the stage of a CA rotation. The next phase starts once the members have loaded the files of
// the current one.
type phase string

const (
	introducing phase = "introduce" // members trust both CAs, and present certificates of the old one
	switching   phase = "switch"    // members present certificates of the new CA
	settled     phase = ""          // no rotation is in progress; members trust only the newest CA
)

const (
	// authoritiesMax limits how many CAs the record keeps. That bounds the chain of cross-signed
	// certificates that a member presents to clients that still trust an older CA.
	authoritiesMax = 8
	// lostKeyGrace is how long clients have to load a new CA that could not be cross-signed because the
	// old key was lost. Members keep their old certificates during that time, and those always have at
	// least this much validity left.
	lostKeyGrace = 30 * 24 * time.Hour
)

// authority is a CA that members or clients may still trust.
type authority struct {
	PEM         string `json:"pem"`               // the CA's key, while it is needed, followed by its certificate
	CrossSigned string `json:"vouched,omitempty"` // the CA's certificate as signed by the previous CA
	Retired     bool   `json:"retired,omitempty"` // members no longer trust the CA

	certificate *x509.Certificate
	signs       *identity.Authority // signs certificates with the CA's key; nil if the key is gone
}

func keyless(c *x509.Certificate) *authority {
	return &authority{PEM: string(identity.CertificatePEM(c.Raw)), certificate: c}
}

func (a *authority) parse() error {
	all, err := identity.ReadCertificates([]byte(a.PEM))
	if err != nil {
		return err
	}
	a.certificate = all[0]
	if key, _ := identity.SplitKeyPair([]byte(a.PEM)); len(key) > 0 {
		a.signs, err = identity.ReadAuthority([]byte(a.PEM))
	}
	return err
}

// madeBefore reports whether the CA was created before t, a time from the spec. It returns false while
// t is unset or in the future.
func (a *authority) madeBefore(t *metav1.Time, now time.Time) bool {
	return t != nil && !t.After(now) && identity.IssuedAt(a.certificate).Before(t.Truncate(time.Second))
}

func (f Facts) distrusts(a *authority) bool {
	return f.Spec.Authority != nil && a.madeBefore(f.Spec.Authority.DistrustBefore, f.Now)
}

// authoritiesIn returns this cluster's CAs from a Secret's ca.crt.
func authoritiesIn(f Facts, s Secret) []*authority {
	var found []*authority
	all, _ := identity.ReadCertificates(s.Data[identity.AuthorityFile]) // an unreadable file counts as empty
	for _, c := range all {
		if (&identity.Authority{Certificate: c}).Cluster() == f.Cluster {
			found = append(found, keyless(c))
		}
	}
	return found
}

func (r *Record) newest() *authority { return r.Authorities[len(r.Authorities)-1] }

// lostKey reports whether members still present certificates of a CA whose key is lost.
func (r *Record) lostKey() bool {
	return r.Phase == introducing && r.Authorities[len(r.Authorities)-2].signs == nil
}

// graceEnds is the time when members switch away from a CA whose key is lost.
func (r *Record) graceEnds() time.Time {
	return identity.IssuedAt(r.newest().certificate).Add(lostKeyGrace)
}

// urgent reports whether the spec distrusts one of the CAs (distrustBefore). The rotation must then
// hurry, because that CA's key may be stolen, and remains usable until the rotation completes.
func (r *Record) urgent(f Facts) bool { return slices.ContainsFunc(r.Authorities, f.distrusts) }

// inGrace reports whether the rotation is waiting for clients to load the new CA.
func (r *Record) inGrace(f Facts) bool {
	return r.lostKey() && !r.urgent(f) && f.Now.Before(r.graceEnds())
}

// signer returns the CA that issues new certificates.
func (r *Record) signer() *authority {
	if r.Phase == introducing && !r.lostKey() {
		return r.Authorities[len(r.Authorities)-2]
	}
	return r.newest()
}

// due reports whether a certificate needs renewal: less than a third of its lifetime remains, or it
// was issued by a clock that was ahead.
func due(c *x509.Certificate, now time.Time) bool {
	return now.Before(c.NotBefore) || c.NotAfter.Sub(now) < c.NotAfter.Sub(c.NotBefore)/3
}

// updateAuthorities drops distrusted and expired CAs, and starts a rotation if one is due.
func (r *Record) updateAuthorities(f Facts) error {
	if r.Phase != settled {
		return nil
	}
	for len(r.Authorities) > 1 {
		oldest := r.Authorities[0]
		if f.distrusts(oldest) {
			if err := r.resalt(); err != nil {
				return err
			}
		} else if len(r.Authorities) <= authoritiesMax && f.Now.Before(oldest.certificate.NotAfter) {
			break
		}
		r.Authorities = r.Authorities[1:]
		r.Authorities[0].CrossSigned = ""
	}
	a := r.newest()
	if due(a.certificate, f.Now) || f.distrusts(a) || f.Spec.Authority != nil && a.madeBefore(f.Spec.Authority.RotateBefore, f.Now) {
		return r.addAuthority(f.Now)
	}
	return nil
}

func (r *Record) addAuthority(now time.Time) error {
	signs, err := identity.NewAuthority(r.Cluster, now)
	if err != nil {
		return err
	}
	text, err := signs.PEM()
	if err != nil {
		return err
	}
	var vouched []byte
	if !r.empty() {
		r.Phase = introducing
		if old := r.newest().signs; old != nil {
			if vouched, err = old.CrossSign(signs); err != nil {
				return err
			}
		}
	}
	r.Authorities = append(r.Authorities, &authority{PEM: string(text), CrossSigned: string(vouched), certificate: signs.Certificate, signs: signs})
	return nil
}

// nextPhase advances the rotation. Call it once the members have loaded the files of the current
// phase.
func (r *Record) nextPhase(f Facts) error {
	if r.Phase == introducing {
		r.Phase = switching
		return nil
	}
	r.Phase = settled
	for _, a := range r.Authorities[:len(r.Authorities)-1] {
		a.PEM = keyless(a.certificate).PEM
		a.signs = nil
		a.Retired = true
	}
	return r.updateAuthorities(f)
}

// trust returns the CAs that the members and the operator trust.
func (r *Record) trust() identity.Trust {
	t := identity.Trust{Cluster: r.Cluster}
	for _, a := range r.Authorities {
		if !a.Retired {
			t.Authorities = append(t.Authorities, a.certificate)
		}
	}
	return t
}

// caBundle returns the trusted CAs as the content of ca.crt.
func (r *Record) caBundle() []byte {
	var text []byte
	for _, c := range r.trust().Authorities {
		text = append(text, identity.CertificatePEM(c.Raw)...)
	}
	return text
}

// certify returns the key and certificate for the given name. The argument "has" holds the existing
// ones, which are kept if they are still suitable. A member's certificate is followed by the
// cross-signed certificates that link it to older CAs.
func (r *Record) certify(has []byte, name identity.Name, hosts []string, now time.Time) ([]byte, error) {
	signer := r.signer()
	var own []byte
	if _, chain, err := identity.ReadKeyPair(has); err == nil && identity.Names(chain[0], name, hosts) {
		c := chain[0]
		if r.lostKey() && now.Before(c.NotAfter) {
			return has, nil
		}
		// A certificate cannot outlive its CA, so renewing one that expires with the CA gains nothing.
		if bytes.Equal(c.AuthorityKeyId, signer.certificate.SubjectKeyId) && (!due(c, now) || c.NotAfter.Equal(signer.certificate.NotAfter)) {
			key, _ := identity.SplitKeyPair(has)
			own = slices.Concat(key, identity.CertificatePEM(c.Raw))
		}
	}
	if own == nil {
		var err error
		if own, err = signer.signs.Sign(name, hosts, now); err != nil {
			return nil, err
		}
	}
	for i := slices.Index(r.Authorities, signer); name.IsMember() && i > 0 && r.Authorities[i].CrossSigned != ""; i-- {
		own = append(own, r.Authorities[i].CrossSigned...)
	}
	return own, nil
}

// Operator returns the operator's TLS configuration for each member. The key is generated on each call
// and never stored. Without a record, the configuration trusts no member.
func Operator(r *Record, now time.Time) (func(nodeID int32) *tls.Config, error) {
	var own tls.Certificate
	var trust identity.Trust
	if !r.empty() {
		text, err := r.signer().signs.Sign(identity.Name{Cluster: r.Cluster, Kind: identity.Operator}, nil, now)
		if err == nil {
			own, err = tls.X509KeyPair(text, text)
		}
		if err != nil {
			return nil, fmt.Errorf("create the operator's certificate: %w", err)
		}
		trust = r.trust()
	}
	return func(nodeID int32) *tls.Config {
		return &tls.Config{
			MinVersion:           tls.VersionTLS13,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil },
			InsecureSkipVerify:   true, //nolint:gosec // the node ID is verified below, which is stricter than the host name
			VerifyConnection: func(c tls.ConnectionState) error {
				name, err := trust.Verify(c.PeerCertificates, now)
				if err == nil && (!name.IsMember() || name.Node != nodeID) {
					return errors.New("the certificate belongs to another member or user: " + name.String())
				}
				return err
			},
		}
	}, nil
}
