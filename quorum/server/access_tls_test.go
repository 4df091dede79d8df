package server

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

func TestClientListenerOffersOnlyAEADSuites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		address := c.leader().Listeners[config.Client]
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
				return c.connect(ctx, network, m.Listeners[config.Controller])
			}
		}
		c.form(3, 0)
		c.await("the members to dial", func() bool { return selfDials.Load() > 30 })
		for _, m := range c.members {
			if lines := m.logs.with("TLS handshake with a member failed"); len(lines) > 0 {
				t.Errorf("member %d logged %q", m.ID, lines)
			}
		}
	})
}

// A member tries the bootstrap name for a leader whose own address fails. That name may lead to any other member.
func TestAnotherMemberAtTheBootstrapNameIsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "all.example:9093"
		c, k := &cluster{t: t}, newIssuer(t)
		c.prepare = func(m *testMember) { k.write(m) }
		c.form(3, 1)
		leader, observer := c.leader(), c.members[3]
		c.stop(observer)

		var behindName atomic.Pointer[testMember]
		connections, disconnect := context.WithCancel(t.Context())
		behindName.Store(leader)
		observer.Bootstrap = []string{name}
		observer.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != name {
				return nil, syscall.EHOSTUNREACH
			}
			m := behindName.Load()
			conn, err := c.connect(ctx, network, m.Listeners[config.Controller])
			if err == nil && m == leader {
				context.AfterFunc(connections, func() { _ = conn.Close() })
			}
			return conn, err
		}
		c.start(observer)
		c.leader() // the observer follows it at the bootstrap name
		behindName.Store(c.members[(leader.ID+1)%3])
		disconnect()
		time.Sleep(2 * time.Second)
		if lines := observer.logs.with("TLS handshake with a member failed"); len(lines) > 0 {
			t.Errorf("the observer logged %q", lines)
		}
	})
}
