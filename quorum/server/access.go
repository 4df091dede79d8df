package server

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// access is the parsed content of a member's access files: its certificate, the trusted CAs and the users. It is immutable; a
// reload replaces it. A member without access files has none, and then uses no TLS and no authorization.
type access struct {
	*identity.Access
	files  [3][]byte // the raw content of the files, to detect changes
	name   identity.Name
	own    tls.Certificate
	trust  identity.Trust
	wall   func() time.Time
	member *tls.Config // for CONTROLLER and ADMIN, which require a client certificate
	client *tls.Config // for CLIENT and EXTERNAL, where clients log in with SASL
	// plain records the addresses that still connect without TLS. It is carried over at each reload.
	plain *plainCallers
}

// These files are in the same directory as Options.AccessFile.
const (
	MemberFile    = identity.MemberFile
	AuthorityFile = identity.AuthorityFile
)

// accessPollInterval is how often a member checks its access files for changes.
const accessPollInterval = time.Second

// errAccess is wrapped by the errors that close a connection because the caller is not authorized.
var errAccess = errors.New("no access")

// openAccess loads the files at startup. If they are unusable the member must not run, because it would be unprotected.
func (s *server) openAccess() error {
	if s.AccessFile == "" {
		return nil
	}
	files, err := s.readAccessFiles()
	var a *access
	if err == nil {
		a, err = s.parseAccess(files)
	}
	if err != nil {
		return &Fatal{ConfigInvalid, err.Error(), err}
	}
	s.access.Store(a)
	return nil
}

func (s *server) readAccessFiles() (files [3][]byte, err error) {
	for i, name := range s.accessFiles() {
		if files[i], err = vfs.ReadFile(s.FS, name); err != nil {
			return files, fmt.Errorf("%s: %s", name, rootCause(err))
		}
	}
	return files, nil
}

func (s *server) accessFiles() [3]string {
	dir := path.Dir(s.AccessFile)
	return [3]string{s.AccessFile, path.Join(dir, MemberFile), path.Join(dir, AuthorityFile)}
}

// parseAccess parses the files and checks that they match each other and this member.
func (s *server) parseAccess(files [3][]byte) (*access, error) {
	names := s.accessFiles()
	a := &access{files: files, wall: s.Wall, plain: &plainCallers{}}
	properties, err := config.ReadProperties(files[0])
	if err == nil {
		a.Access, err = identity.ParseAccess(properties)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", names[0], err)
	}
	key, chain, err := identity.ReadKeyPair(files[1])
	if err == nil {
		a.name, err = identity.NameOf(chain[0])
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", names[1], err)
	}
	a.own = tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, c := range chain {
		a.own.Certificate = append(a.own.Certificate, c.Raw)
	}
	a.trust.Cluster = a.name.Cluster
	if a.trust.Authorities, err = identity.ReadCertificates(files[2]); err != nil {
		return nil, fmt.Errorf("%s: %w", names[2], err)
	}
	if err := s.checkCertificate(a); err != nil {
		return nil, fmt.Errorf("%s: %w", names[1], err)
	}
	a.configure()
	return a, nil
}

// checkCertificate checks that the certificate is valid for this member.
func (s *server) checkCertificate(a *access) error {
	if !a.name.IsMember() || raft.NodeID(a.name.Node) != s.cfg.NodeID {
		return fmt.Errorf("it is the certificate of %s: expected that of a member with node.id=%d", a.name, s.cfg.NodeID)
	}
	if dir := s.dir; dir != nil && dir.Meta().ClusterID != a.name.Cluster {
		return fmt.Errorf("it is the certificate of %s: expected one of cluster %s, as in %s", a.name, dir.Meta().ClusterID, s.cfg.LogDir)
	}
	if _, err := a.trust.Verify([]*x509.Certificate{a.own.Leaf}, s.Wall()); err != nil {
		return err
	}
	for _, e := range s.cfg.Advertised {
		if e.Name != config.Health && a.own.Leaf.VerifyHostname(e.Host) != nil {
			return fmt.Errorf("the certificate does not name %s, which listener %s is advertised as: run quorum certificate --host %s", e.Host, e.Name, e.Host)
		}
	}
	return nil
}

// watchAccess reloads the files when they change. It ignores invalid files, so a half-written file does no harm.
func (p *process) watchAccess() {
	ticker := time.NewTicker(accessPollInterval)
	defer ticker.Stop()
	lastErr := ""
	for {
		select {
		case <-ticker.C:
		case <-p.done:
			return
		}
		files, err := p.readAccessFiles()
		if err == nil && slices.EqualFunc(files[:], p.access.Load().files[:], bytes.Equal) {
			lastErr = ""
			continue
		}
		var next *access
		if err == nil {
			next, err = p.parseAccess(files)
		}
		if err != nil {
			if lastErr != err.Error() {
				lastErr = err.Error()
				p.Log.Warn("Kept the access files in use, because the new ones are invalid", "err", err)
			}
			continue
		}
		next.plain = p.access.Load().plain
		p.access.Store(next)
		p.peers.Renew()
		p.Log.Info("Reloaded access files", "file", p.AccessFile, "step", string(next.Step))
	}
}
