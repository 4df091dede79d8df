package published

import (
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// ServesStaleReads reports whether this member's committed records may stand in for the quorum's while there is no leader.
// They may not if the member is still filling a new or repaired disk, because its log may then end long in the past.
//
// Across a restart, the file "lacks" tells whether a member had caught up. A member with observer.only does not write
// that file, so it must have caught up since it started.
func (v *View) ServesStaleReads(observerOnly bool) bool {
	if v.Stuck > 0 || v.Contradiction != "" {
		return false
	}
	return v.CaughtUp || !observerOnly && v.Committed > 0 && v.Lacks == raft.OffsetAndEpoch{}
}

// Age returns how long ago this member last knew that it had all committed records, or wire.UnknownAge.
func (v *View) Age(now raft.Instant) time.Duration {
	at := v.LastCurrent()
	if at < 0 {
		return wire.UnknownAge
	}
	return time.Duration(now - at)
}

// LastCurrent returns when this member last knew that it had all committed records, or -1. For a leader, that is when
// a majority of the voters had last fetched from it.
func (v *View) LastCurrent() raft.Instant {
	if !v.EpochCommitted() {
		return v.CurrentAt
	}
	var fetches []raft.Instant
	for _, p := range v.Progress {
		if v.Voters.Contains(p.Key) {
			fetches = append(fetches, p.LastFetch)
		}
	}
	if len(fetches) < v.Voters.Majority() {
		return v.CurrentAt
	}
	slices.Sort(fetches)
	return max(v.CurrentAt, fetches[len(fetches)-v.Voters.Majority()])
}
