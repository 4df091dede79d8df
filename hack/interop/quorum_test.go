//go:build interop

package interop

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/internal/testing/runner"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// kind is what a member runs.
type kind int

const (
	ours       kind = iota
	raftServer      // kafka.tools.TestRaftServer: Kafka's raft and log; a leader appends opaque records all the time
	controller      // a real controller
)

func (k kind) String() string {
	return [...]string{"ours", "Kafka's raft server", "Kafka's controller"}[k]
}

// topic is the log that the members of a quorum agree on.
type topic struct {
	name string
	id   raft.UUID
}

var (
	performanceTest = topic{"__raft_performance_test", raft.UUID{15: 2}}
	clusterMetadata = topic{"__cluster_metadata", raft.UUID{15: 1}}
)

// cluster is one quorum of processes, ours and Kafka's.
type cluster struct {
	t       *testing.T
	id      string
	topic   topic
	dynamic bool // kraft.version 1
	members []*member
	epoch   int32    // the newest seen
	extra   []string // lines for every configuration

	gaps         []string
	acknowledged []string // values that a leader has acknowledged
	tails        [][]byte // logs with an uncommitted tail that only their leader had
}

// member is one process and its directory. It has an address of its own, so that its ports stay free while it is down.
type member struct {
	kind
	id        int
	directory string // id
	observer  bool
	address   string
	dir       string
	config    string
	process   *process // nil: down
	kafka     *kgo.Client
}

func (m *member) controller() string { return m.address + ":9093" }
func (m *member) client() string     { return m.address + ":9092" }
func (m *member) admin() string      { return m.address + ":9091" }
func (m *member) health() string     { return m.address + ":8080" }

// newCluster formats voters 1, 2, … of these kinds.
func newCluster(t *testing.T, dynamic bool, voters ...kind) *cluster {
	t.Helper()
	c := &cluster{t: t, id: newUUID(), topic: clusterMetadata, dynamic: dynamic}
	if slices.Contains(voters, raftServer) {
		c.id, c.topic = performanceClusterID, performanceTest
	}
	for i, k := range voters {
		c.members = append(c.members, c.member(i+1, k, false))
	}
	var first []string
	if dynamic {
		var list []string
		for _, m := range c.members {
			list = append(list, fmt.Sprintf("%d@%s:%s", m.id, m.controller(), m.directory))
		}
		first = []string{"--initial-controllers", strings.Join(list, ",")}
	}
	for _, m := range c.members {
		c.configure(m)
		c.format(m, first...)
	}
	return c
}

// join formats one more member, which begins without a vote.
func (c *cluster) join(id int, k kind, observerOnly bool) *member {
	c.t.Helper()
	m := c.member(id, k, observerOnly)
	c.configure(m)
	c.members = append(c.members, m)
	var how []string
	if c.dynamic {
		how = []string{"--no-initial-controllers"}
	}
	c.format(m, how...)
	m.directory = directoryID(c.t, m.dir)
	return m
}

func (c *cluster) member(id int, k kind, observerOnly bool) *member {
	return &member{
		kind: k, id: id, directory: newUUID(), observer: observerOnly, address: newAddress(),
		dir: filepath.Join(c.t.TempDir(), fmt.Sprintf("member-%d", id)),
	}
}

// configure writes the member's properties file.
func (c *cluster) configure(m *member) {
	var servers, voters []string
	for _, v := range c.members {
		servers = append(servers, v.controller())
		voters = append(voters, fmt.Sprintf("%d@%s", v.id, v.controller()))
	}
	lines := []string{
		fmt.Sprintf("node.id=%d", m.id),
		"process.roles=controller",
		"controller.listener.names=CONTROLLER",
		"log.dirs=" + m.dir,
	}
	if c.dynamic {
		lines = append(lines, "controller.quorum.bootstrap.servers="+strings.Join(servers, ","))
	} else {
		lines = append(lines, "controller.quorum.voters="+strings.Join(voters, ","))
	}
	if m.kind == ours {
		lines = append(lines, runner.Listeners(m.address), "topic.mode=opaque", fmt.Sprintf("observer.only=%t", m.observer))
	} else {
		lines = append(lines, "listeners=CONTROLLER://"+m.controller(), "listener.security.protocol.map=CONTROLLER:PLAINTEXT")
	}
	if m.kind == controller {
		lines = append(lines, "metadata.max.idle.interval.ms=20")
	} else {
		lines = append(lines, "topic.name="+c.topic.name, "topic.id="+c.topic.id.String()) // Kafka's raft server ignores them
	}
	lines = append(lines, c.extra...)
	m.config = writeFile(c.t, fmt.Sprintf("member-%d.properties", m.id), lines...)
}

