package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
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
	static  bool               // controller.quorum.voters and kraft.version 0
	topic   string             // topic.name; empty: Kafka's
	mayErr  bool               // members may log errors without failing the test
	dial    transport.DialFunc // how members dial; nil: connect
	prepare func(*testMember)  // if set, called before a member starts for the first time
	net     *memnet.Network    // nil with sockets; set it to share the network of another cluster

	disk    vfs.FS // shared by all members
	root    string // on disk: holds the members' directories
	http    *http.Client
	members []*testMember
	voters  raft.VoterSet
}

// testMember is one member across its restarts.
type testMember struct {
	cluster   *cluster
	id        raft.NodeID
	dir       string
	listeners map[string]string // name → host:port
	bootstrap []string          // nil: all voters
	extra     string            // lines of configuration
	fs        vfs.FS
	dial      transport.DialFunc // nil: the cluster's
	logs      logLines
	access    string       // its access.properties; empty: none
	wall      atomic.Int64 // offset of its wall clock, in nanoseconds

	beforeListening, beforeDialing func(address string) // called each time, if set
	listenError                    func() error         // if set and not nil, the error of the next Listen

	held    []net.Listener // bound in advance to reserve the ports; used by the first start
	process *process
	cancel  context.CancelFunc
	kill    chan struct{}
	stopped chan struct{}
	err     error
}

// newCluster formats and starts a quorum in memory. Voters have ids from 0, observers from 1000.
func newCluster(t testing.TB, voters, observers int, extra ...string) *cluster {
	t.Helper()
	c := &cluster{t: t}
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
	c.openMachine()
	var set []raft.Voter
	for id := range raft.NodeID(voters) {
		host, port, _ := config.ParseHostPort(c.addMember(id, extra).listeners[config.Controller])
		set = append(set, raft.Voter{
			Key: raft.ReplicaKey{ID: id, DirectoryID: raft.UUID{0: 0x10, 15: byte(id)}}, KRaft: kraftVersions,
			Endpoints: []raft.Endpoint{{Name: config.Controller, Host: host, Port: port}},
		})
	}
	for id := range raft.NodeID(observers) {
		c.addMember(1000+id, extra)
	}
	c.voters, _ = raft.NewVoterSet(set...)
	for i, m := range c.members {
		o := storage.FormatOptions{ClusterID: testCluster, NodeID: m.id, KRaftVersion: 1, Topic: c.topic}
		switch {
		case c.static:
			o.KRaftVersion = 0
		case i < voters:
			o.InitialVoters = c.voters
		}
		if err := storage.Format(c.disk, m.dir, o); err != nil {
			c.t.Fatal(err)
		}
	}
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
	m := &testMember{
		cluster: c, id: id, dir: filepath.Join(c.root, fmt.Sprintf("%d-node-%d", len(c.members), id)),
		listeners: map[string]string{}, extra: strings.Join(extra, "\n"), fs: c.disk,
	}
	for _, name := range []string{config.Controller, config.Client, config.Admin, config.Health} {
		m.reserve(name, "127.0.0.1:0")
	}
	c.members = append(c.members, m)
	return m
}

// reserve binds an address for one of the member's listeners.
func (m *testMember) reserve(listener, address string) {
	l := m.cluster.mustListen(address)
	m.held, m.listeners[listener] = append(m.held, l), l.Addr().String()
}

func (c *cluster) close() {
	for _, m := range c.members {
		if m.cancel != nil {
			c.checkErrors(m)
			close(m.kill)
		}
	}
	for _, m := range c.members {
		_ = c.wait(m) // it was killed
		if lines := m.logs.with("level=ERROR"); len(lines) > 0 && !c.mayErr {
			c.t.Errorf("member %d: %s", m.id, lines)
		}
		for _, l := range m.held {
			l.Close()
		}
	}
}

func (c *cluster) properties(m *testMember) string {
	var listeners, bootstrap []string
	for _, name := range []string{config.Controller, config.Client, config.Admin, config.Health, config.External} {
		if address, ok := m.listeners[name]; ok {
			listeners = append(listeners, name+"://"+address)
		}
	}
	for _, other := range c.members[:len(c.voters)] {
		bootstrap = append(bootstrap, other.listeners[config.Controller])
	}
	extra := m.extra
	if !c.sockets && !strings.Contains(extra, "log.ballast.bytes") {
		extra += "\nlog.ballast.bytes=65536" // the default would take 8 MiB of memory for each member
	}
	if c.topic != "" {
		extra += "\ntopic.name=" + c.topic
	}
	if m.bootstrap != nil {
		bootstrap = m.bootstrap
	}
	key, value := "controller.quorum.bootstrap.servers", strings.Join(bootstrap, ",")
	if c.static {
		key, bootstrap = "controller.quorum.voters", nil
		for _, other := range c.members[:len(c.voters)] {
			bootstrap = append(bootstrap, fmt.Sprintf("%d@%s", other.id, other.listeners[config.Controller]))
		}
		value = strings.Join(bootstrap, ",")
	}
	return fmt.Sprintf("node.id=%d\nlisteners=%s\n%s=%s\nlog.dirs=%s\nobserver.only=%v\nbroker.rack=rack-%d\n%s\n",
		m.id, strings.Join(listeners, ","), key, value, m.dir, m.id >= 1000, m.id, extra)
}

