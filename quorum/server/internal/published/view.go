package published

import (
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// View is an immutable copy of a member's state, which its event loop publishes after each round of
// events. Other goroutines read it without locking.
type View struct {
	raft.Status
	Now        raft.Instant // when the view was published
	TopicEnd   int64        // end of the topic as clients see it
	Committed  int64        // high watermark
	Counts     replica.Counts
	Snapshots  replica.SnapshotStatus
	DiskLow    bool   // free space is below log.reserve.bytes
	DiskAdvice string // what to do if the disk is below its reserve
	Groups     replica.GroupStatus
	Readers    map[raft.NodeID]int32 // on the leader: how many consumers each other member last reported
	Table      *wire.MemberTable
	Omitted    []OmittedVoter // views share the slice, so never modify it
	Integrity  replica.Integrity
	DataBytes  int64 // size of the newest snapshot plus the log after it, which DataLimit limits
	DataLimit  int64

	Stuck time.Duration // the view's age if Latest.Load found it stale, and otherwise 0

	LeaderContact  raft.Instant   // time of the last successful Fetch response from the leader; -1 for never
	LastLeaderSeen raft.Instant   // when this member last heard from any leader, or was the leader
	ActiveEpoch    raft.Epoch     // the latest in which this process has led, or fetched from the leader; 0 for none
	FirstLeader    raft.Instant   // when this process first published a view with a leader; -1 for never
	CurrentAt      raft.Instant   // see LastCurrent, which also covers the time as the leader
	CaughtUp       bool           // this member has reached the leader's high watermark at least once
	Foreign        bool           // it recently refused a peer whose committed log contradicts its own
	Draining       bool           // a graceful stop has begun
	Recent         []status.Event // the latest events; views share the slice, so never modify it

	Unreachable *status.UnreachablePeer // while LacksLeader is true: a peer that this member cannot connect to, or nil

	FetchTimeout int64 // the fetch timeout in nanoseconds, the unit of raft.Instant
}

// EpochCommitted reports whether this member is the leader and has committed a record of its own
// epoch.
func (v *View) EpochCommitted() bool {
	return v.Role == raft.Leader && v.Status.HighWatermark > v.EpochStart
}

// LeaderForClients returns the leader that clients should use. A resigned leader still has itself
// recorded as the leader, but clients must not be sent to it.
func (v *View) LeaderForClients() raft.NodeID {
	if v.Leader == v.Self.ID && v.Role != raft.Leader {
		return raft.None
	}
	return v.Leader
}

// votersWait is how long after the first election a running voter may need to fetch from the leader. It is below the
// request timeouts that the manual recommends.
const votersWait = time.Second

// AwaitsVoters reports whether the quorum has just formed, and a voter has not reported its CLIENT listener yet. The
// voter set has only the address for peers.
func (v *View) AwaitsVoters(now raft.Instant) bool {
	if v.FirstLeader < 0 || now >= v.FirstLeader.Add(votersWait) {
		return false
	}
	return slices.ContainsFunc(v.Table.Members, func(m wire.Member) bool {
		_, listens := raft.Find(m.Listeners, config.Client)
		_, votes := v.Voters.ByID(m.Key.ID)
		return votes && !listens
	})
}

// Hint returns the leader's address on the given listener.
func (v *View) Hint(listener string) wire.LeaderHint {
	leader := v.LeaderForClients()
	h := wire.LeaderHint{Leader: leader, Epoch: v.Election.Epoch, Node: wire.Node{ID: leader}}
	if leader == raft.None {
		return h
	}
	if n, ok := v.Node(leader, listener); ok {
		h.Node = n
	} else if p, ok := raft.Find(v.LeaderEndpoints, listener); ok {
		h.Node.Host, h.Node.Port = p.Host, p.Port
	}
	return h
}

// SilentVoters returns the voters that have not fetched within the check-quorum timeout. It returns none
// just after the election, when voters may not have found the leader yet.
func (v *View) SilentVoters(ledSince, now raft.Instant) []string {
	if now < ledSince+raft.Instant(v.FetchTimeout) {
		return nil
	}
	var names []string
	for _, p := range v.Progress {
		if p.Key != v.Self && v.Voters.Contains(p.Key) && p.LastFetch <= now-raft.Instant(v.FetchTimeout*3/2) {
			names = append(names, p.Key.String())
		}
	}
	return names
}

// Ready reports whether the member can serve clients, and if not, why.
func (v *View) Ready() (bool, string) {
	switch {
	case v.Stuck > 0:
		return false, fmt.Sprintf("the event loop has been stuck for %s: the disk may hang", v.Stuck.Round(time.Second))
	case v.Draining:
		return false, "the member is stopping"
	case v.Role == raft.Leader && !v.EpochCommitted():
		return false, "is the leader, but has not committed a record of its epoch yet"
	case v.Role == raft.Leader:
		// A leader stays ready even if its disk is below the reserve. It still serves reads, and it would have
		// handed off if another voter had more space.
		return true, ""
	case v.DiskLow:
		return false, "its disk is below the reserve, so it stores nothing more; " + v.DiskAdvice
	case v.Contradiction != "":
		return false, v.Contradiction
	case v.Foreign && v.Stalled():
		return false, "has no leader, and a peer's committed records contradict its own: keep this disk, it may hold the only copy"
	case v.Lacks.Epoch > v.Election.Epoch && v.Stalled():
		return false, "its log was corrupt and is set aside; it does not vote until the other voters have elected a leader. " +
			"If they are too few for that, keep all disks and run quorum recover on an intact voter"
	case v.Lacks.Offset > 0 && v.Stalled():
		return false, fmt.Sprintf("cannot reach a leader, and lacks committed records up to offset %d: it votes only for a member that has them. "+
			"If no disk has them any more, delete the file lacks in its log directory and restart it", v.Lacks.Offset)
	case v.LacksLeader():
		return false, v.whyNoLeader() + v.unreachableClause()
	case !v.CaughtUp:
		return false, "is catching up with the leader"
	}
	return true, ""
}

// LacksLeader reports whether the member neither leads nor fetches from a leader.
func (v *View) LacksLeader() bool { return v.whyNoLeader() != "" }

func (v *View) whyNoLeader() string {
	switch {
	case v.Role == raft.Leader:
		return ""
	case v.Leader == raft.None || v.Role != raft.Follower:
		return "no leader is known"
	case v.LeaderContact < 0:
		return "has not fetched from the leader yet"
	case v.Now-v.LeaderContact > raft.Instant(2*v.FetchTimeout):
		return "cannot fetch from the leader"
	}
	return ""
}

func (v *View) unreachableClause() string {
	switch p := v.Unreachable; {
	case p == nil:
		return ""
	case p.NodeID < 0:
		return fmt.Sprintf("; cannot reach the bootstrap server %s: %s", p.Address, p.Message)
	default:
		return fmt.Sprintf("; cannot reach voter %d at %s: %s", p.NodeID, p.Address, p.Message)
	}
}

// Stalled reports whether a member that is not the leader has stopped receiving records: its loop is stuck, its disk is
// below the reserve, or it has heard from no leader for longer than an election takes. Consumers that
// read from it would wait indefinitely.
func (v *View) Stalled() bool {
	return v.Role != raft.Leader && (v.Stuck > 0 || v.DiskLow || v.LeaderIsOverdue())
}

// LeaderIsOverdue reports whether the member has heard from no leader for longer than a failover takes.
func (v *View) LeaderIsOverdue() bool { return v.Now-v.LastLeaderSeen > raft.Instant(2*v.FetchTimeout) }

// Nodes lists the members that have the given listener. For the CLIENT listener it omits members that
// have stopped fetching, so that clients do not try them.
func (v *View) Nodes(listener string) []wire.Node {
	var all []wire.Node
	for _, m := range v.Table.Members {
		if n, ok := nodeOf(m, listener); ok {
			all = append(all, n)
		}
	}
	return all
}

// Node returns the entry of Nodes with the given ID.
func (v *View) Node(id raft.NodeID, listener string) (wire.Node, bool) {
	for _, m := range v.Table.Members {
		if m.Key.ID == id {
			return nodeOf(m, listener)
		}
	}
	return wire.Node{ID: id}, false
}

func nodeOf(m wire.Member, listener string) (wire.Node, bool) {
	e, ok := raft.Find(m.Listeners, listener)
	if !ok || m.Silent && listener == config.Client {
		return wire.Node{ID: m.Key.ID}, false
	}
	return wire.Node{ID: m.Key.ID, Host: e.Host, Port: e.Port, Rack: m.Rack}, true
}
