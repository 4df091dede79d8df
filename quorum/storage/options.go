package storage

import (
	"io"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// MaxGroup is the maximum number of appended but unsynced bytes. It equals the largest batch.
const MaxGroup = record.MaxSize

// DefaultTopic and DefaultTopicID are Kafka's metadata topic.
const DefaultTopic = "__cluster_metadata"

// DefaultTopicID is AAAAAAAAAAAAAAAAAAAAAQ.
var DefaultTopicID = raft.UUID{15: 1}

// Options say what Open expects of a directory and how the log is stored.
type Options struct {
	ClusterID string      // must be the directory's; "": any
	NodeID    raft.NodeID // must be the directory's; None: any

	Topic   string    // topic.name; "": DefaultTopic
	TopicID raft.UUID // topic.id; zero: DefaultTopicID

	SegmentBytes int64         // maximum segment size, capped at an eighth of the volume (metadata.log.segment.bytes); 0: 1 GiB
	SegmentAge   time.Duration // maximum time since a segment's first append (metadata.log.segment.ms); 0: 7 days
	Preallocate  int64         // bytes of zeros to preallocate for small appends; 0: none. See prealloc.go

	LockGrace time.Duration       // how long to wait for .lock before DIR_LOCKED
	Sleep     func(time.Duration) // nil: time.Sleep

	Reserve int64     // bytes that appends should leave free, a quarter of the volume at most: see Dir.Free
	Ballast int64     // size of the ballast; it needs a little more than MaxGroup to cover any append; 0: none. See ballast.go
	Random  io.Reader // source of a missing directory id; nil: crypto/rand

	// OnBatch, if set, is called for every batch in order before Open returns: the newest checkpoint's
	// data batches, including empty ones, then the log after it. A batch is valid only during the call.
	OnBatch func(record.Batch)

	// anyEpochs is set by this package's tests, whose logs have epochs that no election produced.
	anyEpochs bool
}

// FormatOptions are what Format writes.
type FormatOptions struct {
	ClusterID   string
	NodeID      raft.NodeID
	DirectoryID raft.UUID // zero: that of the node's entry in InitialVoters, else random

	// InitialVoters go into the bootstrap checkpoint (--standalone, --initial-controllers); empty for
	// --no-initial-controllers and for static voters. The node itself must be among them if there are any.
	InitialVoters raft.VoterSet
	KRaftVersion  int16 // 1, or 0 with static voters (controller.quorum.voters)

	Topic           string    // "": DefaultTopic
	Timestamp       int64     // of the checkpoint's records, milliseconds since 1970
	Random          io.Reader // nil: crypto/rand
	IgnoreFormatted bool      // leave a formatted directory alone, whatever its ids (kafka-storage --ignore-formatted)
}

// Meta is meta.properties: the identity of a member's directory.
type Meta struct {
	ClusterID   string
	NodeID      raft.NodeID
	DirectoryID raft.UUID
}

// Recovery describes what Open found and repaired, for logging.
type Recovery struct {
	Segments int
	Batches  int64
	Bytes    int64
	// Torn describes what was truncated from the end of the log. Bytes is 0 if nothing was.
	Torn struct {
		Bytes    int64
		File     string
		Position int64
		Offset   int64 // new end of the log
		Reason   string
		Zeros    bool // only preallocated zeros, as a busy member leaves them
	}
	Padded  []string  // segments before the last from which zeros were cut
	Removed []string  // leftovers of interrupted writes, and checkpoints that end before the log begins
	Damaged []Damaged // corrupt checkpoints that another checkpoint and the log replace; they are kept in a quarantine directory
	Freed   int64     // bytes of log covered by a checkpoint that were deleted because the disk was below its reserve
	// EpochsRebuilt is set if leader-epoch-checkpoint disagreed with the log.
	EpochsRebuilt bool
}

// Damaged is a corrupt file.
type Damaged struct{ File, Reason string }

// Space is what is free on the volume.
type Space struct {
	Free  int64 // bytes
	Below bool  // less than Options.Reserve, or the ballast is missing
	Full  bool  // probably not even enough for the record that opens an epoch
}

// Position is the result of a search by time.
type Position struct {
	Offset    int64
	Timestamp int64 // milliseconds since 1970
	Epoch     raft.Epoch
}
