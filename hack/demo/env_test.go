package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// sourced runs a script after the file env, on a machine that has only the given programs. Each is a line of shell.
func sourced(t *testing.T, programs map[string]string, script string, variables ...string) (string, error) {
	t.Helper()
	need.Uncached()
	bin := t.TempDir()
	for name, line := range programs {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+line+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	shell := exec.CommandContext(t.Context(), "bash", "-euc", ". ./env; "+script)
	shell.Env = append([]string{"PATH=" + bin, "HOME=" + bin}, variables...)
	out, err := shell.CombinedOutput()
	return string(out), err
}

func TestTheDemoChoosesAClusterThatTheMachineCanRun(t *testing.T) {
	const denied = "echo 'permission denied while trying to connect' >&2; exit 1"
	for name, c := range map[string]struct {
		system, user, docker, unshare, asked string
		want                                 []string
		fails                                bool
	}{
		"Docker":             {system: "Linux", user: "1000", docker: "true", want: []string{"chosen: kind"}},
		"root":               {system: "Linux", user: "0", unshare: "true", want: []string{"Docker is not installed", "chosen: localkube"}},
		"neither":            {system: "Linux", user: "1000", want: []string{"it needs root", "chosen: embedded"}},
		"not in its group":   {system: "Linux", user: "1000", docker: denied, want: []string{"permission denied while", "chosen: embedded"}},
		"root in a sandbox":  {system: "Linux", user: "0", unshare: "echo not permitted; exit 1", want: []string{"not permitted", "chosen: embedded"}},
		"asked for embedded": {system: "Linux", user: "0", docker: "true", asked: "embedded", want: []string{"chosen: embedded"}},
		"asked for too much": {system: "Linux", user: "1000", asked: "localkube", want: []string{"it needs root", "CLUSTER=embedded make demo"}, fails: true},
		"a wrong name":       {system: "Linux", user: "0", asked: "minikube", want: []string{"one of: kind localkube embedded"}, fails: true},
		"a Mac":              {system: "Darwin", user: "501", docker: denied, want: []string{"it needs Linux", "start Docker"}, fails: true},
	} {
		programs := map[string]string{"uname": "echo " + c.system, "id": "echo " + c.user, "unshare": c.unshare}
		if c.docker != "" {
			programs["docker"] = c.docker
		}
		out, err := sourced(t, programs, `choose_cluster kind localkube embedded; echo "chosen: $cluster"`, "CLUSTER="+c.asked)
		for _, want := range c.want {
			if (err != nil) != c.fails || !strings.Contains(out, want) {
				t.Errorf("%s: got %v, want it to say %q:\n%s", name, err, want, out)
			}
		}
	}
}

func TestUnderSudoTheDemoFindsGoOrPrintsTheCommandThatDoes(t *testing.T) {
	root := map[string]string{"id": "echo 0"}
	out, err := sourced(t, root, "go_dev_bin=/nowhere; need_go 'make demo'", "SUDO_UID=1000")
	if want := `sudo env "PATH=$PATH" make demo`; err == nil || !strings.Contains(out, want) {
		t.Errorf("got %v, want it to say %s:\n%s", err, want, out)
	}
	installed := t.TempDir()
	if err := os.WriteFile(filepath.Join(installed, "go"), []byte("#!/bin/sh\necho found\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := sourced(t, root, "go_dev_bin='"+installed+"'; need_go demo; go", "SUDO_UID=1000"); err != nil || out != "found\n" {
		t.Errorf("with Go where go.dev puts it: %v: %s", err, out)
	}
}

func TestUnderSudoTheDemoGivesItsFilesToTheUser(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "dist"), 0o755); err != nil {
		t.Fatal(err)
	}
	programs := map[string]string{"id": "echo 0", "chown": `echo "$@"`}
	script := "cd '" + dir + "'; give_back"
	if out, err := sourced(t, programs, script, "SUDO_UID=1000", "SUDO_GID=100"); err != nil || out != "-R -h 1000:100 dist\n" {
		t.Errorf("under sudo: %v: chown %s", err, out)
	}
	if out, err := sourced(t, programs, script); err != nil || out != "" {
		t.Errorf("as root itself: %v: chown %s", err, out)
	}
}
