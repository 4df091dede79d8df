package server_test

import (
	"maps"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/server/internal/readers"
)

const readersTopic = "__cluster_metadata"

// audience is a writer that appends five times a second, and franz-go consumers with default settings.
type audience struct {
	t       *testing.T
	q       *memquorum.Quorum
	running sync.WaitGroup
	written atomic.Int64
	read    []*atomic.Int64
	paused  atomic.Bool // the applications of the franz-go consumers do not poll
	idle    atomic.Bool // the writer appends nothing
}

func newAudience(t *testing.T, q *memquorum.Quorum) *audience {
	a := &audience{t: t, q: q}
	t.Cleanup(a.running.Wait)
	return a
}

func (a *audience) client(opts ...kgo.Opt) *kgo.Client {
	// In a test binary franz-go does not know its version.
	opts = append([]kgo.Opt{kgo.SoftwareNameAndVersion("kgo", "v1.22.4")}, opts...)
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(a.q.Addresses(config.Client)[0]), kgo.Dialer(a.q.Net.Dial))...)
	if err != nil {
		a.t.Fatal(err)
	}
	return c
}

func (a *audience) write() {
	c := a.client(kgo.DefaultProduceTopic(readersTopic))
	if _, _, err := c.ProducerID(a.t.Context()); err != nil { // done later, it would hold a mutex and stop the virtual clock
		a.t.Fatal(err)
	}
	a.running.Go(func() {
		defer c.Close()
		for ctx := a.t.Context(); ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			if a.idle.Load() {
				continue
			}
			record := kgo.KeyStringRecord("k", strconv.FormatInt(a.written.Load(), 10))
			done := make(chan error, 1)
			c.Produce(ctx, record, func(_ *kgo.Record, err error) { done <- err })
			select {
			case err := <-done:
				if err != nil && ctx.Err() == nil {
					a.t.Errorf("append: %v", err)
				}
				a.written.Add(1)
			case <-ctx.Done():
			}
		}
	})
}

func (a *audience) addReaders(n int, opts ...kgo.Opt) {
	for range n {
		c, next := a.client(append(opts, kgo.ConsumeTopics(readersTopic))...), new(atomic.Int64)
		a.read = append(a.read, next)
		a.running.Go(func() {
			defer c.Close()
			for {
				for a.paused.Load() && a.t.Context().Err() == nil {
					time.Sleep(200 * time.Millisecond)
				}
				fetches := c.PollFetches(a.t.Context())
				if a.t.Context().Err() != nil {
					return
				}
				if err := fetches.Err(); err != nil {
					a.t.Errorf("a reader sees the error %v", err)
				}
				for r := range fetches.RecordsAll() {
					if want := strconv.FormatInt(next.Add(1)-1, 10); string(r.Value) != want {
						a.t.Errorf("a reader gets record %s, want %s", r.Value, want)
					}
				}
			}
		})
	}
}

// addOwnReaders adds readers that use package client.
func (a *audience) addOwnReaders(n int) {
	for range n {
		log, err := (&client.Client{Dial: a.q.Net.Dial}).OpenLog(a.q.Addresses(config.Client), 0)
		if err != nil {
			a.t.Fatal(err)
		}
		next := new(atomic.Int64)
		a.read = append(a.read, next)
		a.running.Go(func() {
			defer log.Close()
			for r, err := range log.Records(a.t.Context(), client.ReadOptions{Follow: true}) {
				if want := strconv.FormatInt(next.Add(1)-1, 10); a.t.Context().Err() == nil && (err != nil || string(r.Value) != want) {
					a.t.Errorf("a reader gets record %s and error %v, want %s", r.Value, err, want)
				}
			}
		})
	}
}

// expect waits until the members have these numbers of readers, and that many readers have all records written so far.
func (a *audience) expect(within time.Duration, want map[raft.NodeID]int32) {
	a.t.Helper()
	written, deadline := a.written.Load()+5, time.Now().Add(within)
	for {
		got, missing := map[raft.NodeID]int32{}, int32(0)
		for _, m := range a.q.Members {
			if s := m.Status(); s != nil && *s.Readers > 0 {
				got[m.ID] = *s.Readers
				missing += *s.Readers
			}
		}
		for _, n := range a.read {
			if n.Load() >= written {
				missing--
			}
		}
		if maps.Equal(got, want) && missing == 0 {
			return
		}
		if time.Now().After(deadline) {
			a.t.Fatalf("after %v the readers are at %v, want %v; %d are behind", within, got, want, missing)
		}
		time.Sleep(time.Second)
	}
}

type spread = map[raft.NodeID]int32

