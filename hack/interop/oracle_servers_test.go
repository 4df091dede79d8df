//go:build interop

package interop

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// pair is Kafka or a quorum, with one compacted topic on two members. Node 1 is the only voter, and leads the topic and all groups.
type pair struct {
	t                *testing.T
	topic            string
	leader, follower *member
	// elect begins a later leader epoch, after another one without records. If compacts is set, it also starts compaction.
	elect func(compacts bool)

	topicID [16]byte
	offsets []int64 // of the records, including those that compaction has removed
	epochs  []int32 // in which records were written
	answers answers
}

func newPair(t *testing.T, topic string) *pair {
	t.Helper()
	node := func(id int) *member {
		return &member{id: id, address: newAddress(), dir: filepath.Join(t.TempDir(), "data")}
	}
	return &pair{t: t, topic: topic, leader: node(1), follower: node(2)}
}

// configure writes a member's file, with the lines that Kafka and a quorum have in common.
func (p *pair) configure(m *member, lines ...string) {
	common := []string{fmt.Sprint("node.id=", m.id), "log.dirs=" + m.dir, "controller.quorum.bootstrap.servers=" + p.leader.controller()}
	m.config = writeFile(p.t, "member.properties", append(common, lines...)...)
}

func startPair(t *testing.T, topic string) *pair {
	t.Helper()
	p, id := newPair(t, topic), newUUID()
	for m, role := range map[*member]string{p.leader: "--standalone", p.follower: "--no-initial-controllers"} {
		p.configure(m, "topic.name="+topic, "log.reserve.bytes=0", fmt.Sprint("observer.only=", m == p.follower),
			fmt.Sprintf("listeners=CONTROLLER://%s,CLIENT://%s,HEALTH://%s", m.controller(), m.client(), m.health()))
		quorum().output(t, "format", "--cluster-id", id, "--config", m.config, role)
	}
	p.leader.run(t, quorum())
	p.follower.run(t, quorum())
	p.elect = func(compacts bool) {
		p.leader.restart(t)
		if compacts {
			p.leader.restart(t, "metadata.log.max.snapshot.interval.ms=200", "min.compaction.lag.ms=0")
		} else {
			p.leader.restart(t)
		}
	}
	return p
}

func startKafka(t *testing.T, broker program) *pair {
	t.Helper()
	p, id := newPair(t, "flags"), newUUID()
	common := []string{
		"controller.listener.names=CONTROLLER", "inter.broker.listener.name=CLIENT", "listener.security.protocol.map=CONTROLLER:PLAINTEXT,CLIENT:PLAINTEXT",
		"auto.create.topics.enable=false", "delete.topic.enable=false", "offsets.topic.num.partitions=1",
		// These only save time and memory.
		"group.initial.rebalance.delay.ms=0", "group.consumer.assignment.interval.ms=0", "group.consumer.assignor.offload.enable=false",
		"log.cleaner.backoff.ms=200", "log.cleaner.dedupe.buffer.size=4000000", "replica.fetch.backoff.ms=50",
		"broker.session.timeout.ms=60000", // for a busy machine
	}
	p.configure(p.leader, append(common, "process.roles=broker,controller", "listeners=CLIENT://"+p.leader.client()+",CONTROLLER://"+p.leader.controller())...)
	p.configure(p.follower, append(common, "process.roles=broker", "listeners=CLIENT://"+p.follower.client())...)
	for _, m := range []*member{p.leader, p.follower} {
		role := map[int]string{1: "--standalone", 2: "--no-initial-controllers"}[m.id]
		kafka(t, "kafka.tools.StorageTool").output(t, "format", "--cluster-id", id, "--config", m.config, role)
		m.process = broker.start(t, fmt.Sprint("broker ", m.id), m.config)
	}
	create := func(name string, replicas ...int32) {
		p.await("Kafka to create "+name, func() bool {
			r := send[*kmsg.CreateTopicsResponse](p.leader, 4, &kmsg.CreateTopicsRequest{TimeoutMillis: 20000, Topics: []kmsg.CreateTopicsRequestTopic{{
				Topic: name, NumPartitions: -1, ReplicationFactor: -1,
				ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
				Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact")}},
			}}})
			const topicAlreadyExists = 36
			return len(r.Topics) == 1 && r.Topics[0].ErrorCode == topicAlreadyExists
		})
	}
	create(offsetsTopic, 1)
	create(p.topic, 1, 2)
	p.elect = func(bool) { // Kafka's cleaner always runs, but leaves the newest segment alone
		p.preferInKafka(2, 1)
		p.preferInKafka(1, 2)
	}
	return p
}

const offsetsTopic = "__consumer_offsets"

