package storage

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// WriteLacks durably records, in the file "lacks", a committed position that the log has not reached
// yet.
//
// The zero position removes the file. The removal is durable too, because the file may hold a position
// in a future epoch (see Quarantine). If it reappeared after a crash, it would keep the member from
// voting.
func (d *Dir) WriteLacks(p raft.OffsetAndEpoch) error {
	if err := d.Log.failure(); err != nil {
		return err
	}
	if p.Offset > 0 {
		return d.Log.fail(vfs.WriteFileAtomic(d.fs, d.file(LacksFile), EncodeCommitted(p)))
	}
	if err := d.fs.Remove(d.file(LacksFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d.Log.fail(err)
	}
	return d.Log.fail(d.syncLogDir())
}

// readLacks reads the file "lacks". It returns the zero position if the file is not among names.
func (d *Dir) readLacks(names []string) (p raft.OffsetAndEpoch, err error) {
	if !slices.Contains(names, LacksFile) {
		return p, nil
	}
	raw, err := vfs.ReadFile(d.fs, d.file(LacksFile))
	if err != nil {
		return p, err
	}
	if p, err = DecodeCommitted(raw); err != nil {
		return p, repairable(fault(StateFileCorrupt, "%s: %v", d.file(LacksFile), err))
	}
	return p, nil
}

// RecordEnd writes the durable end of the log to the file "lacks". The member calls it before it exits
// because of corruption. The next process may mistake damage near the end of the log for a torn write,
// and truncate it. The file tells that process that records are missing, so that it does not vote as
// if it had never had them.
func (d *Dir) RecordEnd() error {
	l := d.Log
	l.mu.RLock()
	end := raft.OffsetAndEpoch{Offset: l.flushed, Epoch: epochBefore(l.epochs, l.flushed)}
	l.mu.RUnlock()
	known, err := d.readLacks([]string{LacksFile})
	if err != nil && !errors.Is(err, fs.ErrNotExist) || known.Compare(end) >= 0 {
		return err
	}
	return vfs.WriteFileAtomic(d.fs, d.file(LacksFile), EncodeCommitted(end))
}
