package storage

import (
	"sync/atomic"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Check validates a local checkpoint that a peer has begun to download. This member sends the file
// without validating it. The peer would detect corruption, but could only ask for the same corrupt
// file again, so the sender has to find the corruption too.
type Check struct {
	d        *Dir
	of       checkpoint
	canceled atomic.Bool
}

// BeginCheck keeps the checkpoint's file open for a check. Unless it fails, the caller must call Run.
// It returns ErrNoCheckpoint if there is no checkpoint with that id. Any goroutine may call it.
func (d *Dir) BeginCheck(id raft.OffsetAndEpoch) (*Check, error) {
	of, _, err := d.acquireCheckpoint(id, 0, 0)
	if err != nil {
		return nil, err
	}
	return &Check{d: d, of: of}, nil
}

// Run validates the checkpoint. It may run on any goroutine, concurrently with everything except
// Close. Corruption is a LOG_CORRUPT Fault, which stops the directory; the next Open decides what can
// replace the checkpoint. ErrCanceled is not a fault.
func (c *Check) Run() error {
	defer c.of.file.release()
	err := inspect(c.of.ID).all(cancelable{c.of.file, &c.canceled})
	switch {
	case c.canceled.Load():
		return ErrCanceled
	case damaged(err):
		err = fault(LogCorrupt, "%s is corrupt: %v", c.of.name, err)
	}
	return c.d.Log.fail(err)
}

// Cancel makes a running Run return soon, with ErrCanceled. Any goroutine may call it.
func (c *Check) Cancel() { c.canceled.Store(true) }

type cancelable struct {
	vfs.File
	canceled *atomic.Bool
}

func (c cancelable) ReadAt(p []byte, off int64) (int, error) {
	if c.canceled.Load() {
		return 0, ErrCanceled
	}
	return c.File.ReadAt(p, off)
}
