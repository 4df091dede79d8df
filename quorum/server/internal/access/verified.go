package access

import (
	"crypto/x509"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// verifiedCertificates remembers the certificates that were accepted in the current second, which is the precision of their
// validity dates. Checking a signature is a large part of a connection's cost. A certificate is checked in the handshake,
// at the first request, and on all open connections at once after the access files change, and a fleet shares one.
type verifiedCertificates struct {
	mu     sync.Mutex
	second int64
	names  map[string]identity.Name // by the certificate's bytes
}

// verify returns the result of trust.Verify. The chain must not be empty, and trust must be the same in all calls.
func (v *verifiedCertificates) verify(trust identity.Trust, chain []*x509.Certificate, now time.Time) (identity.Name, error) {
	v.mu.Lock()
	if v.names == nil || v.second != now.Unix() {
		v.second, v.names = now.Unix(), map[string]identity.Name{}
	}
	names := v.names
	name, known := names[string(chain[0].Raw)]
	v.mu.Unlock()
	if known {
		return name, nil
	}
	name, err := trust.Verify(chain, now)
	if err == nil {
		v.mu.Lock()
		defer v.mu.Unlock()
		names[string(chain[0].Raw)] = name
	}
	return name, err
}
