//go:build e2e && linux

package e2e

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/internal/testing/netlab"
)

// withoutTLS is the section of docs/standalone.md whose first block replaces the creation of the certificates.
const withoutTLS = "Run without TLS"

func TestPageStandaloneWithTLS(t *testing.T) {
	if !inNetlab(t) {
		return
	}
	s := newSite(t)
	// The machines reboot after the first start, with a new member, with a backup, and after the restore.
	rebootBefore := []string{"scp quorum.env q-3:", "quorum voter remove", ">good-time", "quorum recover"}
	for _, b := range blocksOf(t, "standalone.md", "") {
		if len(rebootBefore) > 0 && strings.Contains(b.script, rebootBefore[0]) {
			rebootBefore = rebootBefore[1:]
			for _, member := range s.reboot() {
				s.wantAnonymousRead(member, "the listener requires TLS")
			}
		}
		if b.section != withoutTLS {
			s.follow(b)
		}
	}
	s.wantAnonymousRead("q-0", "the listener requires TLS")
	s.terminals["q-0"].paste(t, "stop\n{ quorum run --config quorum.properties 2>&1 || true; } | grep 'pass --access-file'\n")
	if len(rebootBefore) > 0 {
		t.Errorf("no block of the page has %q", rebootBefore[0])
	}
}

func TestPageStandaloneWithoutTLS(t *testing.T) {
	if !inNetlab(t) {
		return
	}
	s := newSite(t)
	s.createWithoutTLS()
	for _, b := range blocksOf(t, "standalone.md", "") {
		if strings.HasPrefix(b.script, b.place()+"\nstop") { // as after a new login, which leaves the processes running
			b.script = b.place() + "\nenv -i PATH=\"$PATH\" bash -e <<'LOGIN'\n. ./quorum.env\n" + b.script + "LOGIN\n"
		}
		if b.section != "Create a quorum" && b.section != withoutTLS && !b.needsTLS() {
			s.follow(b)
		}
	}
	s.wantAnonymousRead("q-0", "hello")
}

func TestPageStandaloneTurnsTLSOn(t *testing.T) {
	if !inNetlab(t) {
		return
	}
	s := newSite(t)
	migration := s.createWithoutTLS()
	s.wantAnonymousRead("q-0", "hello")

	for _, b := range migration {
		s.follow(b)
	}
	for _, member := range s.reboot() {
		s.wantAnonymousRead(member, "the listener requires TLS")
	}
}

// createWithoutTLS follows the page's first section without TLS, and returns the blocks that turn it on.
func (s *site) createWithoutTLS() (migration []block) {
	s.t.Helper()
	sections := map[string][]block{}
	for _, b := range blocksOf(s.t, "standalone.md", "") {
		sections[b.section] = append(sections[b.section], b)
	}

	for _, b := range sections["Create a quorum"] {
		if b.needsTLS() {
			migration = append(migration, b)
			b = sections[withoutTLS][0]
		}
		s.follow(b)
	}
	return append(migration, sections[withoutTLS][1:]...)
}

