package storage

import (
	"fmt"
	"math"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// EpochAfter returns the epoch in which a recovered or restored quorum continues, given the highest one that is known.
func EpochAfter(used raft.Epoch) (raft.Epoch, error) {
	if used > math.MaxInt32-2*EpochStep {
		return 0, fmt.Errorf("epoch %d cannot be raised by %d: it would leave too few for elections", used, EpochStep)
	}
	return used + EpochStep, nil
}

// BecomeSoleVoter leaves the directory as if its member had elected itself in next.Epoch and then
// stopped. It appends one control batch, which makes the member the only voter and carries the given
// group records. It then appends empty batches that advance the log to next.Offset (see record.Jump).
func (d *Dir) BecomeSoleVoter(next raft.OffsetAndEpoch, timestamp int64, records ...record.GroupRecord) error {
	key := raft.ReplicaKey{ID: d.meta.NodeID, DirectoryID: d.meta.DirectoryID}
	// The voter has no endpoints yet. The member writes its own when it leads, and until then no peer looks for it.
	set := raft.VoterSet{{Key: key, KRaft: raft.VersionRange{Max: 1}}}
	if err := d.WriteElectionState(raft.ElectionState{Epoch: next.Epoch, Leader: key.ID, Voted: key}, 1, set); err != nil {
		return err
	}
	self := []raft.NodeID{key.ID}
	controls := []record.Control{
		{Type: record.TypeLeaderChange, Record: raft.LeaderChange{Leader: key.ID, Voters: self, Granting: self}, GroupRecords: records},
		{Type: record.TypeKRaftVersion, Record: raft.KRaftVersion{Version: 1}},
		{Type: record.TypeVoters, Record: raft.Voters{Set: set}},
	}
	end := d.Log.End()
	batches := [][]byte{record.EncodeControls(end, next.Epoch, timestamp, controls...)}
	return d.appendSynced(slices.Concat(batches, record.Jump(end+int64(len(controls)), next.Offset, next.Epoch, timestamp)))
}

// completeJump finishes a BecomeSoleVoter that crashed after it wrote the control batch, by appending
// the empty batches that advance the offset. It recognises that case by a log that ends with a voter
// set without endpoints, which a running member never writes last.
func (d *Dir) completeJump(timestamp int64) error {
	last := d.logState.Control[len(d.logState.Control)-1]
	voters, ok := last.Record.(raft.Voters)
	if end := d.Log.End(); ok && last.Offset == end-1 && len(voters.Set[0].Endpoints) == 0 {
		return d.appendSynced(record.Jump(end, record.JumpTarget(end), d.Log.LastEpoch(), timestamp))
	}
	return nil
}

func (d *Dir) appendSynced(batches [][]byte) error {
	if err := d.Log.Append(0, batches...); err != nil {
		return err
	}
	_, err := d.Log.Flush()
	return err
}
