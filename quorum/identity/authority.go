package identity

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Lifetimes of certificates. All are backdated by an hour to allow for clock skew.
const (
	AuthorityYears = 10
	LeafYears      = 1
	backdate       = time.Hour
)

// Authority is the CA of one quorum.
type Authority struct {
	Certificate *x509.Certificate
	key         crypto.Signer
}

// NewAuthority creates a CA with a new key.
func NewAuthority(cluster string, now time.Time) (*Authority, error) {
	if err := CheckCluster(cluster); err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		// The random serial number gives each CA of a quorum a different subject. Otherwise a cross-signed
		// certificate (see CrossSign) would have the same issuer and subject, and verifiers would treat it as
		// a root.
		Subject:               pkix.Name{CommonName: caNamePrefix + cluster, SerialNumber: rand.Text()[:12]},
		NotBefore:             now.Add(-backdate),
		NotAfter:              now.AddDate(AuthorityYears, 0, 0),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	certificate, err := x509.ParseCertificate(der)
	return &Authority{certificate, key}, err
}

// ReadAuthority parses a CA's private key and certificate, as written by [Authority.PEM].
func ReadAuthority(text []byte) (*Authority, error) {
	key, chain, err := ReadKeyPair(text)
	if err != nil {
		return nil, err
	}
	if !chain[0].IsCA {
		return nil, errors.New("its certificate is not a CA certificate")
	}
	return &Authority{chain[0], key}, nil
}

const caNamePrefix = "quorum "

// Cluster returns the cluster id of the CA's quorum.
func (a *Authority) Cluster() string {
	return strings.TrimPrefix(a.Certificate.Subject.CommonName, caNamePrefix)
}

// PEM returns the CA's private key and certificate. The key can issue any identity in the quorum.
func (a *Authority) PEM() ([]byte, error) { return keyPairPEM(a.key, a.Certificate.Raw) }

// Sign issues a new key and certificate for name, and returns both as one PEM text. For a member,
// hosts are the DNS names and IP addresses that it is reached at.
func (a *Authority) Sign(name Name, hosts []string, now time.Time) ([]byte, error) {
	uri, err := url.Parse(name.uri())
	if err != nil {
		return nil, err
	}
	if _, err := ParseName(name.uri()); err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: name.Principal()},
		NotBefore:   now.Add(-backdate),
		NotAfter:    earlier(now.AddDate(LeafYears, 0, 0), a.Certificate.NotAfter),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		URIs:        []*url.URL{uri},
	}
	if name.IsMember() {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	addHosts(template, hosts)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.Certificate, key.Public(), a.key)
	if err != nil {
		return nil, fmt.Errorf("certificate of %s: %w", name, err)
	}
	return keyPairPEM(key, der)
}

// CrossSign returns a PEM certificate for the next CA, signed by this one. With it, clients that trust
// only this CA accept certificates that the next one issues.
func (a *Authority) CrossSign(next *Authority) ([]byte, error) {
	template := *next.Certificate
	template.SerialNumber = nil // makes CreateCertificate generate a new serial number
	der, err := x509.CreateCertificate(rand.Reader, &template, a.Certificate, template.PublicKey, a.key)
	if err != nil {
		return nil, fmt.Errorf("certificate of the next CA: %w", err)
	}
	return CertificatePEM(der), nil
}

// IssuedAt returns when this package issued a certificate, to the second.
func IssuedAt(c *x509.Certificate) time.Time { return c.NotBefore.Add(backdate) }

// Names reports whether a certificate has exactly this name and these hosts.
func Names(c *x509.Certificate, name Name, hosts []string) bool {
	var want x509.Certificate
	addHosts(&want, hosts)
	has, err := NameOf(c)
	return err == nil && has == name && slices.Equal(c.DNSNames, want.DNSNames) && fmt.Sprint(c.IPAddresses) == fmt.Sprint(want.IPAddresses)
}

func addHosts(c *x509.Certificate, hosts []string) {
	for _, host := range hosts {
		if address, err := netip.ParseAddr(host); err == nil {
			c.IPAddresses = append(c.IPAddresses, address.AsSlice())
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func keyPairPEM(key crypto.Signer, certificate []byte) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	return append(text, CertificatePEM(certificate)...), nil
}

// CertificatePEM encodes one certificate.
func CertificatePEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// ReadKeyPair parses a private key and its certificate chain, leaf first. Errors never quote the text.
func ReadKeyPair(text []byte) (crypto.Signer, []*x509.Certificate, error) {
	var key crypto.Signer
	for rest := text; ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			break
		}
		switch block.Type {
		case "ENCRYPTED PRIVATE KEY":
			return nil, nil, ErrEncryptedKey
		case "PRIVATE KEY", "EC PRIVATE KEY", "RSA PRIVATE KEY":
			if key != nil {
				return nil, nil, errors.New("it holds two private keys: expected one")
			}
			key = parseKey(block)
			if key == nil {
				return nil, nil, errors.New("its private key cannot be read: expected an EC, RSA or Ed25519 key in PKCS#8")
			}
		}
	}
	if key == nil {
		return nil, nil, errors.New("it holds no private key in PEM")
	}
	chain, err := ReadCertificates(text)
	if err != nil {
		return nil, nil, err
	}
	if public, ok := chain[0].PublicKey.(interface{ Equal(crypto.PublicKey) bool }); !ok || !public.Equal(key.Public()) {
		return nil, nil, errors.New("its first certificate is for another key")
	}
	return key, chain, nil
}

// ErrEncryptedKey means that a private key is protected by a password.
var ErrEncryptedKey = errors.New("its private key is encrypted")

func parseKey(block *pem.Block) crypto.Signer {
	var key any
	var err error
	switch block.Type {
	case "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(block.Bytes)
	case "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	default:
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	}
	if signer, ok := key.(crypto.Signer); ok && err == nil {
		return signer
	}
	return nil
}

// ReadCertificates parses all certificates in a PEM text and skips other blocks. It fails if there is
// none.
func ReadCertificates(text []byte) ([]*x509.Certificate, error) {
	var all []*x509.Certificate
	for {
		var block *pem.Block
		block, text = pem.Decode(text)
		if block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate %d: %w", len(all)+1, err)
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, errors.New("it holds no certificate in PEM")
	}
	return all, nil
}
