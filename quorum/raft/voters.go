package raft

import (
	"fmt"
	"slices"
)

// voterHistory holds every voter set and kraft.version in the log with its offset, so that a
// truncation can undo them. A set takes effect when it is appended, committed or not (KIP-853).
type voterHistory struct {
	static   VoterSet
	sets     []votersAt
	versions []versionAt
	past     bool // this replica was in a voter set that has been trimmed from the history
}

type votersAt struct {
	offset int64
	set    VoterSet
}

type versionAt struct {
	offset  int64
	version int16
}

func newVoterHistory(cfg Config) (voterHistory, error) {
	h := voterHistory{static: cfg.StaticVoters}
	for _, c := range cfg.Log.Control {
		h.add(c.Offset, c.Record)
	}
	for _, s := range h.sets {
		if _, err := NewVoterSet(s.set...); err != nil {
			return h, fmt.Errorf("voters at offset %d: %w", s.offset, err)
		}
	}
	return h, nil
}

func (h *voterHistory) add(offset int64, r ControlRecord) {
	switch r := r.(type) {
	case Voters:
		h.sets = append(h.sets, votersAt{offset, r.Set})
	case KRaftVersion:
		h.versions = append(h.versions, versionAt{offset, r.Version})
	case LeaderChange:
	}
}

func (h *voterHistory) truncate(end int64) {
	h.sets = slices.DeleteFunc(h.sets, func(s votersAt) bool { return s.offset >= end })
	h.versions = slices.DeleteFunc(h.versions, func(v versionAt) bool { return v.offset >= end })
}

// current returns the voter set in effect. Static voters apply only at kraft.version 0: their entries
// have no directory id, so at a later version they would make a voter of a replica that lost its disk.
func (h *voterHistory) current() VoterSet {
	if len(h.sets) == 0 {
		if h.version() > 0 {
			return nil
		}
		return h.static
	}
	return h.sets[len(h.sets)-1].set
}

// offset returns the log offset of the current set; -1 if it comes from the bootstrap checkpoint or
// the configuration.
func (h *voterHistory) offset() int64 {
	if len(h.sets) == 0 {
		return -1
	}
	return h.sets[len(h.sets)-1].offset
}

// mayCount reports whether key is in a set that some replica may be using: the newest set known to be
// committed, or a later one.
func (h *voterHistory) mayCount(key ReplicaKey, committed int64) bool {
	for _, s := range slices.Backward(h.sets) {
		if s.set.Contains(key) {
			return true
		}
		if s.offset < committed {
			break
		}
	}
	return false
}

// had reports whether an earlier voter set contained this replica. Sets that this process has trimmed
// count; sets trimmed before it started do not.
func (h *voterHistory) had(self ReplicaKey) bool {
	return h.past || holdsVoter(h.sets[:max(len(h.sets)-1, 0)], self)
}

func holdsVoter(sets []votersAt, key ReplicaKey) bool {
	return slices.ContainsFunc(sets, func(s votersAt) bool { return s.set.Contains(key) })
}

func (h *voterHistory) version() int16 {
	if len(h.versions) == 0 {
		return 0
	}
	return h.versions[len(h.versions)-1].version
}

// controlAppended applies the records of a control batch that is being appended. It returns false
// after a fatal error.
func (n *Node) controlAppended(b Batch) bool {
	for i, r := range b.Control {
		if v, ok := r.(KRaftVersion); ok && (v.Version < n.cfg.KRaft.Min || v.Version > n.cfg.KRaft.Max) {
			n.fatal(InconsistentState, "the log raises kraft.version to %d at offset %d: this version supports %d to %d",
				v.Version, b.BaseOffset+int64(i), n.cfg.KRaft.Min, n.cfg.KRaft.Max)
			return false
		}
		n.voters.add(b.BaseOffset+int64(i), r)
	}
	return true
}

// votersChanged adopts the newest voter set after an append or a truncation.
func (n *Node) votersChanged() {
	if l := n.leader; l != nil && !sameSlice(l.set, n.voters.current()) {
		l.track(n)
	}
}

// isVoter reports whether the newest voter set, committed or not, contains this replica.
func (n *Node) isVoter() bool { return n.voters.current().Contains(n.cfg.Self) }

// electable reports whether this replica takes part in elections. A voter does, and so does a former
// voter whose removal may not be committed. If the removal exists only in this replica's log, the
// other voters still need its vote, but cannot get it because their logs are shorter. So the replica
// must campaign itself, in order to replicate the removal. It uses the newest voter set and does not
// count its own vote (Ongaro's thesis, 4.2.2).
func (n *Node) electable() bool {
	return n.isVoter() || n.voters.mayCount(n.cfg.Self, n.committed)
}

// alone reports whether this replica is the only voter.
func (n *Node) alone() bool { return n.isVoter() && len(n.voters.current()) == 1 }

// removed reports whether this leader has committed a voter set without itself and must step down.
// After a disk rollback, a majority of the voters may lack committed records. The leader then stays
// until they have caught up, because it can never be elected again to supply those records.
func (n *Node) removed() bool {
	removalCommitted := !n.isVoter() && n.voters.offset() < n.highWatermark
	return n.role == Leader && removalCommitted && n.leader.majorityHas(n.highWatermark)
}

// sameSlice reports whether a and b share their backing array. Voter sets are immutable, so that is a cheap test for "unchanged".
func sameSlice(a, b VoterSet) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// sameVoter reports whether two entries are equal, ignoring the order of endpoints.
func sameVoter(a, b Voter) bool {
	if a.Key != b.Key || a.KRaft != b.KRaft || len(a.Endpoints) != len(b.Endpoints) {
		return false
	}
	for _, e := range a.Endpoints {
		if !slices.Contains(b.Endpoints, e) {
			return false
		}
	}
	return true
}

// ownEntry returns this replica's correct entry for the voter set.
func (n *Node) ownEntry() Voter {
	return Voter{Key: n.cfg.Self, Endpoints: n.cfg.Endpoints, KRaft: n.cfg.KRaft}
}

// entryInPlaceOf returns the leader's own entry for the voter set, but keeps the controller address of
// its previous entry, old. That address changes only after a follower has reached the leader at the
// new one (see confirmEndpoint).
func (n *Node) entryInPlaceOf(old Voter) Voter {
	own := n.ownEntry()
	if known, ok := Find(old.Endpoints, n.cfg.Listener); ok {
		own.Endpoints = moved(own.Endpoints, known)
	}
	return own
}

// openingRecords are the first records of a leader's epoch, in one control batch. The first leader of a quorum copies
// kraft.version and the voters from the bootstrap checkpoint into the log, and each leader corrects its own entry.
func (n *Node) openingRecords(granting []NodeID) []ControlRecord {
	set := n.voters.current()
	change := LeaderChange{Leader: n.cfg.Self.ID, Granting: granting}
	for _, v := range set {
		change.Voters = append(change.Voters, v.Key.ID)
	}
	records := []ControlRecord{change}
	if n.voters.version() < 1 {
		return records
	}
	old, _ := set.ByID(n.cfg.Self.ID)
	own := n.entryInPlaceOf(old)
	if n.voters.offset() >= 0 && (!n.isVoter() || sameVoter(old, own)) {
		return records // a leader that is being removed must not add itself back
	}
	return append(records, KRaftVersion{n.voters.version()}, Voters{set.with(own)})
}
