package clientconfig

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/youmark/pkcs8"
	"golang.org/x/text/encoding/unicode"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestStoresAsKafkaUsersHaveThem(t *testing.T) {
	authority := must(identity.NewAuthority("c", time.Now()))
	key, chain, err := identity.ReadKeyPair(must(authority.Sign(identity.Name{Cluster: "c", Kind: identity.User, User: "ops"}, nil, time.Now())))
	if err != nil {
		t.Fatal(err)
	}
	ca, own := authority.Certificate, chain[0]
	der := must(x509.MarshalPKCS8PrivateKey(key))
	java := keystore.New()
	var jks bytes.Buffer
	for _, err := range []error{
		java.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{Certificate: keystore.Certificate{Type: "X.509", Content: ca.Raw}}),
		java.SetPrivateKeyEntry("ops", keystore.PrivateKeyEntry{
			PrivateKey: der, CertificateChain: []keystore.Certificate{{Type: "X.509", Content: own.Raw}},
		}, []byte("key-secret")),
		java.Store(&jks, []byte("secret")),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	traditional := must(x509.EncryptPEMBlock(rand.Reader, "PRIVATE KEY", der, []byte("secret"), x509.PEMCipherAES256)) //nolint:staticcheck // as openssl ec does
	modern := &pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: must(pkcs8.MarshalPrivateKey(key, []byte("secret"), nil))}
	files := map[string][]byte{
		"der":         ca.Raw,
		"utf16":       must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes(identity.CertificatePEM(ca.Raw))),
		"jks":         jks.Bytes(),
		"trust.p12":   must(pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{ca}, "secret")),
		"own.p12":     must(pkcs12.Modern.Encode(key, ca, []*x509.Certificate{own}, "secret")), // the CA comes first
		"pkcs8":       slices.Concat(pem.EncodeToMemory(modern), identity.CertificatePEM(own.Raw)),
		"traditional": slices.Concat(pem.EncodeToMemory(traditional), identity.CertificatePEM(own.Raw)),
	}
	for lines, wantErr := range map[string]string{
		"truststore.location=der":                                                "",
		"truststore.location=utf16":                                              "",
		"truststore.location=jks":                                                "",
		"truststore.location=jks truststore.password=secret":                     "",
		"truststore.location=trust.p12 truststore.password=secret":               "",
		"truststore.location=own.p12 truststore.password=secret":                 "",
		"keystore.location=jks keystore.password=secret key.password=key-secret": "",
		"keystore.location=own.p12 keystore.password=secret":                     "",
		"keystore.location=pkcs8 key.password=secret":                            "",
		"keystore.location=traditional key.password=secret":                      "",

		"truststore.location=jks truststore.password=secret2": "ssl.truststore.password is wrong",
		"truststore.location=trust.p12":                       "ssl.truststore.password is wrong or missing",
		"keystore.location=jks keystore.password=secret":      "check ssl.key.password",
		"keystore.location=pkcs8 key.password=secret2":        "cannot be decrypted with ssl.key.password",
		"keystore.location=traditional":                       "is encrypted: set ssl.key.password",
	} {
		files["client"] = []byte("security.protocol=SSL\nbootstrap.servers=SSL://a:1, b:2\nssl." + strings.ReplaceAll(lines, " ", "\nssl."))
		s, err := Read("client", func(name string) ([]byte, error) {
			if files[name] == nil {
				return nil, fs.ErrNotExist
			}
			return files[name], nil
		})
		switch {
		case wantErr != "" || err != nil:
			if wantErr == "" || err == nil || !strings.Contains(err.Error(), wantErr) || strings.Contains(err.Error(), "secret") {
				t.Errorf("%s: got %v, want %q", lines, err, wantErr)
			}
		case !slices.Equal(s.Bootstrap, []string{"a:1", "b:2"}):
			t.Errorf("%s: bootstrap servers %q", lines, s.Bootstrap)
		case strings.HasPrefix(lines, "truststore"):
			if _, err := own.Verify(x509.VerifyOptions{Roots: s.TLS.RootCAs, KeyUsages: own.ExtKeyUsage}); err != nil {
				t.Errorf("%s: %v", lines, err)
			}
		case !must(s.TLS.GetClientCertificate(nil)).Leaf.Equal(own):
			t.Errorf("%s: another certificate", lines)
		}
	}
}

func TestTruststoreFromOpenSSLNamesTheWayOut(t *testing.T) {
	ca := identity.CertificatePEM(must(identity.NewAuthority("c", time.Now())).Certificate.Raw)
	export := exec.CommandContext(t.Context(), "openssl", "pkcs12", "-export", "-nokeys", "-passout", "pass:secret")
	export.Stdin = bytes.NewReader(ca)
	store, err := export.Output()
	if err != nil {
		need.Missing(t, "openssl cannot export: %v", err)
	}
	read := func(truststore []byte) error {
		files := map[string][]byte{
			"client": []byte("security.protocol=SSL\nssl.truststore.location=store\nssl.truststore.password=secret"), "store": truststore,
		}
		_, err := Read("client", func(name string) ([]byte, error) { return files[name], nil })
		return err
	}
	if err := read(store); err == nil || !strings.Contains(err.Error(), "use the CA's PEM file") {
		t.Errorf("got %v, want advice", err)
	}
	if err := read(ca); err != nil {
		t.Errorf("with the PEM file: %v", err)
	}
}
