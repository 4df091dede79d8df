// Package status defines the JSON of a member's HTTP interface, such as GET /v1/status on the HEALTH listener and
// POST /v1/handoff on the ADMIN listener. The server writes these types, and quorum/client reads them.
//
// Unknown offsets and epochs are -1, as in Kafka's protocol. UUIDs are Kafka's 22 characters of base64url.
//
// Others may rely on this package: what it exports keeps working in later releases.
package status

import (
	"fmt"
	"time"
)

// The paths of the HTTP interface.
const (
	MemberPath  = "/v1/status"  // HEALTH and ADMIN, GET
	MembersPath = "/v1/members" // HEALTH, GET
	HandoffPath = "/v1/handoff" // ADMIN, POST
	VotersPath  = "/v1/voters"  // ADMIN, POST
)

// FeatureVoters in Member.Features means that the member serves VotersPath when it is the leader.
const FeatureVoters = "voters"

// Member is the response to GET /v1/status: one member's own view of itself and its quorum.
type Member struct {
	NodeID       int32  `json:"nodeID"`
	DirectoryID  string `json:"directoryID"`
	ClusterID    string `json:"clusterID"`
	Version      string `json:"version"`                // of the binary
	Revision     string `json:"configRevision"`         // value of config.revision, which the operator sets; empty if unset
	ObserverOnly bool   `json:"observerOnly,omitempty"` // observer.only: can never become a voter

	Ready  bool   `json:"ready"`            // the result of /readyz
	Reason string `json:"reason,omitempty"` // one sentence, set if not ready

	Role    string  `json:"role"`    // Unattached, Prospective, Candidate, Leader, Follower or Resigned
	IsVoter bool    `json:"isVoter"` // according to its own log
	Epoch   int32   `json:"epoch"`
	Leader  *Leader `json:"leader,omitempty"` // absent while no leader is known

	LogStartOffset  int64     `json:"logStartOffset"`
	LogEndOffset    int64     `json:"logEndOffset"`
	LogEndEpoch     int32     `json:"logEndEpoch"`   // epoch of the last record; 0: no record, or a release that does not report it
	FlushedOffset   int64     `json:"flushedOffset"` // all offsets below it are on disk
	HighWatermark   int64     `json:"highWatermark"`
	EpochStart      int64     `json:"epochStartOffset"`    // leader: offset of its first record, else -1
	EpochCommitted  bool      `json:"epochCommitted"`      // leader: the high watermark has passed epochStartOffset
	KRaftVersion    int16     `json:"kraftVersion"`        // finalized kraft.version
	VotersOffset    int64     `json:"votersOffset"`        // offset of the record the voter set came from; -1: bootstrap or static
	VotersCommitted bool      `json:"votersCommitted"`     // the voter set is below the high watermark, so it cannot be truncated
	FetchTimeoutMs  int64     `json:"fetchTimeoutMs"`      // controller.quorum.fetch.timeout.ms in force
	UptimeMs        int64     `json:"uptimeMs"`            // since the process started
	LeaderContactMs int64     `json:"lastLeaderContactMs"` // time since the last successful Fetch response; 0 on the leader; -1: never
	PendingAppends  int       `json:"pendingAppends"`      // proposals that wait for the high watermark
	ParkedFetches   int       `json:"parkedFetches"`       // Fetch requests that wait for records
	Voters          []Replica `json:"voters"`              // sorted by node id; progress is known on the leader only
	Observers       []Replica `json:"observers"`           // leader only; sorted by node id

	// Readers is the number of consumers that read at this member, and MaxReaders the limit. Both are absent before 0.3.0.
	Readers    *int32 `json:"readers,omitempty"`
	MaxReaders *int32 `json:"maxReaders,omitempty"`

	VoterChange *VoterChange `json:"voterChange,omitempty"` // leader: the voter change in progress
	Snapshot    *Snapshot    `json:"snapshot,omitempty"`    // the newest one; absent if there is none
	Download    *Download    `json:"download,omitempty"`    // the snapshot that is being fetched from the leader

	Features []string `json:"features,omitempty"` // capabilities that earlier releases lack, such as FeatureVoters

	Handoff *Handoff `json:"handoff,omitempty"` // the newest one this member took part in
	Recent  []Event  `json:"recent,omitempty"`  // events that this process has observed, oldest first; at most 16
	Disk    Disk     `json:"disk"`
	Access  *Access  `json:"access,omitempty"` // absent: the member has no certificate, and all listeners are plaintext

	Restored *Restored `json:"restored,omitempty"` // absent unless the quorum was created from a backup
}

