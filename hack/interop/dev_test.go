//go:build interop

package interop

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// dev is a whole quorum in one process, `quorum dev`.
type dev struct {
	dir        string
	bootstrap  string // of the CLIENT listeners
	controller string // of the CONTROLLER listeners
}

func startDev(t *testing.T, flags ...string) dev {
	t.Helper()
	d := dev{dir: filepath.Join(t.TempDir(), "dev")}
	p := quorum().start(t, "dev", append([]string{"dev", "--voters", "3", "--observers", "1", "--dir", d.dir}, flags...)...)
	d.bootstrap = strings.Fields(p.Says(t, `(?m)^ *CLIENT +127\S+.*\n`))[1]
	d.controller = strings.Fields(p.Says(t, `(?m)^ *CONTROLLER +127\S+.*\n`))[1]
	return d
}

func (d dev) client(t *testing.T) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(d.bootstrap, ",")...), kgo.DefaultProduceTopic("__cluster_metadata"),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// appendOne appends k=v, and returns its offset.
func appendOne(t *testing.T, client *kgo.Client) int64 {
	t.Helper()
	r := kgo.KeyStringRecord("k", "v")
	if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return r.Offset
}

// handOff moves leadership to another voter. It retries, because on a busy machine the leader may
// abort a handoff to let appends continue.
func (d dev) handOff(t *testing.T) {
	t.Helper()
	before := d.describe(t).LeaderID
	eventually(t, time.Minute, func() string {
		_, stderr, _ := quorum().run(t, "handoff", "--bootstrap-controller", d.controller)
		if d.describe(t).LeaderID == before {
			return fmt.Sprintf("node %d to hand over: %s", before, stderr)
		}
		return ""
	})
}

// described holds the fields of `quorum describe status -o json` that the tests need.
type described struct {
	LeaderID      int   `json:"leaderId"`
	LeaderEpoch   int   `json:"leaderEpoch"`
	HighWatermark int64 `json:"highWatermark"`
}

func (d dev) describe(t *testing.T) described {
	t.Helper()
	var s described
	out := quorum().output(t, "describe", "status", "--bootstrap-controller", d.controller, "-o", "json")
	if err := json.Unmarshal([]byte(out), &s); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	return s
}

func TestKafkasToolsDescribeAQuorumOfOurs(t *testing.T) {
	inTurn(t, asking)
	d := startDev(t)
	want, describe := d.describe(t), " --bootstrap-controller "+d.controller+" describe"
	runTools(t, []toolCall{
		{"MetadataQuorumCommand" + describe + " --status", fmt.Sprintf(`LeaderId: +%d\nLeaderEpoch: +%d\nHighWatermark: +[1-9]\d*\n(?s:.*)`+
			`CurrentVoters:.*"id": ?0.*"id": ?1.*"id": ?2.*\nCurrentObservers:.*"id": ?1000`, want.LeaderID, want.LeaderEpoch)},
		{"MetadataQuorumCommand" + describe + " --replication", `Status\s*\n.*Leader\s*\n(.*Follower\s*\n){2}.*Observer\s*$`},
		{"FeatureCommand" + describe, `Feature: kraft.version\s+SupportedMinVersion: 0\s+SupportedMaxVersion: 1\s+FinalizedVersionLevel: 1\s+Epoch: \d+`},
	})
}

func TestKcatWritesAndReads(t *testing.T) {
	inTurn(t, asking)
	kcat := need.Program(t, "kcat")
	d := startDev(t)
	var lines []string
	for n := range 10000 {
		lines = append(lines, fmt.Sprintf("key-%d:value %d", n, n))
	}
	topic := []string{"-b", d.bootstrap, "-t", "__cluster_metadata", "-p", "0", "-K", ":"}
	program{kcat}.output(t, append(topic, "-P", "-l", writeFile(t, "lines", lines...))...)
	got := program{kcat}.output(t, append(topic, "-C", "-q", "-o", "beginning", "-e")...)
	if want := strings.Join(lines, "\n") + "\n"; got != want {
		t.Errorf("kcat read %d bytes, want the %d that it had written, in their order", len(got), len(want))
	}
}

func TestKafkaDumpLogReadsOurSegments(t *testing.T) {
	inTurn(t, asking)
	d := startDev(t)
	for n := range 20 {
		quorum().output(t, "append", fmt.Sprintf("key-%d", n), "value", "--bootstrap", d.bootstrap)
	}
	segments, err := filepath.Glob(filepath.Join(d.dir, "*", "*", "00000000000000000000.log"))
	if err != nil || len(segments) != 4 {
		t.Fatalf("found the segments %v, %v; want one a member", segments, err)
	}
	for _, segment := range segments {
		eventually(t, time.Minute, func() string {
			if b, err := os.ReadFile(segment); err != nil || !strings.Contains(string(b), "key-19") {
				return "the last record to reach " + segment
			}
			return ""
		})
	}
	for segment, dump := range dumps(t, segments) {
		if strings.Contains(dump, "isvalid: false") || strings.Contains(dump, "isValid: false") || !strings.Contains(dump, "key: key-19 payload: value") {
			t.Errorf("kafka-dump-log on %s:\n%s", segment, dump)
		}
	}
}

// dumps returns the output of kafka-dump-log for each file.
func dumps(t *testing.T, files []string) map[string]string {
	t.Helper()
	out := kafka(t, "org.apache.kafka.tools.DumpLogSegments").output(t, "--files", strings.Join(files, ","), "--print-data-log")
	all := map[string]string{}
	for _, file := range files {
		_, rest, _ := strings.Cut(out, "Dumping "+file)
		all[file], _, _ = strings.Cut(rest, "Dumping ")
	}
	return all
}
