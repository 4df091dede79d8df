//go:build interop

package interop

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/internal/testing/batchforms"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

var (
	formsSeed  = flag.Uint64("forms.seed", 1, "seed of TestBatchForms; 0: a random one")
	formsCount = flag.Int("forms.count", 500, "how many random forms of each codec TestBatchForms appends")
)

// TestBatchForms is a differential test of what the leader accepts. It appends named and random forms of each codec, and what
// each client writes by itself. Then the four reference clients must read the same records as package record.
func TestBatchForms(t *testing.T) {
	inTurn(t, asking)
	seed := cmp.Or(*formsSeed, rand.Uint64())
	t.Logf("to repeat: hack/interop/run -run TestBatchForms -forms.seed=%d -forms.count=%d", seed, *formsCount)
	rng := rand.New(rand.NewPCG(seed, 0))
	server := voter(t, "metadata.log.max.record.bytes.between.snapshots=2000000000") // compaction would remove the batches
	log := formsLog{t: t, leader: dev{bootstrap: server}.client(t).SeedBrokers()[0], names: map[int64]string{}}
	programs := batchPrograms(t)

	for _, f := range batchforms.Portable() {
		if err := log.append(f); err != nil {
			t.Errorf("%s: %v", f.Name, err)
		}
	}
	for _, f := range batchforms.NotPortable() {
		if err := log.append(f); !errors.Is(err, kerr.InvalidRecord) {
			t.Errorf("%s: got %v, want INVALID_RECORD", f.Name, err)
		}
	}
	generator, generated := batchforms.NewGenerator(rng), 0
	for codec := record.None; codec <= record.Zstd; codec++ {
		for accepted := 0; accepted < *formsCount; generated++ {
			switch err := log.append(generator.Next(codec)); {
			case err == nil:
				accepted++
			case kerr.IsRetriable(err):
				t.Fatalf("a %s batch is rejected with %v, which clients retry", codec, err)
			}
		}
	}
	values := writeFile(t, "values", valuesToCompress(rng)...)
	for _, p := range programs {
		p.output(t, server, "write", values)
	}

	want := log.records()
	var readers []string
	for _, name := range []string{"Java", "librdkafka", "kafka-python", "franz-go"} {
		if p := programs[name]; p != nil {
			readers = append(readers, name)
			readsAll(t, name, append(p, server), want)
		}
	}
	t.Logf("interop: the leader accepted %d of %d random batches; %s read all %d records, also those that %d clients wrote",
		5**formsCount, generated, strings.Join(readers, ", "), len(want), len(programs))
}

// batchPrograms take a server and a command. "write FILE" appends each line of the file with each codec, if possible as one
// batch. A line has values in base64. "read FROM END" prints the offset of each record, and the CRC-32 of its key and value.
func batchPrograms(t *testing.T) map[string]program {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "batches")
	program{"go"}.output(t, "build", "-C", "clients", "-o", binary, "./batches")
	all := map[string]program{"sarama": {binary, "sarama"}, "franz-go": {binary, "franz-go"}}
	if lib := os.Getenv("KAFKA_LIB"); lib != "" {
		program{"javac"}.output(t, "-proc:none", "-cp", lib+"/*", "-d", classes, "batches/Batches.java")
		all["Java"] = kafka(t, "Batches")
	}
	if python := os.Getenv("CLIENTS_PYTHON"); python != "" {
		for _, name := range []string{"librdkafka", "kafka-python", "aiokafka"} {
			all[name] = program{python, "batches/batches.py", name}
		}
	}
	if os.Getenv("NODE_PATH") != "" {
		all["kafkajs"] = program{"node", "batches/batches.js"}
	}
	return all
}

// valuesToCompress returns the lines for the command "write": text, zeros and noise, in sizes around those of the codecs' blocks.
func valuesToCompress(rng *rand.Rand) (lines []string) {
	encode := base64.StdEncoding.EncodeToString
	for _, size := range []int{1, 300, 32 << 10, 64 << 10, 128 << 10, 700_000} {
		size = max(size-rng.IntN(40), 1)
		noise := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
		lines = append(lines, encode(batchforms.Text(rng, size)), encode(make([]byte, size)), encode(noise))
	}
	var many []string
	for range 200 {
		many = append(many, encode(batchforms.Text(rng, 1+rng.IntN(1000))))
	}
	return append(lines, strings.Join(many, " "))
}

