package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	quorumclient "github.com/kraft-operator/kraft-operator/quorum/client"
)

// sharedSystem is a system whose clients can ask for a part of the keys.
type sharedSystem interface {
	// getOnce reads one key with a new client.
	getOnce(ctx context.Context, c *cluster, leader *member, key string) ([]byte, error)
	// watchPrefixes returns a reading in which reader i follows appPrefix(i % prefixes). Only ours count their traffic.
	watchPrefixes(c *cluster, leader *member, prefixes int, counted *traffic) reading
}

func appPrefix(i int) string { return fmt.Sprintf("app-%02d/", i) }

var (
	sidecarStart  = unit{"sidecar-start-KB", "a sidecar of 10 KB starts, KB read"}
	sidecarOthers = unit{"sidecar-others-KB", "others write a tenth more, KB read"}
	fileTime      = unit{"file-ms", "start of a write to the sidecar's file, ms"}
	getTime       = unit{"get-ms", "one get with a new client, ms"}
	emptyStart    = unit{"empty-start-ms", "1,000 tables start in an empty quorum, ms"}
	fullStart     = unit{"start-ms", "1,000 tables of 10 prefixes start, ms"}
	startCPU      = unit{"start-cpu-ms", "members' CPU meanwhile, ms"}
	startRead     = unit{"start-MB", "received meanwhile, MB"}
	startP99      = unit{"start-p99-ms", "commit p99 meanwhile, ms"}
	pollRate      = unit{"requests/table/s", "40 prefixes: requests a table and second"}
)

// watchPoint is one measurement of the scenario shared=watch.
type watchPoint struct{ readers, prefixes, perSecond int }

var watchPoints = []watchPoint{{10, 1, 10}, {100, 1, 10}, {1000, 1, 10}, {1000, 40, 40}, {5000, 1, 1}}

func (p watchPoint) unit(figure string) unit {
	label := fmt.Sprintf("%d readers", p.readers)
	if p.prefixes > 1 {
		label += fmt.Sprintf(" on %d prefixes", p.prefixes)
	}
	return unit{fmt.Sprintf("%dx%d-%s-ms", p.readers, p.prefixes, figure), fmt.Sprintf("%s: %s, ms", label, figure)}
}

// sharedScenarios measure the readers of small prefixes beside many other keys. The entrant "old" is a release without the filter.
func sharedScenarios() []scenario {
	kinds, etcd, old := []kind{etcdKind, oursKind}, cell{entrant: string(etcdKind)}, cell{entrant: "old"}
	var delivery []row
	for _, p := range watchPoints {
		bound := atMost(1, etcd)
		if p.prefixes > 1 {
			bound = atMost(1.5, etcd)
		}
		delivery = append(delivery, show(p.unit("p50"), bound), show(p.unit("p99"), bound))
	}
	return []scenario{
		{"shared=load", "small prefixes beside other keys", kinds, loadBesideOthers, []row{
			show(sidecarStart, atMost(100, cell{})), show(sidecarOthers, atMost(10, cell{})), show(fileTime),
			show(getTime, atMost(1, old)), show(emptyStart),
			show(fullStart, atMost(3, cell{unit: emptyStart})), show(startCPU, atMost(1, old)), show(startRead), show(startP99, atMost(1, old)),
		}},
		// Each second, one request ends with a write of the table's own prefix, and at most one with its wait.
		{"shared=watch", "start of a write to a table or watcher", kinds, watchBesideOthers, append(delivery, show(pollRate, atMost(2, cell{})))},
		rewritesScenario(),
	}
}

// upShared starts a cluster, with two observers if it is ours.
func upShared(ctx context.Context, c *cluster) (leader *member, ours bool, err error) {
	_, ours = c.system.(quorum)
	if leader, err = c.up(ctx, earlyElection); err != nil || !ours {
		return leader, ours, err
	}
	err = c.addObservers(ctx, leader, 2)
	pause(ctx, 4*time.Second) // until the leader has put them into the pool
	return leader, ours, err
}

// fillOthers writes the other keys. It then waits for the members' last snapshots, which delay commits on the shared disk.
func fillOthers(ctx context.Context, c *cluster, leader *member) error {
	if err := fill(ctx, c, leader, valuesIn(c.options.sharedMB), 1); err != nil {
		return err
	}
	pause(ctx, 4*time.Second)
	return context.Cause(ctx)
}

const (
	startPrefixes = 10
	startTables   = 1000
	// loadingAtOnce limits the tables that are loading. More would wait for this process's CPU, take that for a silent
	// leader, and add to the load by probing the other voters.
	loadingAtOnce = 50
	// stepTimeout ends a step on a machine that is too busy for its clients, whose retries then keep it busy.
	stepTimeout = time.Minute
)

