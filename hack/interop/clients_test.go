//go:build interop

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// clients are programs that each use one client library with its defaults. They take the servers, the
// topic and a scenario. Most scenarios append, and print each distinct outcome once. The scenario
// "member GROUP" prints "record OFFSET" for each record, commits it, and after SIGTERM prints "closed
// MS". dev.login makes them authenticate. Two scenarios never end: "write" appends every 200 ms and
// prints each outcome, and "read" prints "record OFFSET" for new records. CLIENT_SETTINGS holds
// NAME=VALUE pairs that replace the library's defaults. audit_clients_test.go describes the scenario "audit".
// "load LAST FROM..." reads from each offset FROM up to the record at LAST, and prints
// "FROM OFFSET KEY SIZE" for each record, with the size -1 for a tombstone. Only librdkafka has "close COUNT":
// that many groups each read one record, close, and print "GROUP OFFSET".
func clients(t *testing.T) map[string]program {
	t.Helper()
	all := map[string]program{"sarama": {goClients, "sarama"}, "franz-go": {goClients, "franz-go"}, "kafka-go": {goClients, "kafka-go"}}
	if os.Getenv("KAFKA_LIB") != "" {
		all["Java"] = append(kafka(t, "Client"), "classic")
	}
	if python := os.Getenv("CLIENTS_PYTHON"); python != "" {
		for _, name := range []string{"librdkafka", "kafka-python", "aiokafka"} {
			all[name] = program{python, "clients/client.py", name}
		}
	}
	if os.Getenv("NODE_PATH") != "" {
		all["kafkajs"] = program{"node", "clients/client.js"}
	}
	return all
}

// voter runs a single voter with these lines of configuration, and returns its CLIENT listener.
func voter(t *testing.T, lines ...string) string {
	t.Helper()
	m := soleVoter(t, lines...)
	quorum().output(t, "format", "--cluster-id", newUUID(), "--config", m.config, "--standalone")
	m.run(t, quorum())
	return m.client()
}

// soleVoter writes the configuration of a quorum's only voter, with more lines. It does not format its directory.
func soleVoter(t *testing.T, lines ...string) *member {
	t.Helper()
	m := &member{address: newAddress(), dir: filepath.Join(t.TempDir(), "data")}
	m.config = writeFile(t, "voter.properties", append([]string{
		"node.id=0", "log.dirs=" + m.dir, "log.reserve.bytes=0", "controller.quorum.bootstrap.servers=" + m.controller(),
		fmt.Sprintf("listeners=CONTROLLER://%s,CLIENT://%s,HEALTH://%s", m.controller(), m.client(), m.health()),
	}, lines...)...)
	return m
}

// run starts a sole voter with the program p, and waits until it is ready.
func (m *member) run(t *testing.T, p program, flags ...string) {
	t.Helper()
	m.process = p.start(t, "voter", append([]string{"run", "--config", m.config}, flags...)...)
	eventually(t, 30*time.Second, func() string {
		if s, err := m.status(); err != nil || !s.Ready {
			return "the voter to be ready"
		}
		return ""
	})
}

// No client loses a message that a Kafka broker would have accepted. A message that Kafka would reject
// is rejected at once, with an error code that the client knows. Each scenario reproduces a past bug.
func TestClientsLoseNothing(t *testing.T) {
	inTurn(t, asking)
	programs := clients(t)
	const ours = "__cluster_metadata"
	for name, test := range map[string]struct {
		scenario string // passed to the client programs
		lines    []string
		topic    string
		want     string // pattern for each client's name of the outcome, in lower case and without punctuation
	}{
		"idle":        {"idle", []string{"producer.id.expiration.ms=1000"}, ours, "^ok$"},                              // a producer whose state has expired continues
		"busy":        {"busy", []string{"append.max.pending=1"}, ours, "^ok$"},                                        // more appends than append.max.pending
		"large":       {"large", nil, ours, "too ?large|larger than the max"},                                          // a message beyond message.max.bytes
		"other topic": {"large", nil, "orders", "topic ?(exception|error)|(invalid|unknown) topic|topic or partition"}, // there is one topic
	} {
		t.Run(name, func(t *testing.T) {
			server := voter(t, test.lines...)
			for client, p := range programs {
				if test.topic != ours && client == "aiokafka" {
					continue // it retries the topic lookup for 40 seconds
				}
				t.Run(client, func(t *testing.T) {
					if test.scenario == "idle" {
						t.Parallel()
					}
					got := strings.TrimSpace(p.output(t, server, test.topic, test.scenario))
					t.Log(got)
					plain := strings.ToLower(strings.NewReplacer("_", " ", "-", " ").Replace(got))
					if !regexp.MustCompile(test.want).MatchString(plain) {
						t.Errorf("its messages became %q, want %q", got, test.want)
					}
				})
			}
		})
	}
}
