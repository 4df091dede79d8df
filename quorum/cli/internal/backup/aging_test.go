package backup

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/filesync"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

const producersPerRound = 20

// Voters, an observer, the backup and a sidecar run without a restart. The test is not parallel, because it measures the whole process.
func TestNoProcessGrowsWithItsAge(t *testing.T) {
	need.Long(t)
	const young, old = 20, 200 // rounds
	const slack = 192 << 10    // for each package: the error of sampling, and the indexes of retained files
	allowed := map[string]int{
		"state":      (old - young) * producersPerRound * 250, // the backup remembers each producer for a day
		"record":     (old - young) * 5 * 400,                 // five processes may each keep up to 1,000 groups
		"pieceCache": 4 * (8 << 20),                           // each member's limit
	}
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = 2048
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, store: newStore(t), backups: new(int), q: memquorum.Start(t, memquorum.Options{Voters: 3, Observers: 1, Properties: []string{
			"metadata.log.max.snapshot.interval.ms=10000", "metadata.log.segment.ms=30000", "metadata.max.retention.ms=60000",
			"min.compaction.lag.ms=20000", "producer.id.expiration.ms=120000", "offsets.retention.minutes=1",
		}})}
		backup := w.startBackup(func(o *Options) { o.limits.keepBytes = 8 << 20 }).current()
		files := w.startSidecar("app/")
		for round := range young {
			// Two voters can take turns for a hundred rounds, and the third one's first epochs add connections.
			w.handOffTo(w.q.Members[round%3])
			w.age(round)
		}
		heap, goroutines := liveHeapByPackage(), runtime.NumGoroutine()
		for round := young; round < old; round++ {
			w.age(round)
		}
		for name, bytes := range liveHeapByPackage() {
			if limit := heap[name] + allowed[name] + slack; bytes > limit {
				t.Errorf("the live heap of package %s has grown from %d to %d bytes, want at most %d", name, heap[name], bytes, limit)
			}
		}
		if got := runtime.NumGoroutine(); got > goroutines+20 { // the connections depend on which member leads
			t.Errorf("the goroutines have grown from %d to %d", goroutines, got)
		}
		backup.current()
		if got, err := os.ReadFile(path.Join(files, "round")); string(got) != fmt.Sprint(old-1) {
			t.Errorf("the sidecar has round %q (%v), want %d", got, err, old-1)
		}
	})
}

// age plays one round: an election, short-lived producers, a short-lived group, and the time for a snapshot.
func (w *world) age(round int) {
	deposed := w.q.Leader()
	for _, m := range w.q.Members {
		w.q.Net.Cut(deposed.IP, m.IP, true)
	}
	w.q.Await("the leader to resign", func() bool {
		time.Sleep(time.Second)
		return deposed.Status().Role != "Leader"
	})
	for _, m := range w.q.Members {
		w.q.Net.Heal(deposed.IP, m.IP)
	}
	for i := range producersPerRound {
		producer := int64(round*producersPerRound + i)
		w.produce(record.NewBuilder(1, record.None).Producer(producer, 0, 0).Append(1, []byte("other"), make([]byte, 2500)))
	}
	w.produce(record.NewBuilder(1, record.None).Append(1, []byte("app/round"), fmt.Append(nil, round)))
	w.untilAccepted(&kmsg.OffsetCommitRequest{Version: 7, Group: fmt.Sprint("group-", round), Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: storage.DefaultTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}},
	}}, func(r kmsg.Response) int16 { return r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode })
	time.Sleep(7 * time.Second)
}

func (w *world) handOffTo(m *memquorum.Member) {
	leader := w.q.Leader()
	if leader == m {
		return
	}

	c := &client.Client{Dial: w.q.Net.Dial}
	request := status.HandoffRequest{Target: &status.ReplicaKey{NodeID: int32(m.ID)}}
	_, err := c.Handoff(w.Context(), leader.Address(config.Admin), request, true)
	must(w, err)
	time.Sleep(3 * time.Second) // until all processes follow it
}

// startSidecar runs the loop of `quorum sync` until the test ends, and returns its directory.
func (w *world) startSidecar(prefix string) string {
	name := w.TempDir()
	dir, err := keyfiles.Open(name)
	must(w, err)
	c := &client.Client{Dial: w.q.Net.Dial, Bootstrap: w.q.Addresses(config.Client)}
	var running sync.WaitGroup
	w.Cleanup(running.Wait)
	running.Go(func() {
		defer dir.Close()
		filesync.Run(w.Context(), filesync.Options{
			Prefix: prefix, Dir: dir, Timeout: 10 * time.Second, Log: slog.New(slog.DiscardHandler),
			Open: func(ctx context.Context, _ client.Position) (*client.Table, error) {
				return c.OpenTable(ctx, nil, keyfiles.Bounded(client.TableOptions{Prefix: prefix}))
			},
		}, nil)
	})
	return name
}

// liveHeapByPackage estimates the live bytes that each of our packages has allocated, without the in-memory disks and the test's output.
func liveHeapByPackage() map[string]int {
	synctest.Wait()
	for range 3 { // pools and the profile each lag behind the collector
		runtime.GC()
	}
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, 2*n)
	n, _ = runtime.MemProfile(records, false)
	live := map[string]int{}
	for _, r := range records[:n] {
		size := float64(r.InUseBytes()) / float64(r.InUseObjects())
		sampled := 1 - math.Exp(-size/float64(runtime.MemProfileRate))
		if name := allocatingPackage(r.Stack()); name != "vfs" && name != "testing" {
			live[name] += int(float64(r.InUseBytes()) / sampled)
		}
	}
	return live
}

// allocatingPackage returns the innermost of our packages on a stack. The cache of reads counts as one, because it has its own limit.
func allocatingPackage(stack []uintptr) (name string) {
	for frames := runtime.CallersFrames(stack); ; {
		frame, more := frames.Next()
		isOwner := strings.Contains(frame.Function, "/quorum/") || strings.HasPrefix(frame.Function, "testing.") || !more
		switch {
		case strings.Contains(frame.Function, "fetch.(*pieceCache)"):
			return "pieceCache"
		case name == "" && isOwner:
			name, _, _ = strings.Cut(path.Base(frame.Function), ".")
		}
		if !more {
			return name
		}
	}
}
