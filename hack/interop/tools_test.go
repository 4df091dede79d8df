//go:build interop

package interop

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Kafka's tools report the same for a quorum as for Kafka. Unsupported requests are refused at once,
// with a message that says what to do.
func TestKafkasTools(t *testing.T) {
	inTurn(t, asking)
	d := startDev(t)
	quorum().output(t, "append", "k", "v", "--bootstrap", d.bootstrap)
	const ours = "--topic __cluster_metadata"
	tests := []struct{ tool, arguments, says string }{
		{"TopicCommand", "--list", `^__cluster_metadata\n`},
		{"TopicCommand", "--describe", `PartitionCount: 1\s+ReplicationFactor: 4\s+Configs: cleanup.policy=compact`},
		{"TopicCommand", "--create --topic orders", "turn off a framework's helper topics .* or create a second quorum"},
		{"TopicCommand", "--delete " + ours, "this quorum has one topic"},
		{"ConfigCommand", "--describe " + ours, `max.message.bytes=8388608`},
		{"ConfigCommand", "--describe --all --broker 1", `topic.mode=keyed`},
		{"ConfigCommand", "--alter --add-config retention.ms=1 " + ours, "is its file: change that"},
		{"GetOffsetShell", "", `^__cluster_metadata:0:[1-9]`},
		{"GetOffsetShell", "--time earliest-pending-upload", `^\s*$`},
		{"LogDirsCommand", "--describe", `from brokers 0,1,2,1000\n.*"partition":"__cluster_metadata-0"`},
		{"BrokerApiVersionsCommand", "", `JoinGroup\(11\): 0 to 9 \[usable: 9\]`},
		{"ClusterTool", "list-endpoints", `1000 .* unfenced `},
		{"MetadataQuorumCommand", "describe --status", `LeaderId: +[012]\n`},
		{"MetadataQuorumCommand", "remove-controller --controller-id 1 --controller-directory-id AAAAAAAAAAAAAAAAAAAAAQ", "use --bootstrap-controller"},
		{"FeatureCommand", "upgrade --feature kraft.version=1", "use --bootstrap-controller"},
		{"AclCommand", "--add --allow-principal User:a --operation Read " + ours, "this quorum has no ACLs"},
		{"ProducerPerformance", "--num-records 1 --record-size 1 --throughput -1 --transactional-id t " + ours, "this quorum has no transactions: leave out transactional.id"},
		{"consumer.ConsoleConsumer", "--topic orders", `Invalid topics: \[orders\]`},
		{"consumer.ConsoleConsumer", "--from-beginning --max-messages 1 --group tools " + ours, `(?m)^v$`},
		{"consumer.group.ConsumerGroupCommand", "--list", `^tools\n`},
		{"consumer.group.ConsumerGroupCommand", "--describe --group tools", `tools +__cluster_metadata +0 +(\d+) +(\d+) +0 `},
		{"consumer.group.ConsumerGroupCommand", "--reset-offsets --to-earliest --execute --group tools " + ours, `tools +__cluster_metadata +0 +0 *\n`},
		{"consumer.group.ConsumerGroupCommand", "--delete --group tools", "was successful"},
	}
	var calls []toolCall
	for _, test := range tests {
		arguments := "--bootstrap-server " + d.bootstrap
		if test.tool == "ClusterTool" {
			arguments, test.arguments = test.arguments, arguments // a subcommand comes first
		}
		calls = append(calls, toolCall{strings.TrimSpace(test.tool + " " + arguments + " " + test.arguments), test.says})
	}
	runTools(t, calls)
}

// Kafka's quorum tool always asks for the default topic name.
func TestQuorumToolWorksWithAnyTopicName(t *testing.T) {
	inTurn(t, asking)
	server := voter(t, "topic.name=flags")
	runTools(t, []toolCall{
		{"MetadataQuorumCommand --bootstrap-server " + server + " describe --status", `LeaderId: +0\n`},
		{"MetadataQuorumCommand --bootstrap-controller " + strings.Replace(server, ":9092", ":9093", 1) + " describe --status", `LeaderId: +0\n`},
	})
}

// toolCall is a class below org.apache.kafka.tools with its arguments, and a pattern for its output.
type toolCall struct{ command, says string }

// runTools runs Kafka's tools one after the other in one process.
func runTools(t *testing.T, tests []toolCall) {
	t.Helper()
	var commands []string
	for _, test := range tests {
		commands = append(commands, test.command)
	}
	p := kafka(t, "Tools").start(t, "tools", commands...)
	select {
	case <-p.Done:
	case <-time.After(5 * time.Minute):
		t.Fatalf("Kafka's tools have not ended after 5 minutes:\n%s", p.Text())
	}
	ends := regexp.MustCompile(`(?m)^exit (\d+) (\d+)\n`)
	answers, codes := ends.Split(p.Text(), -1), ends.FindAllStringSubmatch(p.Text(), -1)
	if len(codes) != len(tests) {
		t.Fatalf("%d of %d tools have answered:\n%s", len(codes), len(tests), p.Text())
	}
	for i, test := range tests {
		if !regexp.MustCompile(test.says).MatchString(answers[i]) {
			t.Errorf("%s: want %s, got\n%s", test.command, test.says, answers[i])
		}
		// The first call includes the time to load classes. The others would wait a minute for a missing
		// response.
		if ms, _ := strconv.Atoi(codes[i][2]); i > 0 && ms > 30_000 {
			t.Errorf("%s took %d ms", test.command, ms)
		}
	}
}
