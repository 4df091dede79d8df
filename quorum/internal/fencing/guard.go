package fencing

import (
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Member is the local replica.
type Member interface {
	Leads() (bool, raft.Epoch)
	Leader() raft.NodeID
	Status() raft.Status
}

// Guard holds one process's fencing state. It is not safe for concurrent use.
type Guard struct {
	member       Member
	log          Log
	self         raft.ReplicaKey
	fetchTimeout time.Duration

	check    cloneCheck
	sessions sessions
	leader   leaderInfo

	fingerprint     wire.Fingerprint // sent with each Fetch
	nextFingerprint raft.Instant
}

// leaderInfo is what a follower knows about its leader's process.
type leaderInfo struct {
	peer      raft.Peer // the sender of the last BeginQuorumEpoch
	peerEpoch raft.Epoch

	serving     raft.ReplicaKey // the leader's key if it served the last Fetch, else NoReplica
	servedAt    raft.Instant    // when the leader last served a Fetch or FetchSnapshot
	servedEpoch raft.Epoch
	triedEpoch  raft.Epoch // the last epoch in which a request to the leader succeeded or failed
}

// New returns the Guard of a member that has just started with cfg.
func New(member Member, log Log, cfg raft.Config) *Guard {
	st := member.Status()
	return &Guard{
		member: member, log: log, self: st.Self, fetchTimeout: cfg.FetchTimeout,
		check:    newCloneCheck(st, cfg),
		sessions: newSessions(cfg.FetchTimeout),
		leader:   leaderInfo{serving: raft.NoReplica},
	}
}

// Caller is the sender of a request.
type Caller struct {
	Conn   raft.ConnID
	From   *raft.Peer     // nil if it does not identify itself
	Remote fmt.Stringer   // the connection's remote address, for reports
	Tag    *wire.FetchTag // our extension of Fetch; nil for other requests and for Kafka's members
}

// Kind is a kind of conflict.
type Kind uint8

// The conflicts that a Guard reports.
const (
	NoConflict     Kind = iota
	Alternating         // two processes fetch in turn under one node id; the leader only reports it
	SecondProcess       // the leader rejects the newer of two processes with one node id
	CloneOfLeader       // a follower rejects a second process with its leader's directory id
	ForeignCluster      // the caller has committed a different batch at some offset
)

// Verdict is the decision about a request. The zero value admits it.
type Verdict struct {
	Code     raft.ErrorCode // the top-level error with which to reject the request
	Conflict Kind
	Repeated bool // this pair of processes has been reported before
	// Member is the caller's key. Other and OtherAddress identify the process that it conflicts with.
	Member, Other raft.ReplicaKey
	OtherAddress  string
}

// Admit checks a peer's request before the core sees it.
func (g *Guard) Admit(now raft.Instant, c Caller, request raft.Request) Verdict {
	if Rejection(request, raft.NoError) == nil {
		return Verdict{}
	}
	leads, epoch := g.member.Leads()
	var v Verdict
	if leads {
		v = g.checkDuplicate(now, c)
	} else {
		v = g.checkCloneOfLeader(now, c, epoch)
	}
	if v.Code == raft.NoError && c.Tag != nil && !g.sessions.verified(c.Conn) && contradicts(g.log, leads, c.Tag.Fingerprint) {
		// A member of another quorum must not even learn who leads here: it would persist that node as the
		// leader of its own epoch.
		return Verdict{Code: raft.InconsistentClusterID, Conflict: ForeignCluster}
	}
	switch r := request.(type) {
	case raft.FetchRequest:
		if !leads {
			v.Code = raft.NoError // a follower only redirects the Fetch; rejecting it is left to the leader
		}
	case raft.VoteRequest:
		g.check.onContact(now)
	case raft.BeginQuorumEpochRequest:
		if v.Code == raft.NoError && c.From != nil && c.From.Key.ID == r.Leader {
			g.leader.peer, g.leader.peerEpoch = *c.From, r.Epoch
		}
	default:
	}
	return v
}

// Rejection builds the error response to a request. It returns nil for the requests that are never rejected.
func Rejection(request raft.Request, code raft.ErrorCode) raft.Response {
	h := raft.Header{TopError: code, Leader: raft.None}
	switch request.(type) {
	case raft.FetchRequest:
		return raft.FetchResponse{Header: h, HighWatermark: raft.Unknown}
	case raft.VoteRequest:
		return raft.VoteResponse{Header: h}
	case raft.BeginQuorumEpochRequest:
		return raft.BeginQuorumEpochResponse{Header: h}
	case raft.EndQuorumEpochRequest:
		return raft.EndQuorumEpochResponse{Header: h}
	case raft.UpdateRaftVoterRequest:
		return raft.UpdateRaftVoterResponse{Header: h}
	case raft.AddRaftVoterRequest:
		return raft.AddRaftVoterResponse{Error: code}
	case raft.RemoveRaftVoterRequest:
		return raft.RemoveRaftVoterResponse{Error: code}
	default:
		return nil
	}
}

// OnOutcome learns from the outcome of a request that the core sent to a destination.
func (g *Guard) OnOutcome(now raft.Instant, to raft.NodeID, o raft.Outcome) {
	leads, epoch := g.member.Leads()
	l := &g.leader
	if o.Response != nil && (o.From == nil || o.From.Key != g.self) {
		g.check.onContact(now)
	}
	if to == g.member.Leader() {
		l.triedEpoch = epoch
	}
	succeeded := func(h raft.Header) bool { return h.TopError == raft.NoError && h.Error == raft.NoError }
	var code raft.ErrorCode
	switch r := o.Response.(type) {
	case nil:
		if to == l.serving.ID {
			l.serving = raft.NoReplica
		}
	case raft.FetchResponse:
		code = r.TopError
		if succeeded(r.Header) && o.From != nil {
			l.serving = o.From.Key
		} else if to == l.serving.ID {
			l.serving = raft.NoReplica
		}
		if succeeded(r.Header) && r.Diverging == nil && r.Epoch == epoch {
			l.servedAt, l.servedEpoch = now, epoch
			g.check.onServed()
		}
	case raft.FetchSnapshotResponse:
		if succeeded(r.Header) && r.Epoch == epoch {
			l.servedAt, l.servedEpoch = now, epoch
		}
	case raft.VoteResponse:
		code = r.TopError
	case raft.EndQuorumEpochResponse:
		code = r.TopError
	default:
	}
	if code == raft.DuplicateVoter && !leads {
		g.check.onDuplicateError(now, g.fetchTimeout)
	}
}

// leaderIsActive reports whether this epoch's leader has served this member within the last half fetch timeout.
func (g *Guard) leaderIsActive(now raft.Instant, epoch raft.Epoch) bool {
	return epoch > 0 && g.leader.servedEpoch == epoch && now <= g.leader.servedAt.Add(g.fetchTimeout/2)
}
