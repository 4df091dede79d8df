package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// BenchmarkAppend appends 1 KiB values to three voters on the real disk, from serial writers that
// share up to 16 clients. It reports throughput, latency, and the leader's fsyncs per append.
func BenchmarkAppend(b *testing.B) {
	for _, writers := range []int{1, 16, 256} {
		b.Run(fmt.Sprintf("writers=%d", writers), func(b *testing.B) {
			c := newSocketCluster(b, 3, 0)
			leader := c.leader()
			clients := make([]*kgo.Client, min(writers, 16))
			for i := range clients {
				clients[i] = c.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
				c.append(clients[i], keyed("warm", "up"))
			}
			value := make([]byte, 1024)
			latencies := make([][]time.Duration, writers)
			var next atomic.Int64
			var group sync.WaitGroup
			fsyncs := c.metric(leader, "quorum_fsync_seconds_count")
			b.ResetTimer()
			for w := range writers {
				group.Go(func() {
					for next.Add(1) <= int64(b.N) {
						began := time.Now()
						err := clients[w%len(clients)].ProduceSync(context.Background(), &kgo.Record{Key: fmt.Appendf(nil, "%d", w), Value: value}).FirstErr()
						if err != nil {
							b.Error(err)
							return
						}
						latencies[w] = append(latencies[w], time.Since(began))
					}
				})
			}
			group.Wait()
			b.StopTimer()
			fsyncs = c.metric(leader, "quorum_fsync_seconds_count") - fsyncs
			all := slices.Concat(latencies...)
			slices.Sort(all)
			b.ReportMetric(float64(len(all))/b.Elapsed().Seconds(), "appends/s")
			b.ReportMetric(fsyncs/float64(len(all)), "fsyncs/append")
			b.ReportMetric(float64(all[len(all)/2].Microseconds()), "p50-µs")
			b.ReportMetric(float64(all[len(all)*99/100].Microseconds()), "p99-µs")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkProduce sends one batch at a time over a socket to a sole voter, which appends and fsyncs
// it. The client does not allocate.
func BenchmarkProduce(b *testing.B) {
	for _, records := range []int{1, 10, 1000} {
		b.Run(fmt.Sprintf("records=%d", records), func(b *testing.B) {
			c := newSocketCluster(b, 1, 0)
			w := newWire(b, c.leader())
			raw := batchOf(b, records, 16)
			request := produceOf(raw)
			w.ask(request)
			b.SetBytes(int64(len(raw)))
			b.ReportAllocs()
			for b.Loop() {
				w.ask(request)
			}
		})
	}
}

// BenchmarkFetch sends one Fetch at a time over a socket, for several response and batch sizes. The
// client does not allocate.
func BenchmarkFetch(b *testing.B) {
	for _, test := range []struct{ size, records int }{{16 << 10, 1}, {16 << 10, 100}, {1 << 20, 1}, {1 << 20, 1000}} {
		b.Run(fmt.Sprintf("bytes=%d/records=%d", test.size, test.records), func(b *testing.B) {
			c := newSocketCluster(b, 1, 0)
			w := newWire(b, c.leader())
			fill(w, batchOf(b, test.records, 1024/test.records+16), 2<<20)
			request := fetchOf(0, test.size)
			got := w.ask(request)
			if got < test.size*3/4 || got > test.size+512 {
				b.Fatalf("an answer of %d bytes to a Fetch of %d", got, test.size)
			}
			b.SetBytes(int64(got))
			b.ReportAllocs()
			for b.Loop() {
				w.ask(request)
			}
		})
	}
}

// BenchmarkFetchBetweenCommits fetches a MiB of the log in which a group has committed after each small record. A Kafka
// client gets only the records, and quorum/client gets the file.
func BenchmarkFetchBetweenCommits(b *testing.B) {
	l := &randomLog{cluster: newSocketCluster(b, 1, 0)}
	w := newWire(b, l.leader())
	write := produceOf(batchOf(b, 1, 100))
	for range 3000 {
		w.ask(write)
		l.commitOffsets(1)
	}

	for name, request := range map[string][]byte{"kafka": fetchOf(0, 1<<20), "own": ownFetchOf(0, 1<<20)} {
		b.Run("client="+name, func(b *testing.B) {
			b.SetBytes(int64(w.ask(request)))
			b.ReportAllocs()
			for b.Loop() {
				w.ask(request)
			}
		})
	}
}

// BenchmarkFetchSnapshot fetches one 1 MiB chunk of a snapshot at a time over a socket. The client
// does not allocate.
func BenchmarkFetchSnapshot(b *testing.B) {
	c := newSocketCluster(b, 1, 0, "metadata.log.max.record.bytes.between.snapshots=8000000", "min.compaction.lag.ms=0")
	leader := c.leader()
	_, id := snapshotOf(c, leader, 8<<20)
	w := newWireTo(b, leader, config.Controller)
	request := snapshotFetchOf(c, id, 7, 1<<20)
	b.SetBytes(int64(w.ask(request)))
	b.ReportAllocs()
	for b.Loop() {
		w.ask(request)
	}
}

// latencies holds the measurements of alternating phases, by the phase's name.
type latencies map[string][]time.Duration

func timed(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}

func (l latencies) time(name string, do func()) { l[name] = append(l[name], timed(do)) }

// percentile is in microseconds.
func (l latencies) percentile(name string, p int) float64 {
	slices.Sort(l[name])
	return float64(l[name][len(l[name])*p/100].Microseconds())
}

func (l latencies) report(b *testing.B) {
	b.ReportMetric(0, "ns/op")
	for name := range l {
		b.ReportMetric(l.percentile(name, 50), "p50-µs-"+name)
		b.ReportMetric(l.percentile(name, 99), "p99-µs-"+name)
	}
}
