package raft

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

// Config holds everything that a Node needs to start.
type Config struct {
	Self      ReplicaKey // this replica; the ID None makes it an anonymous reader
	ClusterID string
	RequireID bool       // refuse a null cluster id in peers' requests (cluster.id.optional=false)
	Endpoints []Endpoint // the listeners that this replica advertises
	Listener  string     // name of the controller listener, e.g. CONTROLLER
	KRaft     VersionRange
	// ObserverOnly means that the replica never becomes a voter, so its Fetch need not wait for a flush.
	ObserverOnly bool
	// AutoJoin makes an observer ask to become a voter. If the voter set still has an entry for this node's
	// lost disk, the observer replaces that entry.
	AutoJoin bool
	// HoldElections makes a voter start as if it had received Hold{Elections: true}. It has no effect on a
	// sole voter.
	HoldElections bool

	StaticVoters VoterSet      // controller.quorum.voters; used until the log or checkpoint has a voter set
	Bootstrap    []Destination // controller.quorum.bootstrap.servers, ids -2, -3, …; if empty, the static voters

	ElectionTimeout time.Duration // each election timer is random, between this value and twice as much
	// FetchTimeout is how long a follower waits for its leader. timeouts.go derives other timeouts from it.
	FetchTimeout       time.Duration
	ElectionBackoffMax time.Duration // longest wait of a resigned leader's successor before it campaigns
	RequestTimeout     time.Duration
	// RetryBackoff is the delay after a failed request. It doubles while a destination keeps failing, up to
	// ten times this value.
	RetryBackoff time.Duration
	AppendLinger time.Duration // how long a proposal may wait to be batched with others; 0: no wait
	FetchMaxWait time.Duration
	// FetchLinger is how long a busy leader may delay a Fetch response that no commit depends on, so that one
	// response carries several updates. 0 means no delay.
	FetchLinger      time.Duration
	FetchMaxBytes    int
	SnapshotMaxBytes int // size limit of one FetchSnapshot response; 0: FetchMaxBytes
	MaxPending       int // limit of waiting proposals; further ones are rejected with NotEnoughReplicas

	Rand    *rand.Rand
	State   ElectionState // from quorum-state; Epoch 0, Leader None, Voted NoReplica if the directory is new
	Log     LogState
	Reserve Reserve // the disk's free space at start-up
}

// LogState describes the log as storage recovered it. All of it is durable.
type LogState struct {
	Start    int64
	End      int64
	Epochs   []OffsetAndEpoch // each epoch with its first offset, in ascending order
	Snapshot *OffsetAndEpoch  // the newest snapshot; the bootstrap checkpoint 0-0 does not count
	Earliest *OffsetAndEpoch  // the oldest snapshot that is still on disk
	// Committed is an offset below which all records were committed before this start; 0 if unknown.
	Committed int64
	// Lacks is a committed position that the log had not reached, as the last Ready.Lacks stored it. It is
	// zero if there is none. After corruption it is only an upper bound, which may be uncommitted.
	Lacks OffsetAndEpoch
	// Control holds the control records in effect, oldest first. They come from the log, and from the
	// bootstrap checkpoint (Offset -1) or the newest snapshot (the last offset that it covers).
	Control []ControlAt
}

// ControlAt is a KRaftVersion or Voters record with its offset. Offset -1 means the bootstrap
// checkpoint 0-0.
type ControlAt struct {
	Offset int64
	Record ControlRecord
}

func (c *Config) validate(voters voterHistory) error {
	for _, t := range []struct {
		name string
		d    time.Duration
	}{
		{"controller.quorum.election.timeout.ms", c.ElectionTimeout},
		{"controller.quorum.fetch.timeout.ms", c.FetchTimeout},
		{"controller.quorum.request.timeout.ms", c.RequestTimeout},
		{"controller.quorum.retry.backoff.ms", c.RetryBackoff},
	} {
		if t.d <= 0 {
			return fmt.Errorf("%s is %v: expected more than 0", t.name, t.d)
		}
	}
	switch {
	case c.ElectionBackoffMax < 0 || c.AppendLinger < 0 || c.FetchMaxWait < 0:
		return fmt.Errorf("election back-off %v, append linger %v, fetch wait %v: none may be negative", c.ElectionBackoffMax, c.AppendLinger, c.FetchMaxWait)
	case c.FetchLinger < 0:
		return fmt.Errorf("fetch linger %v: expected 0 or more", c.FetchLinger)
	case c.FetchMaxBytes < 1 || c.SnapshotMaxBytes < 0 || c.MaxPending < 1:
		return fmt.Errorf("fetch size %d, snapshot fetch size %d, pending proposals %d: expected at least 1 each", c.FetchMaxBytes,
			c.SnapshotMaxBytes, c.MaxPending)
	case c.Rand == nil:
		return errors.New("no source of randomness")
	case c.Self.ID == None && c.State.Voted.ID != None:
		return fmt.Errorf("quorum-state holds a vote for node %d but this process has no node id", c.State.Voted.ID)
	case c.Self.ID != None && c.Self.DirectoryID.IsZero() && voters.version() > 0:
		return fmt.Errorf("node %d has no directory id: kraft.version %d needs one", c.Self.ID, voters.version())
	case len(voters.current()) == 0 && len(c.Bootstrap) == 0:
		return errors.New("neither voters nor bootstrap servers: set controller.quorum.bootstrap.servers or controller.quorum.voters")
	case voters.version() < c.KRaft.Min || voters.version() > c.KRaft.Max:
		return &Fatal{Reason: InconsistentState, Message: fmt.Sprintf("kraft.version of the log is %d: this version supports %d to %d",
			voters.version(), c.KRaft.Min, c.KRaft.Max)}
	}
	return nil
}
