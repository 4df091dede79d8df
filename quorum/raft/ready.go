package raft

import "time"

// Ready is the work that a Node asks of its driver, to be done in the order of the fields: make
// Persist durable, truncate, append, start the flush, and only then send. The core holds back any
// message that depends on an unfinished flush until it receives Flushed, so a driver only has to keep
// this order.
type Ready struct {
	Persist    *ElectionState  // write this to quorum-state, durably, before any other work
	Discard    bool            // abandon the snapshot download, in whatever state
	Chunk      *Chunk          // add these bytes to the snapshot download
	Verify     bool            // verify and fsync the download in the background, then report SnapshotVerified
	Install    *Install        // install the verified download
	Truncate   *Truncate       // cut the log, durably
	EpochStart *OffsetAndEpoch // record in the log's epoch index that a new leader's epoch begins here; need not be durable
	Appends    []Append        // in order
	// Lacks is a committed position that the log has not reached, or zero once the log has. The driver stores
	// it durably before it does the next field, and passes it back in LogState.Lacks after a restart. On a
	// full disk the driver may skip it, and the Node then remembers the position only until the process exits.
	Lacks   *OffsetAndEpoch
	Flush   bool // fsync the log in the background, then report Flushed; at most one flush is outstanding
	Answers []Answer
	Sends   []Send

	HighWatermark int64 // the newest high watermark, or Unknown; notify readers if it grew
	Stopped       bool  // after Shutdown: the process may exit
	Fatal         *Fatal
}

// Truncate cuts the log at Offset. Generation counts the truncations; the driver reports the newest
// one in Flushed.
type Truncate struct {
	Offset     int64
	Generation uint64
}

// Chunk is the bytes of a FetchSnapshot response, to be added to the download of that snapshot.
// Position 0 starts a download. If the disk is full, the driver reports SnapshotVerified with Failed.
type Chunk struct {
	Snapshot OffsetAndEpoch
	Position int64
	Fetched  Correlation
}

// Install durably turns the download into a local snapshot. If Replaces is set, the log is replaced by
// an empty one that begins where the snapshot ends, and Generation grows by one, as with Truncate.
type Install struct {
	Snapshot   OffsetAndEpoch
	Replaces   bool
	Generation uint64
}

// Append describes batches to write at the log's end. Exactly one of Proposal, Fetched and Control is
// set.
type Append struct {
	Proposal RequestID       // a client's batch, in which the driver sets Base and Epoch
	Fetched  Correlation     // the Fetch response whose first Count batches are written
	Count    int             // number of batches to take from that response
	Control  []ControlRecord // a control batch that the driver encodes
	Base     int64
	Last     int64
	Epoch    Epoch
}

// Answer completes an Inbound, Propose, Barrier, Handoff, ChangeVoters or UpgradeKRaft.
type Answer struct {
	ID     RequestID
	Result any // a Response, ProposeResult, BarrierResult, HandoffAccepted, ChangeVotersResult or UpgradeResult
}

// ProposeResult answers Propose. On NotLeaderOrFollower the header names the leader to go to, if known.
type ProposeResult struct {
	Header
	BaseOffset int64
}

// BarrierResult answers Barrier: the high watermark that is current as of the barrier.
type BarrierResult struct {
	Header
	HighWatermark int64
}

// HandoffAccepted answers Handoff. Refusal is empty if the handoff started or, in a dry run, could
// have started.
type HandoffAccepted struct {
	Refusal string
	Target  ReplicaKey
	Epoch   Epoch
}

// UpgradeResult answers UpgradeKRaft.
type UpgradeResult struct {
	Error   ErrorCode
	Message string
}

// Send is a request for the driver to deliver. The destination's endpoint comes with it.
type Send struct {
	Correlation Correlation
	To          Destination
	Request     Request
}

// Destination is a node, or a bootstrap server whose node id is not known (ID -2, -3, … as in Kafka).
type Destination struct {
	ID   NodeID
	Host string
	Port uint16
}

// FatalReason is the machine-readable name of a fault that a retry cannot fix.
type FatalReason string

// The core's own fatal reasons.
const (
	// TruncationBelowHW is used only by package storage. A Node does not exit, but stops following a leader
	// that asks it to truncate committed records.
	TruncationBelowHW FatalReason = "TRUNCATION_BELOW_HW"
	InconsistentState FatalReason = "INCONSISTENT_STATE"
	NotAuthorized     FatalReason = "NOT_AUTHORIZED"
)

// Fatal asks the driver to exit with this reason and message. No other work in the same Ready may be
// done.
type Fatal struct {
	Reason  FatalReason
	Message string
}

// Error implements error, so that New can return a Fatal.
func (f *Fatal) Error() string { return f.Message }

// Role is a replica's state (KIP-595, KIP-996).
type Role uint8

// The roles. Observers only use Unattached and Follower.
const (
	Unattached Role = iota
	Prospective
	Candidate
	Leader
	Follower
	Resigned
)

