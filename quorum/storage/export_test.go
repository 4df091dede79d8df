package storage

import (
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const EpochSpread = epochSpread

// ListUnchecked lists any file as the oldest checkpoint.
func (d *Dir) ListUnchecked(f vfs.File, id raft.OffsetAndEpoch, size int64) {
	c := &checkpoint{CheckpointInfo: CheckpointInfo{ID: id, Size: size}, view: view{file: share(f)}}
	d.checkpoints.list = append([]*checkpoint{c}, d.checkpoints.list...)
}
