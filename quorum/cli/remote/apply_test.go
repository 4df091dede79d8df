package remote

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// directory creates a directory from PATH=DATA.
func directory(t *testing.T, files ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, file := range files {
		name, data, _ := strings.Cut(file, "=")
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// printed runs a command that must succeed.
func printed(t *testing.T, q *memquorum.Quorum, stdin string, args ...string) string {
	t.Helper()
	var out strings.Builder
	if code, stderr := runAt(t, q, stdin, &out, args...); code != 0 {
		t.Errorf("quorum %s: code %d: %s", strings.Join(args, " "), code, stderr)
	}
	return out.String()
}

func TestApplyWritesOnlyDifferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1})
		printed(t, q, "f/same\t1\nf/edited\t1\nf/gone\t1\nf/../odd\t1\nf-other\t1\n", "append")
		dir := directory(t, "same=1", "edited=2", "sub/empty=", ".git/HEAD=x")
		const changes, keep = "create  f/sub/empty\nupdate  f/edited\n", "keep    f/../odd (no file can represent it)\n"
		for _, step := range []struct {
			flags, want string
			records     int
		}{
			{"--prune --dry-run", changes + "delete  f/gone\n" + keep + "1 created, 1 updated, 1 deleted, 1 unchanged (dry run: nothing was written)\n", 5},
			{"", changes + "1 created, 1 updated, 0 deleted, 1 unchanged\n", 7},
			{"--prune", "delete  f/gone\n" + keep + "0 created, 0 updated, 1 deleted, 3 unchanged\n", 8},
			{"--prune", keep + "0 created, 0 updated, 0 deleted, 3 unchanged\n", 8},
		} {
			got := printed(t, q, "", append([]string{"apply", dir, "--prefix", "f"}, strings.Fields(step.flags)...)...)
			if records := strings.Count(printed(t, q, "", "read"), "\n"); got != step.want || records != step.records {
				t.Errorf("apply %s left %d records and printed\n%swant %d and\n%s", step.flags, records, got, step.records, step.want)
			}
		}
		if got, want := printed(t, q, "", "list"), "f-other\t1\nf/../odd\t1\nf/edited\t2\nf/same\t1\nf/sub/empty\t\n"; got != want {
			t.Errorf("the keys are %q, want %q", got, want)
		}
	})
}

func TestApplyRefusesWithNothingWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1, Properties: []string{"message.max.bytes=100000"}})
		printed(t, q, "f/a\t1\n", "append")
		one := directory(t, "a=2")
		for _, test := range []struct{ args, says string }{
			{one, "--prefix is missing"},
			{one + " --prefix= --prune", "--prune needs a --prefix"},
			{one + "/none --prefix f/", "no such file"},
			{directory(t, ".git/HEAD=x") + " --prefix f/ --prune", "it has no files"},
			{directory(t, "a=2", "b="+strings.Repeat("x", 200_000)) + " --prefix f/", "do not fit into one transaction"},
			{directory(t, "a="+strings.Repeat("x", 9<<20)) + " --prefix f/ --dry-run", "do not fit into one transaction"},
		} {
			var out strings.Builder
			code, stderr := runAt(t, q, "", &out, strings.Fields("apply "+test.args)...)
			if code == 0 || !strings.Contains(stderr, test.says) || out.Len() > 0 {
				t.Errorf("apply %s: code %d, %q, %q; want the error %q", test.args, code, out.String(), stderr, test.says)
			}
		}
		if got := printed(t, q, "", "read"); got != "f/a\t1\n" {
			t.Errorf("the log has %.100q", got)
		}
	})
}

// Each run differs from the first state in another file, so their writes alone would not conflict.
func TestConcurrentAppliesDoNotMix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3})
		printed(t, q, "f/0\toff\nf/1\toff\n", "append")
		var runs sync.WaitGroup
		for i := range 2 {
			dir := directory(t, fmt.Sprint(i, "=on"), fmt.Sprint(1-i, "=off"))
			runs.Go(func() { printed(t, q, "", "apply", dir, "--prefix", "f/") })
		}
		runs.Wait()
		if got := printed(t, q, "", "list"); strings.Count(got, "on") != 1 {
			t.Errorf("the keys are %q, want those of one run", got)
		}
	})
}
