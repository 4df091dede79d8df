//go:build interop

package interop

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

var (
	agedSeed = flag.Uint64("aged.seed", 1, "first seed of TestClientsLoadAnAgedLog; 0: a random one")
	agedLogs = flag.Uint64("aged.logs", 1, "how many logs TestClientsLoadAnAgedLog generates")
)

// Every client reads a log with a long random history to its end, from the start and from the middle, and gets the map that
// was written.
func TestClientsLoadAnAgedLog(t *testing.T) {
	inTurn(t, asking)
	programs := clients(t)
	if _, err := exec.LookPath("kcat"); err == nil {
		programs["kcat"] = program{"sh", "clients/kcat.sh"}
	}
	first := cmp.Or(*agedSeed, uint64(rand.Uint32()))
	for seed := first; seed < first+*agedLogs; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Logf("to repeat: hack/interop/run -run TestClientsLoadAnAgedLog -aged.seed=%d", seed)
			l := newAgedLog(t, seed)
			starts := l.starts()
			args := []string{l.voter.client(), clusterMetadata.name, "load", fmt.Sprint(l.end - 1)}
			for _, from := range starts {
				args = append(args, fmt.Sprint(from))
			}
			for name, p := range programs {
				t.Run(name, func(t *testing.T) {
					t.Parallel() // they mostly wait
					got := loadedMaps(t, p.output(t, args...))
					for _, from := range starts {
						if diff := gocmp.Diff(l.liveFrom(from), got[from]); diff != "" {
							t.Errorf("the map from offset %d on (-want +got):\n%s", from, diff)
						}
					}
				})
			}
		})
	}
}

// version identifies a value. Size is -1 for a tombstone.
type version struct {
	Offset int64
	Size   int
}

// loadedMaps applies the output of the scenario "load", and returns the map for each first offset.
func loadedMaps(t *testing.T, output string) map[int64]map[string]version {
	t.Helper()
	all, next := map[int64]map[string]version{}, map[int64]int64{}
	for line := range strings.Lines(output) {
		var from int64
		var key string
		var v version
		if _, err := fmt.Sscan(line, &from, &v.Offset, &key, &v.Size); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if all[from] == nil {
			all[from], next[from] = map[string]version{}, from
		}
		if v.Offset < next[from] {
			t.Fatalf("from offset %d on, it gets offset %d where it should be at %d", from, v.Offset, next[from])
		}
		all[from][key], next[from] = v, v.Offset+1
		if v.Size < 0 {
			delete(all[from], key)
		}
	}
	return all
}

// agedLog is the log of a sole voter, and what was written to it.
type agedLog struct {
	t      *testing.T
	rand   *rand.Rand
	voter  *member
	config string
	leader *kgo.Broker

	producers int64   // how many have written
	steps     []int64 // the end before each step of the history

	mu     sync.Mutex
	newest map[string]version
	end    int64
}

// newAgedLog plays every kind of step in each round, in a random order, with a snapshot between the rounds.
func newAgedLog(t *testing.T, seed uint64) *agedLog {
	l := &agedLog{t: t, rand: rand.New(rand.NewPCG(seed, 0)), newest: map[string]version{}}
	l.voter = soleVoter(t, "controller.quorum.election.timeout.ms=200", "metadata.log.segment.bytes=2000000", "min.compaction.lag.ms=0",
		fmt.Sprint("delete.retention.ms=", l.rand.IntN(2)*86_400_000), "metadata.log.max.record.bytes.between.snapshots=2000000000")
	l.config = readFile(t, l.voter.config)
	quorum().output(t, "format", "--cluster-id", newUUID(), "--config", l.voter.config, "--standalone")
	l.voter.run(t, quorum())
	l.connect()
	const rounds = 4
	crowded := l.rand.IntN(rounds - 1)
	for round := range rounds {
		producers := 1 + l.rand.IntN(100)
		if round == crowded {
			producers = 3600 // their empty batches fill more than a response
		}
		if round > 0 {
			l.snapshot()
		}
		steps := []func(){l.writeSmall, l.writeLarge, l.deleteKeys, l.commitOffsets, func() { l.writeOnce(producers) }, func() { l.elect() }}
		for _, i := range l.rand.Perm(len(steps)) {
			l.steps = append(l.steps, l.end)
			steps[i]()
		}
	}
	l.write(l.builder(), keyAndSize{key: "last", size: 1})
	return l
}

// starts returns offset 0, two offsets between steps, and one that is probably inside a step.
func (l *agedLog) starts() []int64 {
	starts := []int64{0, l.steps[l.rand.IntN(len(l.steps))], l.steps[l.rand.IntN(len(l.steps))], l.rand.Int64N(l.end)}
	slices.Sort(starts)
	return slices.Compact(starts)
}

// liveFrom returns the map of a reader that starts at an offset.
func (l *agedLog) liveFrom(offset int64) map[string]version {
	live := map[string]version{}
	for key, v := range l.newest {
		if v.Offset >= offset && v.Size >= 0 {
			live[key] = v
		}
	}
	return live
}

