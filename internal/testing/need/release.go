package need

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
)

// PreviousCommit is the commit of release version.Oldest. hack/tools/released reads this line.
const PreviousCommit = "ead47f68"

// Release returns the path of the program "manager" or "quorum" of an earlier commit, which
// hack/tools/released builds once. If the clone lacks that commit, it ends the test as Missing does.
func Release(ctx context.Context, t T, commit, name string) string {
	t.Helper()
	Uncached()
	var stderr strings.Builder
	run := func(words ...string) (string, error) {
		cmd := exec.CommandContext(ctx, words[0], words[1:]...) //nolint:gosec // the commands below
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		return strings.TrimSpace(string(out)), err
	}

	if _, err := run("git", "cat-file", "-e", commit); err != nil {
		Missing(t, "Git cannot read commit %s, which needs a full clone that this user owns: %s", commit, &stderr)
		return ""
	}
	root, err := run("git", "rev-parse", "--show-toplevel")
	if err != nil {
		t.Fatalf("find the clone: %v: %s", err, &stderr)
	}

	program, err := run(filepath.Join(root, "hack/tools/released"), name, commit)
	if err != nil {
		t.Fatalf("build the %s of commit %s: %v\n%s", name, commit, err, &stderr)
	}
	return program
}
