package cli

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

var writeReleased = flag.String("write-released", "", "the `quorum` program of a release, which writes testdata/released/NAME; NAME is its file's name")

// releasedData has a directory for each release, whose data must remain readable. In it, data is a
// member's directory after a kill, and newest.json has the newest record of each key.
const releasedData = "testdata/released"

// The data of every release but the first has one consumer group. Snapshots were made after its last commit.
const (
	withoutGroups   = "47ad2c2"
	releasedGroup   = "released"
	lastGroupOffset = 7
)

// kept is the newest record of a key. The value of a deleted key is null.
type kept struct {
	Value   []byte            `json:"value"`
	Headers map[string]string `json:"headers,omitempty"`
}

// The current release finds every key unchanged, continues the log, and leaves a valid directory.
func TestReleasedDataOpensIntact(t *testing.T) {
	releases, err := os.ReadDir(releasedData)
	if err != nil || len(releases) == 0 {
		t.Fatalf("%d releases, %v", len(releases), err)
	}
	for _, release := range releases {
		t.Run(release.Name(), func(t *testing.T) {
			raw, err := os.ReadFile(filepath.Join(releasedData, release.Name(), "newest.json"))
			if err != nil {
				t.Fatal(err)
			}
			want := map[string]kept{}
			if err := json.Unmarshal(raw, &want); err != nil || len(want) < 10 {
				t.Fatalf("%d keys, %v", len(want), err)
			}
			c := newContainer(t, func(values map[string]string) { values["offsets.retention.minutes"] = "2147483647" })
			if err := errors.Join(os.RemoveAll(c.data), os.CopyFS(c.data, os.DirFS(filepath.Join(releasedData, release.Name(), "data")))); err != nil {
				t.Fatal(err)
			}
			for round := range 2 { // the second round also reads what this version has written
				c.runFor(func(client *kgo.Client) {
					if diff := cmp.Diff(want, newestOf(t, c, client)); diff != "" {
						t.Errorf("round %d: the newest records differ (-want +got):\n%s", round, diff)
					}
					if release.Name() == withoutGroups && round == 0 { // its snapshot has no group state
						commitReleasedGroup(t, client, lastGroupOffset)
					}
					if got := releasedGroupOffset(t, client); got != lastGroupOffset {
						t.Errorf("round %d: the group is at offset %d, want %d", round, got, lastGroupOffset)
					}
					record := &kgo.Record{Key: fmt.Append(nil, "later ", round), Value: []byte("x")}
					if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
						t.Error(err)
					}
					want[string(record.Key)] = kept{Value: record.Value}
				})
			}
			if r, err := inspect.Verify(c.fs, c.data, nil); err != nil || !r.Whole() {
				t.Errorf("afterwards: %v, %v", r.Findings, err)
			}
		})
	}
}

// newestOf appends a marker record and reads the log up to it. It deletes the marker, and omits it
// from the result.
func newestOf(t *testing.T, c *container, client *kgo.Client) map[string]kept {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	end := &kgo.Record{Key: []byte("end")}
	if err := client.ProduceSync(ctx, end).FirstErr(); err != nil {
		t.Fatal(err)
	}
	reader := kafkaClient(t, []string{c.clients}, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{storage.DefaultTopic: {0: kgo.NewOffset().AtStart()}}))
	defer reader.Close()
	newest := map[string]kept{}
	for {
		fetches := reader.PollFetches(ctx)
		if err := errors.Join(fetches.Err(), ctx.Err()); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			if r.Offset == end.Offset {
				maps.DeleteFunc(newest, func(key string, k kept) bool { return key == "end" || k.Value == nil })
				return newest
			}
			k := kept{Value: r.Value}
			for _, h := range r.Headers {
				if k.Headers == nil {
					k.Headers = map[string]string{}
				}
				k.Headers[h.Key] = string(h.Value)
			}
			newest[string(r.Key)] = k
		}
	}
}

// TestWriteReleasedData makes a release's binary write the directory that later releases are tested
// against.
func TestWriteReleasedData(t *testing.T) {
	if *writeReleased == "" {
		t.Skip("only with -write-released=PROGRAM, once for each release")
	}
	c := newContainer(t, func(values map[string]string) {
		maps.Copy(values, map[string]string{
			"metadata.log.segment.ms": "300", "metadata.log.max.record.bytes.between.snapshots": "4000",
			"log.ballast.bytes": "0", "log.reserve.bytes": "0",
		})
	})
	if err := os.RemoveAll(c.data); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(*writeReleased, "format", "--cluster-id", "one-cluster", "--config", c.config, "--standalone").CombinedOutput(); err != nil {
		t.Fatalf("format: %v\n%s", err, out)
	}
	var newest map[string]kept
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	for life := range 2 * len(codecs) { // each run ends with a kill, and so has its own epoch
		member := exec.Command(*writeReleased, "run", "--config", c.config)
		if err := member.Start(); err != nil {
			t.Fatal(err)
		}
		client := kafkaClient(t, []string{c.clients}, kgo.ProducerBatchCompression(codecs[life%len(codecs)]))
		for batch := range 4 {
			var records []*kgo.Record
			for key := range 20 {
				r := &kgo.Record{Key: fmt.Append(nil, "key ", key), Value: fmt.Appendf(nil, "%d of life %d, batch %d", key, life, batch)}
				switch {
				case key == life && key%2 == 1: // an even key keeps the value and codec of the last run that wrote it
					r.Value = nil
				case key == life+1:
					r.Value = []byte{}
				case key == 19:
					r.Value = []byte{0, 0xff, '\n', '\t', 0xfe}
				}
				r.Headers = []kgo.RecordHeader{{Key: "life", Value: fmt.Append(nil, life)}}
				if key >= life {
					records = append(records, r)
				}
			}
			if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(150 * time.Millisecond) // segments roll and snapshots are created by age
		}
		if life <= lastGroupOffset && filepath.Base(*writeReleased) != withoutGroups {
			commitReleasedGroup(t, client, int64(life))
		}
		newest = newestOf(t, c, client)
		client.Close()
		if err := member.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = member.Wait()
	}
	to := filepath.Join(releasedData, filepath.Base(*writeReleased))
	raw, err := json.MarshalIndent(newest, "", "\t")
	if err := errors.Join(err, os.RemoveAll(to), os.MkdirAll(to, 0o755), os.CopyFS(filepath.Join(to, "data"), os.DirFS(c.data)),
		os.Remove(filepath.Join(to, "data", ".lock")), os.WriteFile(filepath.Join(to, "newest.json"), append(raw, '\n'), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func commitReleasedGroup(t *testing.T, client *kgo.Client, offset int64) {
	t.Helper()
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group = releasedGroup
	request.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: storage.DefaultTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
	}}
	if response, err := request.RequestWith(t.Context(), client); err != nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("commit: %+v, %v", response, err)
	}
}

func releasedGroupOffset(t *testing.T, client *kgo.Client) int64 {
	t.Helper()
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = releasedGroup
	response, err := request.RequestWith(t.Context(), client)
	if err != nil || len(response.Topics) != 1 {
		t.Fatalf("fetch the group's offset: %+v, %v", response, err)
	}
	return response.Topics[0].Partitions[0].Offset
}