// Access describes the certificates and users that a member has loaded.
type Access struct {
	Step            string    `json:"step"`       // what connections between members use: plain, both or tls
	Generation      string    `json:"generation"` // a hash of the files in use
	CertificateEnds time.Time `json:"certificateEnds"`
	// ServerCertificate is a hash of the optional certificate for clients that is in use.
	ServerCertificate string `json:"serverCertificate,omitempty"`
	// PlainCallers are the addresses that connected without TLS at the step tls, within the last day and
	// since the process started; at most 256.
	PlainCallers []string `json:"plainCallers,omitempty"`
}

// Members is the response to GET /v1/members: the status of each voter, and of the member that
// received the request.
type Members struct {
	NodeID  int32    `json:"nodeID"` // of the member that received the request
	Members []Answer `json:"members"`
}

// Answer is one member's status, or the error from fetching it.
type Answer struct {
	NodeID int32   `json:"nodeID"`
	Status *Member `json:"status,omitempty"`
	Error  string  `json:"error,omitempty"`
}

// The kinds of Event. The operator's Kubernetes events have the same names.
const (
	LeaderElected         = "LeaderElected"
	LeadershipTransferred = "LeadershipTransferred"
	HandoffFailed         = "HandoffFailed"
	VoterAdded            = "VoterAdded"
	VoterRemoved          = "VoterRemoved"
	DiskWentBack          = "DiskWentBack" // a voter's disk was rolled back, as seen by the leader or by the voter; the operator has no such event
)

// Event is something that happened to the quorum, as one member saw it.
type Event struct {
	At         time.Time `json:"at"`
	Kind       string    `json:"kind"`
	Epoch      int32     `json:"epoch"`  // the epoch that it started, or happened in
	NodeID     int32     `json:"nodeID"` // the new leader, or the voter that was added or removed
	Message    string    `json:"message"`
	WriteGap   Duration  `json:"writeGap,omitempty"` // of a handoff, as in Handoff
	MeasuredBy string    `json:"measuredBy,omitempty"`
}

// Leader is the current leader, as far as the responding member knows.
type Leader struct {
	NodeID    int32      `json:"nodeID"`
	Epoch     int32      `json:"epoch"`
	Endpoints []Endpoint `json:"endpoints,omitempty"`
}

// Endpoint is one listener of a member as others reach it.
type Endpoint struct {
	Name string `json:"name"`
	Host string `json:"host"`
	Port uint16 `json:"port"`
}

// Replica is a voter or observer. Fields that only the leader knows are -1 on other members.
type Replica struct {
	NodeID         int32      `json:"nodeID"`
	DirectoryID    string     `json:"directoryID,omitempty"` // absent: kraft.version 0
	Endpoints      []Endpoint `json:"endpoints,omitempty"`
	Rack           string     `json:"rack,omitempty"`
	LogEndOffset   int64      `json:"logEndOffset"`
	Lag            int64      `json:"lag"`                    // the leader's log end minus this replica's, in offsets
	LastFetchMs    int64      `json:"lastFetchMs"`            // time since its last Fetch; 0 for the leader
	LastCaughtUpMs int64      `json:"lastCaughtUpMs"`         // time since it was last in sync; 0 for the leader
	Readers        *int32     `json:"readers,omitempty"`      // consumers that read there; absent if unknown
	BelowReserve   bool       `json:"belowReserve,omitempty"` // its disk is below its reserve
}

