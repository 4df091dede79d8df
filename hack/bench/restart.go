package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

var (
	fleetSize     = unit{"readers", "readers"}
	elections     = unit{"elections", "elections"}
	dialsEach     = unit{"dials/reader", "dials a reader in the worst restart"}
	writePause    = unit{"pause-ms", "longest write pause, ms"}
	firstCurrent  = unit{"first-ms", "first connected, ms"}
	againCurrent  = unit{"again-ms", "current again after the worst restart, ms"}
	firstElection = unit{"first-elections", "elections while they first connect"}
)

// securable is a system that can use TLS, with the files of `quorum certificate`.
type securable interface{ withTLS() system }

// restart is a rolling restart of a cluster with TLS, under a fleet of readers.
type restart struct {
	readers    int
	library    string // a -library of the program fleet; etcd always has its own
	released   bool   // the readers use the client of 0.5.0
	millicores int    // the voters' CPU limit; 0: none
	observers  int    // only for ours
	properties []string
}

func restartScenarios() []scenario {
	const limited = "restart=100m" // etcd has no observers, so its turn here serves all rows with a limit
	one := atMost(1, cell{})
	withGoals := func(name, title string, kinds []kind, r restart, pause goal, again ...goal) scenario {
		return scenario{name: name, title: title, kinds: kinds, measure: r.measure, rows: []row{
			show(fleetSize), show(elections, one), show(dialsEach, atMost(10, cell{})), show(writePause, pause),
			show(firstCurrent), show(firstElection, atMost(0, cell{})), show(againCurrent, again...),
		}}
	}
	both := []kind{etcdKind, oursKind}
	withLimit := func(name, title string, kinds []kind, observers int, properties ...string) scenario {
		r := restart{readers: 500, library: "table", millicores: 100, observers: observers, properties: properties}
		return withGoals(name, title, kinds, r, atMost(1, cell{scenario: limited, entrant: string(etcdKind)}))
	}
	unlimited := func(readers int) scenario {
		return withGoals(fmt.Sprintf("restart=%d", readers), "tables, no limit, 2 observers", both, restart{readers: readers, library: "table", observers: 2},
			atMost(1, cell{entrant: string(etcdKind)}), atMost(2, cell{unit: firstCurrent}))
	}
	reported := func(name, title string, r restart) scenario {
		r.readers, r.millicores, r.observers = 500, 100, 2
		return scenario{name: name, title: title, kinds: onlyOurs, measure: r.measure, rows: []row{
			show(fleetSize), show(elections, one), show(dialsEach), show(writePause),
			show(firstCurrent), show(firstElection, atMost(0, cell{})), show(againCurrent),
		}}
	}
	const oneSecond = "controller.quorum.fetch.timeout.ms=1000"
	return []scenario{
		withLimit(limited, "tables, voters at 100m", both, 0),
		withLimit("restart=100m-observers", "the same, 2 observers", onlyOurs, 2),
		withLimit("restart=100m-1s", "tables, voters at 100m, fetch timeout 1 s", onlyOurs, 0, oneSecond),
		withLimit("restart=100m-1s-observers", "the same, 2 observers", onlyOurs, 2, oneSecond),
		reported("restart=franz-go", "franz-go, voters at 100m, 2 observers", restart{library: "franz-go"}),
		reported("restart=0.5.0", "tables of 0.5.0, voters at 100m, 2 observers", restart{library: "table", released: true}),
		unlimited(1000),
		unlimited(5000),
	}
}

// measure restarts the observers, then the followers, and then the leader, as the operator does. So it should see one election.
func (r restart) measure(ctx context.Context, c *cluster) (figures, error) {
	r.readers = min(r.readers, cmp.Or(c.options.readersMax, r.readers))
	if _, ours := c.system.(quorum); !ours {
		r.library, r.observers = string(etcdKind), 0
	}
	if err := r.form(ctx, c); err != nil {
		return nil, err
	}
	_, formed, err := c.leader(ctx)
	if err != nil {
		return nil, err
	}
	f := &fleet{size: r.readers, verbose: c.options.verbose}
	defer f.stop()
	if err := f.start(ctx, c, r); err != nil {
		return nil, err
	}
	first, err := f.awaitCurrent(ctx)
	if err != nil {
		return nil, fmt.Errorf("at the start: %w", err)
	}
	pause(ctx, c.options.duration)
	leader, before, err := c.leader(ctx)
	if err != nil {
		return nil, err
	}
	if err := f.poll(); err != nil {
		return nil, err
	}
	f.longestPause = 0
	result := figures{fleetSize: float64(r.readers), firstCurrent: milliseconds(first), firstElection: float64(before.Epoch - formed.Epoch)}
	for _, m := range slices.Concat(c.members[voters:], []*member{c.after(leader, 1), c.after(leader, 2), leader}) {
		one, err := f.acrossRestart(ctx, c, m)
		if err != nil {
			return nil, fmt.Errorf("restart member %d: %w", m.ID, err)
		}
		if c.options.verbose {
			next, s, _ := c.leader(ctx) // the next step reports an error
			fmt.Fprintf(os.Stderr, "restarted member=%d leader=%d epoch=%d %s\n", m.ID, next.ID, s.Epoch,
				one.brief([]row{show(dialsEach), show(writePause), show(againCurrent)}))
		}
		for u, value := range one {
			result[u] = max(result[u], value)
		}
	}
	if _, err := f.awaitCurrent(ctx); err != nil {
		return nil, fmt.Errorf("at the end: %w", err)
	}
	_, after, err := c.leader(ctx)
	result[elections] = float64(after.Epoch - before.Epoch)
	return result, err
}

