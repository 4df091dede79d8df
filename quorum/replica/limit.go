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
	// The volume must hold the data twice, and a segment that is mostly covered but cannot be deleted yet. The
	// slack is for the batch group that crosses the limit, twice, and for the space that a snapshot leaves free.
	usable, slack := r.volume-r.dir.BallastSize(), min(r.volume/8, 3*storage.MaxGroup)
	return max(0, min(usable/16*7, (usable-r.dir.SegmentSize()-slack)/2))
}

// measureVolume notices, within spaceEvery, when the volume has grown.
func (r *Replica) measureVolume() {
	if r.volume > 0 && r.now >= r.nextVolume {
		r.volume, r.nextVolume = r.dir.CurrentVolumeSize(), r.now.Add(spaceEvery)
	}
}

// DataBytes is the size that DataLimit applies to. It overestimates the live data until the next snapshot.
func (r *Replica) DataBytes() int64 { return r.snapshots.newest.Size + r.snapshots.since }

// nearLimit reports whether the log has used half of the space between the newest snapshot and the limit.
// A snapshot then shows how much of it is live.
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
	r.producers.Refused(r.now, e.ID, e.Batch.producer.ProducerID) // so that its later batches do not overtake it
	r.rejectProduce(e.ID, raft.KafkaStorageError, fmt.Sprintf(
		"the data takes %d bytes, and this volume can hold %d: delete keys (tombstones are accepted) or grow the volumes", r.DataBytes(), limit))
	return true
}
