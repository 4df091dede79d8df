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
	elections     = unit{"elections", "elections in the rolling update"}
	killElections = unit{"kill-elections", "elections after kill -9"}
	dialsEach     = unit{"dials/reader", "dials a reader in the worst restart"}
	writePause    = unit{"pause-ms", "longest write pause in the rolling update, ms"}
	killPause     = unit{"kill-pause-ms", "write pause after kill -9, ms"}
	firstCurrent  = unit{"first-ms", "first connected, ms"}
	firstElection = unit{"first-elections", "elections while they first connect"}
	worstStale    = unit{"stale-ms", "staleness, ms"}
	rollStale     = unit{"roll-stale-ms", "staleness in the rolling update, ms"}
	killStale     = unit{"kill-stale-ms", "staleness after kill -9, ms"}
	peakMemory    = unit{"peak-MiB", "a member's peak memory, MiB"}
)

// The operator's defaults.
const (
	minReady       = 10 * time.Second
	leaderTrial    = 10 * time.Second
	preStop        = 5 * time.Second
	memoryLimitMiB = 512
)

// securable is a system that can use TLS, with the files of `quorum certificate`.
type securable interface{ withTLS() system }

// restart is a rolling update of a cluster with TLS and a crash of its leader, under a fleet of readers.
type restart struct {
	readers    int
	library    string // a -library of the program fleet; etcd always has its own
	released   bool   // the readers use the client of 0.5.0
	millicores int    // the voters' CPU limit; 0: none
	observers  int    // only for ours
	properties []string
	service    bool // the readers reach all members through one address
}

