package browser

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// voter is a process of its own, so that a test can kill or freeze it.
type voter struct {
	controller, client, admin string
	health                    string // empty for no such listener
	binary, config            string
	process                   *exec.Cmd
}

// startVoters runs a quorum of three for the time of the test. Each index is the node ID.
func startVoters(t *testing.T, binary string) []*voter {
	t.Helper()
	voters := newVoters(t, 3)
	startQuorum(t, binary, "browser", voters...)
	return voters
}

// newVoters chooses their addresses. It avoids 127.0.0.1, where an outgoing connection could take a
// port before its member listens.
func newVoters(t *testing.T, count int) []*voter {
	t.Helper()
	var free []string
	for range 4 * count {
		listener, err := net.Listen("tcp", "127.0.0.2:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close() // only at the end, so that the ports differ
		free = append(free, listener.Addr().String())
	}

	var voters []*voter
	for own := range slices.Chunk(free, 4) {
		voters = append(voters, &voter{controller: own[0], client: own[1], admin: own[2], health: own[3]})
	}
	return voters
}

// startQuorum formats and starts the voters.
func startQuorum(t *testing.T, binary, clusterID string, voters ...*voter) {
	t.Helper()
	var controllers, initial []string
	for id, v := range voters {
		v.binary = binary
		controllers = append(controllers, v.controller)
		initial = append(initial, fmt.Sprintf("%d@%s:%s", id, v.controller, v.run(t, "", "random-uuid")))
	}

	for id, v := range voters {
		listeners := fmt.Sprintf("CONTROLLER://%s,CLIENT://%s,ADMIN://%s", v.controller, v.client, v.admin)
		if v.health != "" {
			listeners += ",HEALTH://" + v.health
		}
		dir := t.TempDir()
		properties := strings.Join([]string{
			fmt.Sprintf("node.id=%d", id),
			"log.dirs=" + filepath.Join(dir, "data"),
			"log.reserve.bytes=0",
			"log.ballast.bytes=0",
			"listeners=" + listeners,
			"controller.quorum.bootstrap.servers=" + strings.Join(controllers, ","),
		}, "\n")
		v.config = filepath.Join(dir, "quorum.properties")
		if err := os.WriteFile(v.config, []byte(properties+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}

		v.run(t, "", "format", "--cluster-id", clusterID, "--config", v.config, "--initial-controllers", strings.Join(initial, ","))
		v.start(t)
	}
}

func (v *voter) run(t *testing.T, stdin string, arguments ...string) string {
	t.Helper()
	command := exec.Command(v.binary, arguments...)
	command.Stdin = strings.NewReader(stdin)
	out, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("quorum %s: %v\n%s", strings.Join(arguments, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// start returns once the voter listens.
func (v *voter) start(t *testing.T) {
	t.Helper()
	process := exec.CommandContext(t.Context(), v.binary, "run", "--config", v.config)
	process.Stderr = t.Output()
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = process.Wait() }) // the test's context has killed it
	v.process = process

	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		connection, err := net.Dial("tcp", cmp.Or(v.health, v.client))
		if err == nil {
			_ = connection.Close()
			return
		}
		if time.Since(began) > time.Minute {
			t.Fatal(err)
		}
	}
}

func (v *voter) send(t *testing.T, signal syscall.Signal) {
	t.Helper()
	if err := v.process.Process.Signal(signal); err != nil {
		t.Fatal(err)
	}
}

// kill returns once the voter's ports are free.
func (v *voter) kill(t *testing.T) {
	t.Helper()
	v.send(t, syscall.SIGKILL)
	_ = v.process.Wait() // it reports the signal
}

func (v *voter) append(t *testing.T, records int) {
	t.Helper()
	v.run(t, strings.Repeat("key\tvalue\n", records), "append", "--bootstrap", v.client, "--timeout", "1m")
}

// navigate shows the voter's page.
func (v *voter) navigate(t *testing.T) tab {
	t.Helper()
	page := tab{t: t, ctx: chromium(t)}
	page.resize(1100, 600, "light")
	page.do("open "+v.health, chromedp.Navigate("http://"+v.health+"/"))
	return page
}

// open shows the voter's page, and waits until that has a leader and the status of all voters.
func (v *voter) open(t *testing.T) tab {
	t.Helper()
	page := v.navigate(t)
	page.until(`document.querySelector("#leader").textContent.startsWith("node ") && document.querySelector("#notice").hidden`)
	return page
}