func TestReadersFollowThePool(t *testing.T) {
	t.Run("franz-go", func(t *testing.T) { followThePool(t, func(a *audience) { a.addReaders(6) }) })
	t.Run("package client", func(t *testing.T) { followThePool(t, func(a *audience) { a.addOwnReaders(6) }) })
}

func followThePool(t *testing.T, addReaders func(*audience)) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3, Observers: 2})
		leader, a := q.Leader(), newAudience(t, q)
		a.write()
		addReaders(a)
		a.expect(45*time.Second, spread{1000: 3, 1001: 3})
		q.Await("the leader's status to list the readers", func() bool {
			n := leader.Status().Observers[0].Readers
			return n != nil && *n == 3
		})

		q.Add(1002).Start()
		a.expect(time.Minute, spread{1000: 2, 1001: 2, 1002: 2})

		q.Members[5].Stop()
		a.expect(3*time.Second, spread{1000: 3, 1001: 3})

		q.Members[4].Kill()
		a.expect(45*time.Second, spread{1000: 6})

		q.Members[4].Start()
		time.Sleep(readers.Warmup)
		a.expect(time.Minute, spread{1000: 3, 1001: 3})

		for _, voter := range q.Members[:3] {
			q.Net.Cut(q.Members[3].IP, voter.IP, false)
			q.Net.Cut(voter.IP, q.Members[3].IP, false)
		}
		a.expect(45*time.Second, spread{1001: 6})

		q.Members[4].Kill()
		a.expect(45*time.Second, spread{leader.ID: 6})

		q.Members[5].Start()
		time.Sleep(readers.Warmup)
		a.expect(time.Minute, spread{1002: 6})

		leader.Stop()
		a.expect(45*time.Second, spread{1002: 6})
	})
}

func TestReadersPreferObserversInTheirRack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.New(t, memquorum.Options{Voters: 1, Observers: 2})
		for i, m := range q.Members {
			m.Properties = append(m.Properties, "broker.rack="+[]string{"a", "a", "b"}[i])
			m.Start()
		}
		q.Leader()
		a := newAudience(t, q)
		a.write()
		a.addReaders(4, kgo.Rack("b"))
		a.addReaders(1, kgo.Rack("a"))
		a.expect(45*time.Second, spread{1000: 1, 1001: 4})
	})
}

func TestReadersCannotLockOutWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1, Properties: []string{"max.connections=20"}})
		leader, a := q.Leader(), newAudience(t, q)
		for range 30 {
			a.addReaders(1)
			time.Sleep(200 * time.Millisecond)
		}
		time.Sleep(10 * time.Second)
		a.write()
		time.Sleep(10 * time.Second)
		if s := leader.Status(); a.written.Load() < 40 || *s.Readers != 15 || *s.MaxReaders != 15 {
			t.Errorf("%d appends in 10 s with %d of %d readers, want 40 or more with 15 of 15", a.written.Load(), *s.Readers, *s.MaxReaders)
		}
	})
}

// unknownTargets counts the redirects of a franz-go client to a member that its metadata lacks.
type unknownTargets struct{ atomic.Int32 }

func (*unknownTargets) Level() kgo.LogLevel { return kgo.LogLevelInfo }

func (u *unknownTargets) Log(_ kgo.LogLevel, _ string, pairs ...any) {
	for _, value := range pairs {
		if why, ok := value.(string); ok && strings.Contains(why, "broker that is not yet known") {
			u.Add(1)
		}
	}
}

// franz-go 1.20.4 to 1.21.3 would never fetch again after such a redirect.
func TestReadersThatMayStallAreNeverSentToAnUnknownMember(t *testing.T) {
	for _, c := range []struct {
		software, version, rack string
		readsAt                 raft.NodeID
		sentToUnknown           bool
	}{
		{"kgo", "v1.21.3", "b", 0, false},
		{"kgo", "v1.22.3", "b", 0, false},
		{"kgo", "v1.22.4", "", 1000, true},
		{"checkout", "1", "", 0, false},
		{"checkout", "1", "b", 1000, false},
	} {
		t.Run(c.software+" "+c.version+" "+c.rack, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := memquorum.Start(t, memquorum.Options{Voters: 1})
				a, unknown := newAudience(t, q), new(unknownTargets)
				a.write()
				a.addReaders(1, kgo.SoftwareNameAndVersion(c.software, c.version), kgo.Rack(c.rack), kgo.WithLogger(unknown))
				a.expect(5*time.Second, spread{0: 1})
				observer := q.Add(1000)
				observer.Properties = append(observer.Properties, "broker.rack=b")
				observer.Start()
				time.Sleep(45 * time.Second)
				a.expect(5*time.Second, spread{c.readsAt: 1})
				if n := unknown.Load(); (n > 0) != c.sentToUnknown {
					t.Errorf("%d redirects to an unknown member, want any: %t", n, c.sentToUnknown)
				}
			})
		})
	}
}

