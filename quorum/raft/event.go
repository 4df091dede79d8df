package raft

import "time"

// RequestID is the driver's identifier for an event that gets an Answer: a peer's request, a proposal,
// a barrier, a handoff or an upgrade.
type RequestID uint64

// ConnID identifies one inbound connection. Responses on a connection arrive in order, and a sender
// never has two Fetches outstanding on it (doc.go, rule 6). The handling of Barrier relies on both.
type ConnID uint64

// Correlation identifies a request that the Node has sent. The driver repeats it in the Outcome.
type Correlation uint64

// Event is an input to a Node. The driver has already decoded it and checked its size.
//
//sumtype:decl
type Event interface{ event() }

// Peer is the other end of a connection, as it identified itself in the handshake.
type Peer struct {
	Key ReplicaKey
	// Address reaches the peer without DNS: it is the connection's source address with the port of the
	// peer's listener. An empty host means unknown.
	Address Endpoint
}

// Inbound is a request from a peer. The Answer for ID carries the matching response type.
type Inbound struct {
	ID      RequestID
	Conn    ConnID
	From    *Peer // nil if the peer does not identify itself, like Kafka's members
	Request Request
}

// Outcome is the result of a request that the core sent. Exactly one of Response and Failure is set. A
// driver reports at most one outcome for each Correlation, and the core ignores unknown ones.
type Outcome struct {
	Correlation Correlation
	Response    Response // nil on failure
	Failure     Failure
	From        *Peer // the responder; nil if it does not identify itself
}

// Stranger reports whether the responder belongs to another cluster or denies this replica access. The
// driver should close that connection, because a new one may reach a different process.
func (o Outcome) Stranger() bool {
	h := headerOf(o.Response)
	return h.TopError == InconsistentClusterID || h.TopError == ClusterAuthorization
}

// Receiving reports that a response is arriving, but is not complete. It restarts the timeout of the request, so the driver
// must itself fail a response that arrives too slowly. It does not restart a voter's fetch timer: a leader that cannot deliver
// a batch within Config.FetchTimeout is replaced.
type Receiving struct{ Correlation Correlation }

// Failure says why no response came.
type Failure uint8

// The failures that a driver can report. A timeout is not among them: the Node detects it itself,
// after Config.RequestTimeout. From a response that arrives later, it uses only the high watermark.
const (
	NoFailure         Failure = iota
	Disconnected              // the connection was closed or reset, or could not be established: BROKER_NOT_AVAILABLE
	Refused                   // the connection was refused: the process has exited, which starts a fast failover
	UnsupportedByPeer         // the peer supports no protocol version that can carry the request
	Misdirected               // another member, or none, is at the address; the driver closes the connection
)

// ConnectionLost reports that a connection to a peer was closed. Refused means that the attempt to reconnect was refused, or that the
// driver has other evidence that the peer is gone. It is used only for fast failover; everything else follows from Outcome.
type ConnectionLost struct {
	Peer    NodeID
	Refused bool
}

// Located reports the addresses from which another member has seen members connect. See Peer.Address.
type Located struct{ Members []Peer }

// Deadline reports that the instant returned by Node.Deadline has come. It is harmless at any other
// time.
type Deadline struct{}

// Propose asks the leader to append one client batch. Its answer is ProposeResult, sent once the batch is below the
// high watermark, or at once with an error. The batch is stored as sent: one proposal, one batch.
type Propose struct {
	ID      RequestID
	Records int32 // number of records in the batch; each takes one offset
	Bytes   int
}

// Await waits until records that are already in the log are committed. It lets an idempotent
// producer's retry wait for the original batch. Its answer is a ProposeResult with BaseOffset, sent
// under the same conditions as the answer to the original Propose.
type Await struct {
	ID         RequestID
	BaseOffset int64
	LastOffset int64
}

// Flushed reports that the local log is durable up to End (exclusive). The driver sends exactly one
// for each Ready.Flush. Generation is that of the newest Truncate when the flush began (0 before any).
// If the log was truncated since, the core ignores End and asks for another flush.
type Flushed struct {
	End        int64
	Generation uint64
}

