package server

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// These tests use a tenth of real rates and sizes.
const (
	slowLink  = 20 * memnet.MbitPerSecond
	largeSize = 768 << 10
)

// linked is a quorum whose members send at slowLink. It counts from the latest call of reset.
type linked struct {
	*cluster
	lead   *testMember
	writer *wireClient
	epoch  int32
	sent   int64
}

func newLinked(t *testing.T, observers int, extra ...string) *linked {
	if observers > 10 && testing.Short() {
		t.Skip("the race detector makes so many members very slow")
	}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // for the timers of closed clients
	c := &linked{cluster: newLinkedCluster(t, slowLink, 3, observers, extra...)}
	c.leader()
	time.Sleep(5 * time.Second) // until the leader has sent its pool
	c.reset()
	return c
}

func (c *linked) reset() {
	c.lead = c.leader()
	c.writer = newWire(c.t, c.lead)
	c.epoch, c.sent = c.status(c.lead).Epoch, c.network().Sent(c.lead.IP)
}

// write commits a random value, and returns its offset and how long that took.
func (c *linked) write(key string, size int) (int64, time.Duration) {
	c.t.Helper()
	value := make([]byte, size)
	_, _ = rand.Read(value)
	raw, _ := record.NewBuilder(1, record.None).Append(1, []byte(key), value).Build(0, 0)
	request := produce(raw, -1).(pinned).Request
	request.SetVersion(12)
	began := time.Now()
	written := c.writer.request("app", request).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	if written.ErrorCode != 0 {
		c.t.Fatalf("write %s: %v", key, code(written.ErrorCode))
	}
	return written.BaseOffset, time.Since(began)
}

// expect checks that there was no election, and that the leader has sent at most a tenth more than that many bytes.
func (c *linked) expect(bytes int) {
	c.t.Helper()
	if epoch := c.status(c.leader()).Epoch; epoch != c.epoch {
		c.t.Errorf("the epoch rose from %d to %d", c.epoch, epoch)
	}
	if copies := float64(c.network().Sent(c.lead.IP)-c.sent) / float64(bytes); copies > 1.1 {
		c.t.Errorf("the leader sent %.2f copies for each receiver", copies)
	}
}

// within waits for a condition, which must hold before the link could have sent a quarter more than that many bytes.
func (c *linked) within(began time.Time, bytes int, what string, ok func() bool) {
	c.t.Helper()
	for limit := slowLink.Time(int64(bytes)) * 5 / 4; !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > limit {
			c.t.Fatalf("%s: not within %v", what, limit)
		}
	}
}

// view reads a member's state without a request, which would use its link.
func (m *testMember) view() *view { return m.process.view.Load() }

func (c *linked) allHave(offset int64) bool {
	return !slices.ContainsFunc(c.members, func(m *testMember) bool { return m.view().LogEnd.Offset <= offset })
}

// tables opens Tables for the prefix app/, each with its own Client.
func (c *linked) tables(n int) []*client.Table {
	tables := make([]*client.Table, n)
	var opening sync.WaitGroup
	for i := range tables {
		opening.Go(func() {
			table, err := (&client.Client{Dial: c.connect}).OpenTable(context.Background(), c.bootstrap(c.members[:3]...), client.TableOptions{Prefix: "app/"})
			if err != nil {
				c.t.Error(err)
				return
			}
			tables[i] = table
		})
	}
	opening.Wait()
	if c.t.Failed() {
		c.t.FailNow()
	}
	c.t.Cleanup(func() {
		for _, table := range tables {
			table.Close()
		}
	})
	return tables
}

func allGot(tables []*client.Table, key string) bool {
	return !slices.ContainsFunc(tables, func(table *client.Table) bool {
		_, found := table.Get(key)
		return !found
	})
}

func TestObserversDoNotSlowALargeWrite(t *testing.T) {
	need.Long(t)
	for _, observers := range []int{10, 30} {
		t.Run(fmt.Sprint(observers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newLinked(t, observers)
				began := time.Now()
				offset, took := c.write("large", largeSize)
				if alone := slowLink.Time(2 * largeSize); took > alone*11/10 {
					t.Errorf("the write took %v, and the voters' copies %v", took, alone)
				}
				bytes := (2 + observers) * largeSize
				c.within(began, bytes, "all observers have the write", func() bool { return c.allHave(offset) })
				c.expect(bytes)
			})
		})
	}
}

