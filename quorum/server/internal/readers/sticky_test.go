package readers

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func (w *world) addCopies(n int, c consumer) {
	for range n {
		w.readers = append(w.readers, new(c))
	}
}

// settlesAt checks where the readers are after a minute, and that they stay there.
func (w *world) settlesAt(t *testing.T, want map[raft.NodeID]int) {
	t.Helper()
	w.run(time.Minute)
	if diff := cmp.Diff(want, w.run(time.Minute)); diff != "" || w.redirects+w.refusals > 0 {
		t.Errorf("mode %s: %d redirects and %d refusals, want none (-want +got):\n%s", w.mode, w.redirects, w.refusals, diff)
	}
}

func TestStickyReadersOverflowAndReturnWhenTheLeaderHasRoom(t *testing.T) {
	for _, mode := range []config.ReadReplicas{config.ReadAuto, config.ReadRack, config.ReadObservers} {
		for _, mayStall := range []bool{false, true} {
			w := newWorld(mode, 5)
			w.addObservers(100, "d")
			w.addCopies(12, consumer{rack: "d", sticky: true, mayStall: mayStall})
			w.settlesAt(t, map[raft.NodeID]int{leader: 5, 1000: 7})

			w.readers = w.readers[3:]
			w.settlesAt(t, map[raft.NodeID]int{leader: 5, 1000: 4})

			w.readers = w.readers[5:]
			w.settlesAt(t, map[raft.NodeID]int{leader: 4})
		}
	}
}

func TestStickyReadersMakeRoomForThoseThatCannotMove(t *testing.T) {
	w := newWorld(config.ReadAuto, 12)
	w.addObservers(100, "d")
	w.addCopies(12, consumer{rack: "d", sticky: true, mayStall: true})
	w.settlesAt(t, map[raft.NodeID]int{leader: 12})

	w.addCopies(2, consumer{immovable: true})
	if w.run(time.Second); w.refusals > 0 {
		t.Errorf("%d refusals, want none", w.refusals)
	}

	w.addCopies(10, consumer{immovable: true})
	if got := w.run(time.Second)[leader]; got != 14 {
		t.Errorf("the leader has %d readers, want 14, which leaves connections for writers", got)
	}
	w.settlesAt(t, map[raft.NodeID]int{leader: 12, 1000: 12})
}

func TestLeaderKeepsItsCapacityIfNoReaderCanMakeRoom(t *testing.T) {
	for mode, present := range map[config.ReadReplicas]consumer{
		config.ReadLeader: {sticky: true},
		config.ReadAuto:   {sticky: true, immovable: true},
	} {
		w := newWorld(mode, 12)
		w.addCopies(12, present)
		w.addCopies(1, consumer{immovable: true})
		if got := w.run(time.Minute)[leader]; got != 12 {
			t.Errorf("mode %s: the leader has %d readers, want 12", mode, got)
		}
	}
}

func TestStickyReaderWithoutAnEpochLooksUpTheLeaderBeforeItIsRedirected(t *testing.T) {
	w := newWorld(config.ReadAuto, 100)
	w.run(time.Second)

	var got []Action
	for _, after := range []time.Duration{0, checkEvery, checkEvery} {
		f := Fetch{Conn: 1, Sticky: true, OmitsEpoch: true, Movable: true, Reaches: everywhere}
		got = append(got, w.balancers[1].Route(w.now.Add(after), f).Action)
	}
	if diff := cmp.Diff([]Action{Serve, Refresh, Redirect}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestOverflowThatComesBackToAFullLeaderIsNotRefused(t *testing.T) {
	for after, want := range map[time.Duration]Action{time.Millisecond: Serve, 5 * time.Second: Redirect} {
		w := newWorld(config.ReadAuto, 12)
		w.addCopies(12, consumer{immovable: true})
		w.run(time.Second)

		b, f := w.balancers[leader], Fetch{Conn: 1, Sticky: true, Movable: true, Reaches: everywhere}
		got := []Action{b.Route(w.now, f).Action, b.Route(w.now.Add(after), f).Action}
		if diff := cmp.Diff([]Action{Redirect, want}, got); diff != "" {
			t.Errorf("back after %s (-want +got):\n%s", after, diff)
		}
	}
}
