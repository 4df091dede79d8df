package readers

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

const leader raft.NodeID = 0

// world has a Balancer for each member, and readers that follow every redirect. Pools are one second old.
type world struct {
	mode      config.ReadReplicas
	now       raft.Instant
	members   []Member
	balancers map[raft.NodeID]*Balancer
	readers   []*consumer

	redirects, refusals int
}

type consumer struct {
	rack           string
	mayStall       bool
	sticky         bool
	immovable      bool
	table, loading bool
	at             raft.NodeID
}

// newWorld has voters 0, 1 and 2 in the racks a, b and c.
func newWorld(mode config.ReadReplicas, capacity int) *world {
	w := &world{mode: mode, now: raft.Instant(time.Hour), balancers: map[raft.NodeID]*Balancer{}}
	for i, rack := range []string{"a", "b", "c"} {
		w.add(Member{ID: raft.NodeID(i), Rack: rack, Voter: true, Capacity: capacity})
	}
	return w
}

func (w *world) add(m Member) {
	w.members = append(w.members, m)
	w.balancers[m.ID] = New(m.ID, w.mode, m.Capacity)
}

func (w *world) addObservers(capacity int, racks ...string) {
	for _, rack := range racks {
		w.add(Member{ID: raft.NodeID(1000 + len(w.balancers) - 3), Rack: rack, Capacity: capacity})
	}
}

func (w *world) addReaders(n int, rack string) {
	for range n {
		w.readers = append(w.readers, &consumer{rack: rack})
	}
}

func everywhere(raft.NodeID) bool { return true }

// run lets the readers fetch twice a second, and returns how many read at each member afterwards.
func (w *world) run(d time.Duration) map[raft.NodeID]int {
	w.redirects, w.refusals = 0, 0
	for end := w.now.Add(d); w.now < end; {
		for _, b := range w.balancers {
			b.Expire(w.now)
			b.SetPool(w.now, leader, w.members)
		}
		for i, m := range w.members {
			w.members[i].Readers, _ = w.balancers[m.ID].Load()
		}
		for range 2 {
			w.now = w.now.Add(time.Second / 2)
			for _, c := range w.readers {
				f := Fetch{
					Conn: c, Rack: c.rack, MayStall: c.mayStall, Sticky: c.sticky, OfTable: c.table, Awaited: c.loading,
					Movable: !c.immovable, Reaches: everywhere,
				}
				switch d := w.balancers[c.at].Route(w.now, f); d.Action {
				case Redirect:
					c.at = d.To
					w.redirects++
				case Refuse:
					w.refusals++
				case Serve, Refresh:
				}
			}
		}
	}
	counts := map[raft.NodeID]int{}
	for id, b := range w.balancers {
		if n, _ := b.Load(); n > 0 {
			counts[id] = n
		}
	}
	return counts
}

