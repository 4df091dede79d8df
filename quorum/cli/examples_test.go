package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// TestExamplesRun runs the examples of --help, with this quorum's addresses, ids and paths. Commands that go
// on until they are interrupted have tests of their own.
func TestExamplesRun(t *testing.T) {
	shell := need.Program(t, "bash")
	dir := t.TempDir()
	c := start(t, "dev", "-o", "json", "--dir", dir)
	a := c.addresses(t)
	observer := filepath.Join(dir, "1000")
	meta, err := storage.ReadMeta(vfs.OS, observer)
	if err != nil {
		t.Fatal(err)
	}
	backups := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	mustRun(t, "backup", "run", backups, "--once", "--scratch", t.TempDir(), "--bootstrap-controller", a.Controller[0])
	here := strings.NewReplacer(
		"/mnt/backups/orders", backups,
		"127.0.0.1:9092", a.Client[0], "q-0:9092", a.Client[0], "127.0.0.1:9093", a.Controller[0], "q-0:9093 ", a.Controller[0]+" ",
		"/var/lib/quorum", filepath.Join(dir, "0"), "member.properties", observer+".properties",
		"--node-id 3", "--node-id 1000", "4l9dYQEMTIiR0pzmRNAbvg", meta.DirectoryID.String(), "q-3:9093", a.Controller[3],
	)
	bin := t.TempDir()
	binary := fmt.Sprintf("#!%s\n%s=1 exec %q \"$@\"\n", shell, asQuorum, os.Args[0])
	if err := os.WriteFile(filepath.Join(bin, "quorum"), []byte(binary), 0o700); err != nil {
		t.Fatal(err)
	}
	for cmd := range program.Leaves(newRoot(&Env{})) {
		variables := "" // the variable assignments seen so far
		if cmd.Name() == "certificate" {
			variables = "CLUSTER_ID=" + meta.ClusterID + "\n" // the example assumes a formatted quorum
		}
		for line := range strings.Lines(strings.ReplaceAll(cmd.Example, "\\\n", "")) {
			line = strings.TrimSpace(line)
			if cmd.Name() == "dev" || cmd.Name() == "run" || cmd.Name() == "serve" || strings.Contains(line, "--follow") || strings.Contains(line, "--accept") ||
				strings.Contains(line, "s3://") || cmd.Name() == "watch" || cmd.Name() == "sync" && !strings.Contains(line, "--once") {
				continue
			}
			t.Run(line, func(t *testing.T) {
				cwd := t.TempDir()
				if err := os.Mkdir(filepath.Join(cwd, "flags"), 0o700); err != nil {
					t.Fatal(err)
				}
				for name, text := range map[string]string{"schema.json": "{}", "flags/beta": "on", "quorum.properties": strings.NewReplacer("=/data", "="+cwd+"/data", "node.id=1", "node.id=0").Replace(properties)} {
					if err := os.WriteFile(filepath.Join(cwd, name), []byte(text), 0o600); err != nil {
						t.Fatal(err)
					}
				}
				script := "set -euo pipefail\n" + variables + here.Replace(line+" ")
				if strings.Contains(line, "--to 2") { // a voter that does not lead
					q, err := new(client.Client).DescribeQuorum(t.Context(), a.Controller)
					if err != nil {
						t.Fatal(err)
					}
					script = strings.Replace(script, "--to 2", fmt.Sprintf("--to %d", (q.LeaderID+1)%3), 1)
				}
				if _, err := exec.LookPath("jq"); err != nil {
					script, _, _ = strings.Cut(script, "| jq")
				}
				run := exec.CommandContext(t.Context(), shell, "-c", script)
				run.Dir, run.Env, run.WaitDelay = cwd, append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH")), time.Second
				if out, err := run.CombinedOutput(); err != nil {
					t.Errorf("%v\n%.2000s", err, out)
				}
			})
			if first, _, _ := strings.Cut(line, " "); strings.Contains(first, "=") {
				variables += line + "\n"
			}
		}
	}
	c.stop(t)
}
