package server

import (
	"bytes"
	goflag "flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

var flagLogs = goflag.Uint64("logs", 4, "how many seeds TestEveryReaderAdvances runs")

// The rule of fetch.Form holds for random logs, every Fetch version and any byte limit.
func TestEveryReaderAdvances(t *testing.T) {
	for seed := range *flagLogs {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &randomLog{rand: rand.New(rand.NewPCG(seed, 1)), opaque: seed%4 == 3, newest: map[string]int64{}}
				config := []string{"metadata.log.segment.ms=4000", "metadata.log.max.snapshot.interval.ms=20000", "min.compaction.lag.ms=0"}
				if l.opaque {
					config = append(config, "topic.mode=opaque")
				}
				l.cluster = newCluster(t, 1, 0, config...)
				for step := range 40 {
					l.change()
					if step%5 == 0 {
						l.checkReaders()
					}
				}
			})
		})
	}
}

// randomLog is a quorum of one voter with a random history.
type randomLog struct {
	*cluster
	rand    *rand.Rand
	opaque  bool
	newest  map[string]int64 // the offset of each key's last record
	lastKey string
	n       int64 // a new value for each producer ID and each committed offset
}

func (l *randomLog) change() {
	m := l.leader()
	switch n := l.rand.IntN(20); {
	case n < 8:
		l.write()
	case n < 11:
		l.commitOffsets(1 + l.rand.IntN(60))
	case n < 14: // an election
		l.stop(m)
		l.start(m)
	case n < 17: // a new segment
		time.Sleep(5 * time.Second)
	case n < 19: // a snapshot
		time.Sleep(21 * time.Second)
	default:
		l.jump(m)
	}
}

// write appends a batch of a new producer, which stays as an empty batch when its keys are overwritten.
func (l *randomLog) write() {
	l.n++
	b := record.NewBuilder(1, record.Codec(l.rand.IntN(5))).Producer(l.n, 0, 0)
	var keys []string
	for range 1 + l.rand.IntN(3) {
		key := fmt.Sprint(l.rand.IntN(6))
		b.Append(1, []byte(key), make([]byte, l.rand.IntN(2000)))
		keys = append(keys, key)
	}
	raw, _ := b.Build(0, 0)
	p, _ := l.produceRaw(l.leader(), raw, -1)
	if p.ErrorCode != 0 {
		l.t.Fatal(code(p.ErrorCode))
	}
	for i, key := range keys {
		l.newest[key] = p.BaseOffset + int64(i)
		l.lastKey = key
	}
}

func (l *randomLog) commitOffsets(times int) {
	if l.opaque {
		return
	}
	w := newWire(l.t, l.leader())
	defer w.conn.Close()
	for range times {
		l.n++
		request := &kmsg.OffsetCommitRequest{Version: 7, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: l.n}},
		}}}
		if p := w.request("app", request).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0]; p.ErrorCode != 0 {
			l.t.Fatal(code(p.ErrorCode))
		}
	}
}

// jump recovers the quorum, which moves its offsets ahead as a restore does.
func (l *randomLog) jump(m *testMember) {
	l.stop(m)
	d, err := storage.Open(l.disk, m.Dir, storage.Options{NodeID: m.ID})
	if err != nil {
		l.t.Fatal(err)
	}
	last := raft.OffsetAndEpoch{Offset: d.Log.End(), Epoch: d.Log.LastEpoch()}
	if err := d.Close(); err != nil {
		l.t.Fatal(err)
	}
	if _, err := storage.RecoverQuorum(l.disk, m.Dir, storage.QuorumRecovery{Last: last, NodeID: raft.None, Timestamp: 1}); err != nil {
		l.t.Fatal(err)
	}
	l.start(m)
	delete(l.newest, l.lastKey) // the recovery has copied that record to a later offset
}

// request sends a request in the version that it has, and returns the response.
func (w *wireClient) request(clientID string, request kmsg.Request) kmsg.Response {
	w.t.Helper()
	w.send(kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, request, 1))
	response := request.ResponseKind()
	body := slices.Clone(w.receive()[4:])
	if response.IsFlexible() && request.Key() != wire.ApiVersions {
		body = body[1:]
	}
	if err := response.ReadFrom(body); err != nil {
		w.t.Fatal(err)
	}
	return response
}

// testReader is a consumer with fixed settings.
type testReader struct {
	clientID           string
	version            int16
	minBytes, maxBytes int32
	maxWait            time.Duration
}

func (r testReader) fetch(w *wireClient, offset int64) kmsg.FetchResponseTopicPartition {
	w.t.Helper()
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, r.maxBytes
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.MinBytes, request.MaxWaitMillis = r.version, r.minBytes, int32(r.maxWait.Milliseconds())
	request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: raft.UUID{15: 1}, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	got := w.request(r.clientID, request).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if got.ErrorCode != 0 {
		w.t.Fatalf("%+v at offset %d: %v", r, offset, code(got.ErrorCode))
	}
	return got
}

