package verify

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// withGo runs a command in the repository's root, with a shell script in the place of go.
func withGo(t *testing.T, script, command string) (string, error) {
	t.Helper()
	need.Uncached()
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "go"), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	shell := exec.CommandContext(t.Context(), "bash", "-c", command)
	shell.Dir = root
	shell.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + bin}
	out, err := shell.CombinedOutput()
	return string(out), err
}

func TestTheImageIsBuiltWithAPatchedGo(t *testing.T) {
	m := submatches(t, `patched=\(((go1\.\d+)\.\d+) ((go1\.\d+)\.\d+)\)`, fileText(t, "hack/release/patched-go"))[0]
	older, olderSeries, newer, newerSeries := m[1], m[2], m[3], m[4]
	const build = "make --silent image ARCH=amd64"
	for _, c := range []struct{ installed, command, want string }{
		{"go1.22.2", build, older},
		{olderSeries + ".0 X:nodwarf5", build, older},
		{older, build, older},
		{olderSeries + ".100", build, olderSeries + ".100"},
		{newerSeries + "rc1", build, newer},
		{"go1.100.0", build, "go1.100.0"},
		{"go1.22.2", build + " PATCHED_GO=off", "go1.22.2"},
		{"go1.22.2", ". hack/demo/env; " + build, "go1.22.2"},
	} {
		out, err := withGo(t, `v=${GOTOOLCHAIN:-`+c.installed+`}; case $1 in env) echo "$v";; build) echo "built by $v.";; esac`, c.command)
		if err != nil || strings.Count(out, "built by "+c.want+".\n") != 2 {
			t.Errorf("%s with %s: got %v, want both programs built by %s:\n%s", c.command, c.installed, err, c.want, out)
		}
	}
}

func TestWithoutAPatchedGoTheBuildStopsAndNamesTheWayOut(t *testing.T) {
	for _, target := range []string{"image", "push IMAGE=localhost/operator:1", "release"} {
		out, err := withGo(t, `[ "$1" = env ] && [ -z "$GOTOOLCHAIN" ] && echo go1.22.2`, "make --silent ARCH=amd64 "+target)
		if err == nil || !strings.Contains(out, "PATCHED_GO=off") {
			t.Errorf("make %s: got %v, want it to fail and name PATCHED_GO=off:\n%s", target, err, out)
		}
	}
}

func TestASelectionWithoutTestsFails(t *testing.T) {
	for script, passes := range map[string]bool{
		"echo 'ok  \ta\t0.1s'": true,
		"echo 'ok  \ta\t0.1s'; echo 'ok  \tb\t0.1s [no tests to run]'": false,
		"exit 1": false,
	} {
		if out, err := withGo(t, script, "make --silent test-realtime"); (err == nil) != passes {
			t.Errorf("if go does %q: got %v, want it to pass: %t\n%s", script, err, passes, out)
		}
	}
}

func TestMakePrintsNoColorsIntoAPipe(t *testing.T) {
	for _, command := range []string{"make --silent help", "make --dry-run test-unit", "make --dry-run test-envtest"} {
		out, err := withGo(t, "", command)
		turnedOff := !strings.Contains(command, "test") || strings.Contains(out, "--no-color=true")
		if err != nil || strings.Contains(out, "\x1b") || !turnedOff {
			t.Errorf("%s: got %v, want no colors:\n%s", command, err, out)
		}
	}
}

// The command stops in the middle of a line until the totals have been printed once. Two FIFOs take the place of the clock.
func TestProgressStartsALine(t *testing.T) {
	const script = `
		cd "$HOME" && mkfifo due printed
		echo '#!/bin/sh
		if mkdir "$HOME/slept" 2>/dev/null; then cat "$HOME/due"; else : >"$HOME/printed"; exit 1; fi' >sleep
		chmod +x sleep
		cd - >/dev/null
		hack/tools/progress sh -c 'printf ...; : >"$HOME/due"; cat "$HOME/printed"; printf ..; exit 7'`

	out, err := withGo(t, "", script)
	want := regexp.MustCompile(`^test: still compiling or running .*\n\.{5}\ntest: FAILED .*\n$`)
	if err == nil || err.Error() != "exit status 7" || !want.MatchString(out) {
		t.Errorf("got %v, want exit status 7 and whole lines:\n%s", err, out)
	}
}
