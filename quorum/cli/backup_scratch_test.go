package cli

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func TestVerifyRemovesOnlyTheCopiesOfKilledRuns(t *testing.T) {
	scratch := t.TempDir()
	killed := filepath.Join(scratch, "verify-"+rand.Text())
	ofEarlierRelease := filepath.Join(scratch, "verify-"+rand.Text()) // it has no lock file
	notes := filepath.Join(scratch, "verify-notes")
	err := errors.Join(os.WriteFile(killed+verifyLockSuffix, nil, 0o600), os.Symlink(notes, filepath.Join(scratch, "verify-"+rand.Text())))
	for _, dir := range []string{killed + "/data", ofEarlierRelease, notes} {
		err = errors.Join(err, os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/file", nil, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}

	mustRun(t, "backup", "verify", archive+"/plain", "--scratch", scratch)
	if left, err := vfs.OS.List(scratch); !slices.Equal(left, []string{"verify-notes"}) {
		t.Errorf("the scratch directory has %q, %v; want only verify-notes", left, err)
	}
	if _, err := os.Stat(notes + "/file"); err != nil {
		t.Errorf("verify followed a link: %v", err)
	}
}

func TestVerifyKeepsTheCopyOfAParallelRun(t *testing.T) {
	args := []string{"backup", "verify", archive + "/plain", "--scratch", t.TempDir()}
	var once sync.Once
	second := -1
	disk := vfs.WithFaults(vfs.OS, func(c vfs.Call) error {
		if c.Op == vfs.OpWrite && strings.Contains(c.Path, "/verify-") {
			once.Do(func() { second, _, _ = on(t, vfs.OS, args...) })
		}
		return nil
	})
	if first, _, stderr := on(t, disk, args...); first != 0 || second != 0 {
		t.Errorf("exit codes %d and %d: %s", first, second, stderr)
	}
}