// format formats the member's directory. Kafka's raft server formats its own, unless it is an initial
// voter.
func (c *cluster) format(m *member, how ...string) {
	c.t.Helper()
	args := append([]string{"format", "--cluster-id", c.id, "--config", m.config}, how...)
	switch m.kind {
	case controller:
		kafka(c.t, "kafka.tools.StorageTool").output(c.t, args...)
	case ours, raftServer:
		if m.kind == ours || c.dynamic {
			quorum().output(c.t, args...)
		}
	}
}

// directoryID reads the id from meta.properties, which has Kafka's format in our members too.
func directoryID(t *testing.T, dir string) string {
	t.Helper()
	meta := readFile(t, filepath.Join(dir, "meta.properties"))
	for line := range strings.Lines(meta) {
		if id, ok := strings.CutPrefix(strings.TrimSpace(line), "directory.id="); ok {
			return id
		}
	}
	t.Fatalf("no directory.id in %s:\n%s", dir, meta)
	return ""
}

func (c *cluster) start(members ...*member) {
	c.t.Helper()
	for _, m := range members {
		name := fmt.Sprintf("%s %d", m.kind, m.id)
		switch m.kind {
		case ours:
			m.process = quorum().start(c.t, name, "run", "--config", m.config)
		case raftServer:
			m.process = kafka(c.t, "kafka.tools.TestRaftServer").start(c.t, name, "--config", m.config,
				"--replica-directory-id", m.directory, "--throughput", "2000", "--record-size", "256")
		case controller:
			m.process = kafka(c.t, "kafka.Kafka").start(c.t, name, m.config)
		}
	}
}

// restart kills a member that is not the leader, and starts it again.
func (c *cluster) restart(m *member) {
	c.t.Helper()
	m.process.Kill()
	c.start(m)
}

func (c *cluster) get(id int) *member {
	for _, m := range c.members {
		if m.id == id {
			return m
		}
	}
	c.t.Fatalf("there is no member %d", id)
	return nil
}

// controllers lists the addresses of the running voters.
func (c *cluster) controllers() string {
	var list []string
	for _, m := range c.members {
		if m.process != nil && !m.observer {
			list = append(list, m.controller())
		}
	}
	return strings.Join(list, ",")
}

// view is the state that a leader reports. The high watermark is known once the start of its epoch is
// committed.
type view struct {
	leader        int
	epoch         int32
	highWatermark int64
	logStart      int64
}

