package group

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Request is a client's request to the coordinator. Each type has its own type of [Response].
//
//sumtype:decl
type Request interface{ request() }

// Response is the coordinator's response to a Request.
//
//sumtype:decl
type Response interface{ response() }

// Client identifies the sender of a request, for display only.
type Client struct {
	ID   string
	Host string
}

// Protocol is an assignment strategy that a member supports, with the member's subscription for it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// In the classic protocol the members assign the partitions: all join, one becomes the group leader
// and computes the assignment, and all receive it when they sync.
type (
	// Join asks for membership in the next generation. The response, Joined, is sent when all members have
	// joined.
	Join struct {
		Group            string
		Member           string // empty for a new member
		Instance         string // instance id of a static member, otherwise empty
		Client           Client
		SessionTimeout   time.Duration
		RebalanceTimeout time.Duration
		ProtocolType     string
		Protocols        []Protocol // in order of preference
		// WantsMemberIDOnly means that the client joins in two steps (KIP-394): a new member first gets only an
		// id, and then joins again with it.
		WantsMemberIDOnly bool
		UserPrefix        string // the group prefix that confines the sender; empty if there is none
	}
	// Joined tells a member its generation. The group leader also gets the list of members.
	Joined struct {
		Error        raft.ErrorCode
		Member       string
		Generation   int32
		ProtocolType string
		Protocol     string
		Leader       string
		Members      []JoinedMember // only for the group leader
	}
	// JoinedMember is one member as the group leader sees it.
	JoinedMember struct {
		Member   string
		Instance string
		Metadata []byte
	}

	// Sync asks for the member's assignment. The group leader's Sync carries the assignments of all
	// members.
	Sync struct {
		Group        string
		Member       string
		Instance     string
		Generation   int32
		ProtocolType string // empty if not sent
		Protocol     string // empty if not sent
		Assignments  []Assignment
	}
	// Assignment is one member's assignment, as the group leader encoded it.
	Assignment struct {
		Member     string
		Assignment []byte
	}
	// Synced is the response to Sync.
	Synced struct {
		Error        raft.ErrorCode
		ProtocolType string
		Protocol     string
		Assignment   []byte
	}

	// Heartbeat keeps a member's session alive.
	Heartbeat struct {
		Group      string
		Member     string
		Instance   string
		Generation int32
	}
	// Beat is the response to Heartbeat. Its error tells the member when to rejoin.
	Beat struct{ Error raft.ErrorCode }

	// Leave removes members. An administrator identifies static members by Instance alone.
	Leave struct {
		Group   string
		Members []Leaver
	}
	// Leaver is a leaving member and, in the response, its result.
	Leaver struct {
		Member   string
		Instance string
		Error    raft.ErrorCode // set in the response
	}
	// Left is the response to Leave.
	Left struct {
		Error   raft.ErrorCode
		Members []Leaver
	}
)

// In the consumer protocol (KIP-848) members only send heartbeats, and the coordinator tells them
// whether they have the partition.
type (
	// ConsumerHeartbeat joins a group, keeps the session alive, or leaves. Fields that have not changed
	// are omitted.
	ConsumerHeartbeat struct {
		Group            string
		Member           string // if empty, the coordinator assigns an id
		Epoch            int32  // JoinEpoch, LeaveEpoch, AwayEpoch, or the epoch of the last response
		Instance         string // instance id of a static member, otherwise empty
		Client           Client
		RebalanceTimeout time.Duration // 0 if omitted
		Topics           []string      // subscribed topics; nil if omitted
		Regex            *string       // pattern of subscribed topics; nil if omitted
		Assignor         string        // the server-side assignor that the member asks for; empty means any
		Has              *bool         // whether the member has the partition; nil if omitted
		UserPrefix       string        // as in Join
	}
	// ConsumerBeat is the response to ConsumerHeartbeat.
	ConsumerBeat struct {
		Error    raft.ErrorCode
		Message  string
		Member   string
		Epoch    int32
		Interval time.Duration // how long the member should wait before its next heartbeat
		Has      *bool         // whether the partition is assigned to the member; nil if unchanged
	}
)

// Special values of ConsumerHeartbeat.Epoch.
const (
	JoinEpoch  int32 = 0
	LeaveEpoch int32 = -1
	AwayEpoch  int32 = -2 // a static member leaves temporarily and keeps its place
)

// Position is how far a group has read the topic.
type Position struct {
	Offset   int64 // offset of the next record to read; -1 if nothing is committed
	Epoch    raft.Epoch
	Metadata string
}

// Offset requests come from members of both protocols, and from clients that commit under a group's
// name without joining it.
type (
	// Commit stores a group's position.
	Commit struct {
		Group      string
		Member     string
		Instance   string
		Generation int32 // generation or member epoch; negative if the client is not a member
		Position   Position
		OldVersion bool   // the request's version predates GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH
		UserPrefix string // as in Join
	}
	// Committed is the response to Commit.
	Committed struct{ Error raft.ErrorCode }

	// Fetch asks for the positions of groups.
	Fetch struct{ Groups []FetchGroup }
	// FetchGroup is one group of a Fetch and, optionally, the member that asks.
	FetchGroup struct {
		Group  string
		Member string // set only with the consumer protocol
		Epoch  int32
	}
	// Fetched is the response to Fetch, with the groups in the request's order. Error applies to all of
	// them.
	Fetched struct {
		Error  raft.ErrorCode
		Groups []FetchedGroup
	}
	// FetchedGroup is the position of one group.
	FetchedGroup struct {
		Error    raft.ErrorCode
		Position Position
	}
)

