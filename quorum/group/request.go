package group

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Request is what a client asks of its group's coordinator. Each has its own kind of [Response].
//
//sumtype:decl
type Request interface{ request() }

// Response answers a Request.
//
//sumtype:decl
type Response interface{ response() }

// Client is who sent a request, for people.
type Client struct {
	ID   string
	Host string
}

// Protocol is one way to share out partitions that a member knows, and what it tells the others for it: its subscription.
type Protocol struct {
	Name     string
	Metadata []byte
}

// Members of the classic protocol share out the partitions themselves: each joins, one is made their leader and assigns, and
// all get what it says when they sync.
type (
	// Join asks to be a member of the next generation. The answer, Joined, comes when all members have joined.
	Join struct {
		Group             string
		Member            string // empty: a new one
		Instance          string // of a static member; else empty
		Client            Client
		SessionTimeout    time.Duration
		RebalanceTimeout  time.Duration
		ProtocolType      string
		Protocols         []Protocol // the best first
		WantsMemberIDOnly bool       // a new member: it is given an id, and joins with that
	}
	// Joined tells a member its generation, and the leader who else is in it.
	Joined struct {
		Error        raft.ErrorCode
		Member       string
		Generation   int32
		ProtocolType string
		Protocol     string
		Leader       string
		Members      []JoinedMember // for the leader
	}
	// JoinedMember is one member as the leader sees it.
	JoinedMember struct {
		Member   string
		Instance string
		Metadata []byte
	}

	// Sync asks for the member's share. The leader brings those of all.
	Sync struct {
		Group        string
		Member       string
		Instance     string
		Generation   int32
		ProtocolType string // empty: not said
		Protocol     string // likewise
		Assignments  []Assignment
	}
	// Assignment is a member's share, as the leader wrote it.
	Assignment struct {
		Member     string
		Assignment []byte
	}
	// Synced brings it.
	Synced struct {
		Error        raft.ErrorCode
		ProtocolType string
		Protocol     string
		Assignment   []byte
	}

	// Heartbeat says that a member is there.
	Heartbeat struct {
		Group      string
		Member     string
		Instance   string
		Generation int32
	}
	// Beat tells it whether it must join again.
	Beat struct{ Error raft.ErrorCode }

	// Leave takes members out. An administrator names static members by Instance alone.
	Leave struct {
		Group   string
		Members []Leaver
	}
	// Leaver is one that leaves, and what came of it.
	Leaver struct {
		Member   string
		Instance string
		Error    raft.ErrorCode // in the answer
	}
	// Left says what came of it.
	Left struct {
		Error   raft.ErrorCode
		Members []Leaver
	}
)

// Members of the newer protocol (KIP-848) do nothing but say that they are there, and are told whether the partition is theirs.
type (
	// ConsumerHeartbeat joins, stays and leaves. What has not changed since the last one is left out.
	ConsumerHeartbeat struct {
		Group            string
		Member           string // empty: the coordinator gives it an id
		Epoch            int32  // JoinEpoch, LeaveEpoch, AwayEpoch, or that of the last answer
		Instance         string // of a static member; else empty
		Client           Client
		RebalanceTimeout time.Duration // 0: left out
		Topics           []string      // that it subscribes to; nil: left out
		Regex            *string       // names of topics that it subscribes to; nil: left out
		Assignor         string        // empty: any
		Has              *bool         // whether it has the partition; nil: left out
	}
	// ConsumerBeat answers it.
	ConsumerBeat struct {
		Error    raft.ErrorCode
		Message  string
		Member   string
		Epoch    int32
		Interval time.Duration // until the next heartbeat
		Has      *bool         // whether it shall have the partition; nil: as before
	}
)

// The epochs of a ConsumerHeartbeat that are none.
const (
	JoinEpoch  int32 = 0
	LeaveEpoch int32 = -1
	AwayEpoch  int32 = -2 // a static member leaves, and wants its place kept
)

// Position is how far a group has read the topic.
type Position struct {
	Offset   int64 // of the next record; -1: nothing is committed
	Epoch    raft.Epoch
	Metadata string
}

// Offsets, for members of both protocols and for those who are in no group but commit under its name.
type (
	// Commit remembers how far a group has read.
	Commit struct {
		Group      string
		Member     string
		Instance   string
		Generation int32 // or member epoch; negative: the client is no member
		Position   Position
		OldVersion bool // the client does not know GROUP_ID_NOT_FOUND here, nor STALE_MEMBER_EPOCH
	}
	// Committed answers Commit.
	Committed struct{ Error raft.ErrorCode }

	// Fetch asks how far groups have read.
	Fetch struct{ Groups []FetchGroup }
	// FetchGroup is one group of a Fetch, and perhaps who asks.
	FetchGroup struct {
		Group  string
		Member string // of a group of the new protocol; else empty
		Epoch  int32
	}
	// Fetched answers Fetch, in its order. Error is for all.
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

// What people and tools ask of groups. None of it changes who reads.
type (
	// List asks for the groups in these states and of these types; empty: all.
	List struct{ States, Types []string }
	// Listed answers it.
	Listed struct {
		Error  raft.ErrorCode
		Groups []Info
	}
	// Info is what is known of a group.
	Info struct {
		Error        raft.ErrorCode // GroupIDNotFound, say
		Message      string
		Group        string
		State        string // as Kafka names it
		Type         string // Classic or Consumer
		ProtocolType string
		Protocol     string
		Epoch        int32
		Members      []MemberInfo
	}
	// MemberInfo is what is known of a member.
	MemberInfo struct {
		Member     string
		Instance   string
		Client     Client
		Metadata   []byte // of a classic member
		Assignment []byte // of a classic member
		Epoch      int32
		Topics     []string
		Regex      string
		Has        bool // has the partition
		Target     bool // shall have it
	}

	// Describe asks for groups of the classic protocol, or of the newer one.
	Describe struct {
		Groups   []string
		Consumer bool
	}
	// Described answers it, in its order.
	Described struct {
		Error  raft.ErrorCode
		Groups []Info
	}

	// Delete forgets groups, or their offsets alone.
	Delete struct {
		Groups      []string
		OffsetsOnly bool
	}
	// Deleted answers it, in its order.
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

// Refuse answers a request with one error for all of it.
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
	panic("group: a request without an answer")
}

// ErrorOf is the error that a response carries, as a whole or for the first of those that it is about. What only tells a client how
// the protocol goes on is none.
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
	case Described: // a group that is not of the kind is none: tools ask for both kinds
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

// RefuseTooLarge answers a request of which the notes find no room in the log. Asking again does not help, so it is an error that
// clients give up with, and Kafka's where its log refuses a group for its size.
func RefuseTooLarge(r Request) Response {
	if _, commits := r.(Commit); commits {
		return Refuse(r, InvalidCommitOffsetSize)
	}
	return Refuse(r, raft.UnknownServerError)
}

// NoPosition is the position of a group that has committed none.
var NoPosition = Position{Offset: -1, Epoch: -1}
