package readers

import (
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestALargeLoadMovesOnlyToABetterMember(t *testing.T) {
	for rackOfOther, want := range map[string]raft.NodeID{"a": raft.None, "b": 1001} {
		w := newWorld(config.ReadAuto, 100)
		w.addObservers(100, "a", rackOfOther)
		b := w.balancers[1000]
		b.SetPool(w.now, leader, w.members)

		f := Fetch{Conn: 1, Rack: "b", Movable: true, Reaches: everywhere, OfTable: true, Unplaced: true, LargeLoad: true}
		if got := b.Route(w.now, f).To; got != want {
			t.Errorf("with another observer in rack %s, the Table is sent to %d, want %d", rackOfOther, got, want)
		}
	}
}
