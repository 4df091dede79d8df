//go:build unix

package storage_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func TestAMemberDeletesOnlyItsOwnFiles(t *testing.T) {
	const log, segment = storage.DefaultTopic + "-0", "/00000000000000000007.log"
	dir := t.TempDir()
	must(t, storage.Format(vfs.OS, dir, storage.FormatOptions{ClusterID: opts.ClusterID, NodeID: opts.NodeID, KRaftVersion: 1}))
	wantKept := map[string]bool{
		"app.log.tmp":                       true,
		log + "/app.log.deleted":            true,
		log + segment + ".tmp":              false,
		log + ".damaged-1" + segment:        false,
		log + ".damaged-1" + segment + ".1": true,
		log + ".damaged-1.copy" + segment:   true,
		log + ".damaged-2/quorum-state":     false,
		"linked" + segment:                  true,
	}
	for name := range wantKept {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	must(t, os.Symlink("linked", filepath.Join(dir, log+".damaged-3")))

	d := ok(storage.Open(vfs.OS, dir, opts))
	defer d.Abandon()
	if err := d.DeleteQuarantined(); err == nil {
		t.Error("two quarantine directories remain, but there is no error")
	}

	wantKept[log+".damaged-2"] = false
	for name, want := range wantKept {
		if kept := ok(vfs.Exists(vfs.OS, filepath.Join(dir, name))); kept != want {
			t.Errorf("%s exists: %t, want %t", name, kept, want)
		}
	}
}
