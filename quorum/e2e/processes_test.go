//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/runner"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

var (
	runs    = flag.Int("runs", 3, "how often the leader is killed, or stopped")
	writers = flag.Int("writers", 8, "serial writers that append all the time")
	steady  = flag.Duration("steady", 400*time.Millisecond, "load before each fault")
	quiet   = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 2 * time.Second}
)

const topic = "__cluster_metadata"

// binary is the program under test, built once.
var binary string

func TestMain(m *testing.M) {
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "quorum-e2e-")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		binary = filepath.Join(dir, "quorum")
		if out, err := exec.Command("go", "build", "-o", binary, "..").CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "go build ./quorum: %v\n%s", err, out)
			return 1
		}
		return m.Run()
	}())
}

// process is one member. It has an address of its own, so that its ports stay free while it is down.
type process struct {
	t        *testing.T
	id       int
	address  string
	dir      string
	joining  bool            // begins without a vote
	volume   string          // the mount point in dir, if the member has its own file system
	env      string          // one more variable of its environment, NAME=value; "": none
	program  string          // what it runs; "": the program under test
	launcher []string        // the words before the program in its command line
	running  *runner.Process // its latest start
	starts   int
}

func (p *process) controller() string { return p.address + ":9093" }
func (p *process) client() string     { return p.address + ":9092" }
func (p *process) health() string     { return p.address + ":8080" }

// quorum is a set of member processes.
type quorum struct {
	t       *testing.T
	root    string
	extra   []string // lines of every member's configuration
	members []*process
}

// start formats and starts the voters. Each has its own rack, so a client can choose the member to
// read from.
func start(t *testing.T, voters int, extra ...string) *quorum {
	t.Helper()
	return startOn(t, voters, func(*process) {}, extra...)
}

// startOn is start with a hook that can mount a volume or change the process.
func startOn(t *testing.T, voters int, prepare func(*process), extra ...string) *quorum {
	t.Helper()
	q := &quorum{t: t, root: t.TempDir(), extra: extra}
	var initial []string
	for id := range voters {
		p := q.member(id)
		prepare(p)
		initial = append(initial, fmt.Sprintf("%d@%s:%s", id, p.controller(), raft.UUID{0: 0x10, 15: byte(id)}))
	}
	for _, p := range q.members {
		q.format(p, "--initial-controllers", strings.Join(initial, ","))
		p.start()
	}
	t.Cleanup(func() {
		for _, p := range q.members {
			p.kill()
			if strings.Contains(p.said(), "Two processes") {
				t.Errorf("member %d took one process for two", p.id)
			}
		}
	})
	return q
}

// member adds a member with its own address and directory.
func (q *quorum) member(id int) *process {
	p := &process{t: q.t, id: id, address: runner.NewAddress(), dir: filepath.Join(q.root, strconv.Itoa(id))}
	q.members = append(q.members, p)
	return p
}

// format gives a member an empty directory and its configuration.
func (q *quorum) format(p *process, how ...string) {
	q.t.Helper()
	if err := errors.Join(os.RemoveAll(p.data()), os.MkdirAll(p.dir, 0o755)); err != nil {
		q.t.Fatal(err)
	}
	var bootstrap []string
	for _, m := range q.members {
		bootstrap = append(bootstrap, m.controller())
	}
	lines := append([]string{
		fmt.Sprintf("node.id=%d", p.id),
		fmt.Sprintf("broker.rack=rack-%d", p.id),
		runner.Listeners(p.address),
		"controller.quorum.bootstrap.servers=" + strings.Join(bootstrap, ","),
		"log.dirs=" + p.data(),
	}, q.extra...)
	if err := os.WriteFile(p.config(), []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		q.t.Fatal(err)
	}
	command(q.t, append([]string{"format", "--cluster-id", "E2E-TESTiEaAAAAAAAAAAA", "--config", p.config()}, how...)...)
}

