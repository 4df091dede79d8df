//go:build e2e

package tutorial

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

var record = flag.Bool("record", false, "write the output that does not match into the page")

func TestTutorial(t *testing.T) {
	if os.Getenv("IMAGE") == "" {
		t.Fatal("this test changes the cluster of the current kubectl context: run it with make tutorial")
	}
	content, err := os.ReadFile(pagePath)
	if err != nil {
		t.Fatal(err)
	}
	page := string(content)
	all := steps(page)
	sh := shell{dir: t.TempDir()}
	for i, s := range all {
		got, err := sh.run(t.Context(), s.script)
		for begun := time.Now(); s.onlyReads() && !matches(s.output, got) && time.Since(begun) < 20*time.Second; {
			time.Sleep(time.Second)
			got, err = sh.run(t.Context(), s.script)
		}
		t.Logf("\n%s--\n%s", s.script, got)
		// A command may fail if the page shows its error.
		if matches(s.output, got) && (err == nil || s.output != "") {
			continue
		}
		if !*record || s.from == 0 {
			t.Fatalf("the step above ended with %v, and does not print what the page shows:\n%s", err, s.output)
		}
		all[i].output = got
	}
	if !*record {
		return
	}
	for _, s := range slices.Backward(all) {
		page = page[:s.from] + s.output + page[s.to:]
	}
	if err := os.WriteFile(pagePath, []byte(page), 0o644); err != nil {
		t.Fatal(err)
	}
}

// shell runs scripts as if they were pasted into one terminal: each has the variables and the directory that the last one left.
type shell struct{ dir string }

func (s shell) run(ctx context.Context, script string) (string, error) {
	const prologue = `set -ae
if [ -e "$0" ]; then . "$0"; cd "$PWD"; fi
trap 'export -p >"$0"' EXIT
`
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	bash := exec.CommandContext(ctx, "bash", "-c", prologue+script, filepath.Join(s.dir, "variables"))
	bash.Dir, bash.WaitDelay = "../..", time.Second
	bash.Env = append(os.Environ(), "TMPDIR="+s.dir, "MAKEFLAGS=", "MAKELEVEL=")
	out, err := bash.CombinedOutput()
	return string(out), err
}
