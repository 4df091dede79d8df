package clientconfig

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/youmark/pkcs8"
	"golang.org/x/text/encoding/unicode"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// The prefixes of the properties that configure the truststore and the keystore, and the property with
// the private key's password.
const (
	trustStore = "ssl.truststore"
	keyStore   = "ssl.keystore"
	keyKey     = "ssl.key.password"
)

// store returns the truststore or keystore as unencrypted PEM, or nil if it is not configured. The
// argument inline is the store's content if the properties contain it; otherwise the store is read
// from its file. The result where is the file or property prefix to name in error messages.
func (f *file) store(name, inline string) (text []byte, where string, err error) {
	text, where = []byte(inline), name
	if inline == "" {
		where = f.values[name+".location"]
		if where == "" {
			return nil, "", nil
		}
		if text, err = f.read(where); err != nil {
			if regexp.MustCompile(`(?m)^\s*` + regexp.QuoteMeta(name) + `\.location.*\\\S`).Match(f.text) {
				err = fmt.Errorf(`%w (a backslash in %s.location starts an escape sequence: write / or \\)`, err, name)
			}
			return nil, where, err
		}
	}
	if text, err = f.toPEM(name, text); err != nil {
		return nil, where, fmt.Errorf("%s: %w", where, err)
	}
	return text, where, nil
}

// toPEM converts a truststore or keystore to unencrypted PEM. It detects the format from the content
// and ignores the configured type, because keytool writes PKCS12 even to files named .jks.
func (f *file) toPEM(name string, data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}) {
		return f.fromJKS(name, data)
	}
	if bytes.HasPrefix(data, []byte{0xff, 0xfe}) || bytes.HasPrefix(data, []byte{0xfe, 0xff}) {
		// The data starts with a UTF-16 byte order mark. Decoding does not fail, because it replaces invalid
		// input.
		data, _ = unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Bytes(data)
	}
	if bytes.Contains(data, []byte("-----BEGIN ")) {
		if name == trustStore {
			return tidyPEM(data), nil
		}
		return f.decryptKeys(tidyPEM(data))
	}
	if certificates, err := x509.ParseCertificates(data); err == nil && len(certificates) > 0 {
		return certificatesPEM(certificates), nil
	}
	return f.fromPKCS12(name, data)
}

var pemBoundary = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// tidyPEM puts the BEGIN and END markers on their own lines, which Go requires and Kafka does not. PEM
// text in a property that is continued with backslashes has lost its line breaks.
func tidyPEM(text []byte) []byte { return pemBoundary.ReplaceAll(text, []byte("\n$1\n")) }

// decryptKeys decrypts the private keys in PEM text, both PKCS#8 and OpenSSL's traditional format.
func (f *file) decryptKeys(text []byte) ([]byte, error) {
	var out []byte
	password := []byte(f.values[keyKey])
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		var err error
		switch {
		case block.Type != "ENCRYPTED PRIVATE KEY" && block.Headers["DEK-Info"] == "":
		case len(password) == 0:
			return nil, errors.New("its private key is encrypted: set " + keyKey)
		case block.Type == "ENCRYPTED PRIVATE KEY":
			var key any
			if key, err = pkcs8.ParsePKCS8PrivateKey(block.Bytes, password); err == nil {
				block, err = keyBlock(key)
			}
		default:
			block.Bytes, err = x509.DecryptPEMBlock(block, password) //nolint:staticcheck // weak, but it is what users have on disk
			block.Headers = nil
		}
		if err != nil {
			return nil, fmt.Errorf("its private key cannot be decrypted with %s (%w); if the password is right, convert the key: "+
				"openssl pkcs8 -topk8 -v2 aes256", keyKey, err)
		}
		out = append(out, pem.EncodeToMemory(block)...)
	}
	return out, nil
}

func (f *file) fromPKCS12(name string, data []byte) ([]byte, error) {
	password := f.values[name+".password"]
	if name == trustStore {
		if certificates, err := pkcs12.DecodeTrustStore(data, password); err == nil {
			return certificatesPEM(certificates), nil
		}
	}
	key, first, others, err := pkcs12.DecodeChain(data, password) // a keystore can serve as truststore too
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return nil, fmt.Errorf("%s.password is wrong or missing", name)
	}
	if err != nil && name == trustStore && strings.Contains(err.Error(), "private key missing") {
		return nil, errors.New("its certificates are not marked as trusted, as after openssl pkcs12 -export -nokeys, and Java ignores them too: " +
			"use the CA's PEM file instead, or create the truststore with keytool -importcert")
	}
	if err != nil {
		return nil, fmt.Errorf("it is not PEM, DER or JKS, and cannot be read as PKCS12: %w", err)
	}
	chain := append([]*x509.Certificate{first}, others...)
	// A store that also has trusted CAs may list them before the key's certificate.
	if signer, ok := key.(crypto.Signer); ok {
		if i := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
			public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
			return ok && public.Equal(signer.Public())
		}); i > 0 {
			chain[0], chain[i] = chain[i], chain[0]
		}
	}
	block, err := keyBlock(key)
	if err != nil {
		return nil, err
	}
	return append(pem.EncodeToMemory(block), certificatesPEM(chain)...), nil
}

func (f *file) fromJKS(name string, data []byte) ([]byte, error) {
	password := f.values[name+".password"]
	store := keystore.New(keystore.WithOrderedAliases())
	// A JKS store's password is used only for an integrity checksum at the end of the file. Java skips
	// that check if no password is set, so ignore the error in that case, provided that entries were read.
	if err := store.Load(bytes.NewReader(data), []byte(password)); err != nil && (password != "" || len(store.Aliases()) == 0) {
		return nil, fmt.Errorf("%s.password is wrong, or the JKS store is damaged: %w", name, err)
	}
	var out []byte
	for _, alias := range store.Aliases() {
		switch {
		case name == trustStore && store.IsTrustedCertificateEntry(alias):
			entry, err := store.GetTrustedCertificateEntry(alias)
			if err != nil {
				return nil, err
			}
			out = append(out, identity.CertificatePEM(entry.Certificate.Content)...)
		case name == keyStore && store.IsPrivateKeyEntry(alias):
			entry, err := store.GetPrivateKeyEntry(alias, []byte(cmp.Or(f.values[keyKey], password)))
			if err != nil {
				return nil, fmt.Errorf("its key %s cannot be decrypted: check %s, or else %s.password", alias, keyKey, name)
			}
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: entry.PrivateKey})...)
			for _, c := range entry.CertificateChain {
				out = append(out, identity.CertificatePEM(c.Content)...)
			}
		}
	}
	if out == nil {
		return nil, fmt.Errorf("the JKS store has no entry of the kind that %s needs", name)
	}
	return out, nil
}

func keyBlock(key any) (*pem.Block, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return &pem.Block{Type: "PRIVATE KEY", Bytes: der}, err
}

func certificatesPEM(certificates []*x509.Certificate) []byte {
	var out []byte
	for _, c := range certificates {
		out = append(out, identity.CertificatePEM(c.Raw)...)
	}
	return out
}
