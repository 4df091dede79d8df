package verify

import (
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// Only a named volume outlives both a restart and `docker compose down`.
func TestTheComposeExampleKeepsItsLogInANamedVolume(t *testing.T) {
	logDir := submatches(t, `(?s)cat >dev.properties.*?log\.dirs=(\S+)`, fileText(t, "docs/standalone.md"))[0][1]
	text := submatches(t, "(?s)```yaml\n(services:.*?)```", fileText(t, "docs/go.md"))[0][1]
	var compose struct {
		Services map[string]struct{ Volumes []string }
		Volumes  map[string]any
	}
	if err := yaml.Unmarshal([]byte(text), &compose); err != nil {
		t.Fatal(err)
	}

	mounts := compose.Services["dev"].Volumes
	keepsLog := func(mount string) bool {
		name, path, _ := strings.Cut(mount, ":")
		_, named := compose.Volumes[name]
		return named && path == logDir
	}
	if !slices.ContainsFunc(mounts, keepsLog) {
		t.Errorf("the voter mounts %q, want a named volume at %s", mounts, logDir)
	}
}

// With a fixed ID, a client could not tell the log on a new volume from the old one.
func TestTheDevelopmentVoterDrawsItsClusterID(t *testing.T) {
	got := submatches(t, `(?s)cat >dev.properties.*?cluster\.id=(\S+)`, fileText(t, "docs/standalone.md"))[0][1]
	if got != "random" {
		t.Errorf("the manual's file has cluster.id=%s, want random", got)
	}
}
