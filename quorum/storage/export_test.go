package storage

import (
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// The codecs of the small files, for tests that compare bytes with Kafka's.
var (
	EncodeQuorumState = encodeQuorumState
	PlainQuorumState  = plainQuorumState
	DecodeQuorumState = decodeQuorumState
	EncodeEpochs      = encodeEpochs
	DecodeEpochs      = decodeEpochs
	EncodePartition   = encodePartition
	DecodePartition   = decodePartition
	EncodeMeta        = encodeMeta
	DecodeMeta        = decodeMeta
	DecodeCommitted   = decodeCommitted
)

// WithAnyEpochs returns options under which epochs need no LeaderChange and no quorum-state, so that a test
// can write a log without simulating elections.
func WithAnyEpochs(o Options) Options {
	o.anyEpochs = true
	return o
}

// EncodeCommitted makes the file committed.
func EncodeCommitted(offset int64, epoch raft.Epoch) []byte {
	return encodeCommitted(raft.OffsetAndEpoch{Offset: offset, Epoch: epoch})
}

// ListUnchecked lists any file as the oldest checkpoint.
func (d *Dir) ListUnchecked(f vfs.File, id raft.OffsetAndEpoch, size int64) {
	c := &checkpoint{CheckpointInfo: CheckpointInfo{ID: id, Size: size}, view: view{file: share(f)}}
	d.checkpoints.list = append([]*checkpoint{c}, d.checkpoints.list...)
}
