package server

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/internal/keyfilter"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// filteredFetch sends a Table's Fetch that may wait for a second.
func (c *cluster) filteredFetch(m *testMember, offset int64, epoch int32, f wire.Filter) (kmsg.FetchResponseTopicPartition, *wire.Scan) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.CurrentLeaderEpoch, p.PartitionMaxBytes = offset, epoch, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes = 1000, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	wire.SetFilter(req, f)
	resp := mustAsk[*kmsg.FetchResponse](c, m, pinned{req, 12})
	return resp.Topics[0].Partitions[0], wire.ScanOf(resp)
}

func TestFilteredFetchFailsLikeAnyOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		leader, flags := c.leader(), wire.Filter{Prefix: "flags/"}
		follower, epoch := c.others(leader)[0], c.status(leader).Epoch
		for name, row := range map[string]struct {
			at     *testMember
			offset int64
			epoch  int32
			filter wire.Filter
			want   raft.ErrorCode
		}{
			"a negative offset":         {leader, -5, epoch, flags, raft.OffsetOutOfRange},
			"an offset beyond the log":  {leader, 1000, epoch, flags, raft.OffsetOutOfRange},
			"an earlier epoch":          {leader, 0, epoch - 1, flags, raft.FencedLeaderEpoch},
			"a later epoch":             {leader, 0, epoch + 1, flags, raft.UnknownLeaderEpoch},
			"no redirect at a follower": {follower, 0, epoch, wire.Filter{Prefix: "flags/", NoRedirect: true}, raft.NotLeaderOrFollower},
		} {
			if p, scan := c.filteredFetch(row.at, row.offset, row.epoch, row.filter); raft.ErrorCode(p.ErrorCode) != row.want || scan != nil {
				t.Errorf("%s: got %v and %+v, want error %d", name, code(p.ErrorCode), scan, row.want)
			}
		}
	})
}

func TestFilteredFetchKeepsTheEpochOfWhatItSkips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		c.produceRaw(m, batchOf(t, 3, 10), -1)
		first, end := c.status(m).Epoch, c.topicEnd(m)
		c.stop(m)
		c.start(m)
		c.leader()
		p, scan := c.filteredFetch(m, 0, -1, wire.Filter{Prefix: "flags/"})
		if want := (wire.Scan{Next: end, Epoch: raft.Epoch(first)}); scan == nil || *scan != want || len(p.RecordBatches) > 0 {
			t.Errorf("got %d bytes and %+v, want none and %+v", len(p.RecordBatches), scan, want)
		}
	})
}

func TestFilteringIsPacedByTheDecompressedSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		const batches, size = 25, 2 << 20
		raw, _ := record.NewBuilder(1, record.Zstd).Append(1, []byte("k"), make([]byte, size)).Build(0, 0)
		for range batches {
			c.produceRaw(m, raw, -1)
		}
		load := func(prefix string) time.Duration {
			c.produceRaw(m, batchOf(t, 1, 10), -1)
			began := time.Now()
			for offset, end := int64(0), c.topicEnd(m); offset < end; {
				_, scan := c.filteredFetch(m, offset, -1, wire.Filter{Prefix: prefix, Eager: true})
				offset = scan.Next
			}
			return time.Since(began)
		}
		paced := time.Second * (batches*size - catchUpBurst) / catchUpRate
		if first, again := load("flags/"), load("flags/"); first < paced || again > paced/4 {
			t.Errorf("the first load took %v and the second %v, want at least %v and no delay", first, again, paced)
		}
	})
}

func TestReadersOfAPrefixShareEachPiece(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c pieceCache
		var computed atomic.Int32
		compute := func() (keyfilter.Piece, error) {
			computed.Add(1)
			time.Sleep(time.Millisecond)
			return keyfilter.Piece{Batches: make([]byte, keyfilter.MaxCopy)}, nil
		}
		var readers sync.WaitGroup
		for i := range 1000 {
			readers.Go(func() { _, _ = c.find(pieceKey{prefix: fmt.Sprint(i % 10)}, compute) })
		}
		readers.Wait()
		_, _ = c.find(pieceKey{prefix: "0", snapshot: storage.Compacted{End: 1}}, compute)
		if got := computed.Load(); got != 11 {
			t.Errorf("%d pieces were computed, want one for each prefix and snapshot", got)
		}

		_, _ = c.find(pieceKey{offset: -1}, func() (keyfilter.Piece, error) { return keyfilter.Piece{}, errEnded })
		if _, err := c.find(pieceKey{offset: -1}, compute); errors.Is(err, errEnded) {
			t.Error("an error was cached")
		}

		for offset := range int64(1000) {
			_, _ = c.find(pieceKey{offset: offset}, compute)
		}
		if held := (len(c.newer) + len(c.older)) * keyfilter.MaxCopy; held > 2*generationBytes {
			t.Errorf("the cache holds %d bytes", held)
		}
	})
}
