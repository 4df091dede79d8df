package storage

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// WriteLacks durably records a committed position that the log has not reached. The zero position
// removes the file. The removal is not synced: if the file reappears, it names a position that the log
// has reached.
func (d *Dir) WriteLacks(p raft.OffsetAndEpoch) error {
	if err := d.Log.failure(); err != nil {
		return err
	}
	if p.Offset > 0 {
		return d.Log.fail(vfs.WriteFileAtomic(d.fs, d.file(lacksFile), encodeCommitted(p)))
	}
	if err := d.fs.Remove(d.file(lacksFile)); !errors.Is(err, fs.ErrNotExist) {
		return d.Log.fail(err)
	}
	return nil
}

// readLacks reads the file lacks. It returns the zero position if there is none.
func (d *Dir) readLacks(names []string) (p raft.OffsetAndEpoch, err error) {
	if !slices.Contains(names, lacksFile) {
		return p, nil
	}
	raw, err := vfs.ReadFile(d.fs, d.file(lacksFile))
	if err != nil {
		return p, err
	}
	if p, err = decodeCommitted(raw); err != nil {
		return p, fault(StateFileCorrupt, "%s: %v; %s", d.file(lacksFile), err, doLacks)
	}
	return p, nil
}
