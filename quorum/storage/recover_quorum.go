package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// QuorumRecovery says what RecoverQuorum makes of a directory. Zero values are the defaults named.
type QuorumRecovery struct {
	Topic     string              // "": DefaultTopic
	Last      raft.OffsetAndEpoch // where the log ends, as a person has seen and accepted it
	NodeID    raft.NodeID         // id that the member goes on with; None: its own
	Timestamp int64               // of the records, milliseconds since 1970
}

// Recovered is what RecoverQuorum has made.
type Recovered struct {
	Voter   raft.ReplicaKey
	Epoch   raft.Epoch
	Already bool // it was so before
}

// EpochStep is how far a recovery raises the epoch: beyond all that voters who are believed to be gone can have reached.
const EpochStep = 1_000_000

// ErrLogMoved is a log that does not end where it should.
var ErrLogMoved = errors.New("the log does not end where it did")

// RecoverQuorum makes the member of a directory the only voter of its quorum, for when most of the voters' disks are gone. It
// leaves the directory as if the member had been elected by itself, in an epoch far above all others, and had stopped. So
// everything else follows from the rules of every day: it elects itself when it starts, and others follow its higher epoch.
//
// One control batch decides. Until it is on disk the old voters are in force; a process that is killed before can be started as
// before, or the recovery run again. Once it is there, running it again changes nothing.
func RecoverQuorum(fsys vfs.FS, dir string, o QuorumRecovery) (Recovered, error) {
	options := Options{NodeID: raft.None, Topic: o.Topic}.withDefaults() // without a ballast, so that there is room; the next start makes it again
	b, err := vfs.ReadFile(fsys, path.Join(dir, options.Topic+"-0", PartitionFile))
	if err == nil {
		options.TopicID, err = DecodePartition(b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Recovered{}, fmt.Errorf("%s: %w (no data is lost: delete it, and the next start writes it again)", PartitionFile, err)
	}
	d, err := Open(fsys, dir, options)
	if err != nil {
		return Recovered{}, err
	}
	r, err := d.recoverQuorum(o)
	if err != nil {
		d.Abandon()
		return r, err
	}
	return r, d.Close()
}

func (d *Dir) recoverQuorum(o QuorumRecovery) (Recovered, error) {
	key := raft.ReplicaKey{ID: o.NodeID, DirectoryID: d.meta.DirectoryID}
	if key.ID == raft.None {
		key.ID = d.meta.NodeID
	}
	last := raft.OffsetAndEpoch{Offset: d.Log.End(), Epoch: d.Log.LastEpoch()}
	if s := d.logState.Snapshot; s != nil {
		last.Epoch = max(last.Epoch, s.Epoch)
	}
	if set := latestVoters(d.logState.Control); len(set) == 1 && set[0].Key == key {
		return Recovered{Voter: key, Epoch: last.Epoch, Already: true}, d.completeJump(o.Timestamp)
	}
	if last != o.Last {
		return Recovered{}, fmt.Errorf("%w: at offset %d of epoch %d, not %d of epoch %d", ErrLogMoved, last.Offset, last.Epoch, o.Last.Offset, o.Last.Epoch)
	}
	epoch, err := EpochAfter(max(last.Epoch, d.state.Epoch))
	if err != nil {
		return Recovered{}, err
	}
	if d.meta.NodeID != key.ID {
		d.meta.NodeID = key.ID
		if err := vfs.WriteFileAtomic(d.fs, path.Join(d.path, MetaFile), EncodeMeta(d.meta)); err != nil {
			return Recovered{}, ioFault(err)
		}
	}
	// Clients may have read further than this log reaches, so the offsets that follow must not be used again.
	err = d.BecomeSoleVoter(raft.OffsetAndEpoch{Offset: record.JumpTarget(last.Offset), Epoch: epoch}, o.Timestamp)
	return Recovered{Voter: key, Epoch: epoch}, err
}
