package access

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// files is the parsed content of a member's access files: its certificate, the trusted CAs and the users. It is immutable; a
// reload replaces it. A member without access files has none, and then uses no TLS and no authorization.
type files struct {
	*identity.Access
	raw    [3][]byte // the raw content of the files, to detect changes
	name   identity.Name
	own    tls.Certificate
	trust  identity.Trust
	wall   func() time.Time
	member *tls.Config // for CONTROLLER and ADMIN, which require a client certificate
	client *tls.Config // for CLIENT and EXTERNAL, where clients log in with SASL
	// plain records the addresses that still connect without TLS. It is carried over at each reload.
	plain *plainCallers
	// verified is only a cache, and starts empty at each reload.
	verified verifiedCertificates
}

// pollInterval is how often a member checks its access files for changes.
const pollInterval = time.Second

// errAccess is wrapped by the errors that close a connection because the caller is not authorized.
var errAccess = errors.New("no access")

// Load loads the files at startup. If they are unusable the member must not run, because it would be unprotected.
func (ctl *Control) Load() error {
	if ctl.File == "" {
		return nil
	}
	raw, err := ctl.readFiles()
	if err != nil {
		return err
	}
	loaded, err := ctl.parseFiles(raw)
	if err != nil {
		return err
	}
	ctl.files.Store(loaded)
	ctl.lastSerial.Store(rand.Uint64())
	return nil
}

// LogStart logs whether the member starts with TLS.
func (ctl *Control) LogStart() {
	loaded := ctl.files.Load()
	if loaded == nil {
		ctl.Log.Warn("Started without TLS, so every client has full access; to turn it on, pass --access-file, or set spec.security.mode on Kubernetes")
		return
	}
	plainClients := loaded.PlainClients || loaded.Step != identity.StepTLS
	ctl.Log.Info("Started with TLS", "file", ctl.File, "step", string(loaded.Step), "plainClients", plainClients)
}

// RequireCluster checks that the member's certificate is one of the cluster in the data directory, and requires the same of
// later certificates. It must be called before Watch.
func (ctl *Control) RequireCluster(id string) error {
	ctl.clusterID = id
	loaded := ctl.files.Load()
	if loaded == nil {
		return nil
	}
	if err := ctl.checkCertificate(loaded); err != nil {
		return fmt.Errorf("%s: %w", ctl.fileNames()[1], err)
	}
	return nil
}

func (ctl *Control) readFiles() (raw [3][]byte, err error) {
	for i, name := range ctl.fileNames() {
		if raw[i], err = vfs.ReadFile(ctl.FS, name); err != nil {
			return raw, fmt.Errorf("%s: %w", name, withoutPath(err))
		}
	}
	return raw, nil
}

// withoutPath removes the operation and the file name from an error of the file system.
func withoutPath(err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return failed.Err
	}
	return err
}

func (ctl *Control) fileNames() [3]string {
	dir := path.Dir(ctl.File)
	return [3]string{ctl.File, path.Join(dir, identity.MemberFile), path.Join(dir, identity.AuthorityFile)}
}

// parseFiles parses the files and checks that they match each other and this member.
func (ctl *Control) parseFiles(raw [3][]byte) (*files, error) {
	names := ctl.fileNames()
	loaded := &files{raw: raw, wall: ctl.Wall, plain: &plainCallers{}}
	properties, err := config.ReadProperties(raw[0])
	if err == nil {
		loaded.Access, err = identity.ParseAccess(properties)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", names[0], err)
	}
	key, chain, err := identity.ReadKeyPair(raw[1])
	if err == nil {
		loaded.name, err = identity.NameOf(chain[0])
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", names[1], err)
	}
	loaded.own = tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, c := range chain {
		loaded.own.Certificate = append(loaded.own.Certificate, c.Raw)
	}
	loaded.trust.Cluster = loaded.name.Cluster
	if loaded.trust.Authorities, err = identity.ReadCertificates(raw[2]); err != nil {
		return nil, fmt.Errorf("%s: %w", names[2], err)
	}
	if err := ctl.checkCertificate(loaded); err != nil {
		return nil, fmt.Errorf("%s: %w", names[1], err)
	}
	loaded.configure()
	return loaded, nil
}

// checkCertificate checks that the certificate is valid for this member.
func (ctl *Control) checkCertificate(loaded *files) error {
	isBackup := loaded.name.Kind == identity.Backup
	if !loaded.name.IsMember() && !isBackup || raft.NodeID(loaded.name.Node) != ctl.Config.NodeID {
		return fmt.Errorf("it is the certificate of %s: expected that of a member with node.id=%d", loaded.name, ctl.Config.NodeID)
	}
	if ctl.clusterID != "" && ctl.clusterID != loaded.name.Cluster {
		return fmt.Errorf("it is the certificate of %s: expected one of cluster %s, as in %s", loaded.name, ctl.clusterID, ctl.Config.LogDir)
	}
	if _, err := loaded.trust.Verify([]*x509.Certificate{loaded.own.Leaf}, ctl.Wall()); err != nil {
		return err
	}
	if isBackup {
		// A backup runs with observer.only and no listener but CONTROLLER, to which no peer connects.
		if !ctl.Config.ObserverOnly || len(ctl.Config.Advertised) > 1 {
			return fmt.Errorf("it is the certificate of %s, which only quorum backup run can use", loaded.name)
		}
		return nil
	}
	for _, e := range ctl.Config.Advertised {
		if e.Name != config.Health && loaded.own.Leaf.VerifyHostname(e.Host) != nil {
			return fmt.Errorf("the certificate does not name %s, which listener %s is advertised as: run `%s` with the directory of your CA, "+
				"and copy the member's files again", e.Host, e.Name, ctl.certificateCommand(loaded.own.Leaf))
		}
	}
	return nil
}

// certificateCommand returns the command that adds the advertised hosts to a certificate. It repeats the current hosts, because
// the command replaces them.
func (ctl *Control) certificateCommand(current *x509.Certificate) string {
	hosts := slices.Clone(current.DNSNames)
	for _, ip := range current.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	for _, e := range ctl.Config.Advertised {
		if e.Name != config.Health && !slices.Contains(hosts, e.Host) {
			hosts = append(hosts, e.Host)
		}
	}
	return shellquote.Command("quorum certificate ./access --node-id %s --host %s", ctl.Config.NodeID, strings.Join(hosts, ","))
}

// Watch reloads the files when they change, and calls reloaded each time, until the member stops. It ignores invalid files,
// so a half-written file does no harm. It also reviews the connections that have a previous password.
func (ctl *Control) Watch(reloaded func()) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	lastErr := ""
	for tick := uint64(0); ; tick++ {
		select {
		case <-ticker.C:
		case <-ctl.Done:
			return
		}
		ctl.reviewPreviousPasswords(tick)

		raw, err := ctl.readFiles()
		if err == nil && slices.EqualFunc(raw[:], ctl.files.Load().raw[:], bytes.Equal) {
			lastErr = ""
			continue
		}
		var next *files
		if err == nil {
			next, err = ctl.parseFiles(raw)
		}
		if err != nil {
			if lastErr != err.Error() {
				lastErr = err.Error()
				ctl.Log.Warn("Kept the access files in use, because the new ones are invalid", "err", err)
			}
			continue
		}
		next.plain = ctl.files.Load().plain
		ctl.replaceFiles(next)
		reloaded()
		ctl.Log.Info("Reloaded access files", "file", ctl.File, "step", string(next.Step))
	}
}