// Persisted reports that the Persist of the last Ready is done. After a slow write it must be the next
// event, so that the core can measure the delay.
type Persisted struct{}

// Barrier asks the leader to confirm with a majority that it still leads after this event has arrived.
// That makes a read of the latest offset (ListOffsets) linearizable. Its answer is a BarrierResult.
type Barrier struct{ ID RequestID }

// Handoff asks the leader to pass leadership to another voter, pausing writes briefly (POST
// /v1/handoff). Its answer is a HandoffAccepted, which comes at once and may hold a refusal.
// Node.Status shows the progress.
type Handoff struct {
	ID             RequestID
	ExpectEpoch    Epoch        // the request is refused in any other epoch; 0: any epoch
	Target         ReplicaKey   // NoReplica: the leader chooses; a zero directory id matches any
	Candidates     []ReplicaKey // the preferred successors after Target, best first
	MaxPause       time.Duration
	CatchUpTimeout time.Duration
	DryRun         bool
}

// Shutdown asks for a graceful stop. A leader hands off first. Ready.Stopped is set when the process
// may exit.
type Shutdown struct{ Timeout time.Duration }

// SnapshotCreated reports that the driver has created a snapshot of records below Node.Settled.
type SnapshotCreated struct{ Snapshot OffsetAndEpoch }

// Cleaned reports that the driver has deleted the start of the log. The log now begins where the
// oldest remaining snapshot ends.
type Cleaned struct{ Earliest OffsetAndEpoch }

// LearnSnapshot asks a follower to look up the leader's newest snapshot, and to download it if that
// allows deleting older records. It is for replicas that create no snapshots themselves
// (topic.mode=opaque). A role change cancels it.
type LearnSnapshot struct{}

// SnapshotVerified reports the result of Ready.Verify, or that a Chunk could not be stored. It is
// ignored if the download has been abandoned.
type SnapshotVerified struct {
	Snapshot OffsetAndEpoch
	Failed   bool
	Control  []ControlAt // the snapshot's KRaftVersion and Voters records, at the last offset that it covers
}

// Reserve reports the disk's free space.
type Reserve struct {
	Below bool // free space is below the reserve: appends are rejected, and a leader hands off if it can
	Full  bool // no space for the first record of an epoch: the replica votes but does not campaign
}

// Hold restricts a replica while its driver is not sure that it is the only process with its directory id. Each Hold replaces
// the previous one, and the zero value lifts all restrictions.
type Hold struct {
	// Elections stops it from campaigning, voting and announcing a resignation. It still fetches. Candidates that ask for its
	// vote get BROKER_NOT_AVAILABLE and retry.
	Elections bool
	// Requests drops all requests that it would send.
	Requests bool
}

// UpgradeKRaft asks the leader to raise kraft.version, which enables adding and removing voters
// (KIP-853). Its answer is an UpgradeResult, sent when the change is committed or rejected.
type UpgradeKRaft struct {
	ID          RequestID
	ExpectEpoch Epoch // the request is refused in any other epoch; 0: any epoch
	Version     int16
}

func (Inbound) event()        {}
func (Outcome) event()        {}
func (Receiving) event()      {}
func (ConnectionLost) event() {}
func (Located) event()        {}
func (Deadline) event()       {}
func (Propose) event()        {}
func (Await) event()          {}
func (Flushed) event()        {}
func (Persisted) event()      {}
func (Barrier) event()        {}
func (Handoff) event()        {}
func (Shutdown) event()       {}
func (Hold) event()           {}
func (Reserve) event()        {}
func (UpgradeKRaft) event()   {}

func (SnapshotCreated) event()  {}
func (Cleaned) event()          {}
func (LearnSnapshot) event()    {}
func (SnapshotVerified) event() {}

// Request is an RPC between replicas, in this package's own form. Package wire converts it to and from
// Kafka's messages, and checks that their topic and partition are those of the quorum.
//
//sumtype:decl
type Request interface{ request() }