// batchesOf returns the batches of a response, and the offsets of their records from an offset on.
func batchesOf(t testing.TB, raw []byte, from int64) (batches []record.Header, offsets []int64) {
	for b, err := range record.All(raw) {
		if err != nil {
			t.Fatal(err)
		}
		batches = append(batches, b.Header)
		for r, err := range b.Records() {
			if err != nil {
				t.Fatal(err)
			}
			if !b.IsControl() && r.Offset >= from {
				offsets = append(offsets, r.Offset)
			}
		}
	}
	return batches, offsets
}

func (l *randomLog) checkReaders() {
	m := l.leader()
	end := l.listOffset(m, -1).Offset
	synctest.Wait() // for a compaction
	w := newWire(l.t, m)
	defer w.conn.Close()
	stored := l.read(w, testReader{clientID: "quorum", version: 12, maxBytes: 1 << 20}, 0, end, nil)
	for key, offset := range l.newest {
		if !slices.Contains(stored, offset) {
			l.t.Fatalf("the topic has the offsets %v, without %d of key %s", stored, offset, key)
		}
	}
	for version := int16(4); version <= 18; version++ {
		for _, clientID := range []string{"app", "quorum"} {
			r := testReader{
				clientID: clientID, version: version, minBytes: l.rand.Int32N(3) * l.rand.Int32N(5000),
				maxBytes: []int32{0, 1, 200, 3000, 1 << 20}[l.rand.IntN(5)],
			}
			from := int64(0)
			if len(stored) > 0 && l.rand.IntN(2) == 0 {
				from = stored[l.rand.IntN(len(stored))] + l.rand.Int64N(2)
			}
			want := slices.DeleteFunc(slices.Clone(stored), func(offset int64) bool { return offset < from })
			if got := l.read(w, r, from, end, stored); !slices.Equal(got, want) {
				l.t.Fatalf("%+v reads %v from offset %d, want %v", r, got, from, want)
			}
		}
	}
}

// read returns the offsets of the records that a reader gets, and checks each response. stored has those of all records.
func (l *randomLog) read(w *wireClient, r testReader, at, end int64, stored []int64) (all []int64) {
	for at < end {
		p := r.fetch(w, at)
		batches, offsets := batchesOf(l.t, p.RecordBatches, at)
		expect := func(ok bool, what string) {
			if !ok {
				l.t.Fatalf("%+v at offset %d of %d: want %s, got high watermark %d and %+v", r, at, end, what, p.HighWatermark, batches)
			}
		}
		recordIsLeft := len(stored) > 0 && stored[len(stored)-1] >= at
		switch {
		case r.version >= 11 && (r.clientID == "quorum" || !recordIsLeft):
		case r.clientID == "quorum":
			expect(!slices.ContainsFunc(batches, record.Header.IsControl), "no control batch")
			same, _ := batchesOf(l.t, testReader{clientID: "quorum", version: 12, maxBytes: r.maxBytes}.fetch(w, at).RecordBatches, at)
			expect(slices.EqualFunc(batches, same, func(a, b record.Header) bool { return a.LastOffset() == b.LastOffset() }), "a batch for each stored one")
		case recordIsLeft:
			expect(len(offsets) > 0, "a record")
			expect(!slices.ContainsFunc(batches, record.Header.IsControl), "no control batch")
			expect(r.version >= 11 || !slices.ContainsFunc(batches, func(h record.Header) bool { return !h.HasRecords() }), "only batches with records")
			all, at = append(all, offsets...), offsets[len(offsets)-1]+1 // such a client may advance only by records
			continue
		case r.version == 10:
			expect(len(batches) == 0 && p.HighWatermark == at, "the end of the topic")
			return all
		default:
			expect(len(batches) == 1 && !batches[0].IsControl() && batches[0].NextOffset() == end, "one batch that reaches the end")
		}
		expect(len(batches) > 0 && batches[len(batches)-1].NextOffset() > at, "progress")
		all, at = append(all, offsets...), batches[len(batches)-1].NextOffset()
	}
	return all
}

