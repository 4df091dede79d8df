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

// How long certificates are good for. All of them begin an hour in the past: clocks differ.
const (
	AuthorityYears = 10
	LeafYears      = 1
	backdate       = time.Hour
)

// Authority signs the certificates of one quorum.
type Authority struct {
	Certificate *x509.Certificate
	key         crypto.Signer
}

// NewAuthority makes an authority with a key of its own.
func NewAuthority(cluster string, now time.Time) (*Authority, error) {
	if err := CheckCluster(cluster); err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		// Each has a subject of its own: a certificate whose issuer is its subject is taken for the end of a chain.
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

// ReadAuthority reads what PEM has written.
func ReadAuthority(text []byte) (*Authority, error) {
	key, chain, err := ReadKeyPair(text)
	if err != nil {
		return nil, err
	}
	if !chain[0].IsCA {
		return nil, errors.New("its certificate is no authority's")
	}
	return &Authority{chain[0], key}, nil
}

const caNamePrefix = "quorum "

// Cluster is the id of its quorum.
func (a *Authority) Cluster() string {
	return strings.TrimPrefix(a.Certificate.Subject.CommonName, caNamePrefix)
}

// PEM is the key and the certificate. Whoever has it can be anybody in the quorum.
func (a *Authority) PEM() ([]byte, error) { return keyPairPEM(a.key, a.Certificate.Raw) }

// Sign makes a key and a certificate for somebody, as one text in PEM. Hosts are names and addresses under which others reach
// a member.
func (a *Authority) Sign(name Name, hosts []string, now time.Time) ([]byte, error) {
	uri, err := url.Parse(name.String())
	if err != nil {
		return nil, err
	}
	if _, err := ParseName(name.String()); err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: name.String()[len(scheme)+len(name.Cluster)+1:]},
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

// CrossSign makes a second certificate, in PEM, for the authority that follows this one. It lets those who believe only this one
// believe what the next one signs.
func (a *Authority) CrossSign(next *Authority) ([]byte, error) {
	template := *next.Certificate
	template.SerialNumber = nil // a new one
	der, err := x509.CreateCertificate(rand.Reader, &template, a.Certificate, template.PublicKey, a.key)
	if err != nil {
		return nil, fmt.Errorf("certificate of the next authority: %w", err)
	}
	return CertificatePEM(der), nil
}

// IssuedAt is when a certificate of this package was made, to the second.
func IssuedAt(c *x509.Certificate) time.Time { return c.NotBefore.Add(backdate) }

// Names reports whether a certificate is one that Sign made for this name and these hosts.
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

// CertificatePEM is one certificate.
func CertificatePEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// ReadKeyPair reads a key and the certificates for it, the owner's first. The errors never quote the text.
func ReadKeyPair(text []byte) (crypto.Signer, []*x509.Certificate, error) {
	var key crypto.Signer
	for rest := text; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		switch block.Type {
		case "ENCRYPTED PRIVATE KEY":
			return nil, nil, ErrEncryptedKey
		case "PRIVATE KEY", "EC PRIVATE KEY", "RSA PRIVATE KEY":
			if key != nil {
				return nil, nil, errors.New("it holds two private keys: want one")
			}
			if key = parseKey(block); key == nil {
				return nil, nil, errors.New("its private key cannot be read: want an EC, RSA or Ed25519 key in PKCS#8")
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

// ErrEncryptedKey says that a private key needs a password.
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

// ReadCertificates reads all certificates of a text in PEM, and passes over what else is there. There must be one at least.
func ReadCertificates(text []byte) ([]*x509.Certificate, error) {
	var all []*x509.Certificate
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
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