type (
	// VoteRequest asks for a vote, or for a pre-vote in the unchanged epoch (KIP-595, KIP-996).
	VoteRequest struct {
		ClusterID *string
		Voter     ReplicaKey // the receiver as the sender knows it; None if the version has no field for it
		Replica   ReplicaKey // the candidate
		Epoch     Epoch
		Last      OffsetAndEpoch // the end of the candidate's log
		PreVote   bool
	}
	// BeginQuorumEpochRequest announces a leader; it carries no data.
	BeginQuorumEpochRequest struct {
		ClusterID *string
		Voter     ReplicaKey
		Leader    NodeID
		Epoch     Epoch
		Endpoints []Endpoint // all listeners of the leader; empty in version 0
	}
	// EndQuorumEpochRequest lets a leader resign and name its preferred successors, best first.
	EndQuorumEpochRequest struct {
		ClusterID  *string
		Leader     NodeID
		Epoch      Epoch
		Successors []ReplicaKey
		Endpoints  []Endpoint
	}
	// FetchRequest pulls records and acknowledges all records before Offset.
	FetchRequest struct {
		ClusterID        *string
		Replica          ReplicaKey // the sender; the ID None marks a reader that the leader does not track
		Epoch            Epoch
		Offset           int64
		LastFetchedEpoch Epoch
		HighWatermark    int64 // as the sender knows it; may be Unknown; NoHighWatermark below version 18
		MaxWait          time.Duration
		MaxBytes         int
		BelowReserve     bool // the sender is low on disk space (tagged field 4096, our extension)
		Repaired         bool // the sender's process began with a log that replaces a corrupt one (same tagged field)

		Uptime time.Duration // age of the sender's process, which its driver adds (same tagged field); 0 if not reported
		// Stopping is set if the sender is about to exit. The leader's driver adds it.
		Stopping bool
	}
	// FetchSnapshotRequest asks for bytes of a snapshot (KIP-630).
	FetchSnapshotRequest struct {
		ClusterID *string
		Replica   ReplicaKey
		Epoch     Epoch
		Snapshot  OffsetAndEpoch
		Position  int64
		MaxBytes  int
	}
	// UpdateRaftVoterRequest sends a voter's endpoints and kraft.version range to the leader (KIP-853).
	UpdateRaftVoterRequest struct {
		ClusterID *string
		Epoch     Epoch
		Voter     Voter
	}
	// AddRaftVoterRequest and RemoveRaftVoterRequest change the voter set (KIP-853). The response is sent
	// when the change has failed or is committed (appended, if AckWhenCommitted is false). After
	// REQUEST_TIMED_OUT the result is unknown.
	AddRaftVoterRequest struct {
		ClusterID        *string
		Voter            ReplicaKey
		Endpoints        []Endpoint
		AckWhenCommitted bool
	}
	RemoveRaftVoterRequest struct {
		ClusterID *string
		Voter     ReplicaKey
	}
	// ApiVersionsRequest probes an endpoint, for example before it enters the voter set. A Node sends this
	// request, but the driver serves it (doc.go, rule 10).
	ApiVersionsRequest struct{}
	// DescribeQuorumRequest asks the leader for every replica's progress (KIP-836). A Node serves this
	// request, but never sends it.
	DescribeQuorumRequest struct{}
)

// NoHighWatermark in a FetchRequest means that the sender's protocol version has no field for the high
// watermark.
const NoHighWatermark int64 = 1<<63 - 1

func (VoteRequest) request()             {}
func (BeginQuorumEpochRequest) request() {}
func (EndQuorumEpochRequest) request()   {}
func (FetchRequest) request()            {}
func (FetchSnapshotRequest) request()    {}
func (UpdateRaftVoterRequest) request()  {}
func (AddRaftVoterRequest) request()     {}
func (RemoveRaftVoterRequest) request()  {}
func (ApiVersionsRequest) request()      {}
func (DescribeQuorumRequest) request()   {}

// Header is common to responses between replicas. It holds the error, and the epoch and leader that
// the responder knows.
type Header struct {
	TopError        ErrorCode // top-level error; the rest is then empty
	Error           ErrorCode // partition-level error
	Epoch           Epoch
	Leader          NodeID
	LeaderEndpoints []Endpoint // all known listeners of Leader; package wire sends the one that the request used
}

