package storage

import (
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// WithAnyEpochs returns options under which epochs need no LeaderChange and no quorum-state, so that a test
// can write a log without simulating elections.
func WithAnyEpochs(o Options) Options {
	o.anyEpochs = true
	return o
}

// ListUnchecked lists any file as the oldest checkpoint.
func (d *Dir) ListUnchecked(f vfs.File, id raft.OffsetAndEpoch, size int64) {
	c := &checkpoint{CheckpointInfo: CheckpointInfo{ID: id, Size: size}, view: view{file: share(f)}}
	d.checkpoints.list = append([]*checkpoint{c}, d.checkpoints.list...)
}