// VoterChange is a change of the voter set that the leader is carrying out.
type VoterChange struct {
	Kind   string      `json:"kind"`            // Add, Remove, Update (a voter's endpoints) or Upgrade (of kraft.version)
	Voter  *ReplicaKey `json:"voter,omitempty"` // absent: an upgrade concerns all
	Offset int64       `json:"offset"`          // of its record; -1: it has none yet
}

// Snapshot describes a member's newest snapshot.
type Snapshot struct {
	Offset  int64 `json:"offset"` // it covers the log up to here (exclusive)
	Epoch   int32 `json:"epoch"`
	Bytes   int64 `json:"bytes"`
	Records int64 `json:"records"` // -1: not known
	AgeMs   int64 `json:"ageMs"`   // since this process created, downloaded or found it
}

// Download is the progress of a snapshot download.
type Download struct {
	Offset   int64 `json:"offset"` // up to which the snapshot covers the log
	Epoch    int32 `json:"epoch"`
	Position int64 `json:"position"` // bytes received
	Size     int64 `json:"size"`     // total bytes; -1 while not known
}

// Disk is the free space of the log directory's file system, in bytes.
type Disk struct {
	FreeBytes    int64 `json:"freeBytes"`    // -1: not known
	ReserveBytes int64 `json:"reserveBytes"` // log.reserve.bytes: appends are refused below it
	BelowReserve bool  `json:"belowReserve"`
	Full         bool  `json:"full,omitempty"` // this member cannot lead: it has no space for the first record of an epoch
	LogBytes     int64 `json:"logBytes"`       // size of the log's segments

	// DataBytes is the size of the newest snapshot plus the log after it. While it exceeds DataLimitBytes on
	// the leader, only tombstones are accepted. A limit of 0 means that there is none.
	DataBytes      int64 `json:"dataBytes,omitempty"`
	DataLimitBytes int64 `json:"dataLimitBytes,omitempty"`

	ScrubbedAt time.Time   `json:"scrubbedAt,omitzero"`  // when all files were last checked
	Corruption *Corruption `json:"corruption,omitempty"` // the latest that this process has found
}

// Corruption is damage that a member found in its own files.
type Corruption struct {
	At      time.Time `json:"at"`
	Message string    `json:"message"` // what the member found, and what it did about it
}

// The phases of a handoff in order. The last three are final.
const (
	Converging = "Converging" // the target catches up while appends continue
	Pausing    = "Pausing"    // appends are held until the target has the whole log
	Resigned   = "Resigned"   // EndQuorumEpoch was sent; the outcome is not known yet
	Succeeded  = "Succeeded"
	Aborted    = "Aborted" // the old leader continues to serve; Message has the reason
	Failed     = "Failed"  // the leader resigned, but a voter other than the target was elected
)

// Handoff is the state of a leadership handoff, as reported by the old leader or its successor.
type Handoff struct {
	ID        string   `json:"id"` // as returned by POST /v1/handoff; empty if SIGTERM started it, or if the successor reports it
	Phase     string   `json:"phase"`
	From      int32    `json:"from"`
	Target    int32    `json:"target"` // the intended successor
	To        int32    `json:"to"`     // the new leader; -1 while not known
	FromEpoch int32    `json:"fromEpoch"`
	ToEpoch   int32    `json:"toEpoch"` // -1 while not known
	Message   string   `json:"message,omitempty"`
	Converge  Duration `json:"converge"` // from the request to the pause
	WriteGap  Duration `json:"writeGap"` // how long no append could commit; 0 until measured
	// MeasuredBy names the clock of WriteGap: "old-leader" (from the pause to the first high watermark beyond the new
	// epoch's start) or "successor" (from EndQuorumEpoch to the same).
	MeasuredBy string `json:"measuredBy,omitempty"`
}

