package cli

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestSyncSurvivesANewPasswordAndCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, files := t.TempDir(), t.TempDir()
		var sidecar *command
		for _, value := range []string{"before", "after"} {
			if err := os.RemoveAll(filepath.Join(dir, "access")); err != nil {
				t.Fatal(err)
			}
			dev := start(t, "dev", "--tls", "--voters", "1", "--observers", "0", "--dir", dir, "-o", "json")
			config := dev.addresses(t).ClientProperties
			if sidecar == nil {
				sidecar = start(t, "sync", "f/", files, "--command-config", config)
			}
			mustRun(t, "put", "f/a", value, "--command-config", config)
			time.Sleep(10 * time.Second)
			if got, err := os.ReadFile(filepath.Join(files, "a")); string(got) != value {
				t.Errorf("the file has %q, want %q: %v", got, value, err)
			}
			dev.stop(t)
		}
		sidecar.stop(t)
	})
}
