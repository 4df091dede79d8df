package server

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/load"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/rig"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

const (
	testCluster = "CLU5TERidAAAAAAAAAAAAA"
	topic       = "__cluster_metadata"
)

// cluster is a quorum of real members, each run by a goroutine.
//
// By default the network and the disk are in memory, and the test must run in a testing/synctest bubble: timeouts then cost no real
// time, and limits on durations hold on any machine. A few tests set sockets, to cover what only the kernel can do: sendfile,
// non-blocking writes, file locks.
type cluster struct {
	t       testing.TB
	sockets bool               // use loopback sockets and the real disk, outside a bubble
	rate    memnet.Rate        // if set, each member is a host of its own with this sending rate; otherwise all are on loopback
	static  bool               // controller.quorum.voters and kraft.version 0
	topic   string             // topic.name; empty: Kafka's
	mayErr  bool               // members may log errors without failing the test
	dial    transport.DialFunc // how members dial; nil: connect
	prepare func(*testMember)  // if set, called before a member starts for the first time

	*rig.Quorum // set by form

	net     memnet.Net    // shared by all clusters of the test
	disk    vfs.FS        // shared by all members
	root    string        // on disk: holds the members' directories
	members []*testMember // in the order of Members
}

// testMember is one member across its restarts.
type testMember struct {
	*rig.Member
	cluster *cluster
	extra   string             // lines of configuration
	dial    transport.DialFunc // nil: the cluster's
	logs    logLines
	wall    atomic.Int64 // offset of its wall clock, in nanoseconds

	beforeListening, beforeDialing func(address string) // called each time, if set
	listenError                    func() error         // if set and not nil, the error of the next Listen

	held    []net.Listener // bound in advance to reserve the ports; used by the first start
	process *process
}

// newCluster formats and starts a quorum in memory. Voters have ids from 0, observers from 1000.
func newCluster(t testing.TB, voters, observers int, extra ...string) *cluster {
	t.Helper()
	c := &cluster{t: t}
	c.form(voters, observers, extra...)
	return c
}

// newLinkedCluster is newCluster with a host for each member, at m.IP, which sends at the given rate. Clients are on
// memnet.Loopback, which has no limit. See c.network for delays and counts of bytes.
func newLinkedCluster(t testing.TB, rate memnet.Rate, voters, observers int, extra ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, rate: rate}
	c.form(voters, observers, extra...)
	return c
}

// newSocketCluster is newCluster on loopback sockets and the real disk.
func newSocketCluster(t testing.TB, voters, observers int, extra ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, sockets: true}
	c.form(voters, observers, extra...)
	return c
}

// form is newCluster for a cluster whose fields the test has set.
func (c *cluster) form(voters, observers int, extra ...string) {
	c.t.Helper()
	c.Quorum = &rig.Quorum{T: c.t, ClusterID: testCluster, Static: c.static, Timeout: 20 * time.Second}
	c.openMachine()
	for id := range raft.NodeID(voters) {
		c.addMember(id, extra)
	}
	for id := range raft.NodeID(observers) {
		c.addMember(1000+id, extra)
	}
	c.SetVoters(voters, 0)
	c.Format()
	for _, m := range c.members {
		if c.prepare != nil {
			c.prepare(m)
		}
		c.start(m)
	}
	c.t.Cleanup(c.close)
}

// addMember reserves addresses and a directory for a member. It neither formats nor starts it.
func (c *cluster) addMember(id raft.NodeID, extra []string) *testMember {
	c.t.Helper()
	m := &testMember{Member: c.NewMember(id, "127.0.0.1"), cluster: c, extra: strings.Join(extra, "\n")}
	m.Disk, m.Dir = c.disk, filepath.Join(c.root, fmt.Sprintf("%d-node-%d", len(c.members), id))
	m.Launch = m.launch
	if c.rate != 0 {
		m.IP = c.network().AddHost(fmt.Sprint("node-", len(c.members)))
		m.Host, m.dial = m.IP.String(), c.network().DialFrom(m.IP)
		c.network().SetRate(m.IP, c.rate)
	}
	if c.topic != "" {
		m.Properties = []string{"topic.name=" + c.topic}
	}
	for _, name := range []string{config.Controller, config.Client, config.Admin, config.Health} {
		m.reserve(name, m.Host+":0")
	}
	c.members = append(c.members, m)
	c.Members = append(c.Members, m.Member)
	return m
}

// reserve binds an address for one of the member's listeners.
func (m *testMember) reserve(listener, address string) {
	l := m.cluster.mustListen(address)
	m.held, m.Listeners[listener] = append(m.held, l), l.Addr().String()
}

func (c *cluster) close() {
	for _, m := range c.members {
		if m.Running() {
			c.checkErrors(m)
		}
	}
	for _, m := range c.members {
		_ = m.End(true) // it is killed
		if lines := m.logs.with("level=ERROR"); len(lines) > 0 && !c.mayErr {
			c.t.Errorf("member %d: %s", m.ID, lines)
		}
		for _, l := range m.held {
			l.Close()
		}
	}
}

func (m *testMember) configFile() []byte {
	lines := []string{fmt.Sprint("observer.only=", m.ID >= 1000), fmt.Sprint("broker.rack=rack-", m.ID), m.extra}
	if !m.cluster.sockets && !strings.Contains(m.extra, "log.ballast.bytes") {
		lines = append(lines, "log.ballast.bytes=65536") // the default would take 8 MiB of memory for each member
	}
	return m.ConfigFile(lines...)
}

