//go:build e2e && linux

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/internal/testing/netlab"
)

func TestPageStandaloneWithTLS(t *testing.T) {
	if !inNetlab(t) {
		return
	}
	s := newSite(t)
	for _, b := range blocksOf(t, "standalone.md", "") {
		if b.section == "Change the voters" && !s.checked {
			s.wantAnonymousRead("the listener requires TLS") // the restore would hide a migration that has not finished
		}
		if !strings.HasSuffix(b.place(), ", without TLS") {
			s.follow(b)
		}
	}
	s.wantAnonymousRead("the listener requires TLS")
}

func TestPageStandaloneWithoutTLS(t *testing.T) {
	if !inNetlab(t) {
		return
	}
	s := newSite(t)
	for _, b := range blocksOf(t, "standalone.md", "") {
		if b.section != "TLS" && !strings.HasSuffix(b.place(), ", with TLS") {
			s.follow(b)
		}
	}
	s.wantAnonymousRead("hello")
	s.terminals["workstation"].paste(t, "{ quorum handoff 2>&1 || true; } | grep 'run this command on q-0'\n")
}

// The recipes use fixed ports, so they also run in a network namespace.
func TestPageRecipes(t *testing.T) {
	need.Program(t, "curl")
	if !netlab.Inside() { // the namespace reaches no package registry
		path, err := exec.Command("../../hack/tools/program", "prometheus").Output()
		if err != nil {
			need.Missing(t, "there is no prometheus: %v", err)
		}
		t.Setenv("PATH", filepath.Dir(string(path))+":"+os.Getenv("PATH"))
	}
	if !inNetlab(t) {
		return
	}
	term := openTerminal(t, "recipes", t.TempDir())
	for _, b := range blocksOf(t, "recipes.md", "\n## Routes for Traefik\n") {
		if strings.Contains(b.script, "nginx") {
			continue // it is a container's command
		}
		output := term.follow(t, b)
		if isWalk := strings.HasPrefix(b.script, "find "); isWalk && len(output) != len(b.output) {
			t.Errorf("the walk finds:\n%swant only:\n%s", output, b.output)
		}
	}
	term.paste(t, "grep 'details=\"failed to reload config' reload.log\ntail -1 reload.log | grep 'The notification succeeded'\n")
}

// place returns the comment in the first line, which says where the block runs.
func (b block) place() string {
	line, _, _ := strings.Cut(b.script, "\n")
	return line
}

// site has the machines of docs/standalone.md. Each has its own network namespace, home directory and /var/lib, and all share /mnt.
type site struct {
	t         *testing.T
	terminals map[string]*terminal
	printed   map[string]string // the last output of each terminal
	checked   bool              // wantAnonymousRead has run
}

const secondTerminal = "second terminal"

// siteSetup is pasted into each terminal first. The page uses ssh and scp only to create and copy files in the home directories.
const siteSetup = `hostname "$machine"
mount --bind "$site/hosts" /etc/hosts
mount --bind "$site/mnt" /mnt
mount --bind "$site/$machine/lib" /var/lib
ssh() { [ "$1" = -n ] && (cd "$site/$2/home" && "${@:3}"); }
scp() { local to=${*: -1}; cp "${@:1:$#-1}" "$site/${to%%:*}/home/${to#*:}"; }
`

func newSite(t *testing.T) *site {
	need.Program(t, "curl")
	s := &site{t: t, terminals: map[string]*terminal{}, printed: map[string]string{}}
	root := t.TempDir()
	hosts := "127.0.0.1 localhost\n"
	launchers := map[string][]string{}
	for i, name := range []string{"q-0", "q-1", "q-2", "q-3", "dev", "workstation"} {
		h, err := netlab.NewHost(t.Context(), i)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(h.Close)
		hosts += h.IP + " " + name + "\n"
		launchers[name] = h.Command()
		for _, dir := range []string{"mnt", name + "/home", name + "/lib/quorum"} {
			if err := os.MkdirAll(filepath.Join(root, dir), 0o700); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := os.WriteFile(filepath.Join(root, "hosts"), []byte(hosts), 0o600); err != nil {
		t.Fatal(err)
	}
	open := func(name, machine string) {
		s.terminals[name] = openTerminal(t, name, filepath.Join(root, machine, "home"), launchers[machine]...)
		s.terminals[name].paste(t, fmt.Sprintf("site=%q machine=%s\n%s", root, machine, siteSetup))
	}
	for machine := range launchers {
		open(machine, machine)
	}
	open(secondTerminal, "workstation")
	return s
}

var (
	machineName = regexp.MustCompile(`workstation|q-\d|\bdev\b`)
	leaderID    = regexp.MustCompile(`LeaderId: +(\d+)`)
	acceptedID  = regexp.MustCompile(`--accept \S+`)
)

// follow runs a block wherever its first line says, as a reader would who has seen the earlier output.
func (s *site) follow(b block) {
	s.t.Helper()
	names := machineName.FindAllString(b.place(), -1)
	switch place := b.place(); {
	case strings.Contains(place, secondTerminal):
		names = []string{secondTerminal}
	case strings.Contains(place, "the leader's machine"):
		names = []string{"q-" + leaderID.FindStringSubmatch(s.printed["workstation"])[1]}
	case strings.Contains(place, "each remaining machine"):
		names = []string{"q-2", "q-1", "q-0"} // q-0 leads and stops last, so it has the best log
	case strings.Contains(place, "the best log"):
		names = []string{"q-0"}
		b.script = strings.Replace(b.script, "--accept ID", acceptedID.FindString(s.printed["q-0"]), 1)
	}
	if !strings.HasPrefix(b.place(), "# ") || len(names) == 0 {
		s.t.Fatalf("the first line does not say where to run this block:\n%s", b.script)
	}
	for _, name := range names {
		s.printed[name] = s.terminals[name].follow(s.t, b)
	}
}

// wantAnonymousRead reads the page's key without credentials.
func (s *site) wantAnonymousRead(want string) {
	s.t.Helper()
	s.checked = true
	if got := s.terminals[secondTerminal].paste(s.t, "quorum get app/greeting --bootstrap-server q-0:9092 || true\n"); !strings.Contains(got, want) {
		s.t.Errorf("a read without credentials prints %q, want %q", got, want)
	}
}