func TestPageStandaloneUnit(t *testing.T) {
	need.Program(t, "systemd-analyze")
	page, err := os.ReadFile("../../docs/standalone.md")
	if err != nil {
		t.Fatal(err)
	}
	_, unit, _ := strings.Cut(string(page), "```ini\n")
	unit, _, _ = strings.Cut(unit, "```")
	file := filepath.Join(t.TempDir(), "quorum.service")
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(unit, "/usr/local/bin/quorum", binary)), 0o644); err != nil {
		t.Fatal(err)
	}
	// An unknown key causes only a warning, which names the unit.
	if output, err := exec.Command("systemd-analyze", "verify", file).CombinedOutput(); err != nil || strings.Contains(string(output), "quorum.service") {
		t.Errorf("systemd-analyze verify: %v\n%s", err, output)
	}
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
	blocks := blocksOf(t, "recipes.md", "\n## Try it without Kubernetes\n")
	blocks = append(blocks, blocksOf(t, "examples/README.md", "\n## Reload Prometheus\n")...)
	for _, b := range blocks {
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

func (b block) needsTLS() bool { return strings.HasSuffix(b.place(), ", with TLS") }

// site has the machines of docs/standalone.md. Each has its own network namespace, home directory and /var/lib, and all share /mnt.
type site struct {
	t         *testing.T
	terminals map[string]*terminal
	printed   map[string]string // the last output of each terminal
	root      string
	launchers map[string][]string // by machine
}

const (
	secondTerminal = "second terminal"
	// containerHost is the test's own network namespace, which cannot resolve the names of the machines.
	containerHost = "container's host"
)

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
	root := t.TempDir()
	s := &site{t: t, terminals: map[string]*terminal{}, printed: map[string]string{}, root: root, launchers: map[string][]string{}}
	hosts := "127.0.0.1 localhost\n"
	for i, name := range []string{"q-0", "q-1", "q-2", "q-3", "dev", "workstation"} {
		h, err := netlab.NewHost(t.Context(), i)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(h.Close)
		hosts += h.IP + " " + name + "\n"
		s.launchers[name] = h.Command()
		if name == "dev" {
			publishPort(t, h.IP, "29092")
		}
		for _, dir := range []string{"mnt", name + "/home", name + "/lib/quorum"} {
			if err := os.MkdirAll(filepath.Join(root, dir), 0o700); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := os.WriteFile(filepath.Join(root, "hosts"), []byte(hosts), 0o600); err != nil {
		t.Fatal(err)
	}
	for machine := range s.launchers {
		s.open(machine, machine)
	}
	s.open(secondTerminal, "workstation")
	s.terminals[containerHost] = openTerminal(t, "host", t.TempDir())
	return s
}

// open starts a new shell, whose environment has only HOME, PATH and TMPDIR.
func (s *site) open(name, machine string) {
	s.terminals[name] = openTerminal(s.t, name, filepath.Join(s.root, machine, "home"), s.launchers[machine]...)
	s.terminals[name].paste(s.t, fmt.Sprintf("site=%q machine=%s\n%s", s.root, machine, siteSetup))
}

// reboot ends the shells of the workstation and the running members, which kills their jobs. It starts the same jobs from new
// shells, waits until they work, and returns the members.
func (s *site) reboot() []string {
	s.t.Helper()
	hasJob := func(machine string) bool { return s.terminals[machine].paste(s.t, "jobs -rp\n") != "" }
	members := slices.DeleteFunc([]string{"q-0", "q-1", "q-2", "q-3"}, func(machine string) bool { return !hasJob(machine) })
	if len(members) < 3 {
		s.t.Fatalf("only %q run a member", members)
	}
	hadBackup := hasJob("workstation")
	for _, machine := range append([]string{"workstation"}, members...) {
		s.terminals[machine].close(s.t)
		s.open(machine, machine)
		s.terminals[machine].paste(s.t, ". ./quorum.env\n")
		s.terminals[machine].paste(s.t, "{ stop 2>&1 || true; } | grep 'not running'\n") // its process ID is stale
	}
	for _, script := range []string{"rm quorum.log; start\n", "ready\ngrep 'Started with TLS.*plainClients=false' quorum.log\n"} {
		for _, machine := range members {
			s.terminals[machine].paste(s.t, script)
		}
	}
	if hadBackup {
		s.terminals["workstation"].paste(s.t, "rm backup.log; start_backup\nuntil grep -s 'Stored the base' backup.log; do sleep 1; done\n")
	}
	return members
}

// publishPort forwards a port on loopback to the same port of a machine, as a container runtime does.
func publishPort(t *testing.T, ip, port string) {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", port))
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	forward := func(to, from net.Conn) {
		defer to.Close()
		_, _ = io.Copy(to, from)
	}
	running.Go(func() {
		for {
			outside, err := listener.Accept()
			if err != nil {
				return
			}
			inside, err := net.Dial("tcp", net.JoinHostPort(ip, port))
			if err != nil {
				outside.Close()
				continue
			}
			running.Go(func() { forward(inside, outside) })
			running.Go(func() { forward(outside, inside) })
		}
	})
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
	case strings.Contains(place, containerHost):
		names = []string{containerHost}
	case strings.Contains(place, "the leader's machine"):
		names = []string{"q-" + leaderID.FindStringSubmatch(s.printed["workstation"])[1]}
	case strings.Contains(place, "each remaining machine"):
		names = []string{"q-2", "q-1", "q-0"} // q-0 stops last, so it has all keys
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

	if strings.Contains(b.script, "live()") { // the page then refers to backup.md
		s.terminals["workstation"].follow(s.t, block{
			script: strings.Join(sharedRepair(s.t), ""), output: "< app/greeting\tmistake\n> app/greeting\thello\n",
		})
	}
}

// wantAnonymousRead reads the page's key without credentials.
func (s *site) wantAnonymousRead(member, want string) {
	s.t.Helper()
	if got := s.terminals[secondTerminal].paste(s.t, "quorum get app/greeting --bootstrap-server "+member+":9092 || true\n"); !strings.Contains(got, want) {
		s.t.Errorf("a read without credentials at %s prints %q, want %q", member, got, want)
	}
}
