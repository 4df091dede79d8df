package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// survivor returns the directory of node 1 in a quorum of three voters, and the end of its log.
func survivor(t *testing.T, id raft.NodeID) (*vfs.Mem, raft.OffsetAndEpoch) {
	t.Helper()
	set := voters()
	for other := range raft.NodeID(2) {
		set = append(set, raft.Voter{Key: raft.ReplicaKey{ID: 2 + other, DirectoryID: raft.UUID{0: byte(2 + other)}}, KRaft: raft.VersionRange{Max: 1}})
	}
	fsys := vfs.NewMem()
	if err := storage.Format(fsys, dataDir, storage.FormatOptions{ClusterID: "clusterA", NodeID: id, KRaftVersion: 1, DirectoryID: dir1}); err != nil {
		t.Fatal(err)
	}
	d := open(t, fsys, storage.Options{NodeID: id})
	if err := d.WriteElectionState(raft.ElectionState{Epoch: 3, Leader: 2, Voted: raft.NoReplica}, 1, nil); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, d, record.EncodeControl(0, 3, 1000, raft.LeaderChange{Leader: 2}, raft.KRaftVersion{Version: 1}, raft.Voters{Set: set}), batch(3, 3, 5), batch(8, 3, 2))
	mustFlush(t, d)
	d.MarkCommitted(0, 8)
	mustClose(t, d)
	return fsys, raft.OffsetAndEpoch{Offset: 10, Epoch: 3}
}

// soleVoter opens a recovered directory, and checks that the member is the only voter and that the
// earlier log is unchanged.
func soleVoter(fsys vfs.FS, key raft.ReplicaKey, before []byte) error {
	d, err := storage.Open(fsys, dataDir, storage.Options{NodeID: key.ID})
	if err != nil {
		return err
	}
	defer d.Abandon()
	var set raft.VoterSet
	for _, c := range d.LogState().Control {
		if v, ok := c.Record.(raft.Voters); ok {
			set = v.Set
		}
	}
	if len(set) != 1 || set[0].Key != key {
		return fmt.Errorf("voters %v, want %s alone", set, key)
	}
	if s := d.ElectionState(); s.Epoch != d.Log.LastEpoch() || s.Epoch <= storage.EpochStep || s.Leader != key.ID || s.Voted != key {
		return fmt.Errorf("state %+v, and the log ends in epoch %d", s, d.Log.LastEpoch())
	}
	if end := d.Log.End(); end != 2*record.JumpUnit {
		return fmt.Errorf("the log ends at %d, want a jump to %d", end, 2*record.JumpUnit)
	}
	var all []byte
	err = d.Log.Walk(0, 10, func(b record.Batch) error {
		all = append(all, b.Raw...)
		return nil
	})
	if !bytes.Equal(all, before) {
		err = errors.Join(err, errors.New("the records are not those from before"))
	}
	return err
}

// A killed recovery loses nothing, and running it again completes it.
func TestRecoveryKilledAtEveryWrite(t *testing.T) {
	for _, test := range []struct {
		name           string
		was, new, then raft.NodeID
	}{{"voter", 1, raft.None, 1}, {"observer", 1000, 2, 2}} {
		t.Run(test.name, func(t *testing.T) {
			disk, last := survivor(t, test.was)
			d := open(t, disk, storage.Options{NodeID: test.was})
			before := content(t, d, last.Offset)
			mustClose(t, d)
			key := raft.ReplicaKey{ID: test.then, DirectoryID: dir1}
			rng := rand.New(rand.NewPCG(1, 2))
			recovery := storage.QuorumRecovery{Last: last, NodeID: test.new, Timestamp: 2000}
			points := 0
			again := func(disk *vfs.Mem) error {
				if _, err := storage.RecoverQuorum(disk, dataDir, recovery); err != nil {
					return err
				}
				if r, err := inspect.Verify(disk, dataDir, nil); err != nil || !r.Whole() {
					return fmt.Errorf("verify: %v, %w", r.Findings, err)
				}
				return soleVoter(disk, key, before)
			}
			_, err := storage.RecoverQuorum(vfs.WithFaults(disk, func(c vfs.Call) error {
				if !c.Op.Writes() {
					return nil
				}
				points++
				for _, survival := range []float64{0, 0.5, 1} {
					if err := again(disk.CrashClone(rng, survival)); err != nil {
						t.Errorf("killed before %s %s at %d, survival %v: %v", c.Op, c.Path, c.Offset, survival, err)
					}
				}
				return nil
			}), dataDir, recovery)
			if err != nil || points < 5 {
				t.Fatalf("%d writes, %v", points, err)
			}
			if err := again(disk); err != nil {
				t.Errorf("once more: %v", err)
			}
		})
	}
}

// The user's acceptance does not apply to a log that has changed since.
func TestRecoveryOfALogThatWentOn(t *testing.T) {
	disk, last := survivor(t, 1)
	last.Offset--
	if _, err := storage.RecoverQuorum(disk, dataDir, storage.QuorumRecovery{Last: last, NodeID: raft.None}); !errors.Is(err, storage.ErrLogMoved) {
		t.Errorf("got %v", err)
	}
	d := open(t, disk, storage.Options{NodeID: 1})
	defer d.Abandon()
	if d.Log.End() != 10 || d.ElectionState().Epoch != 3 {
		t.Errorf("the log ends at %d, state %+v", d.Log.End(), d.ElectionState())
	}
}
