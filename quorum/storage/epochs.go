package storage

import (
	"path"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// AssignEpoch records that an epoch begins at an offset. A new leader calls it before it writes, and
// Append calls it for the first batch of a new epoch. It does nothing if the epoch is already the
// latest and began no later. It removes entries that contradict the new one.
//
// It does not wait for the disk. Open reads the epochs from the log, and quorum-state holds the current
// epoch. leader-epoch-checkpoint serves only Kafka's tools and Extent.ContradictsEpochFile, and
// WriteCommitted updates it within a second. Writing it here would add two fsyncs on the new leader and
// on each follower to every election.
func (l *Log) AssignEpoch(p raft.OffsetAndEpoch) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed != nil {
		return l.failed
	}
	l.assignEpoch(p)
	return nil
}

// assignEpoch is AssignEpoch for callers that hold mu.
func (l *Log) assignEpoch(p raft.OffsetAndEpoch) {
	if n := len(l.epochs); n > 0 && l.epochs[n-1].Epoch == p.Epoch && l.epochs[n-1].Offset <= p.Offset {
		return
	}
	l.epochs, l.epochsStale = assign(slices.Clone(l.epochs), p), true
}

// assign appends the entry p, after removing the entries whose epoch or offset is not lower than that
// of p. It changes nothing if the last entry has the same epoch and begins no later.
func assign(epochs []raft.OffsetAndEpoch, p raft.OffsetAndEpoch) []raft.OffsetAndEpoch {
	if n := len(epochs); n > 0 && epochs[n-1].Epoch == p.Epoch && epochs[n-1].Offset <= p.Offset {
		return epochs
	}
	for n := len(epochs); n > 0 && (epochs[n-1].Epoch >= p.Epoch || epochs[n-1].Offset >= p.Offset); n-- {
		epochs = epochs[:n-1]
	}
	return append(epochs, p)
}

// writeEpochs writes leader-epoch-checkpoint if it is out of date. Except during Open, the caller must
// hold the mutex committed.writing.
func (l *Log) writeEpochs() error {
	l.mu.Lock()
	stale, data := l.epochsStale, EncodeEpochs(l.epochs)
	l.epochsStale = false
	l.mu.Unlock()
	if !stale {
		return nil
	}
	if err := vfs.WriteFileAtomic(l.fs, path.Join(l.dir, EpochFile), data); err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.epochsStale = true
		return err
	}
	return nil
}

// EndOffsetForEpoch implements OffsetForLeaderEpoch. It returns the largest known epoch at or below e
// and the offset where it ends. For an epoch before the first known one, it returns e and the offset
// where the first begins. It returns false if e is after the last epoch or the log has none.
func (l *Log) EndOffsetForEpoch(e raft.Epoch) (raft.OffsetAndEpoch, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := len(l.epochs)
	switch {
	case n == 0 || e > l.epochs[n-1].Epoch:
		return raft.OffsetAndEpoch{}, false
	case e == l.epochs[n-1].Epoch:
		return raft.OffsetAndEpoch{Offset: l.active().next, Epoch: e}, true
	case e < l.epochs[0].Epoch:
		return raft.OffsetAndEpoch{Offset: l.epochs[0].Offset, Epoch: e}, true
	}
	i := 0
	for l.epochs[i+1].Epoch <= e {
		i++
	}
	return raft.OffsetAndEpoch{Offset: l.epochs[i+1].Offset, Epoch: l.epochs[i].Epoch}, true
}

// epochBefore is the epoch of the record before offset; 0 if there is none.
func epochBefore(epochs []raft.OffsetAndEpoch, offset int64) raft.Epoch {
	for _, e := range slices.Backward(epochs) {
		if e.Offset < offset {
			return e.Epoch
		}
	}
	return 0
}

// truncateEpochs drops the epochs that begin at or after offset. The caller holds mu.
func (l *Log) truncateEpochs(offset int64) {
	n := len(l.epochs)
	for n > 0 && l.epochs[n-1].Offset >= offset {
		n--
	}
	if n < len(l.epochs) {
		l.epochs, l.epochsStale = slices.Clip(l.epochs[:n]), true
	}
}
