package server

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// These tests change the quorum while its links are full. Rates and sizes are a tenth of real ones.
const (
	rushRate   = 20 * memnet.MbitPerSecond
	rushBytes  = 768 << 10 // of a large value
	rushValues = 8         // large values in the log at the start

	// linkTestTime is what the scheduler takes from the voters when its evidence of a full link has
	// expired: one round with another turn, and one in which those bytes drain. The new evidence
	// then outlasts the write. See internal/schedule/link.go.
	linkTestTime = 2 * 100 * time.Millisecond
)

// rush is a quorum with large values, from which observers and Tables copy while a client keeps writing.
type rush struct {
	*cluster
	writer      *client.Log
	stopWriting func() // ends the writes, and waits for them

	epoch  int32                // at the start
	sent   map[netip.Addr]int64 // by receiver: what the members had sent to it at the start
	needs  map[netip.Addr]int   // by receiver: the large values that it lacked at the start
	tables []chan *client.Table

	// The writer's goroutine owns these until stopWriting.
	written                    int           // large values since the start
	longestSmall, longestLarge time.Duration // writes
}

func newRush(t *testing.T, voters int, extra ...string) *rush {
	t.Helper()
	if testing.Short() {
		t.Skip("the race detector makes so many bytes very slow")
	}
	c := newLinkedCluster(t, rushRate, voters, 0, append([]string{"cluster.id=" + testCluster}, extra...)...)
	c.Timeout = 5 * time.Minute
	r := &rush{cluster: c, sent: map[netip.Addr]int64{}, needs: map[netip.Addr]int{}}
	c.leader()
	var err error
	if r.writer, err = c.admin().OpenLog(c.bootstrap(), client.FromLatest); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.writer.Close() })
	for i := range rushValues {
		r.put(fmt.Sprint("app/old-", i), rushBytes)
	}
	time.Sleep(5 * time.Second) // for the slower follower, and for snapshots
	r.epoch = c.status(c.leader()).Epoch
	for _, m := range c.members {
		r.sent[m.IP], r.needs[m.IP] = r.received(m.IP), 0
	}
	return r
}

func (r *rush) put(key string, bytes int) time.Duration {
	value := make([]byte, bytes)
	_, _ = rand.Read(value)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	began := time.Now()
	if _, err := r.writer.Append(ctx, []byte(key), value); err != nil {
		r.t.Errorf("write %s: %v", key, err)
	}
	return time.Since(began)
}

// keepWriting writes a small value five times a second, and a large one at the given interval unless that is 0.
func (r *rush) keepWriting(largeEvery time.Duration) {
	done := make(chan struct{})
	var writing sync.WaitGroup
	writing.Go(func() {
		for lastLarge := time.Now(); ; {
			select {
			case <-done:
				return
			case <-time.After(200 * time.Millisecond):
			}
			r.longestSmall = max(r.longestSmall, r.put("other/small", 10))
			if largeEvery > 0 && time.Since(lastLarge) > largeEvery {
				r.longestLarge = max(r.longestLarge, r.put(fmt.Sprint("app/new-", r.written), rushBytes))
				r.written++
				lastLarge = time.Now()
			}
		}
	})
	r.stopWriting = sync.OnceFunc(func() {
		close(done)
		writing.Wait()
	})
	r.t.Cleanup(r.stopWriting)
}

// startEmpty starts a member that has to copy everything.
func (r *rush) startEmpty(id raft.NodeID) *testMember {
	m := r.addMember(id, []string{r.members[0].extra})
	r.needs[m.IP] = rushValues
	r.start(m)
	return m
}

func (r *rush) startObservers(n int) {
	for i := range raft.NodeID(n) {
		r.startEmpty(1000 + i)
	}
}