// ask sends an anonymous Fetch. The leader responds with its high watermark, and other members with
// the leader's id. Only the leader's response is used.
func (c *cluster) ask(m *member) (view, bool) {
	if m.kafka == nil {
		var err error
		if m.kafka, err = kgo.NewClient(kgo.SeedBrokers(m.controller()), kgo.DialTimeout(time.Second)); err != nil {
			c.t.Fatal(err)
		}
		c.t.Cleanup(m.kafka.Close)
	}
	for {
		asked := c.epoch
		p := kmsg.NewFetchRequestTopicPartition()
		p.CurrentLeaderEpoch, p.LastFetchedEpoch, p.PartitionMaxBytes = asked, 0, 1
		req := kmsg.NewPtrFetchRequest()
		req.ClusterID, req.MaxBytes = &c.id, 1
		req.Topics = []kmsg.FetchRequestTopic{{Topic: c.topic.name, TopicID: c.topic.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		resp, err := m.kafka.SeedBrokers()[0].Request(ctx, req)
		cancel()
		if err != nil {
			return view{}, false
		}
		r := resp.(*kmsg.FetchResponse)
		if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			return view{}, false
		}
		got := r.Topics[0].Partitions[0]
		v := view{int(got.CurrentLeader.LeaderID), got.CurrentLeader.LeaderEpoch, got.HighWatermark, got.LogStartOffset}
		if v.epoch > asked {
			c.epoch = v.epoch
			continue
		}
		return v, got.ErrorCode == 0 && v.leader == m.id && v.highWatermark >= 0
	}
}

// leader waits for a leader of an epoch after the given one that has committed.
func (c *cluster) leader(after int32) view {
	c.t.Helper()
	var v view
	until(c.t, 90*time.Second, 5*time.Millisecond, func() string {
		for _, m := range c.members {
			if m.process == nil || m.observer {
				continue
			}
			var ok bool
			if v, ok = c.ask(m); ok && v.epoch > after {
				return ""
			}
		}
		return fmt.Sprintf("a leader of an epoch after %d that commits", after)
	})
	return v
}

// advance waits until the given number of further records is committed. It appends them to our members
// and to Kafka controllers; Kafka's raft servers generate their own.
func (c *cluster) advance(records int) view {
	c.t.Helper()
	first := int64(-1)
	var v view
	eventually(c.t, 90*time.Second, func() string {
		v = c.leader(-1)
		if first < 0 {
			first = v.highWatermark
		}
		if v.highWatermark >= first+int64(records) {
			return ""
		}
		switch m := c.get(v.leader); m.kind {
		case ours:
			c.append(m, records, 5*time.Second)
		case controller:
			c.alterConfigs(m, records)
		case raftServer:
		}
		return fmt.Sprintf("%d records more than %d; now %+v", records, first, v)
	})
	return v
}

// append appends records at our member, in the only form that Kafka's raft server can read: with only
// a value.
func (c *cluster) append(m *member, records int, patience time.Duration) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(m.client()), kgo.DefaultProduceTopic(c.topic.name), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		c.t.Fatal(err)
	}
	defer producer.Close()
	now := time.Now()
	batch := make([]*kgo.Record, records)
	for i := range batch {
		value := fmt.Sprintf("record %d of those appended to %d at %d;%200s", i, m.id, now.UnixNano(), "")
		batch[i] = &kgo.Record{Value: []byte(value), Timestamp: now}
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	for _, r := range producer.ProduceSync(ctx, batch...) {
		if r.Err == nil {
			c.acknowledged = append(c.acknowledged, string(r.Record.Value))
		}
	}
}

// alterConfigs makes the active controller write the given number of ConfigRecords in one batch.
func (c *cluster) alterConfigs(m *member, records int) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for i := range records {
		interval := strconv.Itoa(1000 + i)
		req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: fmt.Sprintf("subscription-%d-%d", time.Now().UnixNano(), i),
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "interval.ms", Value: &interval}},
		})
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	resp, err := m.kafka.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return // an election is running; the caller looks up the new leader
	}
	for _, r := range resp.(*kmsg.IncrementalAlterConfigsResponse).Resources {
		if r.ErrorCode == 0 {
			c.acknowledged = append(c.acknowledged, r.ResourceName)
		}
	}
}

// lose stops the leader with the signal, measures the time without commits, and restarts it.
func (c *cluster) lose(signal syscall.Signal) view {
	c.t.Helper()
	lost := c.leader(-1)
	m := c.get(lost.leader)
	began := time.Now()
	down := m.process
	down.Send(signal)
	if signal == syscall.SIGKILL {
		m.process = nil
	}
	v := c.leader(lost.epoch)
	gap := time.Since(began)
	m.process = nil
	<-down.Done
	c.gaps = append(c.gaps, fmt.Sprintf("%s %s→%d %dms", map[syscall.Signal]string{syscall.SIGKILL: "kill", syscall.SIGTERM: "stop"}[signal],
		m.kind, v.leader, gap.Milliseconds()))
	c.start(m)
	return v
}

