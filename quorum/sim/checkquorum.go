package sim

import (
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// checkQuorum is what keeps a leader where it is: the signs of life of its voters.
type checkQuorum struct {
	voters *batch         // the set that they are voters of
	heard  []raft.Instant // by place in that set
	since  raft.Instant   // when a majority was last heard, as of before the event under way
	next   raft.Instant   // … and with it
}

// begin gives a new leader, or a new set, a whole window.
func (f *checkQuorum) begin(m *member, set raft.VoterSet) {
	now := m.clock.read(m.w.now)
	*f = checkQuorum{voters: m.disk.log.newestSet(), heard: make([]raft.Instant, len(set)), since: now, next: now}
	for i := range f.heard {
		f.heard[i] = now
	}
}

// hears notes a voter's sign of life on its way to a leader.
func (f *checkQuorum) hears(m *member, from raft.ReplicaKey) {
	set := m.w.votersOf(m)
	if len(f.heard) != len(set) {
		return
	}
	now := m.clock.read(m.w.now)
	last := make([]raft.Instant, len(set))
	for i, v := range set {
		if is(v, from) {
			f.heard[i] = now
		}
		if last[i] = f.heard[i]; is(v, m.key) {
			last[i] = now
		}
	}
	slices.Sort(last)
	f.next = max(f.next, last[len(last)-set.Majority()])
}

// checkLeadership looks for a leader that goes on without a majority. Where votes are slow to write down it has more time.
func (o *oracle) checkLeadership(m *member) {
	f := &m.seen.checkQuorum
	if f.heard == nil || f.voters != m.disk.log.newestSet() {
		f.begin(m, o.w.votersOf(m))
	}
	silent := time.Duration(m.clock.read(m.w.now) - f.since)
	if limit := o.w.plan.fetchTimeout*3/2 + 4*m.fsync; silent > limit+time.Millisecond && len(f.heard) > 1 && o.w.plan.every[slowDisks] == 0 {
		o.w.violate("CheckQuorum", "node %d leads epoch %d on, and has heard no majority for %v: want %v at most", m.id, m.seen.epoch, silent, limit)
	}
	f.since = f.next
}
