// Package need handles tests that depend on a tool, or on an earlier release in the Git history. On a developer's machine, such a
// test is skipped if that is missing. In CI it fails, because it would otherwise pass forever without testing anything.
package need

import (
	"os"
	"os/exec"
)

// T is the part of a test that this package uses. Both testing.TB and Ginkgo's GinkgoT have it.
type T interface {
	Helper()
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