func loadBesideOthers(ctx context.Context, c *cluster) (figures, error) {
	leader, ours, err := upShared(ctx, c)
	if err != nil {
		return nil, err
	}
	apps := usual(1, 1)
	apps.prefixes, apps.keys, apps.total = startPrefixes, 10*startPrefixes, 10*startPrefixes
	if err := writeAll(ctx, c, leader, apps); err != nil {
		return nil, err
	}
	f := figures{}
	if ours {
		empty, err := startTogether(ctx, c, leader, startTables)
		if err != nil {
			return nil, err
		}
		f[emptyStart] = empty[fullStart]
	}
	if err := fillOthers(ctx, c, leader); err != nil {
		return nil, err
	}
	if f[getTime], err = timeGets(ctx, c, leader); err != nil || !ours {
		return f, err
	}
	tables := startTables
	if !filters(ctx, leader) {
		tables = loadingAtOnce // each downloads everything
	}
	full, err := startTogether(ctx, c, leader, tables)
	if err != nil {
		return nil, err
	}
	for _, u := range []unit{fullStart, startCPU, startRead} {
		f[u] = full[u] * startTables / float64(tables)
	}
	f[startP99] = full[startP99]
	return f, measureSidecar(ctx, c, leader, f)
}

// filters reports whether our member sends a table only its prefix.
func filters(ctx context.Context, m *member) bool {
	kafka, err := kgo.NewClient(kgo.SeedBrokers(m.Client))
	if err != nil {
		return false
	}
	defer kafka.Close()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "bench", "1"
	resp, err := req.RequestWith(ctx, kafka)
	return err == nil && slices.ContainsFunc(resp.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == "quorum.filter" })
}

// timeGets returns the median milliseconds of some gets. Each has another key, so none profits from an earlier one.
func timeGets(ctx context.Context, c *cluster, leader *member) (float64, error) {
	var took []float64
	for i := range 7 {
		began, key := now(), fmt.Sprint(appPrefix(i), i)
		if value, err := c.system.(sharedSystem).getOnce(ctx, c, leader, key); err != nil || len(value) == 0 {
			return 0, errors.Join(fmt.Errorf("got no value of %s", key), err)
		}
		took = append(took, milliseconds(now()-began))
	}
	return quantile(took, 0.5), nil
}

// startTogether opens tables as fast as they load, beside one writer. The tables stay open until the last has loaded.
func startTogether(ctx context.Context, c *cluster, leader *member, n int) (figures, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	w := usual(1, 1)
	w.keys, w.interval = 1, 5*time.Millisecond
	l, err := startLoad(ctx, c, leader, w)
	if err != nil {
		return nil, err
	}
	defer l.stop()
	if err := l.warmUp(ctx); err != nil {
		return nil, err
	}
	var counted traffic
	var took time.Duration
	tables, failures := make([]*quorumclient.Table, n), make([]error, n)
	cpuBefore := c.cpu()
	f, err := l.during(func() {
		var opening sync.WaitGroup
		began, slots := now(), make(chan struct{}, loadingAtOnce)
		for i := range n {
			slots <- struct{}{}
			opening.Go(func() {
				tables[i], failures[i] = openPrefix(ctx, c, leader, appPrefix(i%startPrefixes), &counted)
				<-slots
			})
		}
		opening.Wait()
		took = now() - began
	})
	result := figures{
		fullStart: milliseconds(took), startCPU: milliseconds(c.cpu() - cpuBefore), startRead: float64(counted.received.Load()) / 1e6, startP99: f[p99],
	}
	for i, t := range tables {
		if t == nil {
			err = fmt.Errorf("table %d: %w", i, failures[i])
			continue
		}
		if keys := t.Status().Keys; keys != 10 {
			err = fmt.Errorf("table %d has %d keys, want 10", i, keys)
		}
		t.Close()
	}
	return result, err
}

// cpu is the CPU time that all members have used.
func (c *cluster) cpu() (sum time.Duration) {
	for _, m := range c.members {
		sum += usageOf(m.process.Pid).cpu
	}
	return sum
}

// measureSidecar counts what `quorum sync` reads for its start, and for a tenth more of other keys.
func measureSidecar(ctx context.Context, c *cluster, leader *member, f figures) error {
	q, dir, servers := c.system.(quorum), filepath.Join(c.dir, "files"), strings.Join(c.clientAddresses(leader), ",")
	sidecar := exec.CommandContext(ctx, q.program, "sync", appPrefix(0), dir, "--bootstrap-server", servers) //nolint:gosec // the measured program
	sidecar.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := sidecar.Start(); err != nil {
		return err
	}
	defer func() {
		_ = sidecar.Process.Kill()
		_ = sidecar.Wait() // it reports the signal
	}()
	readUntil := func(file string) (kilobytes float64, err error) {
		err = await(ctx, "the sidecar's file "+file, func() bool { return exists(dir, file) })
		scan(fmt.Sprintf("/proc/%d/io", sidecar.Process.Pid), "rchar:", &kilobytes)
		return kilobytes / 1000, err
	}
	started, err := readUntil("0")
	if err == nil {
		err = fill(ctx, c, leader, valuesIn(c.options.sharedMB)/10, 1)
	}
	if err == nil {
		err = q.execute(ctx, "put", appPrefix(0)+"last", "1", "--bootstrap-server", servers)
	}
	if err != nil {
		return err
	}
	total, err := readUntil("last")
	if err != nil {
		return err
	}
	f[sidecarStart], f[sidecarOthers] = started, total-started
	f[fileTime], err = timeFiles(ctx, c, leader, dir)
	return err
}

