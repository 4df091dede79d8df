package main

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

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
		out, err := newKindMachine(t).run("run", "FAIL="+c.fail, "CODE="+c.code, "CLUSTER="+c.asked)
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
