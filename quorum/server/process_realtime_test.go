//go:build realtime

package server

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// inOwnProcess runs test in a child process, in parallel with other tests. It is for tests that mostly wait, and that measure the
// memory or the CPU time of their whole process.
func inOwnProcess(t *testing.T, test func()) {
	t.Helper()
	const variable = "QUORUM_TEST_NAME"
	if os.Getenv(variable) == t.Name() {
		test()
		return
	}
	t.Parallel()
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	args := slices.Concat(os.Args[1:], []string{"-test.run=" + pattern, "-test.count=1", "-test.v=true", "-test.testlogfile="})
	child := exec.CommandContext(t.Context(), os.Args[0], args...)
	child.Env = append(os.Environ(), variable+"="+t.Name())
	out, err := child.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()+" ") {
		t.Errorf("the test did not pass in its process: %v", err)
	}
}
