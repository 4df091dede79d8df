package server

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// successorOf returns the other member that leads now. Unlike leader, it does not wait for all members to be ready.
func (c *cluster) successorOf(old *testMember) *testMember {
	c.t.Helper()
	for _, m := range c.others(old) {
		if s := c.status(m); s != nil && s.Role == "Leader" {
			return m
		}
	}
	c.t.Fatalf("member %d has no successor", old.ID)
	return nil
}

// The client has one connection and sends nothing before the stop, like a producer between two writes.
func TestALeaderThatStopsStillNamesItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		old := c.leader()
		producer := newWire(t, old)
		time.Sleep(time.Second)

		old.Signal()
		time.Sleep(1900 * time.Millisecond)
		successor := int32(c.successorOf(old).ID)
		metadata := producer.request("app", &kmsg.MetadataRequest{Version: 7}).(*kmsg.MetadataResponse)
		if got := metadata.Topics[0].Partitions[0].Leader; got != successor {
			t.Errorf("member %d names the leader %d, want its successor %d", old.ID, got, successor)
		}

		if !slices.ContainsFunc(metadata.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == int32(old.ID) }) {
			t.Errorf("the stopping member %d has left the metadata: %+v", old.ID, metadata.Brokers)
		}
		if h := c.status(old).Handoff; h == nil || h.Phase != status.Succeeded || h.ID != "" {
			t.Errorf("the handoff is %+v, want one that has succeeded without a request", h)
		}

		request := produce(build(t, -1, -1, -1, 1), -1).(pinned).Request.(*kmsg.ProduceRequest)
		request.Version = 10
		p := producer.request("app", request).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		if p.ErrorCode != kerr.NotLeaderForPartition.Code || p.CurrentLeader.LeaderID != successor {
			t.Errorf("a write got %v and the leader %d, want a redirect to %d", code(p.ErrorCode), p.CurrentLeader.LeaderID, successor)
		}
	})
}

func TestHowLongAMemberRunsOnAfterItsSignal(t *testing.T) {
	delay := []string{"shutdown.delay.ms=15000"}
	handOff := func(ago time.Duration) func(*cluster, *testMember) {
		return func(c *cluster, leader *testMember) {
			c.lead(c.others(leader)[0])
			time.Sleep(ago)
		}
	}
	for name, test := range map[string]struct {
		voters     int
		properties []string
		noClients  bool
		before     func(c *cluster, leader *testMember)
		want       time.Duration
	}{
		"a leader":             {voters: 3, want: 2 * time.Second},
		"without clients":      {voters: 3, noClients: true},
		"the only voter":       {voters: 1},
		"with a short timeout": {voters: 3, properties: []string{"shutdown.timeout.ms=500"}, want: 250 * time.Millisecond},
		"just after a handoff": {voters: 3, before: handOff(500 * time.Millisecond), want: 2 * time.Second},
		"long after a handoff": {voters: 3, before: handOff(2 * time.Second)},

		"a delay of zero":             {voters: 3, properties: []string{"shutdown.delay.ms=0"}},
		"a short delay":               {voters: 3, properties: []string{"shutdown.delay.ms=250"}, want: 250 * time.Millisecond},
		"a delay without clients":     {voters: 3, properties: delay, noClients: true, want: 15 * time.Second},
		"a follower's delay":          {voters: 3, properties: delay, before: handOff(time.Minute), want: 15 * time.Second},
		"a delay and a short timeout": {voters: 3, properties: append(delay, "shutdown.timeout.ms=500"), want: 15 * time.Second},
		"the only voter's delay":      {voters: 1, properties: delay},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, test.voters, 0, test.properties...)
				m := c.leader()
				if !test.noClients {
					newWire(t, m)
				}
				time.Sleep(time.Second)
				if test.before != nil {
					test.before(c, m)
				}

				began := time.Now()
				c.stop(m)
				if took := time.Since(began); (took - test.want).Abs() > 100*time.Millisecond {
					t.Errorf("the member stopped after %v, want about %v", took, test.want)
				}
			})
		})
	}
}

