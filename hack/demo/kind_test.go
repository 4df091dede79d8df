package main

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// These scripts stand for Docker, kind and the demo program. The file cluster says whether kind has
// finished the cluster, and the directory node has the node's /run.
const (
	// failing exits with $CODE if the command line contains $FAIL.
	failing = `[ -z "$FAIL" ] || case "${0##*/} $*" in *"$FAIL"*) exit "$CODE";; esac`

	fakeKind = failing + `
case $1 in
create) echo finished >cluster; echo "created a cluster" ;;
delete) rm -f cluster ;;
esac`

	// Like Docker, it passes no signal on to the command that it runs.
	fakeDocker = failing + `
case "$*" in
inspect*) [ -e cluster ] ;;
*"get storageclass"*) grep -qs finished cluster ;;
*demo.pid*)
	until [ "$1" = -c ]; do shift; done
	script=${2//\/run\//node/}
	shift 2
	trap 'exit 1' INT
	set -m
	sh -c "$script" "$@" &
	set +m
	wait $!
	;;
esac`

	// With WAIT, it runs for a minute or until it gets SIGTERM.
	fakeProgram = `
trap 'echo "the program was stopped"; exit 1' TERM
echo "ran $*"
[ -z "$WAIT" ] || for _ in $(seq 600); do sleep 0.1; done`
)

// kindMachine is a tree with the demo's scripts, in which every other program is a few lines of shell.
type kindMachine struct {
	t    *testing.T
	root string
}

func newKindMachine(t *testing.T) kindMachine {
	t.Helper()
	need.Uncached()
	files := map[string]string{
		"bin/docker":              fakeDocker,
		"bin/kind":                fakeKind,
		"bin/uname":               "echo Linux",
		"bin/id":                  `echo "${USER_ID:-1000}"`,
		"bin/chown":               "",
		"bin/make":                "mkdir -p dist/arch; touch dist/arch/manager dist/arch/quorum",
		"bin/go":                  "echo arch; mkdir -p node dist/demo; cp program dist/demo/demo",
		"program":                 fakeProgram,
		"hack/tools/built":        "echo bin/kind",
		"hack/tools/goflags":      "",
		"hack/localkube/programs": "echo bin",
		"hack/localkube/down":     "",
	}
	for name, text := range files {
		files[name] = "#!/bin/bash\n" + text + "\n"
	}
	for _, name := range []string{"run", "down", "env"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		files["hack/demo/"+name] = string(text)
	}

	m := kindMachine{t: t, root: t.TempDir()}
	for name, text := range files {
		m.write(name, text)
	}
	return m
}

func (m kindMachine) write(name, text string) {
	m.t.Helper()
	path := filepath.Join(m.root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755)); err != nil {
		m.t.Fatal(err)
	}
}

func (m kindMachine) command(script string, variables ...string) *exec.Cmd {
	command := exec.CommandContext(m.t.Context(), filepath.Join(m.root, "hack/demo", script))
	command.Env = append([]string{"PATH=" + filepath.Join(m.root, "bin") + ":" + os.Getenv("PATH"), "HOME=" + m.root}, variables...)
	return command
}

func (m kindMachine) run(script string, variables ...string) (string, error) {
	out, err := m.command(script, variables...).CombinedOutput()
	return string(out), err
}

func (m kindMachine) mustRun(script string, variables ...string) string {
	m.t.Helper()
	out, err := m.run(script, variables...)
	if err != nil {
		m.t.Fatalf("hack/demo/%s: %v\n%s", script, err, out)
	}
	return out
}

func (m kindMachine) hasCluster() bool {
	_, err := os.Stat(filepath.Join(m.root, "cluster"))
	return err == nil
}

func TestTheDemoReusesOnlyAClusterThatKindHasFinished(t *testing.T) {
	for state, want := range map[string]bool{"finished": false, "half made": true} {
		m := newKindMachine(t)
		m.write("cluster", state)
		out := m.mustRun("run")
		if got := strings.Contains(out, "created a cluster"); got != want {
			t.Errorf("beside a %s cluster: created another: %t, want %t\n%s", state, got, want, out)
		}
	}
}

func TestCtrlCStopsTheProgramOnTheNode(t *testing.T) {
	script := newKindMachine(t).command("run", "WAIT=1")
	script.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a terminal signals the whole process group
	pipe, err := script.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := script.Start(); err != nil {
		t.Fatal(err)
	}

	out := bufio.NewReader(pipe)
	for line := ""; !strings.HasPrefix(line, "ran --kubeconfig"); {
		if line, err = out.ReadString('\n'); err != nil {
			t.Fatalf("the program did not start: %v", errors.Join(err, script.Wait()))
		}
	}
	if err := syscall.Kill(-script.Process.Pid, syscall.SIGINT); err != nil {
		t.Fatal(err)
	}

	rest, err := io.ReadAll(out) // until the program has ended too
	err = errors.Join(err, script.Wait())
	if code := script.ProcessState.ExitCode(); code != 130 {
		t.Errorf("got exit code %d (%v), want 130", code, err)
	}
	for _, want := range []string{"the program was stopped", "demo: interrupted"} {
		if !strings.Contains(string(rest), want) {
			t.Errorf("after Ctrl-C, the output lacks %q:\n%s", want, rest)
		}
	}
}

func TestUnderSudoTheDemoSuggestsCommandsWithSudo(t *testing.T) {
	out := newKindMachine(t).mustRun("run", "USER_ID=0", "SUDO_UID=1000")
	for _, want := range []string{"--kubectl sudo docker exec", "--cleanup sudo make demo-down"} {
		if !strings.Contains(out, want) {
			t.Errorf("the program's arguments lack %q:\n%s", want, out)
		}
	}
}

func TestDownFailsForAsLongAsItLeavesACluster(t *testing.T) {
	for name, c := range map[string]struct{ interruptedIn, failing string }{
		"Docker is stopped":              {failing: "docker"},
		"kind fails":                     {failing: "kind"},
		"Docker is stopped after Ctrl-C": {interruptedIn: "kind create", failing: "docker"},
	} {
		m := newKindMachine(t)
		if c.interruptedIn == "" {
			m.mustRun("run")
			m.mustRun("run") // it replaces dist/demo
		} else {
			if out, err := m.run("run", "FAIL="+c.interruptedIn, "CODE=130"); err == nil {
				t.Fatalf("%s: the demo was not interrupted:\n%s", name, out)
			}
			m.write("cluster", "half made")
		}

		for range 2 { // the first failure must not forget the cluster
			if out, err := m.run("down", "FAIL="+c.failing, "CODE=1"); err == nil || !strings.Contains(out, "kind cluster kraft-demo") {
				t.Errorf("%s: got %v, want a failure that names the cluster:\n%s", name, err, out)
			}
		}

		if out := m.mustRun("down"); m.hasCluster() {
			t.Errorf("%s: after the repair, the cluster is still there:\n%s", name, out)
		}
		m.mustRun("down", "FAIL="+c.failing, "CODE=1") // nothing is left to remove
	}
}

func TestDownRemovesTheClusterOfAnotherClone(t *testing.T) {
	m := newKindMachine(t)
	m.write("cluster", "finished")
	if out := m.mustRun("down"); m.hasCluster() {
		t.Errorf("the cluster is still there:\n%s", out)
	}
}
