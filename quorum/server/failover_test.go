package server

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

// writing is a load within a test.
type writing struct {
	*load.Load
	c *cluster
}

func (c *cluster) load(writers int) *writing {
	l := &writing{Load: &load.Load{Writers: writers}, c: c}
	client := c.client()
	c.loadProducerID(client)
	l.Start(c.t.Context(), client)
	return l
}

// end stops the writers and checks that the log has each of their records exactly once and in order.
func (l *writing) end() (longestGap time.Duration) {
	t := l.c.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := l.Verify(ctx, l.c.client(load.FromStart(topic))); err != nil {
		t.Fatal(err)
	}
	return l.GapBetween(time.Time{}, time.Now())
}

// awaitProgress waits until 200 more records are committed.
func (c *cluster) awaitProgress() {
	c.t.Helper()
	var before int64 = -1
	c.await("appends to go on", func() bool {
		var high int64
		for _, m := range c.members {
			if !m.Running() {
				continue
			}
			if s := c.status(m); s != nil {
				high = max(high, s.HighWatermark)
			}
		}
		if before < 0 {
			before = high
		}
		return high > before+200
	})
}

// Static voters (kraft.version 0) are for old peers: they elect, replicate and fail over like others.
func TestKillOfTheLeaderUnderLoad(t *testing.T) {
	for kraftVersion, observers := range []int{0: 1, 1: 0} {
		t.Run(fmt.Sprint("kraft.version=", kraftVersion), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &cluster{t: t, static: kraftVersion == 0}
				c.form(3, observers)
				leader := c.leader()
				before := c.status(leader)
				if int(before.KRaftVersion) != kraftVersion || len(before.Voters) != 3 {
					t.Fatalf("kraft.version %d, voters %+v", before.KRaftVersion, before.Voters)
				}
				l := c.load(4)
				c.awaitProgress()
				c.killMember(leader)
				c.awaitProgress()
				c.start(leader)
				next := c.leader()
				c.awaitProgress()
				gap := l.end()
				if s := c.status(next); s.Epoch <= before.Epoch {
					t.Errorf("epoch %d after the kill, %d before", s.Epoch, before.Epoch)
				}
				if gap > 2*time.Second {
					t.Errorf("longest gap without an acknowledged append is %v: no follower noticed the refused connection", gap)
				}
			})
		})
	}
}

func TestStopOfTheLeaderUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		leader := c.leader()
		before := c.status(leader)
		l := c.load(4)
		c.awaitProgress()
		c.stop(leader)
		c.start(leader)
		next := c.leader()
		c.awaitProgress()
		gap := l.end()
		t.Logf("longest gap %v", gap)
		s := c.status(next)
		if s.Epoch != before.Epoch+1 {
			t.Errorf("epoch %d after a graceful stop, want %d: one election", s.Epoch, before.Epoch+1)
		}
		if h := s.Handoff; h == nil || h.Target != s.NodeID || h.To != s.NodeID {
			t.Errorf("the successor tells of handoff %+v, want itself as target", h)
		}
		if gap > time.Second {
			t.Errorf("longest gap without an acknowledged append is %v", gap)
		}
	})
}

func TestFollowersStopWithoutAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		leader := c.leader()
		before := c.status(leader)
		for _, m := range c.others(leader) {
			c.stop(m)
			c.start(m)
			c.leader()
		}
		if s := c.status(leader); s.Role != "Leader" || s.Epoch != before.Epoch {
			t.Errorf("leader is %s in epoch %d after the others' restarts, want Leader in %d", s.Role, s.Epoch, before.Epoch)
		}
	})
}

func TestObserverServesReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, "client.read.replicas=observers")
		c.leader()
		c.expectReadsAt(c.members[3], "somewhere")
	})
}

// A consumer is sent to the member of its own rack (KIP-392).
func TestConsumersReadInTheirRack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		near := c.others(c.leader())[0]
		c.expectReadsAt(near, fmt.Sprintf("rack-%d", near.ID))
	})
}

// expectReadsAt appends records, and checks that a consumer in the rack reads them at m.
func (c *cluster) expectReadsAt(m *testMember, rack string) {
	c.t.Helper()
	const records, fetches = 50, `quorum_requests_total{listener="CLIENT",request="Fetch"}`
	client := c.client()
	for i := range records {
		c.append(client, keyed("k", fmt.Sprint(i)))
	}
	c.await("the member to have all", func() bool { return c.status(m).HighWatermark >= records })
	before := c.metric(m, fetches)
	if got := c.readAll(records, kgo.Rack(rack)); len(got) != records {
		c.t.Fatalf("read %d records, want %d", len(got), records)
	}
	if after := c.metric(m, fetches); after <= before {
		c.t.Errorf("member %d served %v fetches before and %v after a read from rack %s", m.ID, before, after, rack)
	}
}

// A producer that starts while there is no leader waits for one to get its producer id.
func TestProducerWaitsForALeader(t *testing.T) {
	c := newSocketCluster(t, 3, 0) // not in a bubble: see loadProducerID
	c.leader()
	for _, m := range c.members[1:] {
		c.killMember(m)
	}
	c.await("the member to be alone", func() bool { return !c.status(c.members[0]).Ready })
	client := c.client()
	done := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		done <- client.ProduceSync(ctx, keyed("k", "v")).FirstErr()
	}()
	c.await("the client to ask for a producer id", func() bool {
		return c.metric(c.members[0], `quorum_requests_total{listener="CLIENT",request="InitProducerID"}`) > 0
	})
	c.start(c.members[1])
	if err := <-done; err != nil {
		t.Errorf("append: %v", err)
	}
	c.readAll(1)
}