// brokersAt returns the host of each broker in a member's Metadata response to a client with a software name.
func brokersAt(t *testing.T, q *memquorum.Quorum, m *memquorum.Member, software string) map[raft.NodeID]string {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(m.Address(config.Client)), kgo.Dialer(q.Net.Dial), kgo.SoftwareNameAndVersion(software, "1"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	got, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), c.SeedBrokers()[0])
	if err != nil {
		t.Fatal(err)
	}
	hosts := map[raft.NodeID]string{}
	for _, b := range got.Brokers {
		hosts[raft.NodeID(b.NodeID)] = b.Host
	}
	return hosts
}

// The observer has no readers, and the second leader has never seen it.
func TestNoMemberListsTheAddressOfAKilledObserver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3, Observers: 2})
		check := func(when string) {
			t.Helper()
			for _, m := range q.Members[:4] {
				for _, software := range []string{"librdkafka", "kgo"} {
					if host, listed := brokersAt(t, q, m, software)[1001]; listed {
						t.Errorf("%s, member %d gives %s the observer at %s", when, m.ID, software, host)
					}
				}
			}
		}
		time.Sleep(5 * time.Second)
		q.Members[4].Kill()
		time.Sleep(time.Second)
		check("after a second")
		time.Sleep(time.Minute)
		leader := q.Leader()
		leader.Stop()
		leader.Start()
		time.Sleep(5 * time.Second)
		check("after a leader change")
	})
}

func TestObserverThatHasNotReachedTheLeaderListsNoBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.New(t, memquorum.Options{Voters: 1, Observers: 1})
		q.Members[1].Start()
		time.Sleep(time.Second)
		if hosts := brokersAt(t, q, q.Members[1], "apache-kafka-java"); len(hosts) > 0 {
			t.Errorf("the observer lists %v, want no broker", hosts)
		}
	})
}

func TestFirstMetadataWithALeaderListsAllRunningVoters(t *testing.T) {
	for _, running := range []int{3, 2} {
		synctest.Test(t, func(t *testing.T) {
			q := memquorum.New(t, memquorum.Options{Voters: 3})
			var asking sync.WaitGroup
			for _, m := range q.Members[:running] {
				m.Start()
				c, err := kgo.NewClient(kgo.SeedBrokers(m.Address(config.Client)), kgo.Dialer(q.Net.Dial))
				if err != nil {
					t.Fatal(err)
				}
				asking.Go(func() {
					defer c.Close()
					for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
						got, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), c.SeedBrokers()[0])
						if err != nil || got.ControllerID < 0 {
							continue
						}
						if len(got.Brokers) != running {
							t.Errorf("member %d names a leader and lists %d brokers, want %d", m.ID, len(got.Brokers), running)
						}
						return
					}
					t.Errorf("member %d names no leader", m.ID)
				})
			}
			asking.Wait()
		})
	}
}

// librdkafka 2.4 to 2.6 would ignore the leader of that epoch, and neither read nor write until the next election.
func TestMetadataWithoutALeaderHasAnEarlierEpochThanTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3})
		leader := q.Leader()
		follower := q.Members[(leader.ID+1)%3]
		c, err := kgo.NewClient(kgo.SeedBrokers(follower.Address(config.Client)), kgo.Dialer(q.Net.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		partition := func() kmsg.MetadataResponseTopicPartition {
			got, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), c.SeedBrokers()[0])
			if err != nil {
				t.Fatal(err)
			}
			return got.Topics[0].Partitions[0]
		}
		other := q.Members[(leader.ID+2)%3]
		other.Kill()
		leader.Stop() // the follower starts an election that it cannot win yet
		time.Sleep(10 * time.Second)
		without := partition()
		if epoch := follower.Status().Epoch; without.Leader != -1 || without.LeaderEpoch >= epoch {
			t.Errorf("the metadata has leader %d in epoch %d, want none before epoch %d", without.Leader, without.LeaderEpoch, epoch)
		}
		other.Start()
		q.Await("a leader in the metadata", func() bool { return partition().Leader >= 0 })
		if with, epoch := partition(), follower.Status().Epoch; with.LeaderEpoch != epoch {
			t.Errorf("the metadata has leader %d in epoch %d, want epoch %d", with.Leader, with.LeaderEpoch, epoch)
		}
	})
}
