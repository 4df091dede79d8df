package backup

import (
	"errors"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// The operator replaces an observer's certificate with a backup's when it is upgraded. The second certificate is from a new CA
// here, so that the backup can reconnect only if it has loaded it.
func TestARunningBackupSwitchesToABackupCertificate(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.put("key", "value")
		voter, o := w.q.Members[0], w.options()
		const file = "/access/" + identity.AccessFile
		install := func(kind identity.Kind, host string) {
			ca, err := identity.NewAuthority(memquorum.ClusterID, time.Now())
			must(w, err)
			write := func(disk vfs.FS, kind identity.Kind, node int32, host string) {
				certificate, err := ca.Sign(identity.Name{Cluster: memquorum.ClusterID, Kind: kind, Node: node}, []string{host}, time.Now())
				must(w, errors.Join(err, disk.MkdirAll("/access")))
				must(w, errors.Join(
					vfs.WriteFileAtomic(disk, "/access/"+identity.MemberFile, certificate),
					vfs.WriteFileAtomic(disk, "/access/"+identity.AuthorityFile, identity.CertificatePEM(ca.Certificate.Raw)),
					vfs.WriteFileAtomic(disk, file, []byte("step=tls\n")),
				))
			}
			voter.Stop()
			write(voter.Disk, identity.Voter, 0, voter.Host)
			write(o.FS, kind, 9999, host)
			voter.AccessFile = file
			voter.Start()
			w.q.Leader()
		}
		install(identity.Observer, "backup.example.com")
		b := w.startBackup(func(started *Options) { started.FS, started.AccessFile = o.FS, file })
		b.current()
		install(identity.Backup, identity.BackupHost)
		time.Sleep(2 * noContactAfter)
		b.current()
		w.restoreAll()
	})
}