// Response answers a Request of the matching type.
//
//sumtype:decl
type Response interface{ response() }

type (
	VoteResponse struct {
		Header
		Granted bool
	}
	BeginQuorumEpochResponse struct{ Header }
	EndQuorumEpochResponse   struct{ Header }
	// FetchResponse describes records without containing them. On the leader, the driver reads whole
	// batches from its log: starting at Offset, at most MaxBytes but at least one batch, and none at or
	// beyond End. On the follower, Batches are the leading batches of the response that passed validation;
	// the driver keeps their bytes under the Correlation.
	FetchResponse struct {
		Header
		HighWatermark int64
		LogStart      int64
		Diverging     *OffsetAndEpoch // Kafka's DivergingEpoch: Offset is the end offset
		Snapshot      *OffsetAndEpoch

		// On the leader, these fields tell the driver which records to read.
		Offset, End int64 // the range of offsets; empty if End <= Offset
		MaxBytes    int
		Optional    bool // no commit depends on these records, so the driver may delay them or leave them out

		// On the follower, Batches describes the batches that were received.
		Batches []Batch
	}
	// FetchSnapshotResponse describes snapshot bytes without containing them. On the leader, the driver
	// reads at most Bytes of the snapshot file from Position and fills in Size, or responds with
	// SNAPSHOT_NOT_FOUND or POSITION_OUT_OF_RANGE instead. On the follower, Bytes is the number of bytes
	// received, which the driver keeps under the Correlation.
	FetchSnapshotResponse struct {
		Header
		Snapshot OffsetAndEpoch
		Size     int64
		Position int64
		Bytes    int
		Optional bool // on the leader: no commit depends on these bytes, so the driver may delay them or send fewer
	}
	UpdateRaftVoterResponse struct{ Header }
	AddRaftVoterResponse    struct {
		Error   ErrorCode
		Message string
	}
	RemoveRaftVoterResponse struct {
		Error   ErrorCode
		Message string
	}
	ApiVersionsResponse struct {
		Error ErrorCode
		KRaft *VersionRange // nil: the peer does not offer kraft.version
	}
	DescribeQuorumResponse struct {
		Error         ErrorCode // the partition-level error
		Leader        NodeID
		Epoch         Epoch
		HighWatermark int64
		Voters        []ReplicaProgress
		Observers     []ReplicaProgress
		Nodes         []Voter // endpoints of the voters
	}
)

// ReplicaProgress is what the leader knows about one replica. LastFetch and LastCaughtUp are Unknown
// (-1) if the replica has never fetched or caught up. In a DescribeQuorumResponse, LastCaughtUp is also
// Unknown for a voter that is stopping.
type ReplicaProgress struct {
	Key          ReplicaKey
	LogEnd       int64
	LastFetch    Instant
	LastCaughtUp Instant
	BelowReserve bool // the replica has reported in its Fetch that it is low on disk space
}

// headerOf is the header of a response; the zero Header if it has none.
func headerOf(r Response) Header {
	switch r := r.(type) {
	case VoteResponse:
		return r.Header
	case BeginQuorumEpochResponse:
		return r.Header
	case EndQuorumEpochResponse:
		return r.Header
	case FetchResponse:
		return r.Header
	case FetchSnapshotResponse:
		return r.Header
	case UpdateRaftVoterResponse:
		return r.Header
	case AddRaftVoterResponse, RemoveRaftVoterResponse, ApiVersionsResponse, DescribeQuorumResponse:
	}
	return Header{}
}

func (VoteResponse) response()             {}
func (BeginQuorumEpochResponse) response() {}
func (EndQuorumEpochResponse) response()   {}
func (FetchResponse) response()            {}
func (FetchSnapshotResponse) response()    {}
func (UpdateRaftVoterResponse) response()  {}
func (AddRaftVoterResponse) response()     {}
func (RemoveRaftVoterResponse) response()  {}
func (ApiVersionsResponse) response()      {}
func (DescribeQuorumResponse) response()   {}
