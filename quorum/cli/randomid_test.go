package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// newDevelopmentVoter has the manual's file for a single voter, and an empty directory.
func newDevelopmentVoter(t *testing.T) *container {
	t.Helper()
	c := newContainer(t, func(v map[string]string) {
		v["cluster.id"] = "random"
		v["controller.quorum.voters"] = "0@" + v["controller.quorum.bootstrap.servers"]
	})
	c.loseVolume()
	return c
}

func (c *container) loseVolume() {
	c.t.Helper()
	if err := os.RemoveAll(c.data); err != nil {
		c.t.Fatal(err)
	}
}

func (c *container) clusterID() string {
	c.t.Helper()
	meta, err := storage.ReadMeta(c.fs, c.data)
	if err != nil {
		c.t.Fatal(err)
	}
	return meta.ClusterID
}

// runAndPut starts the voter, and writes the keys.
func (c *container) runAndPut(keys ...string) *command {
	c.t.Helper()
	voter := start(c.t, "run", "--config", c.config)
	time.Sleep(5 * time.Second)
	for _, key := range keys {
		mustRun(c.t, "put", key, "v", "--bootstrap-server", c.clients)
	}
	return voter
}

func TestARandomClusterIDLastsAsLongAsTheDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, files := newDevelopmentVoter(t), t.TempDir()
		sidecar := start(t, "sync", "f/", files, "--bootstrap-server", c.clients)
		defer sidecar.stop(t)
		run := func(wantFiles string, keys ...string) string {
			t.Helper()
			defer c.runAndPut(keys...).stop(t)
			time.Sleep(30 * time.Second)
			tree, err := keyfiles.Read(files, keyfiles.Selection{})
			var got []string
			for _, f := range tree.Files {
				got = append(got, f.Path)
			}
			if strings.Join(got, " ") != wantFiles {
				t.Errorf("the sidecar has the files %q, want %q: %v", got, wantFiles, err)
			}
			return c.clusterID()
		}

		first := run("a", "f/a")
		if again := run("a b", "f/b"); again != first || first == "random" {
			t.Errorf("the cluster ID is %s, and %s after a restart", first, again)
		}
		c.loseVolume()
		if next := run("c d e", "f/c", "f/d", "f/e"); next == first {
			t.Errorf("the new directory has the cluster ID %s again", next)
		}
	})
}

// The manual's file used to have a fixed ID.
func TestARandomClusterIDKeepsAnExistingDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDevelopmentVoter(t)
		random, err := os.ReadFile(c.config)
		fixed := filepath.Join(c.root, "fixed.properties")
		text := strings.Replace(string(random), "cluster.id=random", "cluster.id=development", 1)
		if err := errors.Join(err, os.WriteFile(fixed, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		mustRun(t, "format", "--config", fixed)

		c.runAndPut("k").stop(t)
		if got := c.clusterID(); got != "development" {
			t.Errorf("the cluster ID is now %s", got)
		}
	})
}

func TestFormatDrawsARandomClusterIDOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDevelopmentVoter(t)
		mustRun(t, "format", "--config", c.config)
		first := c.clusterID()

		out := mustRun(t, "format", "--config", c.config)
		if first == "random" || !strings.Contains(out, "is formatted already: cluster "+first) {
			t.Errorf("after the cluster ID %s, the second run printed %q", first, out)
		}
	})
}