// preferInKafka makes the first of the replicas the leader.
func (p *pair) preferInKafka(replicas ...int32) {
	p.await(fmt.Sprint("broker ", replicas[0], " to lead"), func() bool {
		send[kmsg.Response](p.leader, 0, &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 20000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic: p.topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
		}}})
		send[kmsg.Response](p.leader, 1, &kmsg.ElectLeadersRequest{TimeoutMillis: 20000})
		return p.partitionAt(p.leader).Leader == replicas[0]
	})
}

func (p *pair) await(what string, holds func() bool) {
	p.t.Helper()
	until(p.t, 2*time.Minute, 200*time.Millisecond, func() string {
		if holds() {
			return ""
		}
		return what
	})
}

// partitionAt returns a member's metadata of the partition, which is empty if it has none.
func (p *pair) partitionAt(m *member) kmsg.MetadataResponseTopicPartition {
	r := send[*kmsg.MetadataResponse](m, 12, metadataOf(p.topic))
	if len(r.Topics) == 0 || len(r.Topics[0].Partitions) == 0 {
		return kmsg.MetadataResponseTopicPartition{}
	}
	p.topicID = r.Topics[0].TopicID
	return r.Topics[0].Partitions[0]
}

// settle waits until both members know the current epoch and the leader serves it, and records that epoch.
func (p *pair) settle() {
	p.t.Helper()
	var epoch int32
	until(p.t, 2*time.Minute, 200*time.Millisecond, func() string {
		first, second := p.partitionAt(p.leader), p.partitionAt(p.follower)
		epoch = first.LeaderEpoch
		if first.Leader != 1 || second.Leader != 1 || second.LeaderEpoch != epoch || len(first.ISR) != 2 || len(second.ISR) != 2 {
			return fmt.Sprintf("the members to agree: %+v, %+v", first, second)
		}
		if r := send[*kmsg.ListOffsetsResponse](p.leader, 5, p.listOffsets(-1, epoch)); len(r.Topics) == 0 || r.Topics[0].Partitions[0].ErrorCode != 0 {
			return fmt.Sprintf("the leader to know the end: %+v", r)
		}
		return ""
	})
	if !slices.Contains(p.epochs, epoch) {
		p.epochs = append(p.epochs, epoch)
	}
}

// awaitCopy waits until the follower knows that all records are committed.
func (p *pair) awaitCopy() {
	p.t.Helper()
	p.await("the follower's high watermark", func() bool {
		r := send[*kmsg.FetchResponse](p.follower, 12, p.fetch(p.end(), noWait))
		return len(r.Topics) == 1 && r.Topics[0].Partitions[0].ErrorCode == 0 && r.Topics[0].Partitions[0].HighWatermark >= p.end()
	})
}

func (p *pair) stopFollower() {
	p.follower.process.Send(syscall.SIGTERM)
	p.await("the follower to leave the metadata", func() bool {
		return len(p.partitionAt(p.leader).ISR) == 1 && len(send[*kmsg.MetadataResponse](p.leader, 1, metadataOf()).Brokers) == 1
	})
}

// send returns the response to a request, which is empty if there is none.
func send[R kmsg.Response](to *member, version int16, request kmsg.Request) R {
	response, _ := exchange(to, version, request) // the callers retry
	return response.(R)
}

// exchange sends a request on a new connection.
func exchange(to *member, version int16, request kmsg.Request) (kmsg.Response, error) {
	request.SetVersion(version)
	response := request.ResponseKind()
	conn, err := net.Dial("tcp", to.client())
	if err != nil {
		return response, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute)) // it fails only if the connection is closed
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("interop")).AppendRequest(nil, request, 0)); err != nil {
		return response, err
	}
	var header struct{ Size, Correlation uint32 }
	if err := binary.Read(conn, binary.BigEndian, &header); err != nil {
		return response, err
	}
	body := make([]byte, header.Size-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return response, err
	}
	if response.IsFlexible() && request.Key() != kmsg.ApiVersions.Int16() {
		body = body[1:] // the header's tagged fields
	}
	return response, response.ReadFrom(body)
}

// versionsOf returns the versions of a request that docs/kafka-compatibility.md lists for clients.
func (p *pair) versionsOf(request kmsg.Request) (all []int16) {
	name := kmsg.NameForKey(request.Key())
	_, table, _ := strings.Cut(readFile(p.t, "../../docs/kafka-compatibility.md"), "## Supported APIs")
	match := regexp.MustCompile(`(?i)\b` + name + ` (\d+)(?:–(\d+))?`).FindStringSubmatch(table)
	if match == nil {
		p.t.Fatalf("docs/kafka-compatibility.md lists no versions of %s", name)
	}
	first, _ := strconv.Atoi(match[1])
	last, _ := strconv.Atoi(match[2]) // 0 if there is one version
	for v := first; v <= max(first, last); v++ {
		all = append(all, int16(v))
	}
	return all
}
