//go:build interop

package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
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

func TestNodeExampleReadsAsAUserWithAGroupPrefix(t *testing.T) {
	needKafkaJS(t)
	inTurn(t, asking)
	v := startSecureVoter(t, quorum(), "--user edge --role append --group-prefix edge-")
	quorum().output(t, v.as("edge", "put", "flag", "on")...)

	example := program{
		"env", "BOOTSTRAP=" + v.client(), "USER_DIR=" + filepath.Join(v.access, "user-edge"), "GROUP_PREFIX=edge-",
		"node", "../../docs/examples/flags.js",
	}
	if got := example.output(t, "0"); got != "flag=on\n" {
		t.Errorf("got %q, want flag=on", got)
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
