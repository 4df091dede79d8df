package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// apacheKafka is three nodes that are both brokers and controllers, with one compacted topic. Its
// leader is that of the topic's only partition. warm.go keeps the nodes running between turns.
type apacheKafka struct {
	jars  string
	flush bool // each replica syncs each write; by default Kafka leaves that to the kernel
}

const (
	kafkaTopic     = "bench"
	kafkaClusterID = "YmVuY2gtYXBhY2hlLWthZg"
)

func newApacheKafka(jars string, flush bool) (apacheKafka, error) {
	if found, _ := filepath.Glob(filepath.Join(jars, "kafka_*.jar")); jars == "" || len(found) == 0 {
		return apacheKafka{}, fmt.Errorf(`-kafka %q has no jar of Apache Kafka: want -kafka "$(hack/bench/kafka-jars)"`, jars)
	}
	return apacheKafka{jars: jars, flush: flush}, nil
}

// java returns a command line with the heap and the collector that Kafka's start script chooses.
func (k apacheKafka) java(args ...string) []string {
	return append([]string{
		"java", "-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
		"-XX:+ExplicitGCInvokesConcurrent", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", filepath.Join(k.jars, "*"),
	}, args...)
}

func (k apacheKafka) command(ctx context.Context, c *cluster, m *member) ([]string, error) {
	file := m.Dir + ".properties"
	args := k.java("kafka.Kafka", file)
	if m.process != nil {
		return args, nil
	}

	var controllers []string
	for _, v := range c.members {
		controllers = append(controllers, fmt.Sprintf("%d@%s", v.ID, v.Peer))
	}
	lines := []string{
		fmt.Sprintf("node.id=%d", m.ID),
		"process.roles=broker,controller",
		"controller.quorum.voters=" + strings.Join(controllers, ","),
		"controller.listener.names=CONTROLLER",
		fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s", m.Client, m.Peer),
		"log.dirs=" + m.Dir,
		"auto.create.topics.enable=false",
		"log.segment.delete.delay.ms=100", // or a turn's files would be removed during a later turn
	}
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		return nil, err
	}

	format := k.java("kafka.tools.StorageTool", "format", "--config", file, "--cluster-id", kafkaClusterID)
	//nolint:gosec // the program that the user wants measured
	if out, err := exec.CommandContext(ctx, format[0], format[1:]...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("format Kafka's node %d: %w: %s", m.ID, err, bytes.TrimSpace(out))
	}
	return args, nil
}

// state fails until the node knows the topic, with all replicas in sync.
func (apacheKafka) state(ctx context.Context, m *member) (state, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new(kafkaTopic)}}
	response, err := askKafka(ctx, m, request.RequestWith)
	if err != nil {
		return state{}, err
	}

	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if len(p.ISR) == voters {
				return state{Leads: int(p.Leader) == m.ID, Epoch: int64(p.LeaderEpoch)}, nil
			}
		}
	}
	return state{}, fmt.Errorf("node %d knows no partition with %d replicas in sync", m.ID, voters)
}

func (apacheKafka) connect(c *cluster, leader *member, w workload) (client, error) {
	return newProducer(c.bootstrap(leader, w), w, kgo.DefaultProduceTopic(kafkaTopic))
}

// askKafka sends one request to the member, on a new connection.
func askKafka[R any](ctx context.Context, m *member, send func(context.Context, kmsg.Requestor) (R, error)) (response R, err error) {
	kafka, err := kgo.NewClient(kgo.SeedBrokers(m.Client))
	if err != nil {
		return response, err
	}
	defer kafka.Close()

	response, err = send(ctx, kafka.SeedBrokers()[0])
	if err != nil {
		pause(ctx, 200*time.Millisecond) // callers retry, and a JVM that starts needs the CPU
	}
	return response, err
}

// awaitBrokers waits until each node knows that all brokers are ready.
func awaitBrokers(ctx context.Context, c *cluster) error {
	for _, m := range c.members {
		if err := awaitChecked(ctx, "Kafka's brokers", func() (bool, error) {
			response, err := askKafka(ctx, m, kmsg.NewPtrMetadataRequest().RequestWith)
			return err == nil && len(response.Brokers) == voters, err
		}); err != nil {
			return err
		}
	}
	return nil
}

// activeController returns the leader of Kafka's own metadata quorum.
func activeController(ctx context.Context, c *cluster) (*member, error) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{
		Topic: topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 0}},
	}}
	response, err := askKafka(ctx, c.members[0], request.RequestWith)
	if err != nil {
		return nil, fmt.Errorf("describe Kafka's quorum: %w", err)
	}

	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.LeaderID >= 0 {
				return c.members[p.LeaderID], nil
			}
		}
	}
	return nil, errors.Join(errors.New("no controller of Kafka is active"), kerr.ErrorForCode(response.ErrorCode))
}

// createTopic returns once all nodes know the topic. The node after the leader is its successor.
func (k apacheKafka) createTopic(ctx context.Context, c *cluster, leader *member) error {
	created := kmsg.NewCreateTopicsRequestTopic()
	created.Topic = kafkaTopic
	created.NumPartitions, created.ReplicationFactor = -1, -1 // the assignment gives both
	created.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{
		Replicas: []int32{int32(leader.ID), int32(c.after(leader, 1).ID), int32(c.after(leader, 2).ID)},
	}}
	created.Configs = []kmsg.CreateTopicsRequestTopicConfig{
		{Name: "cleanup.policy", Value: new("compact")},
		{Name: "min.insync.replicas", Value: new("2")},
	}
	if k.flush {
		created.Configs = append(created.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: "flush.messages", Value: new("1")})
	}

	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{created}
	response, err := askKafka(ctx, leader, request.RequestWith)
	if err == nil {
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("create Kafka's topic: %w", err)
	}

	for _, m := range c.members {
		if err := awaitChecked(ctx, "Kafka's topic", func() (bool, error) {
			s, err := k.state(ctx, m)
			return s.Leads == (m == leader), err
		}); err != nil {
			return err
		}
	}
	return nil
}

// deleteTopic returns once the running nodes have removed its files, so that the kernel does not
// write them to the disk during the next turn.
func deleteTopic(ctx context.Context, c *cluster) error {
	running := slices.DeleteFunc(slices.Clone(c.members), (*member).stopped)
	request := kmsg.NewPtrDeleteTopicsRequest()
	request.TopicNames = []string{kafkaTopic} // up to version 5
	request.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: new(kafkaTopic)}}
	response, err := askKafka(ctx, running[0], request.RequestWith)
	if err == nil {
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("delete Kafka's topic: %w", err)
	}

	for _, m := range running {
		if err := await(ctx, "Kafka to remove the topic's files", func() bool {
			left, _ := filepath.Glob(filepath.Join(m.Dir, kafkaTopic+"-*"))
			return len(left) == 0
		}); err != nil {
			return err
		}
	}
	return syncDir(c.dir)
}
