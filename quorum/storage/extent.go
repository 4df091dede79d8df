package storage

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Extent is what a scan of a log directory has found. Its methods are the rules that decide where the log
// ends and whether it is complete. Open, `quorum verify` and `quorum recover` all use them.
type Extent struct {
	Segments   int
	Start, End int64                 // of the valid batches
	Epochs     []raft.OffsetAndEpoch // the first offset of each epoch in them
	Snapshot   raft.OffsetAndEpoch   // the newest intact checkpoint; zero if there is none
	Committed  raft.OffsetAndEpoch   // the position in the file "committed"; zero if there is none
	EpochFile  []raft.OffsetAndEpoch // the entries of leader-epoch-checkpoint; nil if it is missing or unreadable
}

// SnapshotAhead detects a crash between installing a snapshot and deleting the log that it replaces
// (KIP-630): the log ends before the snapshot, or has a different epoch at the snapshot's end. It must
// not compare the epochs first, as an election does, because an uncommitted tail may have a later
// epoch than the snapshot and still end before it.
func (e Extent) SnapshotAhead() bool {
	switch {
	case e.Snapshot.Offset == 0:
		return false
	case e.Segments == 0 || e.Snapshot.Offset > e.End:
		return true
	case e.Snapshot.Offset <= e.Start:
		return false // the log was already replaced, or the snapshot that it needs is missing
	}
	return epochBefore(e.Epochs, e.Snapshot.Offset) != e.Snapshot.Epoch
}

// Last returns the end offset and the last epoch that the member has once it has started.
func (e Extent) Last() raft.OffsetAndEpoch {
	if e.SnapshotAhead() {
		return e.Snapshot
	}
	return raft.OffsetAndEpoch{Offset: e.End, Epoch: max(e.LastEpoch(), 0)}
}

// LastEpoch is the epoch of the record before End, which a snapshot may hold, or -1 if that is unknown.
func (e Extent) LastEpoch() raft.Epoch {
	switch n := len(e.Epochs); {
	case n > 0:
		return e.Epochs[n-1].Epoch
	case e.Snapshot.Offset > 0 && e.Snapshot.Offset == e.End:
		return e.Snapshot.Epoch
	}
	return -1
}

// WhyNotTorn returns why that many invalid bytes after End cannot be an unsynced write, or "" if they
// can. IsTorn then decides by their content.
func (e Extent) WhyNotTorn(bytes int64) string {
	switch {
	case e.End < e.Committed.Offset:
		return fmt.Sprintf("all before offset %d was committed and synced", e.Committed.Offset)
	case bytes > MaxGroup:
		return fmt.Sprintf("%d bytes follow, more than one write leaves unsynced (%d)", bytes, MaxGroup)
	}
	return ""
}

// LacksCommitted reports whether records are missing that were committed and synced.
func (e Extent) LacksCommitted() bool { return e.Last().Offset < e.Committed.Offset }

// ContradictsCommitted reports whether the log has another epoch before the committed position, and which.
// A position in epoch 0 proves nothing: retention had already deleted the last committed record when the
// file was written, and a crash may have brought that record's segment back since.
func (e Extent) ContradictsCommitted() (raft.Epoch, bool) {
	c := e.Committed
	epoch := epochBefore(e.Epochs, c.Offset)
	inLog := e.Start < c.Offset && c.Offset <= e.End
	return epoch, c.Epoch > 0 && inLog && epoch != c.Epoch
}

// ContradictsEpochFile reports whether the log begins in another epoch than leader-epoch-checkpoint
// says, and what the file says. No other rule checks the first batch if retention has deleted its
// predecessor and the next batch starts an epoch.
//
// The file is current for committed records, but it has no checksum and may be the damaged one. So the
// rule applies only if the snapshot covers the batch, where the repair loses no record.
func (e Extent) ContradictsEpochFile() (raft.Epoch, bool) {
	recorded := epochBefore(e.EpochFile, e.Start+1)
	covered := 0 < e.Start && e.Start < e.Snapshot.Offset && e.Snapshot.Offset <= e.Committed.Offset
	known := recorded > 0 && len(e.Epochs) > 0
	return recorded, covered && known && e.Epochs[0].Epoch != recorded
}

// LacksSnapshot reports whether no checkpoint holds the records before the start of the log.
func (e Extent) LacksSnapshot() bool { return e.Snapshot.Offset < e.Start }

// LacksLog reports whether the whole log was lost, given the epoch in quorum-state. A member creates its
// first segment before it enters any epoch.
func (e Extent) LacksLog(entered raft.Epoch) bool {
	return e.Segments == 0 && e.Snapshot.Offset == 0 && entered > 0
}