// Administrative requests. None of them changes an assignment.
type (
	// List asks for the groups with these states and types. An empty filter matches all groups.
	List struct{ States, Types []string }
	// Listed is the response to List.
	Listed struct {
		Error  raft.ErrorCode
		Groups []Info
	}
	// Info describes a group.
	Info struct {
		Error        raft.ErrorCode // for example GroupIDNotFound
		Message      string
		Group        string
		State        string // Kafka's name for the state, such as Stable or Empty
		Type         string // Classic or Consumer
		ProtocolType string
		Protocol     string
		Epoch        int32
		Members      []MemberInfo
	}
	// MemberInfo describes a member.
	MemberInfo struct {
		Member     string
		Instance   string
		Client     Client
		Metadata   []byte // classic protocol only
		Assignment []byte // classic protocol only
		Epoch      int32
		Topics     []string
		Regex      string
		Has        bool // the member has the partition now
		Target     bool // the member should have the partition once any reassignment is complete
	}

	// Describe asks for the details of classic groups or, if Consumer is set, of consumer groups.
	Describe struct {
		Groups   []string
		Consumer bool
	}
	// Described is the response to Describe, with the groups in the request's order.
	Described struct {
		Error  raft.ErrorCode
		Groups []Info
	}

	// Delete removes groups, or only their offsets.
	Delete struct {
		Groups      []string
		OffsetsOnly bool
	}
	// Deleted is the response to Delete, with one error for each group in the request's order.
	Deleted struct {
		Errors []raft.ErrorCode
	}
)

func (Join) request()              {}
func (Sync) request()              {}
func (Heartbeat) request()         {}
func (Leave) request()             {}
func (ConsumerHeartbeat) request() {}
func (Commit) request()            {}
func (Fetch) request()             {}
func (List) request()              {}
func (Describe) request()          {}
func (Delete) request()            {}

func (Joined) response()       {}
func (Synced) response()       {}
func (Beat) response()         {}
func (Left) response()         {}
func (ConsumerBeat) response() {}
func (Committed) response()    {}
func (Fetched) response()      {}
func (Listed) response()       {}
func (Described) response()    {}
func (Deleted) response()      {}

// Refuse returns a response that fails the whole request with one error.
func Refuse(r Request, code raft.ErrorCode) Response {
	switch r := r.(type) {
	case Join:
		return Joined{Error: code, Member: r.Member, Generation: -1}
	case Sync:
		return Synced{Error: code}
	case Heartbeat:
		return Beat{Error: code}
	case Leave:
		return Left{Error: code}
	case Commit:
		return Committed{Error: code}
	case Fetch:
		f := Fetched{Error: code}
		for range r.Groups {
			f.Groups = append(f.Groups, FetchedGroup{Error: code, Position: NoPosition})
		}
		return f
	case ConsumerHeartbeat:
		return ConsumerBeat{Error: code, Member: r.Member, Epoch: r.Epoch}
	case List:
		return Listed{Error: code}
	case Describe:
		d := Described{Error: code}
		for _, name := range r.Groups {
			d.Groups = append(d.Groups, Info{Error: code, Group: name})
		}
		return d
	case Delete:
		d := Deleted{}
		for range r.Groups {
			d.Errors = append(d.Errors, code)
		}
		return d
	}
	panic("group: no response type for this request")
}

// ErrorOf returns the response's top-level error, or else the first error of its parts. Codes that are
// normal steps of the protocol do not count as errors.
func ErrorOf(r Response) raft.ErrorCode {
	codes := []raft.ErrorCode{}
	switch r := r.(type) {
	case Joined:
		codes = append(codes, r.Error)
	case Synced:
		codes = append(codes, r.Error)
	case Beat:
		codes = append(codes, r.Error)
	case Left:
		codes = append(codes, r.Error)
		for _, l := range r.Members {
			codes = append(codes, l.Error)
		}
	case ConsumerBeat:
		codes = append(codes, r.Error)
	case Committed:
		codes = append(codes, r.Error)
	case Fetched:
		codes = append(codes, r.Error)
		for _, g := range r.Groups {
			codes = append(codes, g.Error)
		}
	case Listed:
		codes = append(codes, r.Error)
	// Ignore the errors of single groups. Tools ask about each group under both protocols, so one of the two
	// requests normally finds nothing.
	case Described:
		codes = append(codes, r.Error)
	case Deleted:
		codes = append(codes, r.Errors...)
	}
	for _, code := range codes {
		if code != raft.NoError && code != MemberIDRequired && code != RebalanceInProgress {
			return code
		}
	}
	return raft.NoError
}

// RefuseTooLarge returns the response to a request whose group records are too large for the log. It
// uses the same error codes as Kafka does in that case. Clients do not retry after them, which is
// right because a retry would fail too.
func RefuseTooLarge(r Request) Response {
	if _, commits := r.(Commit); commits {
		return Refuse(r, InvalidCommitOffsetSize)
	}
	return Refuse(r, raft.UnknownServerError)
}

// NoPosition is the position of a group that has not committed an offset.
var NoPosition = Position{Offset: -1, Epoch: -1}