func restartScenarios() []scenario {
	const limited = "restart=100m" // etcd has no observers, so its turn here serves all rows with a limit
	one := atMost(1, cell{})
	// rows has the figures that all scenarios report.
	rows := func(dials, pause, stale []goal) []row {
		return []row{
			show(fleetSize), show(worstStale, stale...), show(rollStale), show(killStale), show(writePause, pause...), show(killPause),
			show(elections, one), show(killElections, one), show(dialsEach, dials...), show(peakMemory, atMost(memoryLimitMiB, cell{})),
			show(firstCurrent), show(firstElection, atMost(0, cell{})),
		}
	}
	both, fewDials := []kind{etcdKind, oursKind}, []goal{atMost(10, cell{})}
	withLimit := func(name, title string, kinds []kind, observers int, properties ...string) scenario {
		r := restart{readers: 500, library: "table", millicores: 100, observers: observers, properties: properties}
		asEtcd := atMost(1, cell{scenario: limited, entrant: string(etcdKind)})
		return scenario{name: name, title: title, kinds: kinds, measure: r.measure, rows: rows(fewDials, []goal{asEtcd}, []goal{asEtcd, atMost(2000, cell{})})}
	}
	unlimited := func(readers int) scenario {
		r, asEtcd := restart{readers: readers, library: "table", observers: 2}, []goal{atMost(1, cell{entrant: string(etcdKind)})}
		return scenario{
			name: fmt.Sprintf("restart=%d", readers), title: "tables, no limit, 2 observers", kinds: both, measure: r.measure, rows: rows(fewDials, asEtcd, asEtcd),
		}
	}
	reported := func(name, title string, r restart) scenario {
		r.readers, r.millicores, r.observers = 500, 100, 2
		return scenario{name: name, title: title, kinds: onlyOurs, measure: r.measure, rows: rows(nil, nil, nil)}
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

// begin forms the cluster, starts the fleet, and waits until that has stopped dialing.
func (r restart) begin(ctx context.Context, c *cluster, f *fleet) (figures, error) {
	r.readers = min(r.readers, cmp.Or(c.options.readersMax, r.readers))
	f.size = r.readers
	if _, ours := c.system.(quorum); ours {
		c.environment = []string{fmt.Sprintf("GOMEMLIMIT=%dMiB", memoryLimitMiB*8/10)} // as a member sets it under that limit
		f.quiet = 15 * time.Second                                                     // Tables open their standby connections in the background
	} else {
		r.library, r.observers = string(etcdKind), 0
		f.quiet = 3 * time.Second // etcd's client dials all its addresses at once
	}
	if err := r.form(ctx, c); err != nil {
		return nil, err
	}
	_, formed, err := c.leader(ctx)
	if err != nil {
		return nil, err
	}
	if err := f.start(ctx, c, r); err != nil {
		return nil, err
	}
	first, err := f.awaitCurrent(ctx)
	if err != nil {
		return nil, fmt.Errorf("at the start: %w", err)
	}
	if err := f.awaitQuiet(ctx); err != nil {
		return nil, err
	}
	_, started, err := c.leader(ctx)
	return figures{fleetSize: float64(r.readers), firstCurrent: milliseconds(first), firstElection: float64(started.Epoch - formed.Epoch)}, err
}

// measure starts the fleet, does a rolling update, and then kills the leader.
func (r restart) measure(ctx context.Context, c *cluster) (figures, error) {
	f := &fleet{verbose: c.options.verbose}
	defer f.stop()
	result, err := r.begin(ctx, c, f)
	if err != nil {
		return nil, err
	}
	leader, before, err := c.leader(ctx)
	if err != nil {
		return nil, err
	}
	f.takeCosts() // those of the start
	for i, m := range slices.Concat(c.members[voters:], []*member{c.after(leader, 1), c.after(leader, 2), leader}) {
		if err := f.update(ctx, c, m, m == leader, i == 0); err != nil {
			return nil, fmt.Errorf("restart member %d: %w", m.ID, err)
		}
		if m != leader || c.options.crash { // no restart follows the last one
			if err := f.settle(ctx); err != nil {
				return nil, err
			}
		}
		f.addCosts(result, fmt.Sprint("restarted member=", m.ID), rollStale, writePause)
	}
	if !c.options.crash {
		f.quiet = 0 // no later event needs the standbys
	}
	if err := f.awaitQuiet(ctx); err != nil {
		return nil, err
	}
	f.addCosts(result, "updated", rollStale, writePause)
	leader, updated, err := c.leader(ctx)
	if err != nil {
		return nil, err
	}
	result[elections] = float64(updated.Epoch - before.Epoch)
	if !c.options.crash {
		f.notePeak(c.members...)
		result[peakMemory] = float64(f.peakKiB) / 1024
		return result, nil
	}
	if err := f.crash(ctx, c, leader); err != nil {
		return nil, fmt.Errorf("kill member %d: %w", leader.ID, err)
	}
	if _, err := f.awaitCurrent(ctx); err != nil {
		return nil, fmt.Errorf("at the end: %w", err)
	}
	f.addCosts(result, fmt.Sprint("killed member=", leader.ID), killStale, killPause)
	f.notePeak(c.members...)
	_, after, err := c.leader(ctx)
	result[killElections] = float64(after.Epoch - updated.Epoch)
	result[worstStale], result[peakMemory] = max(result[rollStale], result[killStale]), float64(f.peakKiB)/1024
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
	if err := c.addObservers(ctx, leader, r.observers); err != nil {
		return err
	}
	if _, ours := c.system.(quorum); ours {
		pause(ctx, 5*time.Second) // until a new leader has told all members which of them serve readers
	}
	return nil
}

// fleet is a process with readers, and another with a writer.
type fleet struct {
	size            int
	quiet           time.Duration // without a dial, after which the readers have all their connections
	verbose         bool
	readers, writer *fleetProcess

	mark    int64 // the latest that the writer was given
	latest  fleetReport
	costs   fleetReport // since the last call of takeCosts
	peakKiB int64
}

// fleetReport is described in the program fleet.
type fleetReport struct {
	Current int
	Dials   int64
	Pause   time.Duration
	Stale   time.Duration

	Direct, Spread map[string]int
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
	var flags []string
	if r.service {
		flags = append(flags, serviceFlag(c))
	}
	f.readers, err = startFleetProcess(ctx, c, program, r.library, r.readers, flags...)
	return err
}

func (f *fleet) stop() {
	f.readers.stop()
	f.writer.stop()
}

// update restarts a member as the operator does.
func (f *fleet) update(ctx context.Context, c *cluster, m *member, leads, first bool) error {
	if leads {
		if err := f.writeDuring(ctx, func() error { return handOver(ctx, c, m) }); err != nil {
			return err
		}
		pause(ctx, leaderTrial)
	}
	if !first { // before the first restart the fleet is already at rest
		pause(ctx, preStop)
	}
	return f.replace(ctx, c, m, syscall.SIGTERM, 0)
}

// crash kills a member, and starts it again after a kubelet's first backoff.
func (f *fleet) crash(ctx context.Context, c *cluster, m *member) error {
	const backoff = 10 * time.Second
	if err := f.replace(ctx, c, m, syscall.SIGKILL, backoff); err != nil {
		return err
	}
	return f.settle(ctx)
}

// settle waits as the operator does after a member has caught up.
func (f *fleet) settle(ctx context.Context) error {
	pause(ctx, minReady)
	return f.poll()
}

func (f *fleet) replace(ctx context.Context, c *cluster, m *member, by syscall.Signal, down time.Duration) error {
	f.notePeak(m)
	if err := f.writeDuring(ctx, func() error { m.stop(by); return nil }); err != nil {
		return err
	}
	pause(ctx, down)
	if err := c.start(ctx, m); err != nil {
		return err
	}
	return c.catchUp(ctx, m)
}

// writeDuring makes a mark due just before an event and just after it, so that no short outage falls between two marks.
func (f *fleet) writeDuring(ctx context.Context, event func() error) error {
	if err := f.newMark(); err != nil {
		return err
	}
	if err := event(); err != nil {
		return err
	}
	return cmp.Or(context.Cause(ctx), f.newMark())
}

// newMark does not wait for the readers' process, which may be busy.
func (f *fleet) newMark() error {
	f.mark = time.Now().UnixMicro()
	return f.pollWriter()
}

func (f *fleet) notePeak(members ...*member) {
	for _, m := range members {
		var peak int64
		scan(fmt.Sprintf("/proc/%d/status", m.process.Pid), "VmHWM:", &peak)
		f.peakKiB = max(f.peakKiB, peak)
	}
}

func (f *fleet) takeCosts() fleetReport {
	costs := f.costs
	f.costs = fleetReport{}
	return costs
}

// addCosts raises the figures to what the last step has cost.
func (f *fleet) addCosts(result figures, step string, stale, paused unit) {
	costs := f.takeCosts()
	one := figures{dialsEach: float64(costs.Dials) / float64(f.size), stale: milliseconds(costs.Stale), paused: milliseconds(costs.Pause)}
	for u, value := range one {
		result[u] = max(result[u], value)
	}
	if f.verbose {
		fmt.Fprintln(os.Stderr, step, one.brief([]row{show(stale), show(paused), show(dialsEach)}))
	}
}

// awaitQuiet waits until the readers have not dialed for a while, but at most for recoveryMax, and then until they are current.
func (f *fleet) awaitQuiet(ctx context.Context) error {
	for began, dialed := now(), now(); now()-dialed < f.quiet && now()-began < recoveryMax && pause(ctx, time.Second); {
		dials := f.latest.Dials
		if err := f.poll(); err != nil {
			return err
		}
		if f.latest.Dials > dials {
			dialed = now()
		}
	}
	_, err := f.awaitCurrent(ctx)
	return err
}

// recoveryMax is how long a fleet may take to become current before the turn fails.
const recoveryMax = 90 * time.Second

// awaitCurrent has a new mark written, and returns the time until every reader has it.
func (f *fleet) awaitCurrent(ctx context.Context) (time.Duration, error) {
	f.mark = time.Now().UnixMicro()
	for began, told := now(), now(); pause(ctx, 25*time.Millisecond); {
		if err := f.poll(); err != nil || f.latest.Current == f.size {
			return now() - began, err
		}
		if f.verbose && now()-told > 2*time.Second {
			told = now()
			fmt.Fprintf(os.Stderr, "current=%d dials=%d pause=%v\n", f.latest.Current, f.latest.Dials, f.costs.Pause.Round(time.Millisecond))
		}
		if now()-began > recoveryMax {
			return 0, fmt.Errorf("%w: %d of %d readers are current after %v, with %d dials in all and a write pause of %v",
				errTooSlow, f.latest.Current, f.size, recoveryMax, f.latest.Dials, f.costs.Pause.Round(time.Millisecond))
		}
	}
	return 0, context.Cause(ctx)
}

func (f *fleet) poll() error {
	if err := f.pollWriter(); err != nil {
		return err
	}
	read, err := f.readers.ask(f.mark)
	f.costs.Dials += read.Dials - f.latest.Dials
	f.costs.Stale, f.latest = max(f.costs.Stale, read.Stale), read
	return err
}

func (f *fleet) pollWriter() error {
	written, err := f.writer.ask(f.mark)
	f.costs.Pause = max(f.costs.Pause, written.Pause)
	return err
}

type fleetProcess struct {
	cmd *exec.Cmd
	in  io.Writer
	out *json.Decoder
}

func startFleetProcess(ctx context.Context, c *cluster, program, library string, readers int, flags ...string) (*fleetProcess, error) {
	cmd := exec.CommandContext(ctx, program, "-library", library, "-readers", strconv.Itoa(readers),
		"-bootstrap", strings.Join(c.clientAddresses(c.members[0]), ","), "-properties", adminProperties(c))
	cmd.Args = append(cmd.Args, flags...)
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

func (p *fleetProcess) ask(mark int64) (r fleetReport, err error) {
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
