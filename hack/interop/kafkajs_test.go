//go:build interop

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/internal/testing/runner"
)

func needKafkaJS(t *testing.T) {
	t.Helper()
	if os.Getenv("NODE_PATH") == "" {
		need.Missing(t, "kafkajs is not here: make interop says why")
	}
}

// nodeExampleWith returns docs/examples/flags.js as a user of a new quorum, with a fault from clients/kafkajs-faults.js.
func nodeExampleWith(t *testing.T, fault string) program {
	t.Helper()
	needKafkaJS(t)
	inTurn(t, asking)
	q := newSecureQuorum(t)
	q.start(q.voters...)
	q.cli().output(t, "put", "counter", "0") // with an empty log, the example would write before its consumer runs
	return program{
		"env", "FAULT=" + fault, "BOOTSTRAP=" + q.bootstrap(), "USER_DIR=" + q.user("counter"),
		"node", "--require", "./clients/kafkajs-faults.js", "../../docs/examples/flags.js",
	}
}

// kafkajs does not retry a login. The example must, and with the same producer ID: the first attempt has been committed.
func TestNodeExampleIncrementsOnceDespiteAnInterruptedLogin(t *testing.T) {
	stdout, stderr, err := nodeExampleWith(t, "interrupted-login").run(t, "3")
	if err != nil || stdout != "counter=3\n" || strings.Count(stderr, "dropping the response") != 2 {
		t.Errorf("want counter=3 after two dropped responses: %v\n%s%s", err, stdout, stderr)
	}
}

// A kafkajs consumer that is disconnected while it replaces its fetchers loops forever, and blocks the whole process.
func TestNodeExampleDisconnectsWhileABrokerJoins(t *testing.T) {
	if stdout := nodeExampleWith(t, "joining-broker").output(t, "1"); stdout != "counter=1\n" {
		t.Errorf("got %q, want counter=1", stdout)
	}
}

// The clients have the leader's advertised address as their bootstrap server, and the reader's rack has one observer.
func TestKafkaJSKeepsWritingAndReadingWhenAnObserverDies(t *testing.T) {
	needKafkaJS(t)
	t.Parallel() // it has no elections, and mostly waits: the leader gives kafkajs 30 s to refresh its metadata before it moves
	for _, test := range []struct {
		name           string
		advertise      func(address string) string
		readerSettings string // as docs/kafka-compatibility.md requires
	}{
		{name: "DNS names", advertise: func(address string) string { return strings.ReplaceAll(address, ".", "-") + ".test" }},
		{name: "IP addresses", advertise: func(address string) string { return address }, readerSettings: "metadataMaxAge=10000"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			leader, observer := startVoterAndObserver(t, test.advertise)
			client := func(scenario, settings string) *process {
				node := program{"env", "CLIENT_RACK=a", "CLIENT_SETTINGS=" + settings, "node", "--require", "./clients/test-names.js"}
				return node.start(t, scenario, "clients/client.js", test.advertise(leader.address)+":9092", clusterMetadata.name, scenario)
			}
			writer, reader := client("write", "metadataMaxAge=500"), client("read", test.readerSettings)
			until(t, 3*time.Minute, 200*time.Millisecond, func() string {
				if countReaders(observer) == 0 {
					return "the reader to move to the observer"
				}
				return ""
			})
			observer.process.Kill()
			newWriter := client("write", "")
			before := strings.Count(reader.Text(), "record ")
			until(t, 2*time.Minute, 200*time.Millisecond, func() string {
				if strings.Contains(writer.Text()+newWriter.Text(), "DROPPED") {
					t.Fatal("a producer has dropped a record without an error")
				}
				if strings.Count(newWriter.Text(), "ok\n") < 15 || strings.Count(reader.Text(), "record ") < before+30 {
					return "more records to be written and read"
				}
				return ""
			})
		})
	}
}

// startVoterAndObserver starts a sole voter, and an observer in rack a. advertise returns the host that clients get for an address.
func startVoterAndObserver(t *testing.T, advertise func(address string) string) (voter, observer *member) {
	t.Helper()
	voter, observer = &member{id: 0, address: newAddress()}, &member{id: 1000, address: newAddress()}
	clusterID := newUUID()
	start := func(m *member, rack, formatFlag string) {
		m.config = writeFile(t, "member.properties", fmt.Sprint("node.id=", m.id), "log.dirs="+filepath.Join(t.TempDir(), "data"),
			"log.reserve.bytes=0", "broker.rack="+rack, "controller.quorum.bootstrap.servers="+voter.controller(), runner.Listeners(m.address),
			fmt.Sprintf("advertised.listeners=CONTROLLER://%s,CLIENT://%s:9092", m.controller(), advertise(m.address)))
		quorum().output(t, "format", "--cluster-id="+clusterID, "--config", m.config, formatFlag)
		m.run(t, quorum())
	}
	start(voter, "b", "--standalone")
	start(observer, "a", "--no-initial-controllers")
	return voter, observer
}