func (m *testMember) launch(kill <-chan struct{}) func(context.Context) error {
	c := m.cluster
	held := m.held
	m.held = nil
	m.logs.id = m.ID
	dial := m.dial // copied, because a killed member may still dial while the test changes m.dial
	if dial == nil {
		dial = c.dial
	}
	options := Options{
		Config: m.Config(m.configFile()),
		FS:     m.Disk,
		Log:    slog.New(slog.NewTextHandler(&m.logs, nil)),
		Level:  new(slog.LevelVar), // so that ADMIN serves /v1/loglevel
		Listen: func(ctx context.Context, network, address string) (net.Listener, error) {
			if m.beforeListening != nil {
				m.beforeListening(address)
			}
			if m.listenError != nil {
				if err := m.listenError(); err != nil {
					return nil, &net.OpError{Op: "listen", Net: network, Err: err}
				}
			}
			for _, l := range held {
				if l.Addr().String() == address {
					return l, nil
				}
			}
			return c.net.Listen(ctx, network, address)
		},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if m.beforeDialing != nil {
				m.beforeDialing(address)
			}
			return dial(ctx, network, address)
		},
		AccessFile: m.AccessFile,

		Kill: kill,
		Wall: func() time.Time { return time.Now().Add(time.Duration(m.wall.Load())) },
	}
	m.process = newProcess(options)
	return m.process.run
}

// stop shuts a member down like SIGTERM, and waits for it.
func (c *cluster) stop(m *testMember) {
	c.t.Helper()
	running := m.Running()
	if err := m.End(false); err != nil || !running {
		c.t.Fatalf("member %d (running: %t): graceful stop: %v", m.ID, running, err)
	}
}

// killMember ends a member like SIGKILL.
func (c *cluster) killMember(m *testMember) {
	c.t.Helper()
	if err := m.End(true); !errors.Is(err, ErrKilled) {
		c.t.Fatalf("member %d: kill: %v", m.ID, err)
	}
}

func (c *cluster) start(m *testMember)                 { m.Start() }
func (c *cluster) status(m *testMember) *status.Member { return m.Status() }
func (c *cluster) leader() *testMember                 { return c.members[slices.Index(c.Members, c.Leader())] }

func (c *cluster) await(what string, ok func() bool) {
	c.t.Helper()
	c.Await(what, ok)
}

// others returns all members but one, voters first.
func (c *cluster) others(except *testMember) []*testMember {
	return slices.DeleteFunc(slices.Clone(c.members), func(m *testMember) bool { return m == except })
}

func (c *cluster) bootstrap(members ...*testMember) []string {
	if len(members) == 0 {
		members = c.members
	}
	var all []string
	for _, m := range members {
		all = append(all, m.Listeners[config.Client])
	}
	return all
}

// client returns a franz-go client with short back-offs. It is idempotent and compresses with snappy.
func (c *cluster) client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.bootstrap()...),
		kgo.Dialer(c.connect),
		kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }),
		kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.SoftwareNameAndVersion("kgo", "v1.22.4"), // in a test binary, franz-go does not know its version
	}, opts...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

// readAll reads at least want records from the beginning.
func (c *cluster) readAll(want int, opts ...kgo.Opt) []*kgo.Record {
	c.t.Helper()
	client := c.client(append([]kgo.Opt{load.FromStart(topic)}, opts...)...)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	var all []*kgo.Record
	for len(all) < want {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			c.t.Fatalf("read %d of %d records in 20 s", len(all), want)
		}
		if err := fetches.Err(); err != nil {
			c.t.Fatalf("read after %d records: %v", len(all), err)
		}
		all = append(all, fetches.Records()...)
	}
	return all
}

func keyed(key, value string) *kgo.Record {
	return &kgo.Record{Key: []byte(key), Value: []byte(value)}
}

func (c *cluster) append(client *kgo.Client, records ...*kgo.Record) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	c.loadProducerID(client)
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		c.t.Fatalf("append: %v", err)
	}
}

// logLines is the log of a member, over its restarts.
type logLines struct {
	id    raft.NodeID
	mu    sync.Mutex
	lines []string
}

func (w *logLines) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lines = append(w.lines, string(p))
	if flag.Lookup("test.v").Value.String() == "true" { // testing.Verbose is also true with -json
		fmt.Fprintf(os.Stdout, "[%d] %s", w.id, p)
	}
	return len(p), nil
}

// with returns the lines that contain text.
func (w *logLines) with(text string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var found []string
	for _, line := range w.lines {
		if strings.Contains(line, text) {
			found = append(found, line)
		}
	}
	return found
}

// scrape returns the text of /metrics.
func (c *cluster) scrape(m *testMember) string {
	c.t.Helper()
	code, body := m.Get("/metrics")
	if code == 0 {
		c.t.Fatal(body)
	}
	return body
}

// metric reads one sample of /metrics; -1 if it is not there.
func (c *cluster) metric(m *testMember, sample string) float64 {
	c.t.Helper()
	for line := range strings.Lines(c.scrape(m)) {
		if rest, ok := strings.CutPrefix(line, sample+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(rest), 64)
			if err != nil {
				c.t.Fatalf("metric %s: %v", line, err)
			}
			return v
		}
	}
	return -1
}
