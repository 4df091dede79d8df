package server

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// tableFetch returns a Table's Fetch that may wait for a second.
func tableFetch(offset int64, epoch int32, f wire.Filter) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.CurrentLeaderEpoch, p.PartitionMaxBytes = offset, epoch, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes = 12, 1000, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	wire.SetFilter(req, f)
	return req
}

func (c *cluster) filteredFetch(m *testMember, offset int64, epoch int32, f wire.Filter) (kmsg.FetchResponseTopicPartition, *wire.Scan) {
	resp := mustAsk[*kmsg.FetchResponse](c, m, pinned{tableFetch(offset, epoch, f), 12})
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

func TestWaitsOfIdleTablesEndTogether(t *testing.T) {
	const tables, polls = 140, 5
	const roundTrip = 2 * time.Millisecond // of memnet.For; a Fetch that arrives on the grain waits its whole second
	for name, prefix := range map[string]string{"with a prefix": "flags/", "without a prefix": ""} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1, 0)
				m := c.leader()
				c.produceRaw(m, batchOf(t, 3, 10), -1)
				end := c.topicEnd(m)
				var mu sync.Mutex
				wakeups := map[time.Time]bool{}
				var polling sync.WaitGroup
				start := time.Now()
				for range tables {
					w := newWire(t, m)
					polling.Go(func() {
						for i := range polls {
							began := time.Now()
							w.request("quorum", tableFetch(end, -1, wire.Filter{Prefix: prefix}))
							// Only the first wait is shorter, so a Table polls no more often than before.
							if took := time.Since(began); took > time.Second+roundTrip || took < 900*time.Millisecond || (i > 0 && took != time.Second) {
								t.Errorf("poll %d took %v, want a second", i, took)
							}
							mu.Lock()
							wakeups[time.Now()] = true
							mu.Unlock()
						}
					})
					time.Sleep(7 * time.Millisecond)
				}
				polling.Wait()
				if most := int(time.Since(start) / (100 * time.Millisecond)); len(wakeups) > most {
					t.Errorf("the member responded to %d polls at %d instants, want at most %d", tables*polls, len(wakeups), most)
				}
			})
		})
	}
}