// startTable starts to load a Table on a host of its own, at a distance from the members.
func (r *rush) startTable(distance time.Duration) chan *client.Table {
	ip := r.network().AddHost(fmt.Sprint("table-", len(r.tables)))
	for _, m := range r.members {
		r.network().SetDelay(ip, m.IP, distance)
	}
	loaded, bootstrap := make(chan *client.Table, 1), r.bootstrap(r.members[:len(r.Voters)]...)
	r.tables, r.needs[ip] = append(r.tables, loaded), rushValues
	go func() {
		c := &client.Client{Dial: r.network().DialFrom(ip)}
		table, err := c.OpenTable(r.t.Context(), bootstrap, client.TableOptions{Prefix: "app/"})
		if err != nil {
			r.t.Errorf("a Table at %v: %v", ip, err)
		}
		loaded <- table
	}()
	return loaded
}

func (r *rush) startTables(n int) {
	for range n {
		r.startTable(time.Millisecond)
	}
}

// received returns the bytes that members have sent to a host.
func (r *rush) received(ip netip.Addr) (bytes int64) {
	for _, m := range r.members {
		bytes += r.network().SentTo(m.IP, ip)
	}
	return bytes
}

// finish ends the writes, waits until all members and Tables have everything, and checks the costs.
func (r *rush) finish(wantElections int32) {
	r.t.Helper()
	r.stopWriting()
	var tables []*client.Table
	for _, loaded := range r.tables {
		if table := <-loaded; table != nil {
			defer table.Close()
			tables = append(tables, table)
		}
	}
	r.awaitMembers()
	r.await("the Tables to have all values", func() bool {
		return !slices.ContainsFunc(tables, func(table *client.Table) bool { return table.Status().Keys < rushValues+r.written })
	})
	var sent int64
	needed := -r.written // the leader gets new values from the client
	for ip, values := range r.needs {
		sent += r.received(ip) - r.sent[ip]
		needed += values + r.written
	}
	elections, copies := r.status(r.leader()).Epoch-r.epoch, float64(sent)/float64(needed*rushBytes)
	r.t.Logf("%d elections, %.2f copies; the longest writes took %v and %v", elections, copies, r.longestSmall, r.longestLarge)
	if elections != wantElections || copies > 1.1 {
		r.t.Errorf("%d elections and %.2f copies for each receiver, want %d and at most 1.1", elections, copies, wantElections)
	}

	// A small write waits for no large response. A large one shares the link three ways: between the
	// two followers, and the one older transfer that the scheduler does not pause. More transfers
	// send only while the scheduler tests the link.
	one := rushRate.Time(rushBytes)
	if largeMax := 3*one + linkTestTime; r.longestSmall > one || r.longestLarge > largeMax {
		r.t.Errorf("a small write took %v and a large one %v, want at most %v and %v", r.longestSmall, r.longestLarge, one, largeMax)
	}
}

// awaitMembers waits until all members have what is committed now.
func (r *rush) awaitMembers() {
	r.t.Helper()
	end := int64(0)
	for _, m := range r.members {
		if s := r.status(m); s != nil {
			end = max(end, s.HighWatermark)
		}
	}
	for _, m := range r.members {
		r.awaitSlowly(fmt.Sprint("member ", m.ID, " to catch up"), func() bool {
			s := r.status(m)
			return s != nil && s.Ready && s.LogEndOffset >= end
		})
	}
}

// awaitSlowly is await for conditions that ask a member, whose responses take bandwidth too.
func (r *rush) awaitSlowly(what string, ok func() bool) {
	r.t.Helper()
	r.await(what, func() bool {
		time.Sleep(200 * time.Millisecond)
		return ok()
	})
}

// votingLeader returns the leader, without waiting for members that are catching up.
func (r *rush) votingLeader() (leader *testMember) {
	r.t.Helper()
	r.awaitSlowly("a leader", func() bool {
		for _, leader = range r.members {
			if s := r.status(leader); s != nil && s.Role == raft.Leader.String() && s.EpochCommitted {
				return true
			}
		}
		return false
	})
	return leader
}

func (r *rush) promote(m *testMember) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), r.Timeout)
	defer cancel()
	if _, err := r.admin().AddVoter(ctx, r.controllers(), client.Voter{NodeID: int32(m.ID)}, nil); err != nil {
		r.t.Fatal(err)
	}
}

