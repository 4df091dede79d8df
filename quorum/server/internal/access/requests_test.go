package access

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// An observer that advertises a host which is not in its certificate may fetch, but clients are not
// sent there.
func TestClientsAreSentToCertifiedHostsOnly(t *testing.T) {
	a := &files{Access: &identity.Access{Step: identity.StepTLS}}
	leaf := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	listeners := []raft.Endpoint{{Name: config.Client, Host: "127.0.0.1"}, {Name: config.Client, Host: "elsewhere"}}
	if got := a.certifiedHosts(&tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf}}, listeners); len(got) != 1 || got[0].Host != "127.0.0.1" {
		t.Errorf("by TLS: %+v", got)
	}
	if got := a.certifiedHosts(nil, listeners); len(got) != 0 {
		t.Errorf("in plain: %+v", got)
	}
}
