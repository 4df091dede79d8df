package browser

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

func TestWithoutALeaderThePageNamesVotersThatDoNotRespond(t *testing.T) {
	binary := build(t)
	for _, fault := range []struct {
		name   string
		signal syscall.Signal
		cause  string
	}{
		{name: "crash", signal: syscall.SIGKILL, cause: "connection refused"},
		{name: "hang", signal: syscall.SIGSTOP, cause: "does not answer in time"},
	} {
		t.Run(fault.name, func(t *testing.T) {
			voters := startVoters(t, binary)
			page := voters[0].open(t)

			voters[1].send(t, fault.signal)
			voters[2].send(t, fault.signal)
			page.until(`document.querySelector("#leader").textContent === "none"`)
			page.until(`/node 1.*node 2/.test(document.querySelector("#notice").textContent)`)

			notice := page.text("#notice")
			for _, want := range []string{"There is no leader", "node 1: " + voters[1].health, "node 2: " + voters[2].health} {
				if !strings.Contains(notice, want) {
					t.Errorf("the notice is %q, want %q in it", notice, want)
				}
			}
			if strings.Count(notice, fault.cause) != 2 || strings.Contains(notice, "node 0") {
				t.Errorf("the notice is %q, want %q for nodes 1 and 2 only", notice, fault.cause)
			}

			for id, want := range []bool{false, true, true} {
				row := page.text(fmt.Sprintf("#voters details:nth-child(%d) summary", id+1))
				if got := strings.Contains(row, "does not respond"); got != want {
					t.Errorf("the row of node %d is %q: says that it does not respond = %t, want %t", id, row, got, want)
				}
			}

			if row := page.text("#voters details:nth-child(1) summary"); !regexp.MustCompile(`offset \d`).MatchString(row) {
				t.Errorf("the row of the running voter is %q, want its own offset", row)
			}

			page.resize(360, 740, "light")
			if width := value(page, `String(document.documentElement.scrollWidth)`); width != "360" {
				t.Errorf("on a phone of 360 pixels the page is %s pixels wide", width)
			}
			page.picture("-" + fault.name)
		})
	}
}

func TestWithoutALeaderThePageShowsNoWriteRate(t *testing.T) {
	const answer = `{"nodeID": 0, "members": [{"nodeID": 0, "status": {"nodeID": 0, "role": %q, "epoch": 1, "highWatermark": %d, "disk": {}}}]}`
	page := showing(t, fmt.Sprintf(answer, "Leader", 0))
	page.until(`document.querySelector("#leader").textContent === "node 0"`)

	// One script shows all three answers, so that no poll comes between them.
	script := fmt.Sprintf(`[%s, %s, %s].map(answer => {
		for (const began = performance.now(); performance.now() === began; );
		show(answer);
		return document.querySelector("#rate").textContent !== "0";
	}).slice(1).join()`, fmt.Sprintf(answer, "Leader", 0), fmt.Sprintf(answer, "Leader", 100), fmt.Sprintf(answer, "Prospective", 100))
	if got := value(page, script); got != "true,false" {
		t.Errorf("the page shows a rate with a leader, and then without one: %s, want true,false", got)
	}
}

func TestThePageSaysThatItsOwnMemberHangs(t *testing.T) {
	member := startVoters(t, build(t))[0]
	page := member.open(t)

	member.send(t, syscall.SIGSTOP)
	page.until(`document.querySelector("#notice").textContent.startsWith("This member does not answer")`)

	member.send(t, syscall.SIGCONT)
	page.until(`document.querySelector("#notice").hidden`)
}

func TestAVoterWithoutAHealthListenerDoesNotCountAsDown(t *testing.T) {
	page := showing(t, `{"nodeID": 0, "members": [
		{"nodeID": 0, "status": {"nodeID": 0, "role": "Prospective", "epoch": 1, "disk": {}, "voters": [
			{"nodeID": 1, "lag": -1, "endpoints": [{"name": "CONTROLLER", "host": "q-1", "port": 9093}]}]}},
		{"nodeID": 1, "error": "it publishes no HEALTH listener"}]}`)
	page.until(`document.querySelector("#leader").textContent === "none"`)

	if row := page.text("#voters summary"); !strings.Contains(row, "progress not known") {
		t.Errorf("the row is %q, want progress not known", row)
	}
}

// voter is a process of its own, so that a test can kill or freeze it.
type voter struct {
	health  string
	process *os.Process
}

// startVoters runs a quorum of three for the time of the test. Each index is the node ID.
func startVoters(t *testing.T, binary string) []voter {
	t.Helper()
	run := func(arguments ...string) string {
		t.Helper()
		out, err := exec.Command(binary, arguments...).CombinedOutput()
		if err != nil {
			t.Fatalf("quorum %s: %v\n%s", strings.Join(arguments, " "), err, out)
		}
		return strings.TrimSpace(string(out))
	}

	const count = 3
	free := freeAddresses(t, 3*count)
	controllers, clients, healths := free[:count], free[count:2*count], free[2*count:]
	var initial []string
	for id, controller := range controllers {
		initial = append(initial, fmt.Sprintf("%d@%s:%s", id, controller, run("random-uuid")))
	}

	var voters []voter
	for id := range count {
		dir := t.TempDir()
		config := filepath.Join(dir, "quorum.properties")
		properties := strings.Join([]string{
			fmt.Sprintf("node.id=%d", id),
			"log.dirs=" + filepath.Join(dir, "data"),
			"log.reserve.bytes=0",
			"log.ballast.bytes=0",
			fmt.Sprintf("listeners=CONTROLLER://%s,CLIENT://%s,HEALTH://%s", controllers[id], clients[id], healths[id]),
			"controller.quorum.bootstrap.servers=" + strings.Join(controllers, ","),
		}, "\n")
		if err := os.WriteFile(config, []byte(properties+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		run("format", "--cluster-id", "browser", "--config", config, "--initial-controllers", strings.Join(initial, ","))

		member := exec.CommandContext(t.Context(), binary, "run", "--config", config)
		member.Stderr = t.Output()
		if err := member.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = member.Wait() }) // the test's context has killed it
		voters = append(voters, voter{health: healths[id], process: member.Process})
	}
	return voters
}

// freeAddresses avoids 127.0.0.1, where an outgoing connection could take a port before its member
// listens.
func freeAddresses(t *testing.T, count int) []string {
	t.Helper()
	var free []string
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.2:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close() // only at the end, so that the ports differ
		free = append(free, listener.Addr().String())
	}
	return free
}

// open shows the voter's page, and waits until that has a leader and the status of all voters.
func (v voter) open(t *testing.T) tab {
	t.Helper()
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		connection, err := net.Dial("tcp", v.health)
		if err == nil {
			_ = connection.Close()
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatal(err)
		}
	}

	page := tab{t: t, ctx: chromium(t)}
	page.do("open "+v.health, chromedp.Navigate("http://"+v.health+"/"))
	page.until(`document.querySelector("#leader").textContent.startsWith("node ") && document.querySelector("#notice").hidden`)
	return page
}

func (v voter) send(t *testing.T, signal syscall.Signal) {
	t.Helper()
	if err := v.process.Signal(signal); err != nil {
		t.Fatal(err)
	}
}