// formsLog appends and fetches batches as they are.
type formsLog struct {
	t      *testing.T
	leader *kgo.Broker
	names  map[int64]string // of the appended forms, by offset
}

func (l formsLog) append(f batchforms.Form) error {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 30_000
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: clusterMetadata.name, TopicID: clusterMetadata.id, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: f.Batch}},
	}}
	resp, err := req.RequestWith(l.t.Context(), l.leader)
	if err != nil {
		l.t.Fatal(err)
	}
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode == 0 {
		l.names[p.BaseOffset] = f.Name
	}
	return kerr.ErrorForCode(p.ErrorCode)
}

// storedRecord is a record as package record reads it.
type storedRecord struct {
	offset int64
	line   string // what the command "read" must print
	name   string
}

func (l formsLog) records() (all []storedRecord) {
	for next, end := int64(0), int64(1); next < end; {
		p := kmsg.NewFetchRequestTopicPartition()
		p.FetchOffset, p.PartitionMaxBytes = next, record.MaxSize
		req := kmsg.NewPtrFetchRequest()
		req.Topics = []kmsg.FetchRequestTopic{{Topic: clusterMetadata.name, TopicID: clusterMetadata.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, err := req.RequestWith(l.t.Context(), l.leader)
		if err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
			l.t.Fatalf("fetch from offset %d: %v, %+v", next, err, resp)
		}
		got := resp.Topics[0].Partitions[0]
		for b, err := range record.All(got.RecordBatches) {
			if err != nil {
				l.t.Fatal(err)
			}
			next, end = b.NextOffset(), got.HighWatermark
			all = append(all, l.recordsOf(b)...)
		}
	}
	return all
}

func (l formsLog) recordsOf(b record.Batch) (all []storedRecord) {
	if b.IsControl() {
		return nil
	}
	for r, err := range b.Records() {
		if err != nil {
			l.t.Fatal(err)
		}
		line := fmt.Sprint(r.Offset, crc32.ChecksumIEEE(slices.Concat(r.Key, r.Value)))
		all = append(all, storedRecord{r.Offset, line, cmp.Or(l.names[r.Offset], "written by "+string(r.Key))})
	}
	return all
}

// readsAll reports the first few records at which a client fails.
func readsAll(t *testing.T, name string, p program, want []storedRecord) {
	t.Helper()
	for failures := 0; len(want) > 0 && failures < 20; failures++ {
		good, complaint := readUntilWrong(t, p, want)
		if good == len(want) {
			return
		}
		t.Errorf("%s does not read offset %d (%s): %s", name, want[good].offset, want[good].name, complaint)
		want = want[good+1:]
	}
}

// readUntilWrong returns how many of the records a client prints before it exits, goes silent or prints something else.
func readUntilWrong(t *testing.T, p program, want []storedRecord) (good int, complaint string) {
	t.Helper()
	c := exec.Command(p[0], slices.Concat(p[1:], []string{"read", fmt.Sprint(want[0].offset), fmt.Sprint(want[len(want)-1].offset + 1)})...)
	var stderr strings.Builder
	c.Stderr = &stderr
	stdout, err := c.StdoutPipe()
	if err = cmp.Or(err, c.Start()); err != nil {
		t.Fatal(err)
	}
	const patience = time.Minute
	silence := time.AfterFunc(patience, func() { _ = c.Process.Kill() })
	lines := bufio.NewScanner(stdout)
	for good < len(want) && lines.Scan() && lines.Text() == want[good].line {
		good++
		silence.Reset(patience)
	}
	silence.Reset(0)
	_ = c.Wait() // it was killed
	return good, fmt.Sprintf("%s %.2000s", lines.Text(), stderr.String())
}
