//go:build interop

package interop

import (
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

var silence = flag.String("silence", "", "run TestSilence with the clients whose name or settings match this regular expression")

const (
	writeEvery = 200 * time.Millisecond // as in the scenario "write"
	ownLimit   = 3200 * time.Millisecond
	tunedLimit = 18 * time.Second // for a write with the documented settings; no client's defaults achieve it
	giveUp     = 75 * time.Second
)

// TestSilence measures how long each client pauses when a member's machine goes silent, with the client's defaults and with the
// settings in docs/clients.md. It prints the figures for the table in README.md.
func TestSilence(t *testing.T) {
	if *silence == "" {
		t.Skip("it waits for long timeouts: run make interop-silence")
	}
	prepareNamespace(t)
	trials := []*trial{
		{title: "write", scenario: "write"},
		{title: "read at the leader", scenario: "read"},
		{title: "read at an observer", scenario: "read", atObserver: true},
	}
	for _, trial := range trials {
		trial.start(t)
		trial.silence(t)
		trial.wait(10 * time.Second) // the slower clients use no CPU while they wait, so the next trial can start
	}
	for _, trial := range trials {
		trial.wait(giveUp)
	}
	report(t, trials)
}

// prepareNamespace starts the loopback interface and a firewall. It refuses any network namespace but a new one.
func prepareNamespace(t *testing.T) {
	t.Helper()
	interfaces, err := net.Interfaces()
	if err != nil || slices.ContainsFunc(interfaces, func(i net.Interface) bool { return i.Flags&net.FlagUp != 0 }) {
		t.Fatalf("the test drops packets, so it needs a new network namespace: run make interop-silence (%v, %v)", interfaces, err)
	}
	program{"ip"}.output(t, "link", "set", "lo", "up")
	program{"nft"}.output(t, "add table ip test; add chain ip test input { type filter hook input priority 0; }")
}

// trial is one quorum, whose clients all write or all read.
type trial struct {
	title, scenario string
	atObserver      bool

	cluster  *cluster
	progress map[subject]*progress
	silenced time.Time
}

// subject is a client with its settings, which are empty for its defaults.
type subject struct{ client, settings string }

func (tr *trial) start(t *testing.T) {
	t.Helper()
	c := newCluster(t, true, ours, ours, ours)
	if tr.atObserver {
		c.join(1000, ours, true)
	}
	var servers []string
	for _, m := range c.members {
		config := strings.Replace(readFile(t, m.config), "topic.mode=opaque", "log.reserve.bytes=0", 1)
		m.config = writeFile(t, "member.properties", config)
		if !m.observer {
			servers = append(servers, m.client())
		}
	}
	c.start(c.members...)
	c.leader(-1)
	tr.cluster, tr.progress = c, map[subject]*progress{}
	tr.startOwnClients(t, servers)
	programs := writersAndReaders(t)
	subjects := documentedSettings(t)
	for name := range programs {
		subjects = append(subjects, subject{client: name})
	}
	for _, s := range subjects {
		if p := programs[s.client]; p != nil && s.selected() {
			tr.run(t, s, s.configure(p), strings.Join(servers, ","), clusterMetadata.name, tr.scenario)
		}
	}
	eventually(t, 2*time.Minute, func() string {
		for s, p := range tr.progress {
			if !p.works() {
				return fmt.Sprintf("%v to %s", s, tr.title)
			}
		}
		return ""
	})
}

// writersAndReaders returns the programs that play the scenarios "write" and "read".
func writersAndReaders(t *testing.T) map[string]program {
	t.Helper()
	programs := clients(t)
	if node := os.Getenv("CURRENT_NODE"); node != "" && os.Getenv("NODE_PATH") != "" {
		programs["@platformatic/kafka"] = program{node, "clients/platformatic.js"}
	}
	return programs
}

func (s subject) selected() bool {
	return regexp.MustCompile(*silence).MatchString(s.client + " " + s.settings)
}

func (s subject) configure(p program) program {
	return append(program{"env", "CLIENT_SETTINGS=" + s.settings}, p...)
}

// documentedSettings returns the row "Timeouts" of each library's section in docs/clients.md.
func documentedSettings(t *testing.T) (all []subject) {
	t.Helper()
	timeouts := regexp.MustCompile(`(?m)^\| Timeouts \| (.*) \|$`)
	for section := range strings.SplitSeq(readFile(t, "../../docs/clients.md"), "\n## ") {
		name, _, _ := strings.Cut(section, "\n")
		if row := timeouts.FindStringSubmatch(section); row != nil {
			all = append(all, subject{client: name, settings: strings.NewReplacer("`", "", ",", "").Replace(row[1])})
		}
	}
	if len(all) == 0 {
		t.Fatal("docs/clients.md has no rows of timeouts")
	}
	return all
}

// startOwnClients starts a table and a command. For readers, it also starts a writer.
func (tr *trial) startOwnClients(t *testing.T, servers []string) {
	t.Helper()
	open := func() *client.Table {
		table, err := (&client.Client{}).OpenTable(t.Context(), servers, client.TableOptions{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(table.Close)
		return table
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	repeat := func(ctx context.Context, out io.Writer, write func() error) {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(writeEvery) {
				if err := write(); err != nil {
					fmt.Fprintln(out, err)
				} else {
					fmt.Fprintln(out, "ok")
				}
			}
		})
	}
	writer := open()
	put := func() error {
		_, err := writer.Put(t.Context(), "record", []byte(time.Now().String()))
		return err
	}
	command, bootstrap := subject{client: "quorum append, watch"}, "--bootstrap-server="+strings.Join(servers, ",")
	tableCtx, table := tr.add(t, subject{client: "client.Table"})
	if tr.scenario == "write" {
		repeat(tableCtx, table, put)
		ctx, appends := tr.add(t, command)
		repeat(ctx, appends, func() error {
			if _, stderr, err := quorum().run(t, "append", "k", "v", bootstrap); err != nil {
				return fmt.Errorf("%w: %s", err, stderr)
			}
			return nil
		})
		return
	}
	repeat(t.Context(), io.Discard, put)
	reader := open()
	running.Go(func() {
		for _, err := range reader.Watch(tableCtx) {
			if err == nil {
				fmt.Fprintln(table, "record")
			}
		}
	})
	tr.run(t, command, quorum(), "watch", bootstrap)
}

// add registers a client, which must run until the context ends.
func (tr *trial) add(t *testing.T, s subject) (context.Context, *progress) {
	ctx, stop := context.WithCancel(t.Context())
	tr.progress[s] = &progress{stop: stop, stopped: ctx.Done()}
	return ctx, tr.progress[s]
}

// run runs a program until it has resumed, and times its output.
func (tr *trial) run(t *testing.T, s subject, p program, args ...string) {
	t.Helper()
	ctx, out := tr.add(t, s)
	cmd := exec.CommandContext(ctx, p[0], slices.Concat(p[1:], args)...)
	var stderr strings.Builder
	cmd.Stdout, cmd.Stderr = out, &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // it was killed
		if text := stderr.String(); t.Failed() && text != "" {
			t.Logf("the end of the log of %v, %s:\n%s", s, tr.title, text[max(0, len(text)-1000):])
		}
	})
}

