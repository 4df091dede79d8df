package sim

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// lostDisk is the log that a voter had when it lost its disk.
type lostDisk struct {
	key raft.ReplicaKey
	log shadow
}

// is reports whether voter v is the replica with the given key. A voter without a directory id matches
// any disk.
func is(v raft.Voter, key raft.ReplicaKey) bool {
	return v.Key.ID == key.ID && (v.Key.DirectoryID.IsZero() || v.Key.DirectoryID == key.DirectoryID)
}

// has reports whether set contains the replica with the given key. It does not use VoterSet.Contains,
// because that is code under test.
func has(set raft.VoterSet, key raft.ReplicaKey) bool {
	return slices.ContainsFunc(set, func(v raft.Voter) bool { return is(v, key) })
}

// newestSet returns the batch with the newest voter set, or nil.
func (l *shadow) newestSet() *batch {
	if n := len(l.sets); n > 0 {
		return l.sets[n-1]
	}
	return nil
}

// votersOf returns the voter set in effect according to a member's log.
func (w *world) votersOf(m *member) raft.VoterSet {
	switch newest := m.disk.log.newestSet(); {
	case newest != nil:
		return newest.voters
	case m.founder || w.plan.kraftVersion == 0:
		return w.initial
	}
	return nil
}

// versionOf returns the kraft.version in effect according to a member's log.
func (w *world) versionOf(m *member) int16 {
	if n := len(m.disk.log.versions); n > 0 {
		return m.disk.log.versions[n-1].version
	}
	return w.plan.kraftVersion // the version in the bootstrap checkpoint
}

// setsInForce returns all voter sets that some member may use now or soon:
//   - the newest set in each log;
//   - the set before each uncommitted one, which a truncation would restore;
//   - the sets that the admin has recently requested;
//   - the set that a leader is about to append, for example for an auto-join.
func (w *world) setsInForce() []raft.VoterSet {
	sets := []raft.VoterSet{}
	for _, a := range w.asked {
		if a.until >= w.now {
			sets = append(sets, a.set)
		}
	}
	for _, m := range w.members {
		sets = append(sets, w.votersOf(m), m.pendingSet())
		l := &m.disk.log
		for n := len(l.sets); n > 0 && l.sets[n-1].last >= w.oracle.committedEnd(); n-- {
			if n > 1 {
				sets = append(sets, l.sets[n-2].voters)
			} else {
				sets = append(sets, w.initial)
			}
		}
	}
	return slices.DeleteFunc(sets, func(s raft.VoterSet) bool { return len(s) == 0 })
}

// pendingSet returns the voter set that a leader's change in progress would create, or nil.
func (m *member) pendingSet() raft.VoterSet {
	if !m.up {
		return nil
	}
	switch c := m.replica.Status().VoterChange; {
	case c == nil:
		return nil
	case c.Kind == raft.ChangeAdd:
		return append(slices.Clone(m.w.votersOf(m)), raft.Voter{Key: c.Voter})
	case c.Kind == raft.ChangeRemove:
		return slices.DeleteFunc(slices.Clone(m.w.votersOf(m)), func(v raft.Voter) bool { return v.Key == c.Voter })
	}
	return nil
}

// holder returns the member that has the node id and the disk of voter v, or nil if that disk is lost.
func (w *world) holder(v raft.Voter) *member {
	for _, m := range w.members {
		if is(v, m.key) {
			return m
		}
	}
	return nil
}

// logOf returns a voter's log, or the log that it had when it lost its disk.
func (w *world) logOf(v raft.Voter) *shadow {
	if m := w.holder(v); m != nil {
		return &m.disk.log
	}
	for i := range w.lostDisks {
		if is(v, w.lostDisks[i].key) {
			return &w.lostDisks[i].log
		}
	}
	return nil
}

// copies counts the voters that hold a batch durably, or did when they lost their disks.
func (w *world) copies(voters raft.VoterSet, b *batch) (n int) {
	for _, v := range voters {
		if w.rot.had(v, b) {
			n++
		} else if l := w.logOf(v); l != nil {
			if _, durably := l.holds(b); durably {
				n++
			}
		}
	}
	return n
}

// majority reports whether the chosen members are a majority of every voter set that may be in effect.
func (w *world) majority(chosen func(*member) bool) bool {
	for _, set := range w.setsInForce() {
		n := 0
		for _, v := range set {
			if m := w.holder(v); m != nil && chosen(m) {
				n++
			}
		}
		if n < set.Majority() {
			return false
		}
	}
	return true
}

// leaderless reports whether the remaining logs make an election impossible. That can happen only if a
// disk was lost during a voter change. The newest records may then be only on members that are
// non-voters according to their own logs, and so do not campaign. Every candidate needs the vote of
// one of those members, but is refused because its log is shorter. A majority of each voter set is
// alive, but the quorum needs manual recovery.
func (w *world) leaderless() bool {
	if len(w.lostDisks) == 0 {
		return false
	}
	for _, m := range w.members {
		if !w.healed[m.host] {
			continue
		}
		set, votes := w.votersOf(m), 0
		for _, v := range set {
			if h := w.holder(v); h != nil && w.healed[h.host] && h.disk.log.position().Compare(m.disk.log.position()) <= 0 {
				votes++
			}
		}
		stands := has(set, m.key) || m.seen.role != raft.Unattached && m.seen.role != raft.Follower
		if stands && votes >= set.Majority() {
			return false
		}
	}
	return true
}

func (w *world) canElect(healed []bool) bool {
	return w.majority(func(m *member) bool { return healed[m.host] })
}

// canLose reports whether a majority would still have its disks if m lost its own.
func (w *world) canLose(m *member) bool {
	return w.majority(func(o *member) bool { return o != m })
}

// loseDisk replaces a member's disk with an empty one that has a new directory id.
func (m *member) loseDisk() {
	m.w.lostDisks = append(m.w.lostDisks, lostDisk{m.key, m.disk.log})
	m.die(true)
	m.key.DirectoryID = m.newDirectoryID()
	m.format()
	m.w.trace.member(m, "lost its disk")
}
