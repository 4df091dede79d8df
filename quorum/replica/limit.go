package replica

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// Only a new snapshot frees space, and it must fit next to the previous one. If the live data grew beyond
// half of the volume, no snapshot would ever fit again, and not even deleting keys would help. So the leader
// stops accepting values before that, and still accepts tombstones.

// DataLimit is the size at which the leader accepts only tombstones, in bytes. It applies to the newest
// snapshot plus the log after it. It is 0 if there is no limit: without compaction, or on a volume of
// unknown size.
func (r *Replica) DataLimit() int64 {
	if o := &r.cfg.Snapshots; o.Opaque || o.Bytes == 0 {
		return 0
	}
	// The volume must hold the data twice, as the old and the new snapshot. It must also hold one segment
	// that a snapshot mostly covers, but that cannot be deleted yet. The slack is for the append that
	// crosses the limit, which is also stored twice, and for the space that writing a snapshot must leave
	// free. The limit is at most 7/16 of the usable space, to stay safely below half.
	usable, slack := r.volume-r.dir.BallastSize(), min(r.volume/8, 3*storage.MaxGroup)
	return max(0, min(usable/16*7, (usable-r.dir.SegmentSize()-slack)/2))
}

// measureVolume rereads the size of the volume, at most once per spaceEvery, to notice an expansion.
func (r *Replica) measureVolume() {
	if r.volume > 0 && r.now >= r.nextVolume {
		r.volume, r.nextVolume = r.dir.CurrentVolumeSize(), r.now.Add(spaceEvery)
	}
}

// DataBytes is the size that DataLimit applies to. It overestimates the live data until the next snapshot.
func (r *Replica) DataBytes() int64 { return r.snapshots.newest.Size + r.snapshots.since }

// nearLimit reports whether the log after the newest snapshot has used half of the room that this
// snapshot left below DataLimit. A new snapshot is then due, so that overwritten records stop counting
// towards the limit.
func (r *Replica) nearLimit() bool {
	limit := r.DataLimit()
	return limit > 0 && r.snapshots.since > (limit-r.snapshots.newest.Size)/2
}

// rejectOverLimit rejects a batch with values while the data exceeds the limit, and reports whether it did.
func (r *Replica) rejectOverLimit(e Produce) bool {
	limit := r.DataLimit()
	if !r.leads || !e.Batch.hasValues || limit == 0 || r.DataBytes() <= limit {
		return false
	}
	r.producers.Propose(e.ID, e.Batch.producer)
	// Record the rejection, so that the producer's later batches are not accepted before this one.
	r.producers.Refused(r.now, e.ID, e.Batch.producer.ProducerID)
	r.rejectProduce(e.ID, raft.KafkaStorageError, fmt.Sprintf(
		"the data takes %d bytes, and this volume can hold %d: delete keys (tombstones are accepted) or grow the volumes", r.DataBytes(), limit))
	return true
}
