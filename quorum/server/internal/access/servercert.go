package access

import (
	"crypto/tls"
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// memberProtocol is the ALPN protocol that a member offers when it connects to another member. Members
// forward requests to each other's CLIENT listener, and accept only the quorum's own certificates. The
// protocol tells that listener to present the member certificate and not the optional server
// certificate.
const memberProtocol = "kraft-member"

// serverCertificate is the content of identity.ServerFile.
type serverCertificate struct {
	tls.Certificate
	generation string
}

// ServerCertificateFile returns the path of the optional server certificate.
func (ctl *Control) ServerCertificateFile() string {
	return path.Join(path.Dir(ctl.File), identity.ServerFile)
}

// LoadServerCertificate loads the optional server certificate if it has changed.
func (ctl *Control) LoadServerCertificate() error {
	file := ctl.ServerCertificateFile()
	text, err := vfs.ReadFile(ctl.FS, file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	generation := identity.ServerGeneration(text)
	if generation == ctl.serverGeneration() {
		return nil
	}
	var next *serverCertificate
	if err == nil {
		pair, err := tls.X509KeyPair(text, text)
		if err != nil {
			return err
		}
		next = &serverCertificate{pair, generation}
	}
	ctl.serverCertificate.Store(next)
	ctl.Log.Info("Reloaded the server certificate", "file", file)
	return nil
}

// serverGeneration identifies the server certificate in use. It is empty if there is none.
func (ctl *Control) serverGeneration() string {
	if c := ctl.serverCertificate.Load(); c != nil {
		return c.generation
	}
	return ""
}

// withServerCertificate adds the optional server certificate to a client listener's TLS configuration.
// A client gets that certificate if it connects by a name that the certificate covers. Other clients
// keep getting the member's own certificate.
func (ctl *Control) withServerCertificate(own *tls.Config) *tls.Config {
	c := ctl.serverCertificate.Load()
	if c == nil {
		return own
	}
	both := own.Clone()
	both.Certificates = nil
	both.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if c.suits(hello) {
			return &c.Certificate, nil
		}
		return &own.Certificates[0], nil
	}
	return both
}

func (c *serverCertificate) suits(hello *tls.ClientHelloInfo) bool {
	switch {
	case slices.Contains(hello.SupportedProtos, memberProtocol):
		return false
	case hello.ServerName == "": // a client that connects by IP address sends no name
		return len(c.Leaf.IPAddresses) > 0
	}
	return c.Leaf.VerifyHostname(hello.ServerName) == nil
}