type keyAndSize struct {
	key  string
	size int // -1 for a tombstone
}

// some returns up to that many records, with a size from a function. Later steps overwrite some of their keys.
func (l *agedLog) some(most int, size func() int) []keyAndSize {
	records := make([]keyAndSize, 1+l.rand.IntN(most))
	for i := range records {
		records[i] = keyAndSize{key: fmt.Sprint("key/", l.rand.IntN(300)), size: size()}
	}
	return records
}

// builder starts a batch of a new producer. kafkajs has no other codec than gzip built in.
func (l *agedLog) builder() *record.Builder {
	l.producers++
	codec := []record.Codec{record.None, record.Gzip}[l.rand.IntN(2)]
	return record.NewBuilder(time.Now().UnixMilli(), codec).Producer(l.producers, 0, 0)
}

func (l *agedLog) writeSmall() {
	for range 1 + l.rand.IntN(20) {
		l.write(l.builder(), l.some(10, func() int { return 1 + l.rand.IntN(2000) })...)
	}
}

// writeLarge appends a batch whose size is around that of a response. Half of it is never overwritten.
func (l *agedLog) writeLarge() {
	size := func() int { return 300_000 + l.rand.IntN(500_000) }
	kept := keyAndSize{key: fmt.Sprint("large/", l.end), size: size()}
	l.write(record.NewBuilder(time.Now().UnixMilli(), record.None), append(l.some(1, size), kept)...)
}

func (l *agedLog) deleteKeys() {
	for range 1 + l.rand.IntN(5) {
		l.write(l.builder(), l.some(20, func() int { return -1 })...)
	}
}

// writeOnce lets short-lived producers overwrite one key. A snapshot keeps the last five batches of each, without records.
func (l *agedLog) writeOnce(producers int) {
	const parallel = 50
	first := l.producers + 1
	l.producers += int64(producers)
	var writing sync.WaitGroup
	for i := range int64(parallel) {
		writing.Go(func() {
			for id := first + i; id <= l.producers; id += parallel {
				for sequence := range int32(5) {
					l.write(record.NewBuilder(time.Now().UnixMilli(), record.None).Producer(id, 0, sequence), keyAndSize{key: "hot", size: 1})
				}
			}
		})
	}
	writing.Wait()
	l.write(l.builder(), keyAndSize{key: "hot", size: 2})
}

// write appends a batch. Several goroutines may call it.
func (l *agedLog) write(b *record.Builder, records ...keyAndSize) {
	for _, r := range records {
		var value []byte
		if r.size >= 0 {
			value = make([]byte, r.size)
		}
		b.Append(time.Now().UnixMilli(), []byte(r.key), value)
	}
	raw, err := b.Build(0, 0)
	if err != nil {
		l.t.Error(err)
		return
	}
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = -1, 30_000
	request.Topics = []kmsg.ProduceRequestTopic{{
		Topic: clusterMetadata.name, TopicID: clusterMetadata.id, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}},
	}}
	response, err := request.RequestWith(l.t.Context(), l.leader)
	if err == nil {
		err = kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		l.t.Errorf("append: %v", err)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, r := range records {
		if offset := response.Topics[0].Partitions[0].BaseOffset + int64(i); offset > l.newest[r.key].Offset {
			l.newest[r.key] = version{Offset: offset, Size: r.size}
			l.end = max(l.end, offset+1)
		}
	}
}

func (l *agedLog) commitOffsets() {
	for range 1 + l.rand.IntN(30) {
		request := kmsg.NewPtrOffsetCommitRequest()
		request.Group = "aged"
		request.Topics = []kmsg.OffsetCommitRequestTopic{{
			Topic: clusterMetadata.name, TopicID: clusterMetadata.id,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: l.rand.Int64N(1000)}},
		}}
		response, err := request.RequestWith(l.t.Context(), l.leader)
		if err == nil {
			err = kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
		}
		if err != nil {
			l.t.Fatalf("commit an offset: %v", err)
		}
	}
}

// elect restarts the voter, with lines of configuration that hold until the next restart.
func (l *agedLog) elect(lines ...string) {
	l.voter.process.Send(syscall.SIGTERM)
	<-l.voter.process.Done
	l.voter.config = writeFile(l.t, "voter.properties", append([]string{l.config}, lines...)...)
	l.voter.run(l.t, quorum())
	l.connect()
}

func (l *agedLog) connect() {
	l.leader = dev{bootstrap: l.voter.client()}.client(l.t).SeedBrokers()[0]
}

func (l *agedLog) snapshot() {
	l.elect("metadata.log.max.snapshot.interval.ms=1")
	eventually(l.t, time.Minute, func() string {
		if s, err := l.voter.status(); err != nil || s.Snapshot == nil || s.Snapshot.Offset < l.end {
			return fmt.Sprint("a snapshot up to offset ", l.end)
		}
		return ""
	})
	l.elect()
}
