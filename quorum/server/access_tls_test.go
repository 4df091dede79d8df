package server

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

func TestClientListenerOffersOnlyAEADSuites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		address := c.leader().listeners[config.Client]
		for suite, want := range map[uint16]bool{
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256:       true,
			tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: true,
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA:          false,
			tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA:          false,
		} {
			old := k.tls(identity.Name{})
			old.MaxVersion, old.CipherSuites = tls.VersionTLS12, []uint16{suite}
			if _, _, err := transport.Connect(t.Context(), c.mustConnect(address), old); (err == nil) != want {
				t.Errorf("%s: got %v, want a connection: %t", tls.CipherSuiteName(suite), err, want)
			}
		}
	})
}

// A name that stands for all members also leads to the member that dials it.
func TestDialingOneselfIsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := &cluster{t: t}, newIssuer(t)
		var selfDials atomic.Int32
		c.prepare = func(m *testMember) {
			k.write(m)
			m.dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
				selfDials.Add(1)
				return c.connect(ctx, network, m.listeners[config.Controller])
			}
		}
		c.form(3, 0)
		c.await("the members to dial", func() bool { return selfDials.Load() > 30 })
		for _, m := range c.members {
			if lines := m.logs.with("TLS handshake with a member failed"); len(lines) > 0 {
				t.Errorf("member %d logged %q", m.id, lines)
			}
		}
	})
}
