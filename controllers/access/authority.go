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

// phase is how far a new authority has come. The next one begins when the members have the files of this one.
type phase string

const (
	introducing phase = "introduce" // members believe the old and the new authority, and show certificates of the old
	switching   phase = "switch"    // they show those of the new
	settled     phase = ""          // they believe the newest alone
)

const (
	// authoritiesMax bounds the chain that a member shows to clients who know only the first authority.
	authoritiesMax = 8
	// lostKeyGrace is how long clients have to take a new authority that the old one could not vouch for. Certificates are
	// renewed earlier than that before their end.
	lostKeyGrace = 30 * 24 * time.Hour
)

// authority is one that members or clients may still believe.
type authority struct {
	PEM         string `json:"pem"`               // its certificate, behind its key for as long as that is needed
	CrossSigned string `json:"vouched,omitempty"` // a second certificate, signed by the authority before it
	Retired     bool   `json:"retired,omitempty"` // members no longer believe it

	certificate *x509.Certificate
	signs       *identity.Authority // nil: there is no key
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
	if key, _ := identity.SplitOwner([]byte(a.PEM)); len(key) > 0 {
		a.signs, err = identity.ReadAuthority([]byte(a.PEM))
	}
	return err
}

// madeBefore reports whether a time of the spec has come, and is meant for this authority.
func (a *authority) madeBefore(t *metav1.Time, now time.Time) bool {
	return t != nil && !t.After(now) && identity.Made(a.certificate).Before(t.Truncate(time.Second))
}

func (f Facts) distrusts(a *authority) bool {
	return f.Spec.Authority != nil && a.madeBefore(f.Spec.Authority.DistrustBefore, f.Now)
}

// authoritiesIn are those of this cluster in a Secret's ca.crt.
func authoritiesIn(f Facts, s Secret) []*authority {
	var found []*authority
	all, _ := identity.ReadCertificates(s.Data[identity.AuthorityFile]) // what cannot be read holds none
	for _, c := range all {
		if (&identity.Authority{Certificate: c}).Cluster() == f.Cluster {
			found = append(found, keyless(c))
		}
	}
	return found
}

func (r *Record) newest() *authority { return r.Authorities[len(r.Authorities)-1] }

// lostKey: members show certificates of an authority that can sign nothing any more.
func (r *Record) lostKey() bool {
	return r.Phase == introducing && r.Authorities[len(r.Authorities)-2].signs == nil
}

// graceEnds is when members stop doing that.
func (r *Record) graceEnds() time.Time {
	return identity.Made(r.newest().certificate).Add(lostKeyGrace)
}

// urgent: a stolen key is good until the new authority is through.
func (r *Record) urgent(f Facts) bool { return slices.ContainsFunc(r.Authorities, f.distrusts) }

// inGrace: the new authority waits for clients, not for members.
func (r *Record) inGrace(f Facts) bool {
	return r.lostKey() && !r.urgent(f) && f.Now.Before(r.graceEnds())
}

// signer makes new certificates.
func (r *Record) signer() *authority {
	if r.Phase == introducing && !r.lostKey() {
		return r.Authorities[len(r.Authorities)-2]
	}
	return r.newest()
}

// due: less than a third of a certificate's time is left, or it was made by a clock that was ahead.
func due(c *x509.Certificate, now time.Time) bool {
	return now.Before(c.NotBefore) || c.NotAfter.Sub(now) < c.NotAfter.Sub(c.NotBefore)/3
}

// updateAuthorities drops those that nobody should believe any more, and begins a new one when it is time.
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
			if vouched, err = old.Vouch(signs); err != nil {
				return err
			}
		}
	}
	r.Authorities = append(r.Authorities, &authority{PEM: string(text), CrossSigned: string(vouched), certificate: signs.Certificate, signs: signs})
	return nil
}

// nextPhase is for when the members have the files of this one.
func (r *Record) nextPhase(f Facts) error {
	if r.Phase == introducing {
		r.Phase = switching
		return nil
	}
	r.Phase = settled
	for _, a := range r.Authorities[:len(r.Authorities)-1] {
		a.PEM, a.signs, a.Retired = keyless(a.certificate).PEM, nil, true
	}
	return r.updateAuthorities(f)
}

// trust is whom members and the operator believe.
func (r *Record) trust() identity.Trust {
	t := identity.Trust{Cluster: r.Cluster}
	for _, a := range r.Authorities {
		if !a.Retired {
			t.Authorities = append(t.Authorities, a.certificate)
		}
	}
	return t
}

// caBundle is the same as a ca.crt.
func (r *Record) caBundle() []byte {
	var text []byte
	for _, c := range r.trust().Authorities {
		text = append(text, identity.CertificatePEM(c.Raw)...)
	}
	return text
}

// certify is somebody's key and certificates: those that it has, if they will do. Behind a member's own stand those that lead
// a client from it to any older authority.
func (r *Record) certify(has []byte, name identity.Name, hosts []string, now time.Time) ([]byte, error) {
	signer := r.signer()
	var own []byte
	if _, chain, err := identity.ReadOwner(has); err == nil && identity.Names(chain[0], name, hosts) {
		c := chain[0]
		if r.lostKey() && now.Before(c.NotAfter) {
			return has, nil
		}
		// None can outlast its authority, so one that ends with it is not worth renewing.
		if bytes.Equal(c.AuthorityKeyId, signer.certificate.SubjectKeyId) && (!due(c, now) || c.NotAfter.Equal(signer.certificate.NotAfter)) {
			key, _ := identity.SplitOwner(has)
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

// Operator returns how the operator speaks with each member. Its key is new each time, and is stored nowhere. Without a
// record it believes nobody.
func Operator(r *Record, now time.Time) (func(nodeID int32) *tls.Config, error) {
	var own tls.Certificate
	var trust identity.Trust
	if !r.empty() {
		text, err := r.signer().signs.Sign(identity.Name{Cluster: r.Cluster, Kind: identity.Operator}, nil, now)
		if err == nil {
			own, err = tls.X509KeyPair(text, text)
		}
		if err != nil {
			return nil, fmt.Errorf("make the operator's certificate: %w", err)
		}
		trust = r.trust()
	}
	return func(nodeID int32) *tls.Config {
		return &tls.Config{
			MinVersion:           tls.VersionTLS13,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil },
			InsecureSkipVerify:   true, //nolint:gosec // the name of the node is checked below, which says more than a host's
			VerifyConnection: func(c tls.ConnectionState) error {
				name, err := trust.Verify(c.PeerCertificates, now)
				if err == nil && (!name.IsMember() || name.Node != nodeID) {
					return errors.New("another one answers than the member that was meant: " + name.String())
				}
				return err
			},
		}
	}, nil
}
