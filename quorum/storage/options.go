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
	ClusterID string      // the expected cluster id; "" accepts any
	NodeID    raft.NodeID // the expected node id; raft.None accepts any

	Topic   string    // topic.name; "": DefaultTopic
	TopicID raft.UUID // topic.id; zero: DefaultTopicID

	SegmentBytes int64         // maximum segment size, capped at an eighth of the volume (metadata.log.segment.bytes); 0: 1 GiB
	SegmentAge   time.Duration // maximum time since a segment's first append (metadata.log.segment.ms); 0: 7 days
	Preallocate  int64         // bytes of zeros to preallocate for small appends; 0: none. See prealloc.go

	LockGrace time.Duration       // how long to wait for .lock before DIR_LOCKED
	Sleep     func(time.Duration) // nil: time.Sleep

	// Reserve is how many bytes appends should leave free (see Dir.Free). It is capped at a quarter of the
	// volume.
	Reserve int64
	// Ballast is the size of a file that reserves space for appends on a full disk (see ballast.go). To
	// cover any append, it must be a little more than MaxGroup. 0 means no such file.
	Ballast int64
	Random  io.Reader // for a directory id if meta.properties has none, and for BecomeSoleVoter; nil: crypto/rand

	// OnBatch, if set, is called for every batch in order before Open returns: the newest checkpoint's
	// data batches, including empty ones, then the log after it. A batch is valid only during the call.
	OnBatch func(record.Batch)
}

// FormatOptions are what Format writes.
type FormatOptions struct {
	ClusterID   string
	NodeID      raft.NodeID
	DirectoryID raft.UUID // if zero, taken from this node's entry in InitialVoters, or else random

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
		Zeros    bool // only preallocated zeros were truncated, no partial batch
	}
	Padded  []string // segments, other than the last, from which trailing zeros were truncated
	Removed []string // leftovers of interrupted writes, and checkpoints that end before the log begins
	// Damaged lists the corrupt checkpoints and the corrupt start of the log that were moved to a quarantine
	// directory. The other files hold the same data.
	Damaged []Damaged
	// Freed is how many bytes of log were deleted because free space was below the reserve. A checkpoint
	// covers them.
	Freed int64
	// EpochsRebuilt is set if leader-epoch-checkpoint disagreed with the log.
	EpochsRebuilt bool
}

// Damaged is a corrupt file.
type Damaged struct{ File, Reason string }

// Space is what is free on the volume.
type Space struct {
	Free  int64 // bytes
	Below bool  // free space is below Options.Reserve, or the ballast file is missing
	Full  bool  // there is probably no space even for a new leader's first record
}

// Position is the result of a search by time.
type Position struct {
	Offset    int64
	Timestamp int64 // milliseconds since 1970
	Epoch     raft.Epoch
}
