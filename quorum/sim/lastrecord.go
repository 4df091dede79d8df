package sim

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// This file checks one invariant:
//
//	EndsWithRecord  if the topic has a record, one is at its last offset, after a compaction and after a recovery

// deletedKey is the key of all tombstones. It never has a value, so compaction may drop any of them that
// is not the last record.
const deletedKey = "deleted"

// checkLastRecord checks a checkpoint that ends at offset end, and whose last record is at offset got.
func (o *oracle) checkLastRecord(m *member, end, got int64) {
	for _, b := range slices.Backward(o.covered(end)) {
		if b.IsControl() {
			continue
		}
		if got != b.last && o.w.plan.deletes { // otherwise ConsistentCommittedData implies it
			o.w.violate("EndsWithRecord", "node %d, checkpoint %d: its last record is at offset %d, want %d", m.id, end, got, b.last)
		}
		return
	}
}

// checkRecovery recovers the quorum from a copy of one member's disk, as a power failure would leave it.
func (w *world) checkRecovery() {
	d := newDice(w.plan.seed, "recovery")
	m := w.members[d.IntN(len(w.members))]
	if !w.plan.deletes || !m.up || w.rot.affects(m) {
		return
	}
	disk := m.disk.mem.CrashClone(d.Rand, 0.5)
	report, err := inspect.Verify(disk, dataDir, nil)
	var done storage.Recovered
	if err == nil {
		done, err = storage.RecoverQuorum(disk, dataDir, storage.QuorumRecovery{Last: report.Logs[0].Last, NodeID: raft.None})
	}
	var dir *storage.Dir
	last := int64(-1)
	if err == nil {
		dir, err = storage.Open(disk, dataDir, storage.Options{NodeID: raft.None, OnBatch: func(b record.Batch) {
			for delta := range records(b.Raw) {
				last = b.BaseOffset + int64(delta)
			}
		}})
	}
	if err != nil {
		w.violate("RecoversFromCrash", "recover from the disk of node %d: %v", m.id, err)
		return
	}
	defer dir.Abandon()
	if !done.Already && last >= 0 && last != dir.Log.End()-1 {
		w.violate("EndsWithRecord", "node %d after a recovery: the last record is at offset %d, the log ends at %d", m.id, last, dir.Log.End())
	}
}
