//go:build interop

package interop

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// library is one version of a client library, as a program that can run the scenario "audit".
type library struct {
	name       string
	version    string  // empty for the one in the directory clients
	run        program // nil for quorum/client, which runs in the test's process
	reads      readLocation
	needsGroup bool // it cannot read without one
	copies     int  // how many producers and consumers start together, if more than one

	// fragileAdmin says that its admin client never reconnects to a member that has restarted. See
	// docs/client-errors.md.
	fragileAdmin bool
}

func (l library) String() string { return strings.TrimSpace(l.name + " " + l.version) }

type readLocation int

const (
	atLeader readLocation = iota
	atLeaderUnlessFull
	inItsRack
	atObservers
)

// currentLibraries returns every library of the manual, with the settings that docs/clients.md
// requires, and otherwise with its defaults.
func currentLibraries(t *testing.T) []library {
	t.Helper()
	for _, variable := range []string{"KAFKA_LIB", "CLIENTS_PYTHON", "KAFKA_PYTHON_2", "NODE_PATH", "CURRENT_NODE"} {
		if os.Getenv(variable) == "" {
			need.Missing(t, "a client is not here: make interop says why")
		}
	}

	const kafkaGoSettings = "CLIENT_SETTINGS=SessionTimeout=6s JoinGroupBackoff=1s Transport.MetadataTTL=500ms"
	return []library{
		{name: "Java", run: append(kafka(t, "Client"), "consumer"), reads: atObservers},
		{name: "librdkafka", run: pythonAudit("librdkafka", ""), reads: atObservers},
		{name: "franz-go", run: program{goClients, "franz-go"}, reads: atObservers},
		{name: "sarama", run: program{goClients, "sarama"}, reads: atObservers},
		{name: "kafka-go", run: program{"env", kafkaGoSettings, goClients, "kafka-go"}},
		{name: "kafkajs", run: program{"node", "clients/audit.js", "kafkajs"}, reads: atLeaderUnlessFull, needsGroup: true},
		{name: "@platformatic/kafka", run: program{os.Getenv("CURRENT_NODE"), "clients/audit.js", "platformatic"}, reads: atLeaderUnlessFull, needsGroup: true},
		{name: "aiokafka", run: pythonAudit("aiokafka", ""), reads: atLeaderUnlessFull},
		// Each of its clients picks a member at random, and keeps that connection under the member's ID.
		{name: "kafka-python 2", run: pythonAudit("kafka-python", os.Getenv("KAFKA_PYTHON_2")), copies: 4, fragileAdmin: true},
		{name: "kafka-python 3", run: pythonAudit("kafka-python", ""), reads: inItsRack},
		{name: "quorum/client", reads: atObservers},
	}
}

// pythonAudit prefers the packages in a directory, unless that is empty.
func pythonAudit(name, packages string) program {
	return program{"env", "PYTHONPATH=" + packages, os.Getenv("CLIENTS_PYTHON"), "clients/audit.py", name}
}

// installVersions returns the current version of each library, followed by those that
// docs/kafka-compatibility.md lists.
func installVersions(t *testing.T) (all [][]library) {
	t.Helper()
	for _, l := range currentLibraries(t) {
		all = append(all, []library{l})
	}
	add := func(name, version string, reads readLocation, run ...string) *library {
		i := slices.IndexFunc(all, func(l []library) bool { return l[0].name == name })
		all[i] = append(all[i], library{name: name, version: version, run: run, reads: reads})
		return &all[i][len(all[i])-1]
	}

	logging, _ := filepath.Glob(os.Getenv("KAFKA_LIB") + "/slf4j-*.jar")
	for _, v := range documentedVersions(t, "Java") {
		dir := installOnce(t, "kafka-clients-"+v, "mvn -B -q dependency:copy -DoutputDirectory=. -Dartifact=org.apache.kafka:kafka-clients:"+v)
		path := strings.Join(append([]string{classes, dir + "/*"}, logging...), ":")
		add("Java", v, atObservers, "java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
			"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", path, "Client", "classic")
	}
	for _, v := range documentedVersions(t, "librdkafka") {
		dir := installOnce(t, "confluent-kafka-"+v, "$CLIENTS_PYTHON -m pip install -q --only-binary :all: --target . confluent-kafka=="+v)
		add("librdkafka", v, atObservers, pythonAudit("librdkafka", dir)...)
	}

	// The program in clients has all Go libraries, so one build serves a version of each.
	kafkaGo := documentedVersions(t, "kafka-go")[0]
	franz, sarama := documentedVersions(t, "franz-go"), documentedVersions(t, "sarama")
	var built []string
	for i := range max(len(franz), len(sarama)) {
		f, s := franz[min(i, len(franz)-1)], sarama[min(i, len(sarama)-1)]
		dir := installOnce(t, "go-"+f+"-"+s+"-"+kafkaGo,
			"go mod init clients && go get github.com/twmb/franz-go@v"+f+" github.com/IBM/sarama@v"+s+" github.com/segmentio/kafka-go@v"+kafkaGo)
		sources, _ := filepath.Abs("clients")
		runIn(t, dir, "cp '"+sources+"'/*.go . && go build -mod=mod -buildvcs=false -o clients")
		built = append(built, dir+"/clients")
	}
	for i, v := range franz {
		reads := atObservers
		if i < slices.Index(franz, "1.22.4") {
			reads = atLeaderUnlessFull
		}
		add("franz-go", v, reads, built[i], "franz-go")
	}
	for i, v := range sarama {
		// Older versions of sarama assume a Kafka without preferred read replicas.
		added := add("sarama", v, atObservers, "env", "CLIENT_SETTINGS=Version=2.8.0", built[i], "sarama")
		added.fragileAdmin = i <= slices.Index(sarama, "1.46.3")
	}
	return all
}

// documentedVersions returns the versions in a client's row of the table in docs/kafka-compatibility.md.
func documentedVersions(t *testing.T, client string) []string {
	t.Helper()
	row := regexp.MustCompile(`(?m)^\| ` + client + `[^|]*\| ([\d., ]+) \|`).FindStringSubmatch(readFile(t, "../../docs/kafka-compatibility.md"))
	if row == nil {
		t.Fatalf("docs/kafka-compatibility.md lists no versions of %s", client)
	}
	return strings.Split(row[1], ", ")
}

// installOnce runs a shell command in a new directory of the cache that hack/interop/run uses, and returns the directory.
func installOnce(t *testing.T, name, command string) string {
	t.Helper()
	dir := filepath.Join(filepath.Dir(filepath.Dir(os.Getenv("KAFKA_LIB"))), name)
	if _, err := os.Stat(dir + "/done"); err != nil {
		runIn(t, ".", "rm -rf '"+dir+"' && mkdir '"+dir+"'")
		runIn(t, dir, command+" && touch done")
	}
	return dir
}

// runIn runs a shell command that may take minutes.
func runIn(t *testing.T, dir, command string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, "sh", "-c", command)
	c.Dir = dir
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
}
