package client_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// rotate restarts the only member with a new CA and a new password, and returns the user's new client.properties.
func rotate(t *testing.T, q *memquorum.Quorum) []byte {
	t.Helper()
	m, password := q.Members[0], identity.NewPassword()
	ca, err := identity.NewAuthority(memquorum.ClusterID, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	certificate, signErr := ca.Sign(identity.Name{Cluster: memquorum.ClusterID, Kind: identity.Voter}, []string{m.Host}, time.Now())
	keys, keysErr := identity.KeysOf(password)
	access := identity.Access{Step: identity.StepTLS, Users: map[string]identity.Account{"app": {Role: identity.Append, Keys: keys}}}
	trust := identity.CertificatePEM(ca.Certificate.Raw)
	m.Stop()
	m.AccessFile = "/access/" + identity.AccessFile
	if err := errors.Join(signErr, keysErr, m.Disk.MkdirAll("/access"),
		vfs.WriteFileAtomic(m.Disk, "/access/"+identity.MemberFile, certificate),
		vfs.WriteFileAtomic(m.Disk, "/access/"+identity.AuthorityFile, trust),
		vfs.WriteFileAtomic(m.Disk, m.AccessFile, access.Render()),
	); err != nil {
		t.Fatal(err)
	}
	m.Start()
	q.Leader()
	user := identity.UserFiles{Name: "app", Password: password, Bootstrap: q.Addresses(config.Client), Authorities: trust}
	return user.Render()[identity.ClientFile]
}

func TestLoadedClientSurvivesANewPasswordAndCA(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		dir := t.TempDir()
		mount := func(properties []byte) {
			if err := os.WriteFile(filepath.Join(dir, identity.ClientFile), properties, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		mount(rotate(t, q))
		c, err := client.Load(dir)
		if err != nil {
			t.Fatal(err)
		}
		if c.GetSecurity() != nil {
			t.Error("unchanged files override the field Security")
		}
		c.Dial = q.Net.Dial
		table, tableErr := c.OpenTable(t.Context(), nil, client.TableOptions{IdleTimeout: time.Minute})
		log, logErr := c.OpenLog(nil, client.FromEarliest)
		if err := errors.Join(tableErr, logErr); err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		defer log.Close()
		if _, err := log.Append(t.Context(), []byte("k"), []byte("old")); err != nil {
			t.Fatal(err)
		}

		rotated := rotate(t, q)
		time.Sleep(5 * time.Second) // the kubelet updates the Secret later
		if table.Status().Err == nil {
			t.Error("the table does not report that its files are outdated")
		}
		mount(rotated)
		time.Sleep(5 * time.Second)
		if _, err := log.Append(t.Context(), []byte("k"), []byte("new")); err != nil {
			t.Fatal(err)
		}
		mustSync(t, table)
		wantContent(t, table, "", "k=new")
	})
}
