package cli

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// readCommandConfig reads a properties file in the format of Kafka's tools, and ignores keys that are
// not about security. Errors never quote a value, which may be a password or a key.
func (e *Env) readCommandConfig(file string) (*client.Security, error) {
	text, err := e.readFile(file, config.MaxBytes)
	if err != nil {
		return nil, err
	}
	values, err := config.ReadProperties(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	s, err := (&commandConfig{e, values}).security()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return s, nil
}

// fitConfigHint says what is wrong with --command-config where the client, which knows no flags, asks for one that was given.
// It works on the text, because one error may tell of several members.
func fitConfigHint(cmd *cobra.Command, text string) string {
	flag := cmd.Flags().Lookup("command-config")
	if flag == nil || !flag.Changed {
		return text
	}
	lack := fmt.Sprintf("%s sets no security.protocol=SSL or SASL_SSL", flag.Value)
	if flag.Value.String() == "" {
		lack = "--command-config names no file"
	}
	return strings.ReplaceAll(text, ": want --command-config?", ", but "+lack+": want a user's client.properties or admin.properties")
}

type commandConfig struct {
	env    *Env
	values map[string]string
}

func (c *commandConfig) security() (*client.Security, error) {
	s := &client.Security{TLS: &tls.Config{MinVersion: tls.VersionTLS12}}
	logsIn := false
	switch protocol := strings.ToUpper(c.values["security.protocol"]); protocol {
	case "", "PLAINTEXT":
		if protocol == "" && c.values["sasl.jaas.config"]+c.values["ssl.truststore.certificates"]+c.values["ssl.truststore.location"] != "" {
			return nil, errors.New("security.protocol is missing: want SASL_SSL for a password, SSL for a certificate, or PLAINTEXT")
		}
		return nil, nil //nolint:nilnil // plain
	case "SSL":
	case "SASL_SSL":
		logsIn = true
	default:
		return nil, fmt.Errorf("security.protocol=%s: want PLAINTEXT, SSL or SASL_SSL", protocol)
	}
	if c.values["sasl.username"]+c.values["ssl.ca.location"] != "" && c.values["sasl.jaas.config"] == "" && logsIn {
		return nil, errors.New("it has the keys of librdkafka: want the user's client.properties")
	}
	for _, set := range []func(*tls.Config) error{c.protocols, c.trust, c.certificate} {
		if err := set(s.TLS); err != nil {
			return nil, err
		}
	}
	if algorithm, set := c.values["ssl.endpoint.identification.algorithm"]; set && algorithm == "" {
		skipHostnameCheck(s.TLS)
	}
	if logsIn {
		var err error
		if s.User, s.Password, err = c.login(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (c *commandConfig) protocols(t *tls.Config) error {
	list := c.values["ssl.enabled.protocols"]
	if list == "" {
		return nil
	}
	t.MinVersion, t.MaxVersion = 0, 0
	for name := range strings.SplitSeq(list, ",") {
		version := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[strings.TrimSpace(name)]
		if version == 0 {
			continue // an older one, which no member speaks
		}
		if t.MinVersion == 0 || version < t.MinVersion {
			t.MinVersion = version
		}
		t.MaxVersion = max(t.MaxVersion, version)
	}
	if t.MaxVersion == 0 {
		return errors.New("ssl.enabled.protocols: want TLSv1.2 or TLSv1.3 among them")
	}
	return nil
}

// trust takes the authorities of the file; without any, those of the machine.
func (c *commandConfig) trust(t *tls.Config) error {
	text, where, err := c.store("ssl.truststore", c.values["ssl.truststore.certificates"])
	if err != nil || text == nil {
		return err
	}
	authorities, err := identity.ReadCertificates(text)
	if err != nil {
		return fmt.Errorf("%s: %w", where, err)
	}
	t.RootCAs = x509.NewCertPool()
	for _, a := range authorities {
		t.RootCAs.AddCert(a)
	}
	return nil
}

func (c *commandConfig) certificate(t *tls.Config) error {
	inline := ""
	if key := c.values["ssl.keystore.key"]; key != "" {
		inline = key + "\n" + c.values["ssl.keystore.certificate.chain"]
	}
	text, where, err := c.store("ssl.keystore", inline)
	if err != nil || text == nil {
		return err
	}
	key, chain, err := identity.ReadKeyPair(text)
	if errors.Is(err, identity.ErrEncryptedKey) {
		return fmt.Errorf("%s: %w: take the password off it with: openssl pkcs8 -in key.pem -out plain.pem", where, err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", where, err)
	}
	own := ownCertificate(key, chain)
	t.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
	return nil
}

func ownCertificate(key crypto.Signer, chain []*x509.Certificate) *tls.Certificate {
	own := &tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, each := range chain {
		own.Certificate = append(own.Certificate, each.Raw)
	}
	return own
}

// store is the text of a store in PEM, from the file itself or from another one; nil: there is none.
func (c *commandConfig) store(name, inline string) (text []byte, where string, err error) {
	if inline != "" {
		return tidyPEM([]byte(inline)), name, nil
	}
	where = c.values[name+".location"]
	if where == "" {
		return nil, "", nil
	}
	if text, err = c.env.readFile(where, config.MaxBytes); err != nil {
		return nil, where, err
	}
	// keytool writes PKCS12 also under the name .jks, so the content tells.
	if bytes.Contains(text, []byte("-----BEGIN ")) {
		return tidyPEM(text), where, nil
	}
	convert := "keytool -list -rfc -keystore " + where + " >store.pem"
	if name == "ssl.keystore" {
		convert = "openssl pkcs12 -nodes -in " + where + " -out store.pem"
		if bytes.HasPrefix(text, []byte{0xfe, 0xed, 0xfe, 0xed}) {
			convert = "keytool -importkeystore -srckeystore " + where + " -destkeystore store.p12 -deststoretype PKCS12 && openssl pkcs12 -nodes -in store.p12 -out store.pem"
		}
	}
	return nil, where, fmt.Errorf("%s.location=%s is no store in PEM: convert it with: %s, then set %s.type=PEM and %s.location=store.pem", name, where, convert, name, name)
}

var pemBoundary = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// tidyPEM gives BEGIN and END lines of their own, which Go wants and Kafka does not. A value that is continued over lines has lost them.
func tidyPEM(text []byte) []byte { return pemBoundary.ReplaceAll(text, []byte("\n$1\n")) }

// jaasOption is a comment, or a name and a value: in double quotes, in single quotes, or bare.
var jaasOption = regexp.MustCompile(`/\*(?s:.*?)\*/|//.*|(\w+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s;"']+))`)

func (c *commandConfig) login() (user, password string, err error) {
	if m := c.values["sasl.mechanism"]; m != identity.Mechanism {
		return "", "", fmt.Errorf("sasl.mechanism=%s: want %s", m, identity.Mechanism)
	}
	jaas := c.values["sasl.jaas.config"]
	if c.values["config.providers"] != "" && strings.Contains(jaas, "${") {
		return "", "", errors.New("sasl.jaas.config: config.providers are not read: want the values in place of ${…}")
	}
	for _, option := range jaasOption.FindAllStringSubmatch(jaas, -1) {
		value := option[4]
		if value == "" {
			value = regexp.MustCompile(`\\(.)`).ReplaceAllString(option[2]+option[3], "$1")
		}
		switch option[1] {
		case "username":
			user = value
		case "password":
			password = value
		}
	}
	if !strings.Contains(jaas, "ScramLoginModule") || user == "" || password == "" {
		return "", "", errors.New(`sasl.jaas.config: want org.apache.kafka.common.security.scram.ScramLoginModule required username="…" password="…";`)
	}
	return user, password, nil
}

// skipHostnameCheck takes the certificate of whoever has one of the authorities, whatever its host is called.
func skipHostnameCheck(t *tls.Config) {
	roots := t.RootCAs
	t.InsecureSkipVerify = true // all but the host is checked here
	t.VerifyConnection = func(c tls.ConnectionState) error {
		between := x509.NewCertPool()
		for _, each := range c.PeerCertificates[1:] {
			between.AddCert(each)
		}
		_, err := c.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
		return err
	}
}