func TestReadersGoToTheBestMembers(t *testing.T) {
	type counts = map[raft.NodeID]int
	for _, c := range []struct {
		name      string
		mode      config.ReadReplicas
		observers []string
		rack      string
		want      counts
	}{
		{"any observer", config.ReadAuto, []string{"a", "b", ""}, "", counts{1000: 4, 1001: 4, 1002: 4}},
		{"observers in the rack", config.ReadAuto, []string{"a", "b", "b"}, "b", counts{1001: 6, 1002: 6}},
		{"an observer before a voter in the rack", config.ReadAuto, []string{"a"}, "c", counts{1000: 12}},
		{"a voter in the rack", config.ReadAuto, nil, "c", counts{2: 12}},
		{"the leader", config.ReadAuto, nil, "", counts{0: 12}},
		{"rack mode without a rack", config.ReadRack, []string{"a"}, "", counts{0: 12}},
		{"rack mode in the leader's rack", config.ReadRack, []string{"a"}, "a", counts{0: 12}},
		{"rack mode", config.ReadRack, []string{"b"}, "b", counts{1: 6, 1000: 6}},
		{"observers mode ignores racks", config.ReadObservers, []string{"a", "b"}, "b", counts{1000: 6, 1001: 6}},
		{"leader mode", config.ReadLeader, []string{"b"}, "b", counts{0: 12}},
	} {
		w := newWorld(c.mode, 100)
		w.addObservers(100, c.observers...)
		w.addReaders(12, c.rack)
		if diff := cmp.Diff(c.want, w.run(20*time.Second)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}

func (w *world) addTables(n int, table consumer) {
	table.table = true
	for range n {
		w.readers = append(w.readers, new(table))
	}
}

func TestTablesUseAllVoters(t *testing.T) {
	type counts = map[raft.NodeID]int
	for _, c := range []struct {
		name      string
		mode      config.ReadReplicas
		observers []string
		table     consumer
		want      counts
	}{
		{name: "from the leader", mode: config.ReadAuto, want: counts{0: 4, 1: 4, 2: 4}},
		{name: "from a follower", mode: config.ReadAuto, table: consumer{at: 1}, want: counts{0: 4, 1: 4, 2: 4}},
		{name: "not during a load", mode: config.ReadAuto, table: consumer{loading: true}, want: counts{0: 12}},
		{name: "a rack comes first", mode: config.ReadAuto, table: consumer{rack: "c", loading: true}, want: counts{2: 12}},
		{name: "the leader's rack", mode: config.ReadAuto, table: consumer{rack: "a", at: 1}, want: counts{0: 12}},
		{name: "an observer comes first", mode: config.ReadAuto, observers: []string{"a"}, want: counts{1000: 12}},
		{name: "not in rack mode", mode: config.ReadRack, want: counts{0: 12}},
		{name: "not in observers mode", mode: config.ReadObservers, want: counts{0: 12}},
		{name: "not in leader mode", mode: config.ReadLeader, want: counts{0: 12}},
	} {
		w := newWorld(c.mode, 100)
		w.addObservers(100, c.observers...)
		w.addTables(12, c.table)
		if diff := cmp.Diff(c.want, w.run(30*time.Second)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
		if w.run(10 * time.Second); w.redirects > 0 {
			t.Errorf("%s: %d moves in a balanced pool", c.name, w.redirects)
		}
	}
}

func TestShortLivedTableIsNotMovedToAnEqualVoter(t *testing.T) {
	w := newWorld(config.ReadAuto, 100)
	w.addReaders(20, "")
	w.run(5 * time.Second)
	w.addTables(1, consumer{})
	if w.run(2 * time.Second); w.redirects > 0 {
		t.Errorf("%d moves, want none", w.redirects)
	}
}

func TestNewObserversGetTheirShareAndThenNothingMoves(t *testing.T) {
	for _, c := range []struct{ readers, before, added int }{{12, 2, 4}, {10, 5, 1}, {7, 1, 1}, {1000, 20, 1}, {5000, 1, 5}, {3000, 3, 3}} {
		w := newWorld(config.ReadAuto, 6000)
		w.addObservers(6000, make([]string, c.before)...)
		w.addReaders(c.readers, "")
		w.run(10 * time.Second)
		w.addObservers(6000, make([]string, c.added)...)
		counts, share := w.run(time.Minute), c.readers/(c.before+c.added)
		for _, m := range w.members[3:] {
			if n := counts[m.ID]; n < share*9/10 || n > share*11/10+1 {
				t.Errorf("%+v: observer %d has %d readers, want about %d", c, m.ID, n, share)
			}
		}
		if w.redirects > c.readers {
			t.Errorf("%+v: %d moves, want at most one per reader", c, w.redirects)
		}
		if w.run(10 * time.Second); w.redirects > 0 {
			t.Errorf("%+v: %d moves in a balanced pool", c, w.redirects)
		}
	}
}

func TestReadersStayInTheirRackWhateverTheLoad(t *testing.T) {
	w := newWorld(config.ReadAuto, 100)
	w.addObservers(100, "a", "b")
	w.addReaders(50, "a")
	w.addReaders(10, "")
	if diff := cmp.Diff(map[raft.NodeID]int{1000: 50, 1001: 10}, w.run(time.Minute)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestMemberOutsideThePoolSendsItsReadersAway(t *testing.T) {
	w := newWorld(config.ReadAuto, 100)
	w.addObservers(100, "", "")
	w.addReaders(12, "")
	w.run(10 * time.Second)
	w.members = w.members[:4]
	if diff := cmp.Diff(map[raft.NodeID]int{1000: 12}, w.run(time.Second)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestReadersOverflowAndAreRefusedLast(t *testing.T) {
	w := newWorld(config.ReadAuto, 10)
	w.addObservers(10, "")
	w.addReaders(40, "")
	want := map[raft.NodeID]int{0: 10, 1: 10, 2: 10, 1000: 10}
	w.run(time.Minute)
	if diff := cmp.Diff(want, w.run(5*time.Second)); diff != "" || w.refusals > 0 {
		t.Errorf("%d refusals, and (-want +got):\n%s", w.refusals, diff)
	}
	w.addReaders(1, "")
	if diff := cmp.Diff(want, w.run(5*time.Second)); diff != "" || w.refusals != 10 {
		t.Errorf("%d refusals, want 10, and (-want +got):\n%s", w.refusals, diff)
	}
}

func TestClientThatIgnoresRedirectsIsServed(t *testing.T) {
	w := newWorld(config.ReadAuto, 100)
	w.addObservers(100, "")
	w.run(time.Second)
	var redirected []time.Duration
	for d := time.Duration(0); d < 100*time.Second; d += time.Second {
		if w.balancers[leader].Route(w.now.Add(d), Fetch{Conn: 1, Movable: true, Reaches: everywhere}).Action != Serve {
			redirected = append(redirected, d/time.Second)
		}
	}
	if diff := cmp.Diff([]time.Duration{0, 4, 11, 24, 49, 98}, redirected); diff != "" {
		t.Errorf("seconds at which it was redirected (-want +got):\n%s", diff)
	}
}

func TestClientsThatMayStallLeaveTheLeaderOnlyForTheirRackOrWhenItIsFull(t *testing.T) {
	type counts = map[raft.NodeID]int
	for _, c := range []struct {
		name     string
		mode     config.ReadReplicas
		rack     string
		capacity int
		want     counts
	}{
		{"no rack", config.ReadAuto, "", 100, counts{leader: 12}},
		{"observers mode", config.ReadObservers, "b", 100, counts{leader: 12}},
		{"a rack without members", config.ReadAuto, "d", 100, counts{leader: 12}},
		{"an observer in the rack", config.ReadAuto, "b", 100, counts{1000: 12}},
		{"a voter in the rack", config.ReadAuto, "c", 100, counts{2: 12}},
		{"the leader is full", config.ReadAuto, "", 5, counts{leader: 5, 1000: 7}},
		{"the leader is full in observers mode", config.ReadObservers, "", 5, counts{leader: 5, 1000: 7}},
	} {
		w := newWorld(c.mode, c.capacity)
		w.addObservers(100, "b")
		for range 12 {
			w.readers = append(w.readers, &consumer{rack: c.rack, mayStall: true})
		}
		if diff := cmp.Diff(c.want, w.run(time.Minute)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}

func TestClientThatMayStallRefreshesItsMetadataOnlyForANewMember(t *testing.T) {
	w := newWorld(config.ReadAuto, 100)
	w.addObservers(100, "b")
	w.run(listedAfter)
	route := func(conn int) Action {
		return w.balancers[leader].Route(w.now, Fetch{Conn: conn, Rack: "b", Movable: true, MayStall: true, Reaches: everywhere}).Action
	}
	first := route(1)
	w.run(newFor)
	if diff := cmp.Diff([]Action{Refresh, Redirect}, []Action{first, route(2)}); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestIdleAndClosedConnectionsAreNoReaders(t *testing.T) {
	b := New(leader, config.ReadAuto, 3)
	for conn := range 3 {
		b.Route(0, Fetch{Conn: conn})
	}
	b.Route(raft.Instant(idleAfter), Fetch{Conn: 0})
	b.Route(raft.Instant(idleAfter), Fetch{Conn: 1})
	b.Forget(1)
	b.Expire(raft.Instant(idleAfter + time.Second))
	if n, _ := b.Load(); n != 1 {
		t.Errorf("%d readers, want 1", n)
	}
}

// stallingReader fetches twice a second at a member, from rack d. It returns when it was first told to refresh and to move.
func (w *world) stallingReader(at raft.NodeID) (refreshed, redirected time.Duration, to raft.NodeID) {
	refreshed = -1
	for d := time.Duration(0); d < time.Minute; d += time.Second / 2 {
		f := Fetch{Conn: 1, Rack: "d", Movable: true, MayStall: true, Reaches: everywhere}
		switch decision := w.balancers[at].Route(w.now.Add(d), f); {
		case decision.Action == Redirect:
			return refreshed, d, decision.To
		case decision.Action == Refresh && refreshed < 0:
			refreshed = d
		}
	}
	return refreshed, -1, raft.None
}

func TestClientThatMayStallGetsTimeToRefreshUnlessItWouldStarve(t *testing.T) {
	for _, c := range []struct {
		name     string
		prepare  func(*world)
		at, to   raft.NodeID
		from, by time.Duration
	}{
		{"served", func(*world) {}, leader, 1000, 30 * time.Second, 34 * time.Second},
		{"the leader is full", func(w *world) { w.balancers[leader].capacity = 0 }, leader, 1000, 2 * time.Second, 3 * time.Second},
		{"its member has left the pool", func(w *world) { w.members = w.members[:4] }, 1001, leader, 0, time.Second},
	} {
		w := newWorld(config.ReadAuto, 100)
		w.addObservers(100, "d", "d")
		c.prepare(w)
		w.run(listedAfter)
		if refreshed, redirected, to := w.stallingReader(c.at); refreshed != 0 || redirected < c.from || redirected > c.by || to != c.to {
			t.Errorf("%s: refreshed after %v, and sent to %d after %v; want %d after %v to %v", c.name, refreshed, to, redirected, c.to, c.from, c.by)
		}
	}
}

func TestClientThatReadAtTheTargetIsRedirectedAgain(t *testing.T) {
	w := newWorld(config.ReadAuto, 100)
	w.addObservers(100, "")
	w.run(time.Second)
	for second := range int64(30) {
		f := Fetch{Conn: 1, Offset: second, Movable: true, Reaches: everywhere}
		if d := w.balancers[leader].Route(w.now.Add(time.Duration(second)*time.Second), f); d.Action != Redirect {
			t.Fatalf("after %d s the decision is %+v, want a redirect", second, d)
		}
	}
}

func TestReadersThatAnElectionHasLeftAtAFollower(t *testing.T) {
	const follower, n = 1, 1000
	for _, c := range []struct {
		mode config.ReadReplicas
		rack string
		want raft.NodeID
	}{
		{mode: config.ReadAuto, want: follower},
		{mode: config.ReadAuto, rack: "a", want: leader},
		{mode: config.ReadAuto, rack: "c", want: 2},
		{mode: config.ReadObservers, rack: "a", want: follower},
		{mode: config.ReadLeader, rack: "b", want: leader},
		{mode: config.ReadRack, want: leader},
		{mode: config.ReadRack, rack: "b", want: follower},
	} {
		w := newWorld(c.mode, 6000)
		w.addReaders(n, c.rack)
		for _, r := range w.readers {
			r.at = follower
		}
		if w.run(5 * time.Second); w.redirects > 5*movesPerSecond {
			t.Errorf("%s with rack %q: %d readers moved in 5 s", c.mode, c.rack, w.redirects)
		}
		if got := w.run(20 * time.Second); got[c.want] != n {
			t.Errorf("%s with rack %q: the readers are at %v, want all at %d", c.mode, c.rack, got, c.want)
		}
	}
}

func TestTableThatAsksToStayLeavesOnlyAMemberOutsideThePool(t *testing.T) {
	w := newWorld(config.ReadAuto, 10)
	w.addObservers(10, "a")
	b := w.balancers[leader]
	b.SetPool(w.now, leader, w.members)
	f := Fetch{Conn: 1, Movable: true, Reaches: everywhere, Standby: 2, HasStandby: true}
	if d := b.Route(w.now, f); d.To != 1000 {
		t.Errorf("got %+v, want a redirect to the observer", d)
	}
	f.Stays = true
	if d := b.Route(w.now, f); d.Action != Serve || d.Returned {
		t.Errorf("got %+v, want the table to be served", d)
	}
	b.SetPool(w.now, 1, w.members[1:])
	if d := b.Route(w.now, f); d.To != f.Standby {
		t.Errorf("got %+v, want a redirect to the standby", d)
	}
}