func TestAStoppingLeaderDelaysNoWriteAndIsNoSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		old := c.leader()
		writer := c.client()
		c.append(writer, keyed("before", "v"))
		time.Sleep(time.Second)

		// The stopping leader may still acknowledge the first writes, so they go on until the handoff is long over.
		writeAfterStopOf := func(m *testMember) {
			t.Helper()
			m.Signal()
			for signaled := time.Now(); time.Since(signaled) < 200*time.Millisecond; time.Sleep(time.Millisecond) {
				began := time.Now()
				c.append(writer, keyed("after", "v"))
				if took := time.Since(began); took > 100*time.Millisecond {
					t.Errorf("the stop of member %d paused a write for %v", m.ID, took)
				}
			}
		}
		writeAfterStopOf(old)

		second := c.successorOf(old)
		writeAfterStopOf(second) // the first leader still runs, and votes for the third voter
		if third := c.successorOf(second); third == old {
			t.Errorf("the stopping member %d leads again", third.ID)
		}
	})
}

func TestAStoppingVoterCampaignsIfOnlyItHasTheLastWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, "shutdown.delay.ms=15000")
		old := c.leader()
		writer := c.client()
		old.Signal()
		time.Sleep(time.Second)

		second := c.successorOf(old)
		behind := slices.DeleteFunc(c.others(old), func(m *testMember) bool { return m == second })[0]
		c.killMember(behind)
		c.append(writer, keyed("last", "v"))
		c.killMember(second)
		behind.Start()

		time.Sleep(5 * time.Second)
		if s := c.status(behind); s == nil || s.Role != "Leader" {
			t.Errorf("member %d has not taken over from the stopping voter: %+v", behind.ID, s)
		}
	})
}

func TestALeaderWithoutASuccessorLeadsOnUntilOneReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, "shutdown.delay.ms=15000")
		leader := c.leader()
		stopping, returning := c.others(leader)[0], c.others(leader)[1]
		writer := c.client()
		c.killMember(returning)
		stopping.Signal()
		time.Sleep(3 * time.Second)

		leader.Signal()
		time.Sleep(3 * time.Second)
		c.append(writer, keyed("k", "v"))
		if s := c.status(leader); s.Role != "Leader" || s.Handoff != nil {
			t.Errorf("the leader is %s after the handoff %+v, want it to lead on without one", s.Role, s.Handoff)
		}

		returning.Start()
		time.Sleep(3 * time.Second)
		if got := c.successorOf(leader); got != returning {
			t.Errorf("member %d leads, want %d", got.ID, returning.ID)
		}
	})
}

// Between these voters, a round trip takes longer than a handoff may pause writes by default. Only
// a write that comes just before the pause has to make that trip, so the test tries several times.
func TestTheHandoffOfAStopMayPauseForAsLongAsConfigured(t *testing.T) {
	var longest time.Duration
	for writeAfter := 100 * time.Millisecond; writeAfter < 1500*time.Millisecond; writeAfter += 200 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			c := newLinkedCluster(t, rushRate, 3, 0, "shutdown.delay.ms=15000", "handoff.max.pause.ms=2000",
				"controller.quorum.fetch.timeout.ms=6000", "controller.quorum.election.timeout.ms=2000")
			old := c.leader()
			writer := c.client()
			c.append(writer, keyed("before", "v"))
			for _, follower := range c.others(old) {
				c.network().SetDelay(old.IP, follower.IP, 300*time.Millisecond)
			}

			old.Signal()
			time.Sleep(writeAfter)
			writer.Produce(t.Context(), keyed("last", "v"), nil)
			notPausedAt := time.Now()
			c.await("the leader to resign", func() bool {
				s := c.status(old)
				if s.Handoff != nil && s.Handoff.Phase == status.Pausing {
					longest = max(longest, time.Since(notPausedAt))
				} else {
					notPausedAt = time.Now()
				}
				return s.Role != "Leader"
			})
		})
	}

	if longest < 350*time.Millisecond {
		t.Errorf("the longest pause before the resignation took %v, want more than the default limit", longest)
	}
}