// command runs the program, and expects it to succeed.
func command(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(binary, args...).CombinedOutput(); err != nil {
		t.Fatalf("quorum %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func (p *process) config() string { return filepath.Join(p.dir, "quorum.properties") }
func (p *process) data() string   { return filepath.Join(p.dir, p.volume, "data") }

func (p *process) start() {
	p.t.Helper()
	args := slices.Concat(p.launcher, []string{cmp.Or(p.program, binary), "run", "--config", p.config()})
	cmd := exec.Command(args[0], args[1:]...)
	if p.env != "" {
		cmd.Env = append(os.Environ(), p.env)
	}
	p.starts++
	p.running = runner.Start(p.t, filepath.Join(p.dir, fmt.Sprintf("member-%d.log", p.id)), cmd)
}

func (p *process) kill() { p.running.Kill() }

// send sends a signal. The process must be running.
func (p *process) send(s syscall.Signal) {
	p.t.Helper()
	select {
	case <-p.running.Done:
		p.t.Fatalf("member %d has exited before the signal %v: %v", p.id, s, p.running.Err)
	default:
		p.running.Send(s)
	}
}

// terminate sends SIGTERM. The process must exit with code 0 in time.
func (p *process) terminate() {
	p.t.Helper()
	p.send(syscall.SIGTERM)
	defer time.AfterFunc(15*time.Second, p.running.Kill).Stop()
	<-p.running.Done
	if p.running.Err != nil {
		p.t.Errorf("member %d, given 15 s after SIGTERM: %v", p.id, p.running.Err)
	}
}

// status asks for /v1/status; nil if there is no answer.
func (p *process) status() *status.Member {
	r, err := quiet.Get("http://" + p.health() + status.MemberPath)
	if err != nil {
		return nil
	}
	defer r.Body.Close()
	var s status.Member
	if r.StatusCode != http.StatusOK || json.NewDecoder(r.Body).Decode(&s) != nil {
		return nil
	}
	return &s
}

// leadIfRestarted makes a restarted voter the leader, because consumers in its rack would otherwise
// read at another member for a minute.
func (q *quorum) leadIfRestarted(p *process) {
	q.t.Helper()
	if p.starts == 1 {
		return
	}

	q.await(fmt.Sprintf("member %d to lead", p.id), func() bool {
		leader, _ := q.settled()
		if leader == p {
			return true
		}
		handoff := exec.Command(binary, "handoff", "--to", strconv.Itoa(p.id), "--max-pause=1s", "--bootstrap-controller", leader.controller())
		if out, err := handoff.CombinedOutput(); err != nil { // a busy machine can miss the limit
			q.t.Logf("handoff to member %d: %v: %s", p.id, err, out)
		}
		return false
	})
}

// settled waits until one member leads, and all voters follow it and have caught up, and returns the leader and its view.
func (q *quorum) settled() (*process, *status.Member) {
	q.t.Helper()
	var leader *process
	var view *status.Member
	q.await("all voters to follow one leader", func() bool {
		leader, view = nil, nil
		for _, p := range q.members {
			if p.joining {
				continue
			}
			s := p.status()
			if s == nil || !s.Ready {
				return false
			}
			if s.Role == "Leader" {
				if leader != nil {
					return false
				}
				leader, view = p, s
			}
		}
		if leader == nil {
			return false
		}
		for _, p := range q.members {
			if p.joining {
				continue
			}
			if s := p.status(); s == nil || s.Epoch != view.Epoch {
				return false
			}
		}
		for _, r := range view.Voters {
			if r.LastCaughtUpMs < 0 || r.LastCaughtUpMs > 1000 {
				return false
			}
		}
		return true
	})
	return leader, view
}

// said returns the member's whole log.
func (p *process) said() string { return p.running.Text() }

// explain prints the members' logs since from, if the gap was long.
func (q *quorum) explain(gap time.Duration, from time.Time) {
	if gap < 4*killGap {
		return
	}
	since := from.UTC().Format("time=2006-01-02T15:04:05.000")
	for _, p := range q.members {
		for line := range strings.Lines(p.said()) {
			if line >= since && strings.HasPrefix(line, "time=") {
				q.t.Logf("  member %d: %s", p.id, strings.TrimSpace(line))
			}
		}
	}
}

func (q *quorum) await(what string, ok func() bool) {
	q.t.Helper()
	q.awaitFor(2*time.Minute, what, ok) // a busy machine takes long to start a process
}

func (q *quorum) awaitFor(patience time.Duration, what string, ok func() bool) {
	q.t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			for _, p := range q.members {
				q.t.Logf("member %d: %+v", p.id, p.status())
			}
			q.t.Fatalf("waited %v for %s", patience, what)
		}
	}
}

// caughtUp reports whether a member has every record that the leader has committed.
func caughtUp(p, leader *process) bool {
	s, l := p.status(), leader.status()
	return s != nil && l != nil && s.Ready && l.Role == "Leader" && s.HighWatermark == l.HighWatermark
}

func (q *quorum) bootstrap() []string {
	var all []string
	for _, p := range q.members {
		all = append(all, p.client())
	}
	return all
}
