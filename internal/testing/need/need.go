// Package need handles tests that depend on a tool, a kernel feature or an earlier release in the Git history. On a developer's machine,
// such a test is skipped if that is missing. In CI it fails, because it would otherwise pass forever without testing anything.
package need

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// T is the part of a test that this package uses. Both testing.TB and Ginkgo's GinkgoT have it.
type T interface {
	Helper()
	Name() string
	Fatalf(format string, args ...any)
	Skipf(format string, args ...any)
}

// Missing ends a test that lacks something. It fails the test if the variable CI is set, and otherwise skips it.
func Missing(t T, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("CI must not skip this test: "+format, args...)
		return
	}
	if err := report(t.Name(), fmt.Sprintf(format, args...)); err != nil {
		t.Fatalf("report a skipped test: %v", err)
		return
	}
	t.Skipf(format, args...)
}

// Program returns the path of a program on PATH, or ends the test as Missing does.
func Program(t T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "%v", err)
	}
	return path
}

// report adds a line to the list of skipped tests that `make test` prints at its end.
func report(test, reason string) error {
	name := os.Getenv("KRAFT_TEST_SKIPPED")
	if name == "" {
		return nil
	}
	list, err := os.OpenFile(filepath.Clean(name), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600) //nolint:gosec // the Makefile names this file
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(list, "%s: %s\n", test, strings.Join(strings.Fields(reason), " "))
	return errors.Join(err, list.Close())
}