func (c *cluster) start(m *testMember) {
	c.t.Helper()
	cfg, err := config.Parse("test.properties", []byte(c.properties(m)), config.Host{Hostname: "127.0.0.1"})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.cancel, m.kill, m.stopped = cancel, make(chan struct{}), make(chan struct{})
	held := m.held
	m.held = nil
	m.logs.id = m.id
	dial := m.dial // copied, because a killed member may still dial while the test changes m.dial
	if dial == nil {
		dial = c.dial
	}
	options := Options{
		Config: cfg,
		FS:     m.fs,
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
			return c.listen(ctx, network, address)
		},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if m.beforeDialing != nil {
				m.beforeDialing(address)
			}
			return dial(ctx, network, address)
		},
		AccessFile: m.access,

		Kill: m.kill,
		Wall: func() time.Time { return time.Now().Add(time.Duration(m.wall.Load())) },
	}
	p := newProcess(options)
	m.process = p
	go func() {
		defer close(m.stopped)
		m.err = p.run(ctx)
		cancel()
	}()
}

// wait waits for a member to exit and returns the error of Run.
func (c *cluster) wait(m *testMember) error {
	if m.cancel == nil {
		return nil
	}
	select {
	case <-m.stopped:
	case <-time.After(20 * time.Second):
		c.t.Fatalf("member %d has not ended after 20 s", m.id)
	}
	m.cancel = nil
	return m.err
}

// stop shuts a member down like SIGTERM, and waits for it.
func (c *cluster) stop(m *testMember) {
	c.t.Helper()
	m.cancel()
	if err := c.wait(m); err != nil {
		c.t.Fatalf("member %d: graceful stop: %v", m.id, err)
	}
}

// killMember ends a member like SIGKILL.
func (c *cluster) killMember(m *testMember) {
	c.t.Helper()
	close(m.kill)
	if err := c.wait(m); !errors.Is(err, ErrKilled) {
		c.t.Fatalf("member %d: kill: %v", m.id, err)
	}
}

// status asks a member for /v1/status; nil if it does not answer.
func (c *cluster) status(m *testMember) *status.Member {
	r, err := c.http.Get("http://" + m.listeners[config.Health] + status.MemberPath)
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

// leader waits for a leader whose epoch is committed, and for every running member to follow it.
func (c *cluster) leader() *testMember {
	c.t.Helper()
	var leader *testMember
	c.await("a leader that all follow", func() bool {
		leader = nil
		epoch, ready := int32(-1), 0
		for _, m := range c.members {
			if m.cancel == nil {
				continue
			}
			s := c.status(m)
			if s == nil {
				return false
			}
			if s.Role == "Leader" && s.EpochCommitted && s.Epoch > epoch {
				leader, epoch = m, s.Epoch
			}
		}
		for _, m := range c.members {
			if m.cancel == nil {
				continue
			}
			if s := c.status(m); s == nil || !s.Ready || s.Epoch != epoch {
				return false
			}
			ready++
		}
		return leader != nil && ready > 0
	})
	return leader
}

// await polls until ok, or fails after 20 s.
func (c *cluster) await(what string, ok func() bool) {
	c.t.Helper()
	for began := time.Now(); !ok(); time.Sleep(min(2*time.Millisecond+time.Since(began)/8, 100*time.Millisecond)) {
		if time.Since(began) > 20*time.Second {
			for _, m := range c.members {
				if s := c.status(m); s != nil {
					c.t.Logf("member %d: %s epoch %d leader %+v ready %v %s end %d hw %d", m.id, s.Role, s.Epoch, s.Leader, s.Ready, s.Reason, s.LogEndOffset, s.HighWatermark)
				}
			}
			c.t.Fatalf("waited 20 s for %s", what)
		}
	}
}

func (c *cluster) bootstrap(members ...*testMember) []string {
	if len(members) == 0 {
		members = c.members
	}
	var all []string
	for _, m := range members {
		all = append(all, m.listeners[config.Client])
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
		kgo.SoftwareNameAndVersion("kgo", "v1.22.3"), // in a test binary, franz-go does not know its version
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
	client := c.client(append([]kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}})}, opts...)...)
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
	if testing.Verbose() {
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

// exposed returns the text of /metrics, or "" if the member does not respond.
func (c *cluster) exposed(m *testMember) string {
	r, err := c.http.Get("http://" + m.listeners[config.Health] + "/metrics")
	if err != nil {
		return ""
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body)
	return string(body)
}

// metric reads one sample of /metrics; -1 if it is not there.
func (c *cluster) metric(m *testMember, sample string) float64 {
	c.t.Helper()
	r, err := c.http.Get("http://" + m.listeners[config.Health] + "/metrics")
	if err != nil {
		c.t.Fatal(err)
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body)
	for line := range strings.Lines(string(body)) {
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
