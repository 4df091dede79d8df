package storage

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Once the Raft core has decided to append, the write must succeed or the process exits. The core
// relies on the reported free space, which can be wrong: statfs may not show a quota, or another
// process may use the space first. So the directory keeps a file that only reserves space, the
// ballast. When a write fails with a full disk, the member deletes the ballast and retries the write.
// It accepts no new appends until it has recreated the ballast (see Dir.Free).
//
// The ballast's content is meaningless. If another process takes the freed space first, the member
// exits as it would without a ballast.

// DefaultBallast is the default size of the ballast file: enough for the largest single write to the
// log, plus the file system's metadata for that write.
const DefaultBallast = MaxGroup + fullBytes

// HasBallast reports whether the ballast exists or is disabled.
func (d *Dir) HasBallast() bool { return d.ballast }

// findBallast runs at startup. It creates the ballast file, or removes it if the ballast is disabled.
// An existing file that is large enough is left alone.
func (d *Dir) findBallast(names []string) error {
	there := slices.Contains(names, BallastFile)
	if d.o.Ballast <= 0 {
		d.ballast = true
		if there {
			return d.removeBallast()
		}
		return nil
	}
	if there {
		info, err := d.fs.Stat(d.file(BallastFile))
		if err != nil {
			return err
		}
		d.ballast = info.Size >= d.o.Ballast
		if d.ballast {
			return nil
		}
	}
	return d.provideBallast()
}

// ProvideBallast recreates a missing ballast if there is enough space. HasBallast reports the result.
func (d *Dir) ProvideBallast() error {
	if d.ballast {
		return nil
	}
	if err := d.Log.failure(); err != nil {
		return err
	}
	return d.Log.fail(d.provideBallast())
}

func (d *Dir) provideBallast() error {
	free, unknown := d.fs.FreeSpace(d.path)
	d.refused = false
	if unknown == nil && free < d.o.Ballast {
		return nil
	}
	err := d.allocateBallast()
	if isNoSpace(err) {
		d.refused = unknown != nil || free >= 2*d.o.Ballast
		if err := d.fs.Remove(d.file(BallastFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	d.ballast = err == nil
	return err
}

func (d *Dir) allocateBallast() (err error) {
	name := d.file(BallastFile)
	f, err := d.fs.Create(name)
	if err != nil {
		return err
	}
	defer func() {
		if closing := f.Close(); closing != nil && err == nil {
			err = &vfs.SyncError{Path: name, Err: closing}
		}
	}()
	if err := f.Allocate(d.o.Ballast); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return &vfs.SyncError{Path: name, Err: err}
	}
	return d.syncLogDir()
}

// ReleaseBallast deletes the ballast to free its space. It returns false if there is none.
func (d *Dir) ReleaseBallast() (bool, error) {
	if err := d.Log.failure(); err != nil || !d.ballast || d.o.Ballast <= 0 {
		return false, err
	}
	d.ballast = false
	if err := d.removeBallast(); err != nil {
		return false, d.Log.fail(err)
	}
	return true, nil
}

// removeBallast deletes the ballast file and syncs the directory, because some file systems do not
// reuse the freed space before that sync.
func (d *Dir) removeBallast() error {
	if err := d.fs.Remove(d.file(BallastFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.syncLogDir()
}