// A large response is sent from its file, and must have a record too.
func TestLargeResponseHasARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0, "metadata.log.max.snapshot.interval.ms=20000", "min.compaction.lag.ms=0")
		m := c.leader()
		w := newWire(t, m)
		write := func(b *record.Builder) int64 {
			raw, _ := b.Build(0, 0)
			request := produce(raw, -1).(pinned).Request
			request.SetVersion(12)
			return w.request("app", request).(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
		}
		for producer := range int64(2000) { // each leaves an empty batch of 61 bytes
			write(record.NewBuilder(1, record.None).Producer(producer, 0, 0).Append(1, []byte("k"), []byte("v")))
		}
		last := write(record.NewBuilder(1, record.None).Append(1, []byte("k"), make([]byte, 1<<20)))
		time.Sleep(time.Minute)
		for clientID, want := range map[string][]int64{"app": {last}, "quorum": nil} {
			got := testReader{clientID: clientID, version: 12, maxBytes: 1 << 20}.fetch(w, 0).RecordBatches
			if _, offsets := batchesOf(t, got, 0); !slices.Equal(offsets, want) || len(got) < 100_000 {
				t.Errorf("%s gets %d bytes with the offsets %v, want a large response with %v", clientID, len(got), offsets, want)
			}
		}
	})
}

// A large response leaves out the control batches too, and does not end at one. Behind another topic, it is a copy in memory.
func TestLargeResponseHasNoControlBatch(t *testing.T) {
	l := &randomLog{cluster: newSocketCluster(t, 1, 0)}
	var written []int64
	for i := range 80 {
		p, _ := l.produceRaw(l.leader(), batchOf(t, 1, 10<<10), -1)
		written = append(written, p.BaseOffset)
		if i < 40 {
			l.commitOffsets(1 + i%2)
		}
	}

	w := newWire(t, l.leader())
	for _, from := range []int64{0, written[39] + 1, written[40]} { // with control batches throughout, only at the start, and without
		fromFile := w.records(fetchOf(from, 1<<20))
		batches, offsets := batchesOf(t, fromFile, 0)
		want := slices.DeleteFunc(slices.Clone(written), func(offset int64) bool { return offset < from })
		if !slices.Equal(offsets, want) || len(batches) != len(want) {
			t.Errorf("from offset %d: got %d batches with the records %v, want only %v", from, len(batches), offsets, want)
		}
		if copied := w.records(fetchOf(from, 1<<20, "another")); !bytes.Equal(copied, fromFile) {
			t.Errorf("from offset %d: got %d bytes, and %d others behind another topic", from, len(fromFile), len(copied))
		}
	}
}

// Where no record is left before the end, kafka-go's Fetch waits for the next one instead of spinning.
func TestReaderWithoutARecordLeftWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0, "topic.mode=opaque")
		m := c.leader()
		r, w := testReader{clientID: "app", version: 10, minBytes: 1, maxBytes: 1000, maxWait: 2 * time.Second}, newWire(t, m)
		began := time.Now()
		if p := r.fetch(w, 0); len(p.RecordBatches) > 0 || p.HighWatermark != 0 || time.Since(began) < r.maxWait {
			t.Errorf("after %s: %+v, want to wait at the end", time.Since(began), p)
		}
		time.AfterFunc(time.Second, func() { c.produceRaw(m, build(t, -1, -1, -1, 1), -1) })
		if _, offsets := batchesOf(t, r.fetch(w, 0).RecordBatches, 0); len(offsets) != 1 {
			t.Errorf("got the offsets %v, want the new record", offsets)
		}
	})
}

// fetch.min.bytes counts the bytes that are available, as in Kafka, and not those that fit into the response.
func TestMinBytesCountsTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		for range 30 {
			raw, _ := record.NewBuilder(1, record.None).Append(1, []byte("k"), make([]byte, 100_000)).Build(0, 0)
			c.produceRaw(m, raw, -1)
		}
		w := newWire(t, m)
		for minBytes, waits := range map[int32]bool{1 << 20: false, 2 << 20: false, 4 << 20: true} {
			r := testReader{clientID: "app", version: 12, minBytes: minBytes, maxBytes: 1 << 20, maxWait: time.Second}
			began := time.Now()
			if p := r.fetch(w, 0); len(p.RecordBatches) < 1e6 || waits != (time.Since(began) >= r.maxWait) {
				t.Errorf("%+v gets %d bytes after %s", r, len(p.RecordBatches), time.Since(began))
			}
		}
	})
}

// A consumer that never waits fetches continuously, so it must not use the loop while there is nothing new.
func TestPollsAtTheEndBypassTheLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		p, _ := c.produceRaw(m, build(t, -1, -1, -1, 1), -1)
		w, end := newWire(t, m), p.BaseOffset+1
		release := make(chan struct{})
		defer close(release)
		go m.process.host.Post(func(*Loop) { <-release }) //nolint:errcheck // the member is running
		synctest.Wait()
		for _, r := range []testReader{{version: 12, maxWait: time.Second}, {version: 12, minBytes: 1}} {
			if got := r.fetch(w, end); got.HighWatermark != end || len(got.RecordBatches) > 0 {
				t.Errorf("%+v gets %+v, want the end at %d", r, got, end)
			}
		}
	})
}