// silence drops the packets of a member. It also stops the process, whose outgoing connections have another source address.
func (tr *trial) silence(t *testing.T) {
	t.Helper()
	m := tr.cluster.get(tr.cluster.leader(-1).leader)
	if tr.atObserver {
		m = tr.cluster.get(1000)
	}
	program{"nft"}.output(t, fmt.Sprintf("add rule ip test input ip daddr %[1]s drop; add rule ip test input ip saddr %[1]s drop", m.address))
	m.process.Send(syscall.SIGSTOP)
	tr.silenced = time.Now()
	for _, p := range tr.progress {
		p.mu.Lock()
		p.measuring, p.last, p.longest, p.successes, p.failure = true, tr.silenced, 0, 0, ""
		p.mu.Unlock()
	}
}

// wait waits until all clients have resumed, or the member has been silent for the given time.
func (tr *trial) wait(limit time.Duration) {
	for _, p := range tr.progress {
		select {
		case <-p.stopped:
		case <-time.After(time.Until(tr.silenced.Add(limit))):
		}
	}
}

// progress times the lines of one client.
type progress struct {
	stop    context.CancelFunc // stops the client, once it has resumed
	stopped <-chan struct{}

	mu        sync.Mutex
	measuring bool
	last      time.Time     // of the last success
	longest   time.Duration // between successes
	successes int           // a reader's backlog counts once
	failure   string        // the first line that reports no success
}

// enough is the number of successes that show that a client works. Fewer may stem from before the silence.
const enough = 10

var success = regexp.MustCompile(`^(ok$|record)`)

func (p *progress) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		switch {
		case p.measuring && p.successes == enough: // it is being stopped
		case strings.HasPrefix(line, `{"level"`): // kafkajs logs to standard output
		case success.MatchString(line):
			pause := time.Since(p.last)
			p.last, p.longest = time.Now(), max(p.longest, pause)
			if pause > writeEvery/2 {
				p.successes++
			}
			if p.measuring && p.successes == enough {
				p.stop()
			}
		case p.failure == "":
			p.failure = line
		}
	}
	return len(text), nil
}

func (p *progress) works() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.successes >= enough
}

// result returns the table's cell, and whether the client resumed within the limit and without an error.
func (p *progress) result(limit time.Duration) (cell string, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	cell = fmt.Sprintf("%.1f", p.longest.Seconds())
	if p.successes < enough {
		cell = fmt.Sprint(">", giveUp.Seconds())
	}
	if p.failure != "" {
		cell += fmt.Sprintf(" (%.60s)", p.failure)
	}
	return cell, p.successes >= enough && p.longest <= limit && p.failure == ""
}

func report(t *testing.T, trials []*trial) {
	t.Helper()
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "client\t")
	for _, trial := range trials {
		fmt.Fprint(w, trial.title, "\t")
	}
	fmt.Fprintln(w, "settings")
	programs := writersAndReaders(t)
	byName := func(a, b subject) int { return strings.Compare(a.client+a.settings, b.client+b.settings) }
	for _, s := range slices.SortedFunc(maps.Keys(trials[0].progress), byName) {
		fmt.Fprint(w, s.client, "\t")
		own := programs[s.client] == nil
		for _, trial := range trials {
			limit := giveUp
			if own {
				limit = ownLimit
			} else if trial.scenario == "write" {
				limit = tunedLimit
			}
			cell, ok := trial.progress[s].result(limit)
			if !ok && (own || s.settings != "" && s.client != "kafkajs") { // no setting makes kafkajs resume reliably
				t.Errorf("%v, %s: paused %s s, want at most %s and no error", s, trial.title, cell, limit)
			}
			fmt.Fprint(w, cell, "\t")
		}
		fmt.Fprintln(w, s.settings)
	}
	w.Flush()
	t.Logf("interop: the longest pause in seconds\n%s", &table)
}
