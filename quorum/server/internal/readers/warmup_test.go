package readers

import (
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestRestartedMemberIsTheLastChoiceOfAConsumer(t *testing.T) {
	const follower, observer, outsidePool raft.NodeID = 1, 1000, 1001
	type ids = []raft.NodeID
	for _, c := range []struct {
		name            string
		self            raft.NodeID
		restarted, full ids
		after           time.Duration
		table           bool
		want            raft.NodeID
	}{
		{name: "a new observer", self: leader, want: observer},
		{name: "within the minute", self: leader, restarted: ids{observer}, after: 59 * time.Second, want: raft.None},
		{name: "after the minute", self: leader, restarted: ids{observer}, after: time.Minute, want: observer},
		{name: "a Table", self: leader, restarted: ids{observer}, table: true, want: observer},
		{name: "to a restarted leader", self: outsidePool, restarted: ids{leader, observer}, want: leader},
		{name: "full, with a choice", self: leader, restarted: ids{observer}, full: ids{leader}, want: follower},
		{name: "full, without one", self: leader, restarted: ids{follower, observer}, full: ids{leader}, want: observer},
		{name: "lagging, with a choice", self: outsidePool, restarted: ids{observer}, full: ids{leader}, want: follower},
		{name: "lagging, without one", self: outsidePool, restarted: ids{observer}, full: ids{leader, follower}, want: observer},
		{name: "the others are full", self: leader, restarted: ids{observer}, full: ids{follower}, want: raft.None},
	} {
		t.Run(c.name, func(t *testing.T) {
			start := raft.Instant(time.Hour)
			var members []Member
			for _, id := range (ids{leader, follower, observer}) {
				m := Member{ID: id, Voter: id != observer, Capacity: 1}
				if slices.Contains(c.restarted, id) {
					m.WarmupEnd = start.Add(Warmup)
				}
				if slices.Contains(c.full, id) {
					m.Readers = 1
				}
				members = append(members, m)
			}

			b := New(c.self, config.ReadAuto, 1)
			b.SetPool(start, leader, members)
			if slices.Contains(c.full, c.self) {
				b.Route(start, Fetch{Conn: "earlier"})
			}

			d := b.Route(start.Add(c.after), Fetch{Conn: "new", Movable: true, OfTable: c.table, Reaches: everywhere})
			if d.To != c.want || d.Action == Refuse {
				t.Errorf("got %+v, want the target %d", d, c.want)
			}
		})
	}
}
