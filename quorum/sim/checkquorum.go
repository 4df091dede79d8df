package sim

import (
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// checkQuorum is the oracle's own record of when a leader last received requests from its voters.
type checkQuorum struct {
	voters *batch         // the batch with the voter set that the field heard is indexed by
	heard  []raft.Instant // for each voter, when the leader last received a request from it
	since  raft.Instant   // when the leader last heard from a majority, before the current event
	next   raft.Instant   // like the field since, but including the current event
}

// begin restarts the check-quorum timeout for a new leader or a new voter set, as if all voters had
// just been heard.
func (f *checkQuorum) begin(m *member, set raft.VoterSet) {
	now := m.clock.read(m.w.now)
	*f = checkQuorum{voters: m.disk.log.newestSet(), heard: make([]raft.Instant, len(set)), since: now, next: now}
	for i := range f.heard {
		f.heard[i] = now
	}
}

// onRequest records a voter's request to the leader.
func (f *checkQuorum) onRequest(m *member, from raft.ReplicaKey) {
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
		last[i] = f.heard[i]
		if is(v, m.key) {
			last[i] = now
		}
	}
	slices.Sort(last)
	f.next = max(f.next, last[len(last)-set.Majority()])
}

// checkLeadership detects a leader that keeps leading although it has not heard from a majority for
// 1.5 fetch timeouts. Slow fsyncs extend that limit, and plans with the fault slowDisks are not
// checked.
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