func TestRollingUpdateWhileObserversAndTablesCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRush(t, 3)
		leader := r.leader()
		order := append(r.others(leader), leader)
		r.keepWriting(2 * time.Second)
		r.startObservers(4)
		r.startTables(10)
		for _, m := range order {
			time.Sleep(2 * time.Second)
			r.stop(m)
			time.Sleep(2 * time.Second)
			r.start(m)
			r.awaitSlowly("the voter to be ready", func() bool { s := r.status(m); return s != nil && s.Ready })
		}
		r.finish(1)
	})
}

func TestHandoffsWhileObserversAndTablesCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const handoffs = 3
		r := newRush(t, 3)
		r.keepWriting(2 * time.Second)
		r.startObservers(4)
		r.startTables(10)
		for range handoffs {
			time.Sleep(2100 * time.Millisecond)
			leader := r.votingLeader()
			r.await("a handoff", func() bool { // one is aborted if a large write outlasts its pause
				r.postOnce(leader, struct{}{})
				time.Sleep(time.Second)
				return r.votingLeader() != leader
			})
		}
		r.finish(handoffs)
	})
}

func TestReplacedVoterCopiesASnapshotUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRush(t, 3, small[:3]...)
		leader := r.leader()
		r.await("a snapshot to replace the log", func() bool { return r.status(leader).LogStartOffset > 0 })
		lost := r.others(leader)[0]
		r.keepWriting(2 * time.Second)
		r.killMember(lost)
		if _, err := r.removeVoter(client.Voter{NodeID: int32(lost.ID)}); err != nil {
			t.Fatal(err)
		}
		r.removeAll(lost.Dir)
		time.Sleep(3 * time.Second) // for a new volume and Pod
		r.needs[lost.IP] = rushValues
		r.start(lost)
		r.promote(lost)
		r.finish(0)
	})
}

// A restore leaves one voter with all data. The other members and the Tables all start at once.
func TestQuorumGrowsFromOneVoterUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRush(t, 1)
		r.keepWriting(6 * time.Second) // the six replicas can catch up only if their copies fit into half of the link
		joining := []*testMember{r.startEmpty(1), r.startEmpty(2)}
		r.startObservers(4)
		r.startTables(10)
		for _, m := range joining {
			r.promote(m)
		}
		r.finish(0)
	})
}

func TestCatchingUpAcrossZonesFillsTheLink(t *testing.T) {
	need.Long(t)
	synctest.Test(t, func(t *testing.T) {
		const observers, between = 10, 2 * time.Millisecond
		r := newRush(t, 3)
		r.keepWriting(0)
		began := time.Now()
		r.startObservers(observers)
		for i, a := range r.members {
			for _, b := range r.members[:i] {
				r.network().SetDelay(a.IP, b.IP, between)
			}
		}
		// This waits for the same state as awaitMembers, whose slow polls would add to the time.
		for _, m := range r.members[len(r.Voters):] {
			r.await("an observer to receive the values", func() bool { return r.received(m.IP) >= rushValues*rushBytes })
		}
		var end int64
		for _, m := range r.members[:len(r.Voters)] {
			end = max(end, r.status(m).HighWatermark)
		}
		for _, m := range r.members {
			r.await("a member to catch up", func() bool {
				s := r.status(m)
				return s != nil && s.Ready && s.LogEndOffset >= end
			})
		}
		if took, least := time.Since(began), rushRate.Time(observers*rushValues*rushBytes); took > least*5/4 {
			t.Errorf("the observers needed %v, and their bytes %v", took, least)
		}
		r.finish(0)
	})
}

func TestDistantTablesLeaveNoBandwidthUnused(t *testing.T) {
	need.Long(t)
	synctest.Test(t, func(t *testing.T) {
		const near, far = 5, 5
		r := newRush(t, 3)
		r.keepWriting(0)
		began := time.Now()
		for range far {
			r.startTable(100 * time.Millisecond)
		}
		r.startTables(near)
		for _, loaded := range r.tables {
			loaded <- <-loaded
		}
		if took, least := time.Since(began), rushRate.Time((near+far)*rushValues*rushBytes); took > least*5/4 {
			t.Errorf("the Tables needed %v, and their bytes %v", took, least)
		}
		r.finish(0)
	})
}