// Done reports whether the phase is final.
func (h Handoff) Done() bool { return h.Phase == Succeeded || h.Phase == Aborted || h.Phase == Failed }

// ReplicaKey names a replica in a request. An empty directory id matches any.
type ReplicaKey struct {
	NodeID      int32  `json:"nodeID"`
	DirectoryID string `json:"directoryID,omitempty"`
}

// HandoffRequest is the body of POST /v1/handoff. Zero values mean "the member's configuration decides".
type HandoffRequest struct {
	ExpectEpoch    int32        `json:"expectEpoch,omitempty"`    // refused unless the leader is in this epoch; 0: any
	Target         *ReplicaKey  `json:"target,omitempty"`         // absent: the best candidate
	Candidates     []ReplicaKey `json:"candidates,omitempty"`     // preferred successors after Target, best first
	MaxPause       Duration     `json:"maxPause,omitempty"`       // handoff.max.pause.ms
	CatchUpTimeout Duration     `json:"catchUpTimeout,omitempty"` // handoff.catch.up.timeout.ms
	DryRun         bool         `json:"dryRun,omitempty"`         // only report whether it is possible, and the target
}

// HandoffAccepted is the response with status 202 (200 for a dry run): the handoff has started. Poll
// Member.Handoff on the leader and the successor for its outcome.
type HandoffAccepted struct {
	ID     string     `json:"id"` // empty for a dry run
	From   int32      `json:"from"`
	Target ReplicaKey `json:"target"`
	Epoch  int32      `json:"epoch"` // of the leader that accepted
	DryRun bool       `json:"dryRun,omitempty"`
}

// VotersRequest is the body of POST /v1/voters: one change of the voter set, and the state that the
// caller based it on. The leader rejects it if its epoch or voter set differs, or if a majority of the
// new voter set would not have the whole log.
type VotersRequest struct {
	Change             string     `json:"change"`              // Add or Remove
	Voter              ReplicaKey `json:"voter"`               // with its directory id
	Endpoints          []Endpoint `json:"endpoints,omitempty"` // Add: its listeners, at least the one for peers
	ExpectEpoch        int32      `json:"expectEpoch"`
	ExpectVotersOffset int64      `json:"expectVotersOffset"` // Member.VotersOffset
}

// The values of VotersRequest.Change. VoterChange.Kind uses the same names.
const (
	AddVoter    = "Add"
	RemoveVoter = "Remove"
)

// VotersChanged is the response to a VotersRequest: the change is committed.
type VotersChanged struct{}

// The codes of Problem.
const (
	NotLeader      = "NotLeader"      // 307 with Location if the leader's ADMIN address is known, else 503
	Refused        = "Refused"        // 409: the leader cannot do it, or is not allowed to; Message has the reason
	InvalidRequest = "InvalidRequest" // 400
	Unavailable    = "Unavailable"    // 503: starting or stopping
	Forbidden      = "Forbidden"      // 403: the caller has no role that allows it
)

// Problem is the body of every error response.
//
//nolint:errname // primarily the body of an HTTP response
type Problem struct {
	Code    string  `json:"code"`
	Message string  `json:"message"`
	Leader  *Leader `json:"leader,omitempty"`
}

func (p *Problem) Error() string { return fmt.Sprintf("%s: %s", p.Code, p.Message) }

// Duration is a time.Duration that JSON shows in Go's format, e.g. "12.3ms".
type Duration time.Duration

// Std returns d as a time.Duration.
func (d Duration) Std() time.Duration { return time.Duration(d) }

func (d Duration) String() string { return time.Duration(d).String() }

// MarshalText writes d as Go does.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText reads what time.ParseDuration reads; negative values are refused.
func (d *Duration) UnmarshalText(text []byte) error {
	v, err := time.ParseDuration(string(text))
	if err != nil || v < 0 {
		return fmt.Errorf("duration %q: expected a number with a unit, e.g. 250ms or 10s", text)
	}
	*d = Duration(v)
	return nil
}
