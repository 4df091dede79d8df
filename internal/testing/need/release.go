package need

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
)

// Release builds a main package of an earlier commit, such as ./quorum, in an empty directory, and returns the program's path.
// If the clone lacks that commit, it ends the test as Missing does.
func Release(ctx context.Context, t T, commit, pkg, dir string) string {
	t.Helper()
	run := func(words ...string) (string, error) {
		out, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput() //nolint:gosec // the commands below
		return strings.TrimSpace(string(out)), err
	}
	if out, err := run("git", "cat-file", "-e", commit); err != nil {
		Missing(t, "Git cannot read commit %s, which needs a full clone that this user owns: %s", commit, out)
		return ""
	}
	root, err := run("git", "rev-parse", "--show-toplevel")
	if err != nil {
		t.Fatalf("find the clone: %v: %s", err, root)
	}
	archive, program := filepath.Join(dir, "source.tar"), filepath.Join(dir, "released")
	for _, words := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, commit},
		{"tar", "-xf", archive, "-C", dir},
		{"go", "build", "-C", dir, "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", program, pkg},
	} {
		if out, err := run(words...); err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(words, " "), err, out)
		}
	}
	return program
}
