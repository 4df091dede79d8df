package server

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// A voter that returns with an empty disk is a new replica: it follows, but has no vote (ST-22,
// ST-24).
func TestWipedVoterComesBackAsAnObserver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, "cluster.id="+testCluster)
		leader := c.leader()
		client := c.client()
		c.append(client, keyed("k", "before"))
		wiped := c.others(leader)[0]
		before := c.status(wiped)
		c.killMember(wiped)
		c.removeAll(wiped.Dir)
		c.start(wiped)
		c.leader()
		after := c.status(wiped)
		if after.IsVoter || after.DirectoryID == before.DirectoryID || after.ClusterID != testCluster {
			t.Errorf("came back as voter=%v with directory %s (before %s), cluster %s", after.IsVoter, after.DirectoryID, before.DirectoryID, after.ClusterID)
		}
		view := c.status(leader)
		if len(view.Voters) != 3 || len(view.Observers) != 1 || view.Observers[0].NodeID != int32(wiped.ID) {
			t.Errorf("the leader sees voters %+v and observers %+v", view.Voters, view.Observers)
		}
		c.append(client, keyed("k", "after"))
		if got := c.readAll(2); string(got[1].Value) != "after" {
			t.Errorf("read %v", got)
		}
	})
}

// ST-23: two of three voters lose their disks. The two empty members never form a quorum. The third
// keeps its log and epoch, without a leader. When one of the disks is back, the quorum recovers.
func TestTwoEmptyDisksAreNoQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 500 * time.Millisecond
		var mu sync.Mutex
		dialled := map[string]int{} // how often, by address
		c := &cluster{t: t}
		c.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			mu.Lock()
			dialled[address]++
			mu.Unlock()
			return c.connect(ctx, network, address)
		}
		c.form(3, 0, "cluster.id="+testCluster, fmt.Sprintf("controller.quorum.fetch.timeout.ms=%d", timeout.Milliseconds()),
			fmt.Sprintf("controller.quorum.election.timeout.ms=%d", timeout.Milliseconds()), "controller.quorum.fetch.max.wait.ms=100")
		c.leader()
		c.append(c.client(), keyed("k", "v"))
		c.leader()
		survivor, lost := c.members[0], c.members[1:]
		for _, m := range lost {
			c.killMember(m)
			c.copyDir(m.Dir, m.Dir+"-lost")
			c.removeAll(m.Dir)
		}
		mu.Lock()
		clear(dialled)
		mu.Unlock()
		// If the first killed member was the leader, the second may have voted for the survivor before it was
		// killed too, and the survivor may still become a candidate with that vote. Its first dial to a dead
		// voter shows that it has read all of that voter's messages, and its second that it has acted on them.
		alone := func() bool {
			mu.Lock()
			defer mu.Unlock()
			return !slices.ContainsFunc(lost, func(m *testMember) bool { return dialled[m.Listeners[config.Controller]] < 2 })
		}
		c.await("the survivor to ask in vain, and to stand for nothing", func() bool {
			if !alone() {
				return false
			}
			s := c.status(survivor)
			return s != nil && s.Role != "Follower" && s.Role != "Leader" && s.Role != "Candidate"
		})
		before := c.status(survivor)
		for _, m := range lost {
			c.start(m)
			c.await("a member on an empty disk", func() bool { return c.status(m) != nil })
		}
		for until := time.Now().Add(6 * timeout); time.Now().Before(until); time.Sleep(timeout / 20) { // nothing may happen in this time
			for _, m := range c.members {
				s := c.status(m)
				if s == nil || s.Role == "Leader" || s.Role == "Candidate" || m != survivor && (s.IsVoter || s.LogEndOffset > 0) {
					t.Fatalf("member %d after a majority has lost its disks: %+v", m.ID, s)
				}
			}
		}
		if s := c.status(survivor); !s.IsVoter || s.LogEndOffset != before.LogEndOffset || s.Epoch > before.Epoch+1 {
			t.Errorf("the survivor's log ends at %d in epoch %d, before at %d in %d", s.LogEndOffset, s.Epoch, before.LogEndOffset, before.Epoch)
		}
		found := lost[0]
		c.killMember(found)
		found.Dir += "-lost"
		c.start(found)
		c.leader()
		if got := c.readAll(1); string(got[0].Value) != "v" {
			t.Errorf("read %v", got)
		}
	})
}

// ST-25: a removed voter restarts on its old directory, whose log still lists it as a voter. It
// catches up as an observer, without an election.
func TestOldDirectoryOfARemovedVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		c.leader()
		m := c.join(3)
		c.add(m, "0 1 2 3")
		client := c.client()
		c.append(client, keyed("k", "as a voter"))
		c.stop(m) // it does not see its removal
		c.remove(m, "0 1 2")
		c.append(client, keyed("k", "without it"))
		leader := c.leader()
		before := c.status(leader)
		c.start(m)
		c.leader()
		c.await("it to know that it observes", func() bool {
			s := c.status(m)
			return s != nil && s.Role == "Follower" && !s.IsVoter && voterIDs(s) == "0 1 2" && s.HighWatermark >= before.HighWatermark
		})
		if after := c.status(leader); after.Role != "Leader" || after.Epoch != before.Epoch || voterIDs(after) != "0 1 2" {
			t.Errorf("node %d is %s of epoch %d with voters %s, was Leader of %d", leader.ID, after.Role, after.Epoch, voterIDs(after), before.Epoch)
		}
		if view := c.status(leader); len(view.Observers) != 1 || view.Observers[0].NodeID != 3 {
			t.Errorf("the leader sees observers %+v", view.Observers)
		}
	})
}
