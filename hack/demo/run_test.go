package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// failing stands for kind and Docker. It exits with $CODE if its command line contains $FAIL.
const failing = `case "${0##*/} $*" in *"$FAIL"*) exit "$CODE";; esac`

// runOnKind runs the demo's script in a tree of its own, in which every other program is a line of shell.
func runOnKind(t *testing.T, variables ...string) (string, error) {
	t.Helper()
	need.Uncached()
	files := map[string]string{
		"bin/docker":              failing,
		"bin/kind":                failing,
		"bin/uname":               "echo Linux",
		"bin/make":                "mkdir -p dist/arch; touch dist/arch/manager dist/arch/quorum",
		"bin/go":                  `echo arch; mkdir -p dist/demo; printf '#!/bin/sh\necho "ran $1"' >dist/demo/demo; chmod +x dist/demo/demo`,
		"hack/tools/built":        "echo bin/kind",
		"hack/tools/goflags":      "",
		"hack/localkube/programs": "echo bin",
	}
	for name, line := range files {
		files[name] = "#!/bin/sh\n" + line + "\n"
	}
	for _, name := range []string{"run", "down", "env"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		files["hack/demo/"+name] = string(text)
	}

	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755)); err != nil {
			t.Fatal(err)
		}
	}

	script := exec.CommandContext(t.Context(), filepath.Join(root, "hack/demo/run"))
	script.Env = append([]string{"PATH=" + filepath.Join(root, "bin") + ":" + os.Getenv("PATH"), "HOME=" + root}, variables...)
	out, err := script.CombinedOutput()
	return string(out), err
}

func TestTheDemoSimulatesPodsIfNoQuorumStartsOnKind(t *testing.T) {
	const program = "dist/demo/demo --kubeconfig"
	for name, c := range map[string]struct {
		fail, code, asked string
		simulates, passes bool
	}{
		"nothing fails":                  {fail: "nothing", passes: true},
		"the cluster is not created":     {fail: "kind create", code: "1", simulates: true, passes: true},
		"the image is not loaded":        {fail: "kind load", code: "1", simulates: true, passes: true},
		"the files are not copied":       {fail: "docker cp", code: "1", simulates: true, passes: true},
		"not even the cleanup works":     {fail: "cluster", code: "1", simulates: true, passes: true},
		"the program does not start":     {fail: program, code: "126", simulates: true, passes: true},
		"the quorum does not form":       {fail: program, code: "3", simulates: true, passes: true},
		"a later step fails":             {fail: program, code: "1"},
		"the user interrupts a step":     {fail: "kind load", code: "130"},
		"the user chose kind":            {fail: "kind load", code: "1", asked: "kind"},
		"and no quorum forms on it then": {fail: program, code: "3", asked: "kind"},
	} {
		out, err := runOnKind(t, "FAIL="+c.fail, "CODE="+c.code, "CLUSTER="+c.asked)
		simulates := strings.Contains(out, "continuing with simulated Pods") && strings.Contains(out, "ran --embedded")
		if simulates != c.simulates || (err == nil) != c.passes {
			t.Errorf("%s: got %v, want it to simulate the Pods: %t, and to pass: %t\n%s", name, err, c.simulates, c.passes, out)
		}
	}
}

func TestTheExitCodeSaysWhetherAQuorumWasReady(t *testing.T) {
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	err := run(t.Context(), []string{"--kubeconfig", kubeconfig, "--new-image", "a:b"}, io.Discard)
	if got := exitCode(err); got != 3 {
		t.Errorf("without a cluster: got exit code %d for %v, want 3", got, err)
	}

	t.Setenv("PATH", "") // so that the diagnostics find no kubectl
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	fails := []step{{name: "fail", do: func(*demo, context.Context) (string, error) { return "", errors.New("failed") }}}
	for name, c := range map[string]struct {
		interrupt bool
		voters    int32
		want      int
	}{
		"before the quorum is ready": {want: 3},
		"afterwards":                 {voters: 3, want: 1},
		"after an interrupt":         {interrupt: true, want: 1},
	} {
		ctx := t.Context()
		if c.interrupt {
			ctx = interrupted
		}
		d := &demo{Run: (&scenario.Run{Options: scenario.Options{Out: io.Discard}}).InNamespace("a")}
		d.Voters = c.voters
		if got := exitCode(d.perform(ctx, fails)); got != c.want {
			t.Errorf("%s: got exit code %d, want %d", name, got, c.want)
		}
	}
}
