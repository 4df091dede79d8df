package storage

import (
	"errors"
	"io/fs"
	"path"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// A member must be able to vote even when its disk is completely full, so quorum-state is never
// written to new space. A second file of the same length, the spare, is overwritten and synced, and
// then the two files exchange names. The old quorum-state becomes the spare for the next vote, so its
// space is never free for another process to take. Overwriting allocated bytes needs no space on ext4
// and XFS. It may on a copy-on-write file system (btrfs, ZFS), where a full disk is an error here.
//
// The spare's content is meaningless.

// writeState replaces quorum-state, and returns once that is durable. If the disk is full, the old one stays.
func (d *Dir) writeState(raw []byte) error {
	if err := d.writeSpare(raw); err != nil {
		return err
	}
	err := d.fs.Exchange(d.file(SpareFile), d.file(StateFile))
	// Fall back to a rename, which uses up the spare, if quorum-state does not exist yet or the file
	// system cannot exchange names.
	taken := errors.Is(err, fs.ErrNotExist) || errors.Is(err, errors.ErrUnsupported)
	if taken {
		err = d.fs.Rename(d.file(SpareFile), d.file(StateFile))
	}
	if err != nil {
		return err
	}
	if err := d.syncLogDir(); err != nil || !taken {
		return err
	}
	return d.provideSpare()
}

// ProvideSpare creates the spare file for quorum-state, if a full disk prevented that before.
func (d *Dir) ProvideSpare() error { return d.Log.fail(d.provideSpare()) }

// provideSpare creates the spare file if it is missing or has the wrong size. If the disk is full, it
// removes the incomplete file and returns no error.
func (d *Dir) provideSpare() error {
	info, err := d.fs.Stat(d.file(SpareFile))
	if err == nil && info.Size > 0 && info.Size%stateGrain == 0 {
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err = d.writeSpare(make([]byte, stateGrain))
	if err == nil {
		return d.syncLogDir()
	}
	if isNoSpace(err) {
		if err = d.fs.Remove(d.file(SpareFile)); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	}
	return err
}

// writeSpare overwrites or creates the spare and syncs it. Its directory entry is not synced.
func (d *Dir) writeSpare(raw []byte) (err error) {
	name := d.file(SpareFile)
	f, err := d.fs.OpenReadWrite(name)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = d.fs.Create(name)
	}
	if err != nil {
		return err
	}
	defer func() { // close before renaming: see vfs.WriteFileAtomic
		if closing := f.Close(); closing != nil && err == nil {
			err = &vfs.SyncError{Path: name, Err: closing}
		}
	}()
	if _, err := f.WriteAt(raw, 0); err != nil {
		return err
	}
	if size, err := f.Size(); err != nil {
		return err
	} else if size > int64(len(raw)) {
		if err := f.Truncate(int64(len(raw))); err != nil {
			return err
		}
	}
	if err := f.Sync(); err != nil {
		return &vfs.SyncError{Path: name, Err: err}
	}
	return nil
}

func (d *Dir) syncLogDir() error {
	dir := path.Dir(d.file(StateFile))
	if err := d.fs.SyncDir(dir); err != nil {
		return &vfs.SyncError{Path: dir, Err: err}
	}
	return nil
}