func TestTablesAtTheVotersDoNotSlowWrites(t *testing.T) {
	for name, size := range map[string]int{"large": largeSize, "medium": 60 << 10} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				readers := 30 * min(largeSize/size, 5)
				c := newLinked(t, 0, "client.read.replicas=leader")
				tables := c.tables(readers)
				c.reset()
				began := time.Now()
				c.write("app/one", size)
				if _, took := c.write("other", largeSize); took > slowLink.Time(2*largeSize)*3/2 {
					t.Errorf("a large write beside the copies took %v, and the voters' copies %v", took, slowLink.Time(2*largeSize))
				}
				for i := range 20 {
					if _, took := c.write(fmt.Sprint("small", i), 100); took > 60*time.Millisecond {
						t.Errorf("a small write took %v", took)
					}
					time.Sleep(50 * time.Millisecond)
				}
				bytes := (2+readers)*size + 2*largeSize
				c.within(began, bytes, "all tables have the write", func() bool { return allGot(tables, "app/one") })
				c.expect(bytes)
			})
		})
	}
}

func TestObserversThatJoinAtOnceShareTheLink(t *testing.T) {
	for name, setting := range map[string]string{"log": "", "snapshot": strings.Join(small[:3], "\n")} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const observers, values = 10, 4
				c := newLinked(t, 0, setting)
				var offset int64
				for i := range values {
					offset, _ = c.write(fmt.Sprint("large", i), largeSize)
				}
				if setting != "" {
					c.await("the log to be cleaned", func() bool { return c.status(c.lead).LogStartOffset > 0 })
				}
				c.reset()
				began := time.Now()
				for id := range raft.NodeID(observers) {
					m := c.addMember(1000+id, nil)
					m.Format(1, nil)
					c.start(m)
				}
				time.Sleep(3 * time.Second)
				if _, took := c.write("beside", largeSize); took > slowLink.Time(2*largeSize)*3/2 {
					t.Errorf("a write beside the copies took %v", took)
				}
				bytes := (observers*(values+1) + 2) * largeSize
				c.within(began, bytes, "all observers have caught up", func() bool { return c.allHave(offset + 1) })
				c.expect(bytes)
			})
		})
	}
}

func TestWaitingObserversKeepTheirReaders(t *testing.T) {
	need.Long(t)
	for name, test := range map[string]struct{ handoff, haveRecord bool }{
		"one leader":                     {},
		"one leader, with a record":      {haveRecord: true},
		"after a handoff":                {handoff: true},
		"after a handoff, with a record": {handoff: true, haveRecord: true},
	} {
		// A Table that has a record must verify its position in the new epoch. It asks the leader if its observer cannot tell in time.
		mayAskLeader := test.handoff && test.haveRecord
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const observers, readers = 20, 40
				c := newLinked(t, observers)
				tables := c.tables(readers)
				atVoters := func() (n int) {
					for _, m := range c.members[:3] {
						if m.Running() {
							readers, _ := m.process.readers.Load()
							n += readers
						}
					}
					return n
				}
				c.await("the tables to read at observers", func() bool { return atVoters() == 0 })
				// The leader stops counting a Table at the redirect, but serves it until it has connected to its observer. A Table
				// that got a write from the leader would be ahead of that observer, and would have to leave it after a handoff.
				time.Sleep(3 * time.Second)
				if test.haveRecord {
					c.write("app/zero", 100)
					c.await("the tables to have a record", func() bool { return allGot(tables, "app/zero") })
				}
				c.write("app/one", largeSize)
				c.write("app/two", largeSize)
				if test.handoff {
					c.stop(c.lead)
					c.start(c.lead)
					time.Sleep(time.Second)
					c.reset()
				}
				for began := time.Now(); !allGot(tables, "app/two"); time.Sleep(250 * time.Millisecond) {
					if n := atVoters(); (n > 0 && !mayAskLeader) || time.Since(began) > time.Minute {
						t.Fatalf("after %v, %d tables read at voters", time.Since(began), n)
					}
					for _, m := range c.members[3:] {
						if ready, why := m.view().Ready(); !ready {
							t.Fatalf("after %v, observer %d is not ready: %s", time.Since(began), m.ID, why)
						}
					}
				}
				c.expect(2 * (2 + observers) * largeSize)
				if mayAskLeader {
					time.Sleep(30 * time.Second) // a Table that has left a member accepts no redirect for that long
					c.await("the tables to be back at observers", func() bool { return atVoters() == 0 })
				}
			})
		})
	}
}

func fetchFrom(offset int64, version int16) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.MaxWaitMillis, request.MinBytes = version, 1000, 1
	partition := kmsg.FetchRequestTopicPartition{FetchOffset: offset, CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}
	request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	return request
}

// download fetches from an offset on a host of its own, and reads at most that many bytes per second. It reads nothing at the rate 0.
func (c *linked) download(from netip.Addr, offset int64, rate int) {
	conn, err := c.network().DialFrom(from)(c.t.Context(), "tcp", c.lead.Listeners[config.Client])
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = conn.Close() })
	_, _ = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, fetchFrom(offset, 12), 1))
	go func() {
		for err := error(nil); rate > 0 && err == nil; time.Sleep(10 * time.Millisecond) {
			_, err = io.CopyN(io.Discard, conn, int64(rate/100))
		}
	}()
}

