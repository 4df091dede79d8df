package server

import (
	"crypto/rand"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

// incompressible returns a record with a random value.
func incompressible(key string, bytes int) *kgo.Record {
	value := make([]byte, bytes)
	_, _ = rand.Read(value)
	return &kgo.Record{Key: []byte(key), Value: value}
}

func TestLargeWriteCostsTheLeaderOneCopyForEachFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, rate = 900 << 10, 20 * memnet.MbitPerSecond
		c := newLinkedCluster(t, rate, 3, 0)
		leader, producer := c.leader(), c.client()
		began, before := time.Now(), c.network().Sent(leader.IP)
		c.append(producer, incompressible("large", size))
		if took := time.Since(began); took < rate.Time(size) || took > rate.Time(2*size)*11/10 {
			t.Errorf("the write took %v; one copy takes %v", took, rate.Time(size))
		}
		time.Sleep(5 * time.Second)
		if copies := float64(c.network().Sent(leader.IP)-before) / size; copies < 2 || copies > 2.1 {
			t.Errorf("the leader sent %.2f copies, want 2", copies)
		}
	})
}

// One response takes more than ten request timeouts.
const slowRate, slowBatchBytes = memnet.Rate(40 << 10), 900 << 10

func TestObserverOnASlowLinkGetsABatchOnceAndStaysReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLinkedCluster(t, slowRate, 1, 1)
		leader, observer := c.leader(), c.members[1]
		c.append(c.client(), incompressible("large", slowBatchBytes))
		end := c.status(leader).LogEndOffset
		c.Timeout = 2 * slowRate.Time(slowBatchBytes)
		began := time.Now()
		c.await("the observer to have the batch", func() bool {
			s := c.status(observer)
			if !s.Ready {
				t.Fatal("the observer is not ready")
			}
			if v := observer.view(); v.LogEnd.Offset < end && time.Since(began) > time.Duration(3*v.FetchTimeout) && !v.Stalled() {
				t.Fatalf("the observer keeps its readers after %v without a record", time.Since(began))
			}
			time.Sleep(time.Second)
			return s.LogEndOffset >= end
		})
		if copies := float64(c.network().SentTo(leader.IP, observer.IP)) / slowBatchBytes; copies > 1.1 {
			t.Errorf("the leader sent %.2f copies", copies)
		}
	})
}

func TestObserverOnASlowLinkGetsASnapshotOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 3
		c := newLinkedCluster(t, 1000*memnet.MbitPerSecond, 1, 1, small[:3]...)
		leader, observer, producer := c.leader(), c.members[1], c.client()
		c.stop(observer)
		for i := range keys {
			c.append(producer, incompressible(fmt.Sprint(i), slowBatchBytes))
		}
		c.Timeout = 2 * slowRate.Time(keys*slowBatchBytes)
		c.await("the log to be cleaned", func() bool { return c.status(leader).LogStartOffset > 0 })
		end := c.status(leader).LogEndOffset
		c.network().SetRate(leader.IP, slowRate)
		c.start(observer)
		c.await("the observer to catch up", func() bool {
			time.Sleep(time.Second)
			return c.status(observer).LogEndOffset >= end
		})
		if copies := float64(c.network().SentTo(leader.IP, observer.IP)) / (keys * slowBatchBytes); copies > 1.1 {
			t.Errorf("the leader sent %.2f copies", copies)
		}
	})
}

func TestShortFetchTimeoutToleratesAStallOfAnIdleLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLinkedCluster(t, 1000*memnet.MbitPerSecond, 3, 0, "controller.quorum.fetch.timeout.ms=1000")
		leader := c.leader()
		epoch := c.status(leader).Epoch
		for range 20 {
			c.stall(leader, 850*time.Millisecond)
			time.Sleep(1070 * time.Millisecond) // not a multiple of the wait, so that stalls begin at different points of it
		}
		if elections := c.status(c.leader()).Epoch - epoch; elections != 0 {
			t.Errorf("%d elections", elections)
		}
	})
}

// The manual's rule: the leader must send a batch to all followers within what an idle Fetch leaves of the fetch timeout.
func TestBandwidthThatAQuorumNeeds(t *testing.T) {
	need.Long(t)
	const size = 800 << 10 // a tenth of the largest batch, and so are the rates
	for _, test := range []struct {
		voters    int
		timeoutMs int
		rate      memnet.Rate
		enough    bool
	}{
		{voters: 3, timeoutMs: 2000, rate: 10 * memnet.MbitPerSecond, enough: true},
		{voters: 3, timeoutMs: 2000, rate: 8 * memnet.MbitPerSecond},
		{voters: 5, timeoutMs: 2000, rate: 20 * memnet.MbitPerSecond, enough: true},
		{voters: 5, timeoutMs: 2000, rate: 16 * memnet.MbitPerSecond},
		{voters: 3, timeoutMs: 1000, rate: 16 * memnet.MbitPerSecond, enough: true},
		{voters: 3, timeoutMs: 1000, rate: 13 * memnet.MbitPerSecond},
		{voters: 5, timeoutMs: 1000, rate: 32 * memnet.MbitPerSecond, enough: true},
		{voters: 5, timeoutMs: 1000, rate: 26 * memnet.MbitPerSecond},
		{voters: 3, timeoutMs: 10000, rate: 2 * memnet.MbitPerSecond, enough: true},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newLinkedCluster(t, test.rate, test.voters, 0, fmt.Sprint("controller.quorum.fetch.timeout.ms=", test.timeoutMs))
				leader, producer := c.leader(), c.client()
				c.append(producer, keyed("small", "the followers' next Fetch begins now"))
				epoch := c.status(leader).Epoch
				time.Sleep(480 * time.Millisecond) // until just before an idle Fetch ends
				producer.Produce(t.Context(), incompressible("large", size), nil)
				time.Sleep(12 * time.Second)
				s := c.status(leader)
				if undisturbed := s != nil && s.Epoch == epoch && s.HighWatermark == s.LogEndOffset; undisturbed != test.enough {
					t.Errorf("committed without an election: %t, want %t", undisturbed, test.enough)
				}
			})
		})
	}
}