func (r restart) form(ctx context.Context, c *cluster) error {
	c.system = c.system.(securable).withTLS()
	leader, err := c.up(ctx, r.properties...)
	if err != nil {
		return err
	}
	if r.millicores > 0 {
		for _, m := range c.members {
			if err := c.limitCPU(m, r.millicores); err != nil {
				return err
			}
		}
	}
	if err := c.addObservers(ctx, leader, r.observers); err != nil || r.observers == 0 {
		return err
	}
	pause(ctx, 4*time.Second) // until the leader has put them into the pool
	return nil
}

// fleet is a process with readers, and another with a writer.
type fleet struct {
	size            int
	verbose         bool
	readers, writer *fleetProcess

	mark         int // the latest that the writer was given
	latest       fleetReport
	longestPause time.Duration
}

// fleetReport is described in the program fleet.
type fleetReport struct {
	Current int
	Dials   int64
	Pause   time.Duration
}

func (f *fleet) start(ctx context.Context, c *cluster, r restart) (err error) {
	if f.writer, err = startFleetProcess(ctx, c, c.options.fleet, r.library, 0); err != nil {
		return err
	}
	if _, err := f.writer.ask(0); err != nil { // it responds after its first write
		return err
	}
	program := c.options.fleet
	if r.released {
		program += "-0.5.0"
	}
	f.readers, err = startFleetProcess(ctx, c, program, r.library, r.readers)
	return err
}

func (f *fleet) stop() {
	f.readers.stop()
	f.writer.stop()
}

// acrossRestart restarts a member gracefully. Its figures include the quiet time that follows.
func (f *fleet) acrossRestart(ctx context.Context, c *cluster, m *member) (figures, error) {
	dials := f.latest.Dials
	m.stop(syscall.SIGTERM)
	if err := c.start(ctx, m); err != nil {
		return nil, err
	}
	again, err := f.awaitCurrent(ctx)
	if err != nil {
		return nil, err
	}
	if err := c.catchUp(ctx, m); err != nil {
		return nil, err
	}
	pause(ctx, c.options.duration)
	err = f.poll()
	result := figures{
		dialsEach:    float64(f.latest.Dials-dials) / float64(f.size),
		writePause:   milliseconds(f.longestPause),
		againCurrent: milliseconds(again),
	}
	f.longestPause = 0
	return result, err
}

// recoveryMax is how long a fleet may take to become current before the turn fails.
const recoveryMax = 90 * time.Second

// awaitCurrent has a new mark written, and returns the time until every reader has it.
func (f *fleet) awaitCurrent(ctx context.Context) (time.Duration, error) {
	f.mark++
	for began, told := now(), now(); pause(ctx, 25*time.Millisecond); {
		if err := f.poll(); err != nil || f.latest.Current == f.size {
			return now() - began, err
		}
		if f.verbose && now()-told > 2*time.Second {
			told = now()
			fmt.Fprintf(os.Stderr, "current=%d dials=%d pause=%v\n", f.latest.Current, f.latest.Dials, f.longestPause.Round(time.Millisecond))
		}
		if now()-began > recoveryMax {
			return 0, fmt.Errorf("%d of %d readers are current after %v, with %d dials in all and a write pause of %v",
				f.latest.Current, f.size, recoveryMax, f.latest.Dials, f.longestPause.Round(time.Millisecond))
		}
	}
	return 0, context.Cause(ctx)
}

func (f *fleet) poll() error {
	written, err := f.writer.ask(f.mark)
	if err != nil {
		return err
	}
	f.longestPause = max(f.longestPause, written.Pause)
	f.latest, err = f.readers.ask(f.mark)
	return err
}

type fleetProcess struct {
	cmd *exec.Cmd
	in  io.Writer
	out *json.Decoder
}

func startFleetProcess(ctx context.Context, c *cluster, program, library string, readers int) (*fleetProcess, error) {
	cmd := exec.CommandContext(ctx, program, "-library", library, "-readers", strconv.Itoa(readers),
		"-bootstrap", strings.Join(c.clientAddresses(c.members[0]), ","), "-properties", filepath.Join(accessDir(c), "user-fleet", "admin.properties"))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("%w: make bench-readers builds it", err)
	}
	return &fleetProcess{cmd: cmd, in: in, out: json.NewDecoder(out)}, nil
}

func (p *fleetProcess) ask(mark int) (r fleetReport, err error) {
	if _, err = fmt.Fprintln(p.in, mark); err == nil {
		err = p.out.Decode(&r)
	}
	if err != nil {
		return r, fmt.Errorf("%s has exited: %w", filepath.Base(p.cmd.Path), err)
	}
	return r, nil
}

func (p *fleetProcess) stop() {
	if p != nil {
		_ = p.cmd.Process.Kill()
		_ = p.cmd.Wait() // it was killed
	}
}
