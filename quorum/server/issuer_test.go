package server

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// issuer makes the access files of a cluster.
type issuer struct {
	t         testing.TB
	authority *identity.Authority
	access    identity.Access
	trusted   []byte // ca.crt
}

// newIssuer creates a CA and one user for each role. A user's name and password are the role's name.
func newIssuer(t testing.TB) *issuer {
	t.Helper()
	authority, err := identity.NewAuthority(testCluster, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	k := &issuer{t: t, authority: authority, access: identity.Access{Step: identity.StepTLS, Users: map[string]identity.Account{}}}
	k.trusted = identity.CertificatePEM(authority.Certificate.Raw)
	for _, role := range []identity.Role{identity.None, identity.Read, identity.Append, identity.Admin} {
		keys, err := identity.KeysOf(string(role))
		if err != nil {
			t.Fatal(err)
		}
		k.access.Users[string(role)] = identity.Account{Role: role, Keys: keys}
	}
	return k
}

func (k *issuer) member(id raft.NodeID) identity.Name {
	n := identity.Name{Cluster: testCluster, Kind: identity.Voter, Node: int32(id)}
	if id >= 1000 {
		n.Kind = identity.Observer
	}
	return n
}

// write creates or replaces a member's access files, access.properties last.
func (k *issuer) write(m *testMember) {
	k.t.Helper()
	owner, _ := k.signed(k.member(m.ID))
	dir := filepath.Join(m.cluster.root, "access", fmt.Sprint(m.ID))
	m.AccessFile = filepath.Join(dir, "access.properties")
	for _, f := range []struct {
		name string
		text []byte
	}{{MemberFile, owner}, {AuthorityFile, k.trusted}, {"access.properties", k.access.Render()}} {
		m.cluster.writeFile(filepath.Join(dir, f.name), f.text)
	}
}

// signed returns the PEM text with key and certificate twice, to fit tls.X509KeyPair.
func (k *issuer) signed(n identity.Name) (certificate, key []byte) {
	k.t.Helper()
	text, err := k.authority.Sign(n, []string{"127.0.0.1"}, time.Now())
	if err != nil {
		k.t.Fatal(err)
	}
	return text, text
}

// tls returns a client configuration with a certificate for n, or without one if n is the zero value.
func (k *issuer) tls(n identity.Name) *tls.Config {
	n.Cluster = testCluster
	return k.tlsOf(n)
}

// tlsOf is tls for a name of any cluster.
func (k *issuer) tlsOf(n identity.Name) *tls.Config {
	k.t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(k.trusted)
	c := &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}
	if n.Kind != "" {
		own, err := tls.X509KeyPair(k.signed(n))
		if err != nil {
			k.t.Fatal(err)
		}
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil }
	}
	return c
}

// insecure turns off the verification of the server.
func insecure(c *tls.Config) *tls.Config {
	c.InsecureSkipVerify = true
	return c
}

func newSecureCluster(t testing.TB, voters, observers int, extra ...string) (*cluster, *issuer) {
	t.Helper()
	c, k := &cluster{t: t}, newIssuer(t)
	c.prepare = k.write
	c.form(voters, observers, extra...)
	return c, k
}

func login(user, password string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())
}

func (c *cluster) appender(k *issuer, opts ...kgo.Opt) *kgo.Client {
	if k != nil {
		opts = append(opts, c.withTLS(k.tls(identity.Name{})), login("append", "append"))
	}
	return c.client(append(opts, kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// newSecureSocketCluster is newSecureCluster on loopback sockets and the real disk.
func newSecureSocketCluster(t testing.TB, voters, observers int, extra ...string) (*cluster, *issuer) {
	t.Helper()
	k := newIssuer(t)
	c := &cluster{t: t, sockets: true, prepare: k.write}
	c.form(voters, observers, extra...)
	return c, k
}

// reload replaces the members' access.properties atomically, and waits until each has reloaded it.
func (k *issuer) reload(c *cluster, members ...*testMember) {
	k.t.Helper()
	taken := func(m *testMember) int { return len(m.logs.with("Reloaded access files")) }
	before := map[*testMember]int{}
	for _, m := range members {
		before[m] = taken(m)
		if err := vfs.WriteFileAtomic(c.disk, m.AccessFile, k.access.Render()); err != nil {
			k.t.Fatal(err)
		}
	}
	c.await("the members to take their new files", func() bool {
		return !slices.ContainsFunc(members, func(m *testMember) bool { return taken(m) == before[m] })
	})
}
