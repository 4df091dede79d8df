//go:build interop

package interop

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

var versions = flag.Bool("versions", false, "run TestVersions")

// TestVersions runs a reader of each client version in docs/kafka-compatibility.md, with its defaults, while members
// come and go. Each reader must get every record once, and must move to the observers. The test prints the longest pauses.
func TestVersions(t *testing.T) {
	if !*versions {
		t.Skip("it installs and builds old clients: run make interop-versions")
	}
	readers := installVersions(t)
	c := newCluster(t, true, ours, ours, ours)
	c.extra = []string{"log.reserve.bytes=0"}
	servers := []string{c.get(1).client(), c.get(2).client(), c.get(3).client()}
	c.start(c.members...)
	c.leader(-1)
	writer := &load.Load{Writers: 1, Pause: writeEvery}
	writer.Start(t.Context(), dev{bootstrap: strings.Join(servers, ",")}.client(t))
	defer writer.Close()
	for _, r := range readers {
		r.process = r.run.start(t, r.name, strings.Join(servers, ","), clusterMetadata.name, "read")
	}
	for _, r := range readers {
		r.process.Says(t, `record \d+`)
	}

	voters := slices.Clone(c.members)
	first, second := c.join(1000, ours, true), c.join(1001, ours, true)
	steps := []struct {
		name   string
		do     func()
		readAt []*member
	}{
		{"add an observer", func() { c.start(first) }, []*member{first}},
		{"hand off", func() { dev{controller: c.controllers()}.handOff(t) }, []*member{first}},
		{"stop it", func() { first.process.Send(syscall.SIGTERM) }, voters},
		{"add another", func() { c.start(second) }, []*member{second}},
		{"kill it", func() { second.process.Send(syscall.SIGKILL) }, voters},
	}
	header := "client"
	for _, step := range steps {
		header += "\t" + step.name
		for _, r := range readers {
			r.pauses = append(r.pauses, 0)
			r.lastRecord = time.Now()
		}
		step.do()
		awaitReaders(t, step.name, readers, step.readAt, writer)
	}
	t.Logf("interop: the longest pause in seconds\n%s", pauseTable(header, readers))
	written := writer.Offsets()[0]
	for _, r := range readers {
		got := r.offsets()
		want := written[max(slices.Index(written, got[0]), 0):]
		if n := min(len(got), len(want)); !slices.Equal(got[:n], want[:n]) {
			t.Errorf("%s got the offsets %v, want %v", r.name, got[:n], want[:n])
		}
	}
}

// versionedReader is one version of a client library that runs the scenario "read".
type versionedReader struct {
	name    string
	run     program
	process *process

	last       int64 // offset of the last record
	lastRecord time.Time
	pauses     []time.Duration // the longest of each step
}

var recordLine = regexp.MustCompile(`(?m)^record (\d+)\n`)

func (r *versionedReader) offsets() (all []int64) {
	for _, match := range recordLine.FindAllStringSubmatch(r.process.Text(), -1) {
		offset, _ := strconv.ParseInt(match[1], 10, 64) // the pattern allows only digits
		all = append(all, offset)
	}
	return all
}

// observe updates the reader's progress, and the longest pause of the current step.
func (r *versionedReader) observe() {
	step := len(r.pauses) - 1
	r.pauses[step] = max(r.pauses[step], time.Since(r.lastRecord))
	if last := slices.Max(r.offsets()); last > r.last {
		r.last, r.lastRecord = last, time.Now()
	}
}

// awaitReaders waits until the members have reported all readers for ten seconds, and each reader has got a record that
// was written after that.
func awaitReaders(t *testing.T, step string, readers []*versionedReader, members []*member, writer *load.Load) {
	t.Helper()
	placed, goal := time.Now(), int64(0)
	var missing []string
	for deadline := time.Now().Add(90 * time.Second); time.Now().Before(deadline); time.Sleep(writeEvery) {
		missing = nil
		n := countReaders(members)
		if n < len(readers) {
			placed = time.Now()
		}
		if time.Since(placed) < 10*time.Second {
			goal = slices.Max(writer.Offsets()[0])
			missing = append(missing, fmt.Sprintf("%d readers to move (%d have)", len(readers), n))
		}
		for _, r := range readers {
			r.observe()
			if r.last <= goal {
				missing = append(missing, r.name)
			}
		}
		if missing == nil {
			return
		}
	}
	t.Errorf("%s: still waiting for %s", step, strings.Join(missing, ", "))
}

func countReaders(members []*member) (n int) {
	for _, m := range members {
		if s, err := m.status(); err == nil && s.Readers != nil {
			n += int(*s.Readers)
		}
	}
	return n
}

func pauseTable(header string, readers []*versionedReader) string {
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, header)
	for _, r := range readers {
		fmt.Fprint(w, r.name)
		for _, pause := range r.pauses {
			fmt.Fprintf(w, "\t%.1f", pause.Seconds())
		}
		fmt.Fprintln(w)
	}
	w.Flush()
	return table.String()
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

func installVersions(t *testing.T) (all []*versionedReader) {
	t.Helper()
	lib, python := os.Getenv("KAFKA_LIB"), os.Getenv("CLIENTS_PYTHON")
	if lib == "" || python == "" {
		t.Fatal("Java or Python is missing: make interop-versions says why")
	}
	add := func(name string, run ...string) { all = append(all, &versionedReader{name: name, run: run}) }
	logging, _ := filepath.Glob(lib + "/slf4j-*.jar")
	for _, v := range documentedVersions(t, "Java") {
		dir := installOnce(t, "kafka-clients-"+v, "mvn -B -q dependency:copy -DoutputDirectory=. -Dartifact=org.apache.kafka:kafka-clients:"+v)
		path := strings.Join(append([]string{classes, dir + "/*"}, logging...), ":")
		add("Java "+v, "java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
			"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", path, "Client", "classic")
	}
	for _, v := range documentedVersions(t, "librdkafka") {
		dir := installOnce(t, "confluent-kafka-"+v, python+" -m pip install -q --only-binary :all: --target . confluent-kafka=="+v)
		add("librdkafka "+v, "env", "PYTHONPATH="+dir, python, "clients/client.py", "librdkafka")
	}
	// The program in clients has both Go libraries, so one build serves a version of each.
	franz, sarama := documentedVersions(t, "franz-go"), documentedVersions(t, "sarama")
	for i := range max(len(franz), len(sarama)) {
		f, s := franz[min(i, len(franz)-1)], sarama[min(i, len(sarama)-1)]
		dir := installOnce(t, "go-"+f+"-"+s, "go mod init clients && go get github.com/twmb/franz-go@v"+f+" github.com/IBM/sarama@v"+s)
		sources, _ := filepath.Abs("clients")
		runIn(t, dir, "cp '"+sources+"'/*.go . && go build -mod=mod -buildvcs=false -o clients")
		add("franz-go "+f, dir+"/clients", "franz-go")
		// Older versions of sarama assume a Kafka without preferred read replicas.
		add("sarama "+s, "env", "CLIENT_SETTINGS=Version=2.8.0", dir+"/clients", "sarama")
	}
	slices.SortStableFunc(all, func(a, b *versionedReader) int { return cmp.Compare(a.name[0], b.name[0]) })
	return all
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