func (r Role) String() string {
	return [...]string{"Unattached", "Prospective", "Candidate", "Leader", "Follower", "Resigned"}[r]
}

// Status is a read-only view for people, metrics and the driver. It does not change when the Node
// does: the voter sets and endpoints that it shares are immutable.
type Status struct {
	Role            Role
	Self            ReplicaKey
	IsVoter         bool
	Election        ElectionState
	Leader          NodeID
	LeaderEndpoints []Endpoint
	LogStart        int64
	LogEnd          OffsetAndEpoch
	FlushedEnd      int64
	HighWatermark   int64
	EpochStart      int64 // on a leader, the offset of its epoch's first record; else Unknown
	Voters          VoterSet
	VotersOffset    int64 // offset of the record Voters came from; -1: bootstrap checkpoint or static
	KRaftVersion    int16
	VoterChange     *VoterChange      // leader: the change in progress; nil if none
	Progress        []ReplicaProgress // leader only; voters, then observers
	Handoff         HandoffStatus
	Snapshot        *OffsetAndEpoch // the newest snapshot, not counting the bootstrap checkpoint
	Download        *DownloadStatus // follower: the snapshot download in progress; nil if none
	BelowReserve    bool            // the disk is below its reserve: appends are refused
	Full            bool            // the disk has no space to start an epoch, so the replica does not campaign
	Stopping        bool            // Shutdown was requested
	// Contradiction says how this epoch's leader contradicts locally committed records. Such a leader is not
	// followed.
	Contradiction string
	// Stranger describes the last impossible claim of leadership. It came from a member of another quorum, or
	// from a process with a duplicate id.
	Stranger string
	// WentBack is the last voter whose disk was rolled back: a follower of this leader, or this replica. It is
	// nil if there is none.
	WentBack *WentBack
	// Lacks is a committed position that the log has not reached, or zero. The replica votes only for logs
	// that reach it.
	Lacks          OffsetAndEpoch
	Hold           Hold // the restrictions in effect
	ParkedFetches  int
	PendingAppends int
	Elections      ElectionCounts
}

// WentBack describes a voter whose disk was rolled back to an older state, or lost flushed records.
// Each incident has a new pointer.
type WentBack struct {
	Voter        ReplicaKey
	Acknowledged int64 // the log end that it had acknowledged to this leader; Unknown if the voter reports on itself
	End          int64 // its log end after the rollback
}

// ChangeKind is what a change of the voter set does.
type ChangeKind string

// The changes of a voter set. Each concerns one voter, except the upgrade.
const (
	ChangeAdd     ChangeKind = "Add"
	ChangeRemove  ChangeKind = "Remove"
	ChangeUpdate  ChangeKind = "Update"  // a voter's endpoints or kraft.version range
	ChangeUpgrade ChangeKind = "Upgrade" // raises kraft.version, and rewrites the whole voter set
)

// VoterChange is a change of the voter set that the leader is carrying out.
type VoterChange struct {
	Kind  ChangeKind
	Voter ReplicaKey // NoReplica for an upgrade
	// Offset is the offset of the change's record. It is Unknown while the voter is being probed or catches up, or the
	// record waits to be appended.
	Offset int64
}

// DownloadStatus is the progress of a snapshot download.
type DownloadStatus struct {
	Snapshot OffsetAndEpoch
	Position int64 // bytes received
	Size     int64 // total bytes; Unknown before the first response
}

// ElectionCounts counts elections this replica started, by cause.
type ElectionCounts struct {
	Timer, Resign, FastFailover uint64
}

// HandoffPhase is the state of a handoff.
type HandoffPhase string

// The phases of a handoff, in order; the last three are final.
const (
	HandoffNone       HandoffPhase = ""
	HandoffConverging HandoffPhase = "Converging"
	HandoffPausing    HandoffPhase = "Pausing"
	HandoffResigned   HandoffPhase = "Resigned"
	HandoffSucceeded  HandoffPhase = "Succeeded"
	HandoffAborted    HandoffPhase = "Aborted"
	HandoffFailed     HandoffPhase = "Failed" // the leader resigned, but a voter other than the target was elected
)

// HandoffStatus is the newest handoff this replica took part in, as old leader or as successor.
type HandoffStatus struct {
	ID        RequestID // the ID of the Handoff event; 0 if the leader began the handoff itself
	Phase     HandoffPhase
	From      NodeID
	Target    ReplicaKey
	To        NodeID // the new leader; None if unknown
	FromEpoch Epoch
	ToEpoch   Epoch
	Message   string        // why it was aborted
	Converge  time.Duration // how long the target took to catch up before writes were paused
	WriteGap  time.Duration // how long writes were interrupted; 0 until measured
	// MeasuredBy says who measured WriteGap. "old-leader" counts from the pause of writes, and "successor"
	// from the arrival of EndQuorumEpoch. Both stop when the new epoch's first record commits.
	MeasuredBy string
}