// loseTail makes the leader append records that no other voter gets, and kills it. After its restart
// it must truncate that tail, and so must the observers.
func (c *cluster) loseTail() {
	c.t.Helper()
	c.settled() // an observer that was just started has found the leader
	lost := c.leader(-1)
	m := c.get(lost.leader)
	var others []*member
	for _, v := range c.members {
		if v != m && !v.observer {
			v.process.Send(syscall.SIGSTOP)
			others = append(others, v)
		}
	}
	// The leader's first append may still reach the other voters in the response to a parked Fetch. Later
	// appends reach only its observers.
	for range 2 {
		_, before := c.log(m, math.MaxInt64)
		until(c.t, 30*time.Second, 10*time.Millisecond, func() string {
			if m.kind == ours {
				c.append(m, 100, 200*time.Millisecond)
			}
			for _, v := range c.members {
				if v != m && !v.observer {
					continue
				}
				if _, end := c.log(v, math.MaxInt64); end < before+100 {
					return fmt.Sprintf("100 records more than %d on member %d; now %d", before, v.id, end)
				}
			}
			return ""
		})
	}
	m.process.Kill()
	m.process = nil
	tail, _ := c.log(m, math.MaxInt64)
	c.tails = append(c.tails, tail)
	for _, v := range others {
		v.process.Send(syscall.SIGCONT)
	}
	v := c.leader(lost.epoch)
	c.gaps = append(c.gaps, fmt.Sprintf("kill %s with a tail→%d", m.kind, v.leader))
	c.start(m)
}

// lead makes a member of the given kind the leader. Our leaders hand off to Kafka's members; Kafka's
// leaders are stopped until our member wins.
func (c *cluster) lead(k kind) {
	c.t.Helper()
	for range 15 {
		m := c.settled()
		switch {
		case m.kind == k:
			return
		case m.kind == ours:
			c.handOff(m, k)
		default:
			c.lose(syscall.SIGTERM)
		}
	}
	c.t.Fatalf("%s did not win one of 15 elections; %s", k, strings.Join(c.gaps, ", "))
}

// settled waits until all members name the same leader, and returns it.
func (c *cluster) settled() *member {
	c.t.Helper()
	var leader *member
	eventually(c.t, 90*time.Second, func() string {
		v := c.leader(-1)
		leader = c.get(v.leader)
		for _, m := range c.members {
			if said, _ := c.ask(m); said.leader != v.leader || said.epoch != v.epoch {
				return fmt.Sprintf("member %d to follow %+v; it says %+v", m.id, v, said)
			}
		}
		return ""
	})
	return leader
}

// handOff makes our leader hand off to a member of the given kind. Another voter may win the election.
func (c *cluster) handOff(from *member, k kind) {
	c.t.Helper()
	to := c.members[slices.IndexFunc(c.members, func(m *member) bool { return m.kind == k })]
	var stdout, stderr string
	eventually(c.t, 30*time.Second, func() string {
		stdout, stderr, _ = quorum().run(c.t, "handoff", "--to", strconv.Itoa(to.id), "--topic", c.topic.name,
			"--bootstrap-controller", from.controller(), "--admin", from.admin(), "--health", from.health(), "-o", "json")
		// The target has just started: it has not fetched yet, or is updating its endpoints.
		if strings.Contains(stderr, "has not fetched") || strings.Contains(stderr, "a voter change is under way") {
			return stderr
		}
		return ""
	})
	var h status.Handoff
	if err := json.Unmarshal([]byte(stdout), &h); err != nil {
		c.t.Fatalf("quorum handoff says no outcome: %v\n%s%s", err, stdout, stderr)
	}
	c.gaps = append(c.gaps, fmt.Sprintf("hand off %s→%d %dms", from.kind, h.To, h.WriteGap.Std().Milliseconds()))
}

// status returns /v1/status of one of our members.
func (m *member) status() (*status.Member, error) {
	return (&client.Client{Timeout: time.Second}).Status(context.Background(), m.health())
}

func newUUID() string {
	b := make([]byte, 16)
	_, _ = rand.Read(b)
	b[0] &= 0x7f // no '-' in front
	return base64.RawURLEncoding.EncodeToString(b)
}

// newAddress returns an unused loopback address.
func newAddress() string { return runner.NewAddress() }
