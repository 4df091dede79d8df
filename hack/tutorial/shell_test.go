//go:build e2e

package tutorial

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// shell runs scripts as if they were pasted into one terminal: each has the variables, the functions and the directory that the
// last one left.
type shell struct {
	dir   string   // for its state and temporary files
	start string   // the working directory of the first script
	env   []string // in addition to the test's own environment
}

func (s shell) run(ctx context.Context, script string) (string, error) {
	const prologue = `set -ae
if [ -e "$0" ]; then . "$0"; cd "$PWD"; fi
trap '{ export -p; declare -f; } >"$0"' EXIT
`
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()

	bash := exec.CommandContext(ctx, "bash", "-c", prologue+script, filepath.Join(s.dir, "variables"))
	bash.Dir, bash.WaitDelay = s.start, time.Second
	bash.Env = slices.Concat(os.Environ(), []string{"TMPDIR=" + s.dir, "MAKEFLAGS=", "MAKELEVEL="}, s.env)
	out, err := bash.CombinedOutput()
	return string(out), err
}
