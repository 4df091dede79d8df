package sim

import (
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// rollback is a voter whose disk was set back to an older state, until it has again what it had.
//
// Some of what may follow nobody can prevent: the disk has forgotten its acknowledgements and votes, and until the member hears
// of its leader it cannot know. So a disk goes back within an epoch only, while the leader has all that the disk had, and no other
// fault comes before the member has heard of that leader. From then on it knows what it lacks: it may restart, the leader may
// die, and the others may have less. If the member or the leader dies too early, the run is over.
type rollback struct {
	w      *world
	m      *member
	leader *member
	epoch  raft.Epoch
	end    int64 // of the log that it had
	left   int64 // … and has
	acked  int64 // … and had acknowledged to the leader
	voters int64 // the offset of the leader's voter set
	heard  int   // good answers to its fetches
	told   bool  // one of them has told it of records that it lacks, and its disk had room to note that
	since  int   // … since it has again what it had
}

// backUp copies a voter's disk, and puts the copy in its place a while later.
func (w *world) backUp(m *member, after time.Duration) bool {
	if !m.voter || !m.up || m.disk.durableState == nil {
		return false
	}
	copied, key, epoch := m.disk.mem.CrashClone(m.io.Rand, 0), m.key, m.disk.durableState.Epoch
	end, late := m.disk.log.end, w.now+after+4*time.Second
	var put func()
	put = func() {
		switch {
		case !w.chaotic || m.key != key || w.now > late:
		case m.disk.log.end > end && w.mayRollBack(m, epoch):
			w.restore(m, copied)
		default:
			w.in(20*time.Millisecond, put)
		}
	}
	w.in(after, put)
	return true
}

func (w *world) mayRollBack(m *member, epoch raft.Epoch) bool {
	l := w.leader()
	return w.rollback == nil && l != nil && l != m && m.up && !m.paused() && !m.stopping && !l.paused() && !l.stopping &&
		m.seen.role == raft.Follower && m.seen.epoch == epoch && l.seen.epoch == epoch && l.seen.highWatermark >= m.disk.log.end &&
		has(w.votersOf(l), m.key) && sameVoters(w.votersOf(l), w.votersOf(m)) && l.pendingSet() == nil &&
		!w.net.isCut(m.host, l.host) && !w.net.isCut(l.host, m.host) && !m.disk.full && !l.disk.full && l.disk.crashIn == 0 && l.disk.failSync == nothing
}

func sameVoters(a, b raft.VoterSet) bool {
	return slices.EqualFunc(a, b, func(a, b raft.Voter) bool { return a.Key == b.Key })
}

func (w *world) restore(m *member, copied *vfs.Mem) {
	end, leader := m.disk.log.end, w.leader()
	acked := raft.Unknown
	for _, p := range leader.replica.Status().Progress {
		if p.Key == m.key {
			acked = p.LogEnd
		}
	}
	if w.net.sent[m.host] > w.now {
		acked = raft.Unknown // what still comes from the process before makes it look as if nothing had happened
	}
	m.die(true)
	m.disk.mem, m.disk.FS = copied, copied
	m.disk.drain() // the copy may be from a time when the disk was full
	m.disk.rescan()
	m.restored = true
	if m.disk.log.end < end {
		w.rollback = &rollback{w: w, m: m, leader: leader, epoch: leader.seen.epoch, end: end, left: m.disk.log.end, acked: acked}
		w.rollback.voters = leader.replica.Status().VotersOffset
		w.saw(rolledBack)
	}
	w.trace.note(w, "the disk of %d goes back from offset %d to %d", m.id, end, m.disk.log.end)
	m.start()
}

// shields reports whether a fault must wait.
func (b *rollback) shields(k faultKind, m *member) bool {
	if b == nil {
		return false
	}
	harmless := []faultKind{kill, powerCut, pause, cutOneWay, cutPair, isolate, deafen, split, slowLink, reset, handoff, cutClient}
	return b.heard == 0 || m == b.m && !b.told || !slices.Contains(harmless, k)
}

// hears notes an answer to a Fetch.
func (b *rollback) hears(m *member, r raft.FetchResponse) {
	if b == nil || m != b.m || r.Error != raft.NoError || r.HighWatermark < 0 || !m.up {
		return
	}
	b.heard++
	if m.disk.log.end < b.end {
		b.told = b.told || !m.disk.full && m.replica.Status().Lacks.Offset >= b.end
		return
	}
	if b.since++; b.since < 3 || m.disk.log.durableEnd() < b.end { // the leader has not heard from it since
		return
	}
	b.w.rollback = nil
	if l := b.leader; l.up && l.seen.role == raft.Leader && l.seen.epoch == b.epoch && m.seen.epoch == b.epoch && b.acked > b.left {
		// It names the last one: that may be another by now. And it watches no member that has been removed meanwhile.
		if st := l.replica.Status(); st.WentBack == nil && st.VotersOffset == b.voters {
			b.w.violate("RollbackIsReported", "node %d leads epoch %d, in which node %d came back with offset %d in the place of %d, and says nothing", l.id, b.epoch, m.id, b.left, b.end)
		}
	}
}

// blames checks whom a leader names.
func (w *world) blames(leader *member, b *raft.WentBack) {
	if b != nil && !slices.ContainsFunc(w.members, func(m *member) bool { return m.id == b.Voter.ID && m.restored }) {
		w.violate("RollbackIsReported", "node %d says %+v, and that disk has never gone back", leader.id, *b)
	}
}

// votes ends the run if the member has left the epoch before it heard of its leader.
func (b *rollback) votes(m *member) {
	if b != nil && m == b.m && b.heard == 0 && m.seen.epoch != b.epoch {
		b.w.over = true
	}
}

// dies ends the run if what the member lacks is forgotten with a process.
func (b *rollback) dies(m *member) {
	if b != nil && (m == b.m && !b.told || b.heard == 0 && m == b.leader) {
		b.w.over = true
	}
}
