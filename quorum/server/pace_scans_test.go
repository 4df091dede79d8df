package server

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

const (
	scanPieces = 8
	pieceTime  = 50 * time.Millisecond
)

// slowScans is a member with scanPieces old batches, each of which takes pieceTime to read. Every batch has a record of
// every prefix that consists of the letter k.
type slowScans struct {
	*cluster
	m     *testMember
	reads atomic.Int64 // of those batches
}

func newSlowScans(t *testing.T) *slowScans {
	s := &slowScans{cluster: newCluster(t, 1, 0, "metadata.log.max.record.bytes.between.snapshots=20971520")} // no early snapshot replaces the batches
	s.m = s.leader()
	for range scanPieces {
		raw, _ := record.NewBuilder(1, record.None).
			Append(1, []byte("import"), make([]byte, 900_000)).Append(1, []byte(strings.Repeat("k", 200)), []byte("1")).Build(0, 0)
		s.produceRaw(s.m, raw, -1)
	}
	s.stop(s.m)
	var started atomic.Bool
	s.m.Disk = vfs.WithFaults(s.m.Disk, func(call vfs.Call) error {
		if started.Load() && call.Op == vfs.OpRead && call.Size > 500_000 {
			s.reads.Add(1)
			time.Sleep(pieceTime)
		}
		return nil
	})
	s.start(s.m)
	s.leader()
	time.Sleep(3 * recentFor)
	started.Store(true)
	return s
}

// loadAll loads the prefixes at once. Meanwhile it calls beside every 100 ms.
func (s *slowScans) loadAll(n int, prefix func(i int) string, beside func()) {
	var loads sync.WaitGroup
	var done atomic.Int64
	end := s.topicEnd(s.m)
	for i := range n {
		loads.Go(func() {
			defer done.Add(1)
			for offset := int64(0); offset < end; {
				began := time.Now()
				_, scan := s.filteredFetch(s.m, offset, -1, wire.Filter{Prefix: prefix(i), Eager: true})
				if took := time.Since(began); took > 2*time.Second {
					s.t.Errorf("a Fetch got its response after %v", took)
				}
				offset = max(offset, scan.Next)
			}
		})
	}
	for done.Load() < int64(n) {
		beside()
		time.Sleep(100 * time.Millisecond)
	}
	loads.Wait()
}

func TestScansArePacedAndDelayNoReaderAtTheEnd(t *testing.T) {
	need.Long(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	synctest.Test(t, func(t *testing.T) {
		s := newSlowScans(t)
		const loads = 60 // so many that some get no slot in time
		began, slowest := time.Now(), time.Duration(0)
		s.loadAll(loads, func(i int) string { return strings.Repeat("k", i+1) }, func() {
			raw, _ := record.NewBuilder(1, record.None).Append(1, []byte("flags/a"), []byte("1")).Build(0, 0)
			written, _ := s.produceRaw(s.m, raw, -1)
			asked := time.Now()
			if p, _ := s.filteredFetch(s.m, written.BaseOffset, -1, wire.Filter{Prefix: "flags/"}); len(p.RecordBatches) == 0 {
				t.Error("the reader at the end got no record")
			}
			slowest = max(slowest, time.Since(asked))
		})
		if slowest >= pieceTime/2 {
			t.Errorf("a reader at the end waited for %v", slowest)
		}
		if took, work := time.Since(began), time.Duration(s.reads.Load())*pieceTime; took < 2*work-time.Second || work < loads*scanPieces*pieceTime {
			t.Errorf("the scans worked for %v of %v, want half", work, took)
		}
	})
}

func TestScansOfAnIdleMemberDoNotPause(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2)) // more CPUs would hide a pause
	synctest.Test(t, func(t *testing.T) {
		s := newSlowScans(t)
		began := time.Now()
		s.loadAll(5, func(i int) string { return strings.Repeat("k", i+1) }, func() {})
		if took, work := time.Since(began), time.Duration(s.reads.Load())*pieceTime; took > work+500*time.Millisecond {
			t.Errorf("the scans worked for only %v of %v", work, took)
		}
	})
}

func TestReadersOfOtherPrefixesSkipWhatOneHasScanned(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	synctest.Test(t, func(t *testing.T) {
		s := newSlowScans(t)
		s.loadAll(50, func(i int) string { return fmt.Sprint("team-", i) }, func() {})
		if got := s.reads.Load(); got != scanPieces {
			t.Errorf("50 prefixes caused %d reads, want %d", got, scanPieces)
		}
	})
}

func TestThePieceCacheKeepsNoLongPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		c.produceRaw(m, batchOf(t, 1, 10), -1)
		heap := func() int64 {
			var stats runtime.MemStats
			runtime.GC()
			runtime.GC() // for the pools
			runtime.ReadMemStats(&stats)
			return int64(stats.HeapAlloc)
		}
		const fetches, length = 400, 60_000
		w, before := newWire(t, m), heap()
		for i := range fetches {
			fetch := kmsg.NewPtrFetchRequest()
			fetch.Version = 12
			fetch.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1}}}}
			wire.SetFilter(fetch, wire.Filter{Prefix: fmt.Sprint(i, strings.Repeat("k", length)), Eager: true})
			w.ask(kmsg.NewRequestFormatter().AppendRequest(nil, fetch, 1))
		}
		if grown := heap() - before; grown > fetches*length/2 {
			t.Errorf("the heap has grown by %d bytes", grown)
		}
	})
}

func TestSearchesByTimeQueueWithScansAndNeverReportNoRecord(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	synctest.Test(t, func(t *testing.T) {
		s := newSlowScans(t)
		var searches sync.WaitGroup
		var served, refused atomic.Int64
		for range 150 { // each reads a batch, so the last ones cannot begin in time
			searches.Go(func() {
				switch p := s.listOffset(s.m, 1); {
				case p.ErrorCode == int16(raft.OffsetNotAvailable):
					refused.Add(1)
				case p.ErrorCode == 0 && p.Offset >= 0:
					served.Add(1)
				default:
					t.Errorf("a search got %+v", p)
				}
			})
		}
		time.Sleep(time.Second)
		written, _ := s.produceRaw(s.m, batchOf(t, 1, 10), -1)
		asked := time.Now()
		if p, _ := s.filteredFetch(s.m, written.BaseOffset, -1, wire.Filter{}); len(p.RecordBatches) == 0 || time.Since(asked) >= pieceTime/2 {
			t.Errorf("a reader at the end got %d bytes after %v", len(p.RecordBatches), time.Since(asked))
		}
		if p, _ := s.filteredFetch(s.m, 0, -1, wire.Filter{Prefix: "k"}); len(p.RecordBatches) == 0 {
			t.Error("a scan got no turn beside the searches")
		}
		searches.Wait()
		if served.Load() == 0 || refused.Load() == 0 {
			t.Errorf("%d searches were served and %d refused, want some of each", served.Load(), refused.Load())
		}
	})
}

func TestReadersOfOnePrefixReadEachPieceOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlowScans(t)
		for range 2 {
			s.loadAll(5, func(int) string { return "k" }, func() {})
		}
		if got := s.reads.Load(); got != scanPieces {
			t.Errorf("ten loads caused %d reads, want %d", got, scanPieces)
		}
	})
}
