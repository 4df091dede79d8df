package readers

import (
	"slices"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

const (
	// idleAfter is how long a connection counts as a reader after a Fetch. It exceeds the longest wait of a Fetch.
	idleAfter = 6 * time.Second
	// checkEvery is how often the placement of a reader is reconsidered. It also keeps a reader from bouncing between
	// two members whose pools differ.
	checkEvery = 3 * time.Second
	// firstCheckAfter is when a Table moves on from a member of a worse rank at which it has loaded. It must have begun to connect
	// before it opens its standby at the same member, or it would make two handshakes there.
	firstCheckAfter = time.Second
	// movesPerSecond limits how many readers a member moves to even out the load, so that the reader
	// counts in the pool do not fall far behind.
	movesPerSecond = 100

	// A client that fetches the same offset here again within returnWindow of a redirect cannot follow redirects,
	// or could not reach the target. This member then serves it for a while before it redirects it again. That
	// time starts at holdMin and doubles with each return, up to holdMax.
	returnWindow = 12 * time.Second // longer than the Java client's connection timeout
	holdMin      = 3 * time.Second
	holdMax      = 4 * time.Minute
)

// Balancer tracks the readers of one member. It is safe for concurrent use.
type Balancer struct {
	// MovesPerSecond limits the moves that even out the load. Change it only before the first Fetch.
	MovesPerSecond int

	self raft.NodeID
	mode config.ReadReplicas

	mu       sync.Mutex
	capacity int
	conns    map[any]*reader
	count    int                  // how many of the connections in conns are served by this member
	leaving  int                  // how many of those are already connecting to another member
	yielding map[*reader]struct{} // the served readers that can make room for another
	pool     pool
	draining bool // see SetDraining

	moves      int // readers moved since movesSince
	movesSince raft.Instant
}

type reader struct {
	served      bool
	leaving     bool
	yields      bool        // it is sticky, and can be moved to make room for another reader
	cameBack    bool        // it is sticky, and has not followed its last redirect
	redirected  bool        // the last Fetch was redirected
	to          raft.NodeID // target of the last redirect
	refreshed   bool        // the last Fetch was answered with the action Refresh
	offset      int64       // of the last Fetch
	lastFetch   raft.Instant
	lastRefresh raft.Instant // when a Fetch was last answered with the action Refresh; 0 for never
	nextCheck   raft.Instant
	hold        time.Duration
	readsOn     bool        // it is a Table that reads here while it connects to another member
	standby     raft.NodeID // where the Table had a standby connection at its last Fetch, or None
}

// New returns the Balancer of a member that can serve capacity readers.
func New(self raft.NodeID, mode config.ReadReplicas, capacity int) *Balancer {
	return &Balancer{
		MovesPerSecond: movesPerSecond, self: self, mode: mode, capacity: capacity,
		conns: map[any]*reader{}, yielding: map[*reader]struct{}{}, pool: pool{leader: raft.None},
	}
}

// Fetch describes a consumer's Fetch.
type Fetch struct {
	Conn    any    // identifies the connection; must be comparable
	Rack    string // the consumer's client.rack
	Offset  int64
	Movable bool // the response may name a preferred read replica
	// MayStall is set if the client may stop fetching after a redirect to a member that its cached metadata lacks.
	MayStall bool
	// Sticky is set if the client may keep its preferred read replica after that member has gone.
	Sticky bool
	// OmitsEpoch is set if the Fetch names no leader epoch, so the client may have missed an election.
	OmitsEpoch bool
	Reaches    func(raft.NodeID) bool // whether the client has an address for a member
	// OfTable is set if the client is a Table, and Awaited if a caller waits for its position, as during a load.
	OfTable, Awaited bool
	// Unplaced is set if a Table begins at this member, which no other member has chosen for it. LargeLoad is set if its load
	// may be large.
	Unplaced, LargeLoad bool
	// Stays is set while a Table connects to the target of its last redirect, or after that has failed. It is then moved only
	// if this member is full or lags.
	Stays bool
	// DefersMove is set while a Table avoids optional connections, because its login was slow. It
	// is then moved only if this member is full, lags or stops.
	DefersMove bool
	// Standby is the member to which a Table has a standby connection, if HasStandby is set.
	Standby    raft.NodeID
	HasStandby bool
}

// Action is what to do with a Fetch.
type Action uint8

// The actions.
const (
	Serve    Action = iota
	Redirect        // send the client to the member Decision.To
	Refresh         // make the client refresh its metadata, so that it can be redirected later
	Refuse          // this member is full, and the reader cannot go elsewhere
)

// Decision is the result of Route.
type Decision struct {
	Action Action
	To     raft.NodeID
	// Returned is set if the client came back from the previous redirect, although its target is in the pool.
	Returned bool
}

// Route decides where a Fetch is served, and counts the connection as a reader if that is here.
func (b *Balancer) Route(now raft.Instant, f Fetch) Decision {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.conns[f.Conn]
	if r == nil {
		r = &reader{}
		b.conns[f.Conn] = r
	}
	// A client whose offset has advanced has read at the target. kafkajs, for one, asks the leader again whenever
	// its metadata expires.
	followed := f.Stays || f.Offset > r.offset || now >= r.lastFetch.Add(b.returnWindowFor(f))
	d := Decision{To: raft.None, Returned: r.redirected && !followed && b.pool.index(r.to) >= 0}
	switch {
	case d.Returned:
		r.hold = min(max(2*r.hold, holdMin), holdMax)
		r.nextCheck = now.Add(r.hold)
	case r.redirected && b.self == b.pool.leader:
		r.hold, r.nextCheck = 0, now
	case r.redirected:
		r.hold = 0
	// The client came back because its target had failed, as the pool now shows. Allow another redirect at
	// once.
	case r.hold > 0 && b.pool.index(r.to) < 0:
		r.hold, r.nextCheck = 0, now
	}
	r.lastFetch, r.offset = now, f.Offset
	r.readsOn = f.OfTable && (f.Stays || !f.Awaited) // a Table that loads leaves at its first redirect
	r.standby = raft.None
	if f.HasStandby {
		r.standby = f.Standby
	}
	r.yields = f.Sticky && f.Movable && r.hold == 0
	r.cameBack = f.Sticky && r.hold > 0
	if f.Movable {
		d.To = b.target(now, r, f)
	}
	switch {
	case d.To != raft.None && b.knowledge(now, r, f, d.To) == unknown:
		d.Action = Refresh
		r.lastRefresh, r.nextCheck = now, now
		if d.To == b.pool.leader { // the refresh alone may take the client there
			b.pool.addSent(now, d.To)
		}
	case d.To != raft.None:
		d.Action, r.to = Redirect, d.To
		b.pool.addSent(now, d.To)
	case b.isFull(r):
		d.Action = Refuse
	}
	r.redirected = d.Action == Redirect
	r.refreshed = d.Action == Refresh
	b.setServed(r, d.Action == Serve || r.served && r.refreshed)
	b.setLeaving(r, r.served && f.Stays)
	return d
}

// isFull reports whether serving r would exceed the capacity.
func (b *Balancer) isFull(r *reader) bool { return !r.served && b.count >= b.capacity+b.extraRoom(r) }

func (b *Balancer) setServed(r *reader, served bool) {
	switch {
	case served && !r.served:
		b.count++
	case !served && r.served:
		b.count--
	}
	r.served = served
	if served && r.yields {
		b.yielding[r] = struct{}{}
	} else {
		delete(b.yielding, r)
	}
	b.setLeaving(r, served && r.leaving)
}

func (b *Balancer) setLeaving(r *reader, leaving bool) {
	switch {
	case leaving && !r.leaving:
		b.leaving++
	case !leaving && r.leaving:
		b.leaving--
	}
	r.leaving = leaving
}

// target returns the member that r should move to, or None.
func (b *Balancer) target(now raft.Instant, r *reader, f Fetch) raft.NodeID {
	here, inPool := b.pool.find(b.self)
	mustLeave := b.isFull(r) || b.mustYield(r) || !inPool
	if (now < r.nextCheck && (r.hold > 0 || !mustLeave)) || ((f.Stays || f.DefersMove) && !mustLeave) {
		return raft.None
	}
	if mustLeave && b.standbyHasRoom(now, r) {
		return r.standby
	}
	if b.draining && f.Stays && !b.isFull(r) {
		return raft.None
	}
	leads, arrived := b.self == b.pool.leader, !r.served && !r.refreshed
	r.nextCheck = now.Add(checkEvery)
	if arrived && !leads && !mustLeave && !f.Unplaced {
		return raft.None // another member has just sent the reader here, so keep it
	}
	best, ok := b.best(now, r, f, skipWarmingUp)
	if !ok && mustLeave {
		best, ok = b.best(now, r, f, allowWarmingUp)
	}
	if !ok {
		return raft.None
	}
	ownRank := b.rank(here, f)
	switch {
	case mustLeave, leads && best.rank < ownRank:
		return best.id
	case f.Unplaced:
		// A small load is done here, and a later check moves the Table, except to a leader at which it does not belong.
		wouldStay := best.id == b.pool.leader && !b.belongsAtLeader(here, f)
		if best.rank < ownRank && (f.LargeLoad || wouldStay) {
			return best.id
		}
		if best.rank < ownRank {
			r.nextCheck = now.Add(firstCheckAfter)
		}
	case best.rank == ownRank && here.Voter && b.usesAllVoters(f) && (arrived || f.Awaited):
		return raft.None // an equal voter is not worth a delay, and a command such as get exits before the next check
	case best.id == b.pool.leader && !b.belongsAtLeader(here, f):
		return raft.None
	case best.rank < ownRank, best.rank == ownRank && best.isDueFrom(b.count-b.leaving):
		if b.mayMove(now) {
			return best.id
		}
		r.nextCheck = b.movesSince.Add(time.Second)
	}
	return raft.None
}

// standbyHasRoom reports whether a Table can go to the member that it is connected to already. That member moves it on, at its
// own pace, if there is a better one.
func (b *Balancer) standbyHasRoom(now raft.Instant, r *reader) bool {
	i := b.pool.index(r.standby)
	return r.standby != b.self && i >= 0 && b.pool.members[i].readers(now) < b.pool.members[i].Capacity
}

// usesAllVoters reports whether the leader and the other voters suit a reader equally. Only a Table stays at its
// member through an election, and keeps a standby connection for when that member stops.
func (b *Balancer) usesAllVoters(f Fetch) bool { return f.OfTable && b.mode == config.ReadAuto }

// belongsAtLeader reports whether a reader for which the leader is the best member is worth a new connection there: because the mode
// says so, because it is sticky, to bring it into its own rack, or as the leader's share of the Tables.
// Otherwise a reader stays where an election has left it.
func (b *Balancer) belongsAtLeader(here Member, f Fetch) bool {
	if b.mode == config.ReadLeader || f.Sticky || b.usesAllVoters(f) {
		return true
	}
	leader, _ := b.pool.find(b.pool.leader)
	inRack := f.Rack != "" && here.Rack == f.Rack
	reachesRack := b.mode == config.ReadAuto && f.Rack != "" && leader.Rack == f.Rack
	return !inRack && (b.mode == config.ReadRack || reachesRack)
}

func (b *Balancer) mayMove(now raft.Instant) bool {
	if now >= b.movesSince.Add(time.Second) {
		b.moves, b.movesSince = 0, now
	}
	b.moves++
	return b.moves <= b.MovesPerSecond
}

// choice is the least loaded of the other members that have the best rank for a reader.
type choice struct {
	id      raft.NodeID
	rank    int
	readers int

	members, total int // the number of members of that rank with free capacity, and their total readers
}

// isDueFrom reports whether this member, which has the given number of readers and the same rank as c,
// should move one reader to c. It should if it has more readers than the mean, and clearly more than
// c. A difference below 2 plus a tenth of the mean is not worth a new connection.
func (c choice) isDueFrom(readers int) bool {
	mean := float64(c.total+readers) / float64(c.members+1)
	return float64(readers) > mean && readers-c.readers >= 2+int(mean/10)
}

func (b *Balancer) best(now raft.Instant, r *reader, f Fetch, policy warmupPolicy) (best choice, ok bool) {
	for _, m := range b.pool.members {
		readers, rank := m.readers(now), b.rank(m.Member, f)
		if m.ID == b.self || readers >= m.Capacity || rank == never || ok && rank > best.rank || !f.Reaches(m.ID) {
			continue
		}
		if b.knowledge(now, r, f, m.ID) == pending || (policy == skipWarmingUp && b.warmsUp(now, m.Member, f)) {
			continue
		}
		if !ok || rank < best.rank {
			best, ok = choice{id: m.ID, rank: rank, readers: readers}, true
		}
		if readers < best.readers {
			best.id, best.readers = m.ID, readers
		}
		best.members, best.total = best.members+1, best.total+readers
	}
	return best, ok
}

const (
	first = -1  // a rank before those of every mode
	never = 100 // the rank of a member that gets no readers
)

// rank returns how suitable member m is for a reader; lower is better. Other things being equal, the leader
// ranks before the other voters, which learn of each commit later (but see usesAllVoters). For a client that may stall,
// it also ranks before the observers outside the client's rack, and for a sticky client before all members.
func (b *Balancer) rank(m Member, f Fetch) int {
	observer := !m.Voter
	safeObserver := observer && !f.MayStall
	near := f.Rack != "" && m.Rack == f.Rack
	leader := m.ID == b.pool.leader
	if leader && f.Sticky {
		return first
	}

	var preferred []bool
	switch b.mode {
	case config.ReadAuto:
		if b.usesAllVoters(f) {
			preferred = []bool{observer && near, observer, near, true}
			break
		}
		preferred = []bool{observer && near, safeObserver, near && leader, near, leader, observer, true}
	case config.ReadRack:
		preferred = []bool{near && leader, near, leader, true}
	case config.ReadObservers:
		preferred = []bool{safeObserver, leader, observer, true}
	case config.ReadLeader:
		preferred = []bool{leader}
	}
	if i := slices.Index(preferred, true); i >= 0 {
		return i
	}
	return never
}

// Forget stops counting a connection.
func (b *Balancer) Forget(conn any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r := b.conns[conn]; r != nil {
		b.setServed(r, false)
		delete(b.conns, conn)
	}
}

// Expire stops counting the connections that no longer fetch. Call it about once a second.
func (b *Balancer) Expire(now raft.Instant) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, r := range b.conns {
		if now > r.lastFetch.Add(idleAfter) {
			b.setServed(r, false)
		}
	}
}

// Load returns the number of readers and the limit.
func (b *Balancer) Load() (readers, capacity int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.count, b.capacity
}
