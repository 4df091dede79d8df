package server

import (
	"crypto/tls"
	"crypto/x509"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// worldSecurity is the CA and the user of a quorum. It is zero without TLS.
type worldSecurity struct {
	authority     *identity.Authority
	keys          identity.Keys
	app, operator atomic.Pointer[client.Security]
}

const worldAccessFile = "/access/access.properties"

// secure makes the members require TLS and a password, before their first start.
func (s *worldQuorum) secure() {
	s.authority = must(identity.NewAuthority(s.ClusterID, time.Now()))
	s.keys = must(identity.KeysOf("first"))
	for _, m := range s.members {
		m.provision()
	}
	s.renewClients("first")
}

// provision writes all access files of a member.
func (m *worldMember) provision() {
	m.AccessFile = worldAccessFile
	if err := m.Disk.MkdirAll(path.Dir(worldAccessFile)); err != nil {
		m.t.Fatal(err)
	}
	m.writeUsers()
	m.trust(m.authority)
	m.certify(nil)
}

func (m *worldMember) writeAccessFile(name string, text []byte) {
	if err := vfs.WriteFileAtomic(m.Disk, path.Join(path.Dir(worldAccessFile), name), text); err != nil {
		m.t.Fatal(err)
	}
}

func (m *worldMember) writeUsers() {
	users := map[string]identity.Account{"app": {Role: identity.Append, Keys: m.keys}}
	access := identity.Access{Step: identity.StepTLS, Users: users}
	m.writeAccessFile(path.Base(worldAccessFile), access.Render())
}

func (m *worldMember) trust(authorities ...*identity.Authority) {
	var text []byte
	for _, a := range authorities {
		text = append(text, identity.CertificatePEM(a.Certificate.Raw)...)
	}
	m.writeAccessFile(identity.AuthorityFile, text)
}

// certify gives the member a certificate for its own name and its Service, followed by the chain.
func (m *worldMember) certify(chain []byte) {
	name := identity.Name{Cluster: m.ClusterID, Kind: identity.Voter, Node: int32(m.ID)}
	if m.onlyObserves() {
		name.Kind = identity.Observer
	}
	certificate := must(m.authority.Sign(name, []string{m.Host, m.name + "-service"}, time.Now()))
	m.writeAccessFile(identity.MemberFile, slices.Concat(certificate, chain))
}

// renewClients gives the applications and the operator the current CA for their next connections.
func (s *worldQuorum) renewClients(password string) {
	app := &tls.Config{RootCAs: x509.NewCertPool(), CurvePreferences: []tls.CurveID{tls.X25519}}
	app.RootCAs.AddCert(s.authority.Certificate)
	s.app.Store(&client.Security{TLS: app, User: "app", Password: password})

	operator := app.Clone()
	text := must(s.authority.Sign(identity.Name{Cluster: s.ClusterID, Kind: identity.Operator}, nil, time.Now()))
	operator.Certificates = []tls.Certificate{must(tls.X509KeyPair(text, text))}
	s.operator.Store(&client.Security{TLS: operator})
}

// rotate replaces the CA and the password during the faults, in the operator's stages.
func (c *clientWorld) rotate() {
	oldAuthority, oldKeys := c.authority, c.keys
	c.authority = must(identity.NewAuthority(c.ClusterID, time.Now()))
	c.keys = must(oldKeys.For("second"))
	c.keys.Former = &oldKeys

	c.after(time.Second, func() {
		c.logf("the members accept both CAs and both passwords")
		for _, m := range c.members {
			m.trust(oldAuthority, c.authority)
			m.writeUsers()
		}
	})
	c.after(5*time.Second, func() {
		c.logf("the members get certificates of the new CA")
		for _, m := range c.members {
			m.certify(must(oldAuthority.CrossSign(c.authority)))
		}
	})
	c.after(9*time.Second, func() {
		c.logf("the clients get the new CA and password")
		c.renewClients("second")
	})
	c.after(27*time.Second, func() {
		c.logf("the members drop the old CA and password")
		c.keys.Former = nil
		for _, m := range c.members {
			m.trust(c.authority)
			m.writeUsers()
		}
	})
}
