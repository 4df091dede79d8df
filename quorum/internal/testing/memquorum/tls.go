package memquorum

import (
	"crypto/tls"
	"crypto/x509"
	"path"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// The users of a quorum with Options.TLS. They may append, and OtherUser has no prefixes.
const (
	User      = "app"
	OtherUser = "other"
	Password  = "password"
)

const accessFile = "/access/access.properties"

// reloadTime is enough for every member to load changed access files.
const reloadTime = 3 * time.Second

// secure gives all members access files.
func (q *Quorum) secure() {
	q.authority = must(identity.NewAuthority(q.ClusterID, time.Now()))
	account := identity.Account{Role: identity.Append, Keys: must(identity.KeysOf(Password)), WritePrefix: q.options.WritePrefix}
	account.ReadPrefixes = q.options.ReadPrefixes
	q.access = identity.Access{Step: identity.StepTLS, Users: map[string]identity.Account{User: account}}
	q.access.Users[OtherUser] = identity.Account{Role: identity.Append, Keys: account.Keys}
	for _, m := range q.Members {
		m.AccessFile = accessFile
		if err := m.Disk.MkdirAll(path.Dir(accessFile)); err != nil {
			q.T.Fatal(err)
		}
		q.writeAccessFile(m, path.Base(accessFile), q.access.Render())
	}
	q.trust(q.authority)
	q.issue(nil)
}

// ClientTLS returns a client's TLS settings. With withCertificate, the client is User and needs no Password, which saves
// real CPU time.
func (q *Quorum) ClientTLS(withCertificate bool) *tls.Config {
	c := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519}}
	c.RootCAs.AddCert(q.authority.Certificate)
	if withCertificate {
		text := must(q.authority.Sign(identity.Name{Cluster: q.ClusterID, Kind: identity.User, User: User}, nil, time.Now()))
		c.Certificates = []tls.Certificate{must(tls.X509KeyPair(text, text))}
	}
	return c
}

// BackupAccess writes the access files of a backup to a disk, and returns the path of access.properties.
func (q *Quorum) BackupAccess(disk vfs.FS, node int32) string {
	if err := disk.MkdirAll(path.Dir(accessFile)); err != nil {
		q.T.Fatal(err)
	}

	backup := &Member{Disk: disk}
	name := identity.Name{Cluster: q.ClusterID, Kind: identity.Backup, Node: node}
	q.writeAccessFile(backup, path.Base(accessFile), (&identity.Access{Step: identity.StepTLS}).Render())
	q.writeAccessFile(backup, identity.AuthorityFile, identity.CertificatePEM(q.authority.Certificate.Raw))
	q.writeAccessFile(backup, identity.MemberFile, must(q.authority.Sign(name, []string{identity.BackupHost}, time.Now())))
	return accessFile
}

// RotatePassword gives User a new password, keeps the previous one valid, and waits until the members know.
func (q *Quorum) RotatePassword(password string) {
	previous := q.access.Users[User].Keys
	previous.Former = nil
	keys := must(previous.For(password))
	keys.Former = &previous
	q.setKeys(keys)
}

// ReplacePassword is like RotatePassword, but ends the previous password.
func (q *Quorum) ReplacePassword(password string) { q.setKeys(must(identity.KeysOf(password))) }

func (q *Quorum) setKeys(keys identity.Keys) {
	account := q.access.Users[User]
	account.Keys = keys
	q.access.Users[User] = account
	for _, m := range q.Members {
		q.writeAccessFile(m, path.Base(accessFile), q.access.Render())
	}
	time.Sleep(reloadTime)
}

// RotateCA replaces the CA in the operator's three stages. Clients that trust the old CA accept the new certificates.
// It calls renewClients while the members trust both CAs.
func (q *Quorum) RotateCA(renewClients func()) {
	old := q.authority
	q.authority = must(identity.NewAuthority(q.ClusterID, time.Now()))
	q.trust(old, q.authority)
	time.Sleep(reloadTime)
	q.issue(must(old.CrossSign(q.authority)))
	time.Sleep(reloadTime)
	renewClients()
	q.trust(q.authority)
	time.Sleep(reloadTime)
}

func (q *Quorum) trust(authorities ...*identity.Authority) {
	var text []byte
	for _, a := range authorities {
		text = append(text, identity.CertificatePEM(a.Certificate.Raw)...)
	}
	for _, m := range q.Members {
		q.writeAccessFile(m, identity.AuthorityFile, text)
	}
}

// issue gives each member a certificate of the current CA, followed by the chain.
func (q *Quorum) issue(chain []byte) {
	for i, m := range q.Members {
		name := identity.Name{Cluster: q.ClusterID, Kind: identity.Voter, Node: int32(m.ID)}
		if i >= len(q.Voters) {
			name.Kind = identity.Observer
		}
		q.writeAccessFile(m, identity.MemberFile, slices.Concat(must(q.authority.Sign(name, []string{m.Host}, time.Now())), chain))
	}
}

func (q *Quorum) writeAccessFile(m *Member, name string, text []byte) {
	if err := vfs.WriteFileAtomic(m.Disk, path.Join(path.Dir(accessFile), name), text); err != nil {
		q.T.Fatal(err)
	}
}

// must is for cryptography on valid arguments, which fails only because of a bug.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