// timeFiles returns the median milliseconds from the start of a write until the sidecar has its file.
func timeFiles(ctx context.Context, c *cluster, leader *member, dir string) (float64, error) {
	writer, err := c.system.connect(c, leader, workload{})
	if err != nil {
		return 0, err
	}
	defer writer.close()
	var took []float64
	for key := int64(1000); key < 1009; key++ {
		pause(ctx, 100*time.Millisecond)
		began := now()
		if err := writer.put(ctx, batch{data: []byte("1"), valueBytes: 1, first: key, keys: key + 1, prefixes: 1}); err != nil {
			return 0, err
		}
		for !exists(dir, fmt.Sprint(key)) && pause(ctx, 200*time.Microsecond) {
		}
		took = append(took, milliseconds(now()-began))
	}
	return quantile(took, 0.5), context.Cause(ctx)
}

func exists(dir, file string) bool {
	_, err := os.Stat(filepath.Join(dir, file))
	return err == nil
}

// watchBesideOthers measures all watchPoints on one cluster, because filling it takes as long as two of them.
func watchBesideOthers(ctx context.Context, c *cluster) (figures, error) {
	leader, ours, err := upShared(ctx, c)
	if err != nil || ours && !filters(ctx, leader) { // its tables would download hundreds of gigabytes
		return figures{}, err
	}
	if err := fillOthers(ctx, c, leader); err != nil {
		return nil, err
	}
	f := figures{}
	// Tables load all earlier writes of their prefix, so the most tables go first.
	for _, p := range slices.Backward(watchPoints) {
		if err := p.measure(ctx, c, leader, f); err != nil {
			return nil, fmt.Errorf("%d readers: %w", p.readers, err)
		}
	}
	return f, nil
}

func (p watchPoint) measure(ctx context.Context, c *cluster, leader *member, f figures) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout+2*c.options.duration)
	defer cancel()
	w := usual(1, 1)
	w.prefixes, w.keys, w.interval = p.prefixes, int64(p.prefixes), time.Second/time.Duration(p.perSecond)
	l, err := startLoad(ctx, c, leader, w)
	if err != nil {
		return err
	}
	defer l.stop()
	var counted traffic
	var perSecond float64
	watch := c.system.(sharedSystem).watchPrefixes(c, leader, p.prefixes, &counted)
	staggered := func(ctx context.Context, i int, got func(int, []byte)) error {
		pause(ctx, time.Duration(i)*time.Millisecond) // the default of max.connection.creation.rate
		return watch(ctx, i, got)
	}
	got, err := besideFollowers(ctx, l, p.readers, staggered, 2*c.options.duration, func() {
		if p.prefixes > 1 {
			began, before := now(), counted.requests.Load()
			pause(ctx, 2*time.Second)
			perSecond = float64(counted.requests.Load()-before) / (now() - began).Seconds()
		}
	})
	f[p.unit("p50")], f[p.unit("p99")] = got[deliveryP50], got[deliveryP99]
	if perSecond > 0 {
		f[pollRate] = perSecond / float64(p.readers)
	}
	return err
}

// traffic counts what tables send and receive.
type traffic struct{ requests, received atomic.Int64 }

func (t *traffic) dial(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return countedConn{conn, t}, nil
}

type countedConn struct {
	net.Conn
	counted *traffic
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.counted.received.Add(int64(n))
	return n, err
}

func (c countedConn) Write(p []byte) (int, error) {
	c.counted.requests.Add(1)
	return c.Conn.Write(p)
}

// openPrefix opens a table with a client of its own.
func openPrefix(ctx context.Context, c *cluster, leader *member, prefix string, counted *traffic) (*quorumclient.Table, error) {
	own := &quorumclient.Client{Dial: counted.dial}
	return own.OpenTable(ctx, c.clientAddresses(leader), quorumclient.TableOptions{Prefix: prefix})
}

func (quorum) getOnce(ctx context.Context, c *cluster, leader *member, key string) ([]byte, error) {
	t, err := openPrefix(ctx, c, leader, key, &traffic{})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	e, _ := t.Get(key)
	return e.Value, nil
}

func (quorum) watchPrefixes(c *cluster, leader *member, prefixes int, counted *traffic) reading {
	slots := make(chan struct{}, loadingAtOnce)
	return func(ctx context.Context, i int, got func(int, []byte)) error {
		slots <- struct{}{}
		t, err := openPrefix(ctx, c, leader, appPrefix(i%prefixes), counted)
		<-slots
		if err != nil {
			return err
		}
		defer t.Close()
		loaded := false
		for e, err := range t.Watch(ctx) {
			if err != nil {
				return err
			}
			if loaded {
				got(1, e.Value)
			}
			loaded = loaded || e.Kind == quorumclient.EventLoaded
		}
		return nil
	}
}