func TestSlowReceiversDelayNoOtherForLong(t *testing.T) {
	for name, rate := range map[string]int{"frozen": 0, "slow": 30 << 10} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const receivers = 4
				c := newLinked(t, 0, "client.read.replicas=leader")
				offset, _ := c.write("large", largeSize)
				time.Sleep(time.Second)
				for i := range receivers {
					c.download(c.network().AddHost(fmt.Sprint("receiver-", i)), offset, rate)
					time.Sleep(10 * time.Millisecond)
				}
				began := time.Now()
				for {
					if p, _ := c.filteredFetch(c.lead, offset, -1, wire.Filter{}); len(p.RecordBatches) > 0 {
						break
					}
				}
				if took, limit := time.Since(began), slowLink.Time(largeSize)+receivers*350*time.Millisecond; took > limit {
					t.Errorf("the read took %v, want at most %v", took, limit)
				}
			})
		})
	}
}

func TestWaitingReaderGetsAnEmptyResponseAndSmallOnesPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLinked(t, 0, "client.read.replicas=leader")
		c.tables(30)
		large, _ := c.write("app/large", largeSize)
		time.Sleep(100 * time.Millisecond)
		for _, size := range []int{100, 60 << 10, 200 << 10} { // the last waits only for the transfer in progress
			offset, _ := c.write("small", size)
			began := time.Now()
			p, _ := c.filteredFetch(c.lead, offset, -1, wire.Filter{Prefix: "small"})
			limit := 3*slowLink.Time(int64(size)) + 60*time.Millisecond
			if size > 64<<10 {
				limit += slowLink.Time(largeSize + 2*int64(size))
			}
			if took := time.Since(began); took > limit || len(p.RecordBatches) < size {
				t.Errorf("a response of %d bytes took %v and has %d bytes, want at most %v", size, took, len(p.RecordBatches), limit)
			}
		}
		for _, prefix := range []string{"", "app/"} {
			began := time.Now()
			p, scan := c.filteredFetch(c.lead, large, -1, wire.Filter{Prefix: prefix})
			advanced := scan != nil && (scan.Next > large || scan.SnapshotEnd > 0)
			if took := time.Since(began); took > 1100*time.Millisecond || p.ErrorCode != 0 || len(p.RecordBatches) > 0 || p.HighWatermark <= large || advanced {
				t.Errorf("prefix %q: after %v, got error %d, %d bytes, the end %d and %+v", prefix, took, p.ErrorCode, len(p.RecordBatches), p.HighWatermark, scan)
			}
		}
		p := newWire(t, c.lead).request("app", fetchFrom(large, 10)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if raft.ErrorCode(p.ErrorCode) != raft.NotLeaderOrFollower {
			t.Errorf("a client that may be kafka-go got error %d and the end %d", p.ErrorCode, p.HighWatermark)
		}
	})
}

func TestVoterIsAddedUnderConstantWritesBesideTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLinked(t, 0, "client.read.replicas=leader")
		c.tables(30)
		for i := range 8 { // a backlog of more than a minute for the Tables
			c.write(fmt.Sprint("app/", i), largeSize)
		}
		m := c.addMember(3, []string{"controller.quorum.auto.join.enable=true"})
		m.Format(1, nil)
		c.start(m)
		for began := time.Now(); len(c.lead.view().Voters) < 4; time.Sleep(20 * time.Millisecond) {
			c.write("constant", 4<<10)
			if time.Since(began) > 30*time.Second {
				t.Fatal("the voter was not added")
			}
		}
		if epoch := c.status(c.leader()).Epoch; epoch != c.epoch {
			t.Errorf("the epoch rose from %d to %d", c.epoch, epoch)
		}
	})
}

// kafka-go takes the response to a Fetch that got no turn for a change of leader, and asks again on a new connection.
func TestReaderThatReconnectsKeepsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readers, writes = 20, 4
		c := newLinked(t, 0, "client.read.replicas=leader")
		tables := c.tables(readers)
		first, _ := c.write("app/0", largeSize)
		for i := 1; i < writes; i++ {
			c.write(fmt.Sprint("app/", i), largeSize)
		}
		for refused := 0; ; refused++ {
			p := newWire(t, c.lead).request("app", fetchFrom(first, 10)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
			switch {
			case allGot(tables, "app/2"):
				t.Fatalf("all Tables have three writes, and the reader got its first after %d connections, or not at all", refused+1)
			case len(p.RecordBatches) > 0 && refused == 0:
				t.Fatal("the reader did not have to wait")
			case len(p.RecordBatches) > 0:
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}
