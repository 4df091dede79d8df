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
)

// clientVersion is one version of a client library, as a program that can run the scenario "read".
type clientVersion struct {
	name string
	run  program // nil for quorum/client, which runs in the test's process
	rack bool    // it sets observerRack as its rack; the others have default settings
	// redirected says that it reads at an observer in observerRack if there is one, and otherwise at the leader.
	redirected bool
}

// observerRack is the rack of all observers.
const observerRack = "a"

// installVersions installs the versions that docs/kafka-compatibility.md lists.
func installVersions(t *testing.T) []clientVersion {
	t.Helper()
	lib, python := os.Getenv("KAFKA_LIB"), os.Getenv("CLIENTS_PYTHON")
	if lib == "" || python == "" || os.Getenv("NODE_PATH") == "" {
		t.Fatal("Java, Python or Node.js is missing: make interop-versions says why")
	}
	all := []clientVersion{{name: "quorum/client", redirected: true}}
	add := func(name string, redirected bool, run ...string) {
		all = append(all, clientVersion{name: name, run: run, redirected: redirected})
	}
	addWithRack := func(name string, run ...string) {
		run = append([]string{"env", "CLIENT_RACK=" + observerRack}, run...)
		all = append(all, clientVersion{name: name + ", rack", run: run, rack: true, redirected: true})
	}
	addWithAndWithoutRack := func(name string, run ...string) {
		add(name, false, run...)
		addWithRack(name, run...)
	}
	logging, _ := filepath.Glob(lib + "/slf4j-*.jar")
	for _, v := range documentedVersions(t, "Java") {
		dir := installOnce(t, "kafka-clients-"+v, "mvn -B -q dependency:copy -DoutputDirectory=. -Dartifact=org.apache.kafka:kafka-clients:"+v)
		path := strings.Join(append([]string{classes, dir + "/*"}, logging...), ":")
		add("Java "+v, true, "java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
			"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", path, "Client", "classic")
	}
	for _, v := range documentedVersions(t, "librdkafka") {
		dir := installOnce(t, "confluent-kafka-"+v, python+" -m pip install -q --only-binary :all: --target . confluent-kafka=="+v)
		add("librdkafka "+v, true, "env", "PYTHONPATH="+dir, python, "clients/client.py", "librdkafka")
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
		if i < slices.Index(franz, "1.21.4") {
			addWithAndWithoutRack("franz-go "+v, built[i], "franz-go")
		} else {
			add("franz-go "+v, true, built[i], "franz-go")
		}
	}
	for i, v := range sarama {
		// Older versions of sarama assume a Kafka without preferred read replicas.
		add("sarama "+v, true, "env", "CLIENT_SETTINGS=Version=2.8.0", built[i], "sarama")
	}
	add("kafka-go "+kafkaGo, false, built[0], "kafka-go")
	// After it has lost the coordinator, kafka-go joins as a new member, and waits for its old session to expire.
	add("kafka-go "+kafkaGo+", group", false, "env", "CLIENT_GROUP=kafka-go", "CLIENT_SETTINGS=SessionTimeout=6s JoinGroupBackoff=1s", built[0], "kafka-go")
	newest := clients(t)
	add("kafkajs", false, newest["kafkajs"]...)
	// The members have IP addresses, for which docs/kafka-compatibility.md requires this setting.
	addWithRack("kafkajs", append([]string{"env", "CLIENT_SETTINGS=metadataMaxAge=10000"}, newest["kafkajs"]...)...)
	addWithAndWithoutRack("aiokafka", newest["aiokafka"]...)
	add("kafka-python", false, newest["kafka-python"]...)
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
