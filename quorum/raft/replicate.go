package raft

import (
	"slices"
	"time"
)

// progress is what the leader knows about one replica.
type progress struct {
	key              ReplicaKey
	end              int64 // its fetch offset: all earlier records are on its disk; Unknown if it has not fetched
	highWatermark    int64 // the high watermark that it knew at its last Fetch
	lastFetch        Instant
	leaderEnd        int64   // the end that the replica had to reach when it first fetched from its current offset
	asked            Instant // when leaderEnd was recorded
	lastCaughtUp     Instant
	heard            Instant // when the voter last sent a request; Unknown if it has sent none
	started          Instant // when its process started; Never if it has not reported that
	belowReserve     bool
	stopping         bool           // it is about to exit
	identified       bool           // the replica states its key in the handshake of its connections
	lastConn         ConnID         // the connection of its last Fetch
	maxAcked         int64          // the highest offset that the voter has acknowledged
	suspects         []suspectFetch // its recent fetches from below maxAcked, which may indicate a disk rollback
	unreachableUntil Instant        // after failed probes, it is not chosen as a handoff target until then
	served           Instant        // when its last Fetch was served
	servedEnd        int64          // the end of the records that it could get at that time

	// These fields confirm barriers (see onBarrier). conn is the connection of the last Fetch response,
	// and answered is the value of leaderState.clock when that response was sent. The next Fetch on the
	// same connection copies answered to confirmed.
	conn      ConnID
	answered  uint64
	confirmed uint64
}

func newProgress(key ReplicaKey) progress {
	return progress{
		key: key, end: Unknown, maxAcked: Unknown,
		lastFetch: Instant(Unknown), lastCaughtUp: Instant(Unknown), heard: Instant(Unknown), started: Never,
	}
}

// parkedFetch waits for records, a higher high watermark, or its deadline.
type parkedFetch struct {
	id       RequestID
	conn     ConnID
	replica  ReplicaKey
	offset   int64
	maxBytes int
	deadline Instant

	highWatermark int64 // as known to the sender
	lingers       bool  // a response is available, but FetchLinger delays it until the deadline
}

type waitingBarrier struct {
	id    RequestID
	clock uint64
}

// leaderState is the state that only a leader has.
type leaderState struct {
	epochStart int64 // offset of the first record of its epoch
	groupStart int64 // first offset of the batches that were appended last
	set        VoterSet
	voters     []progress // the voters' progress, in the order of the field set
	observers  []progress // the observers' progress, sorted by key

	checkQuorum Instant // resign at this time, unless a majority fetches first
	begin       Instant // when to send the next round of BeginQuorumEpoch
	loadUntil   Instant // when the recent appends no longer count as load (see countAppend)

	parked   []parkedFetch
	barriers []waitingBarrier // the barriers that are not confirmed yet, oldest first
	clock    uint64           // counts the barriers, and so gives each its number
	change   *change
	known    VoterSet // at kraft.version 0: the entries that the voters have reported for themselves

	// overtaken is when the high watermark last rose. While the leader's own flush is still running, it tells
	// diskHandoffAt how fast the other voters were.
	overtaken    Instant
	handoffRetry Instant // on a full or slow disk: when to try a handoff again
}

func newLeaderState(n *Node, epochStart int64) *leaderState {
	l := &leaderState{epochStart: epochStart, groupStart: epochStart, begin: n.now, handoffRetry: n.now, checkQuorum: Never}
	l.track(n)
	return l
}

// track adopts the newest voter set. Replicas keep their progress when they become voters or
// observers.
func (l *leaderState) track(n *Node) {
	old, voters := slices.Concat(l.voters, l.observers), len(l.voters)
	l.set = n.voters.current()
	l.voters, l.observers = make([]progress, len(l.set)), nil
	for i, v := range l.set {
		l.voters[i] = newProgress(v.Key)
	}
	for i, p := range old {
		if v := l.voterIndex(p.key); v >= 0 {
			if i >= voters {
				// An observer has become a voter. It may have acknowledged records before it synced them, so forget its
				// progress.
				p.end, p.maxAcked = Unknown, Unknown
			}
			l.voters[v] = p
		} else if p.lastFetch != Instant(Unknown) {
			l.observers = append(l.observers, p)
		}
	}
	slices.SortFunc(l.observers, func(a, b progress) int { return a.key.Compare(b.key) })
	l.resetCheckQuorum(n) // the majority has changed, possibly to or from a sole voter
}

// usualVoters is the capacity of the buffers that callers pass to leaderState.values. With up to that
// many voters, the buffers stay on the stack.
const usualVoters = 9

// values appends one value for each voter to buf. The leader's value is the argument own, and the
// function of computes the others.
func (l *leaderState) values(n *Node, buf []int64, own int64, of func(*progress) int64) []int64 {
	self := l.voterIndex(n.cfg.Self)
	for i := range l.voters {
		if i == self {
			buf = append(buf, own)
		} else {
			buf = append(buf, of(&l.voters[i]))
		}
	}
	return buf
}

// voterIndex finds a voter by key; an entry without a directory id matches by id alone.
func (l *leaderState) voterIndex(k ReplicaKey) int {
	return slices.IndexFunc(l.set, func(v Voter) bool {
		return v.Key.ID == k.ID && (v.Key.DirectoryID.IsZero() || v.Key.DirectoryID == k.DirectoryID)
	})
}

func (l *leaderState) voter(k ReplicaKey) *progress {
	if i := l.voterIndex(k); i >= 0 {
		return &l.voters[i]
	}
	return nil
}

// replica returns the progress of a fetching replica, creating it if necessary. It returns nil for an
// anonymous reader.
func (l *leaderState) replica(n *Node, k ReplicaKey) (p *progress, voter bool) {
	if p := l.voter(k); p != nil {
		return p, true
	}
	if k.ID < 0 {
		return nil, false
	}
	i, known := l.observer(k)
	if !known {
		// Drop idle entries with this node id, or an observer that gets a new directory at each restart would
		// leave one behind each time.
		l.observers = slices.DeleteFunc(l.observers, func(p progress) bool { return p.key.ID == k.ID && n.now >= p.lastFetch.Add(n.cfg.FetchTimeout) })
		i, _ = l.observer(k)
		l.observers = slices.Insert(l.observers, i, newProgress(k))
	}
	return &l.observers[i], false
}

// identified reports whether a replica identifies itself on its connections. If so, it must also do
// that when the leader probes its address.
func (l *leaderState) identified(k ReplicaKey) bool {
	if p := l.voter(k); p != nil {
		return p.identified
	}
	i, known := l.observer(k)
	return known && l.observers[i].identified
}

// observer returns the index at which an observer is, or would be inserted.
func (l *leaderState) observer(k ReplicaKey) (place int, known bool) {
	return slices.BinarySearchFunc(l.observers, k, func(p progress, k ReplicaKey) int { return p.key.Compare(k) })
}

func (l *leaderState) forgetObservers(now Instant) {
	l.observers = slices.DeleteFunc(l.observers, func(p progress) bool { return now >= p.lastFetch.Add(observerSession) })
}

// resetCheckQuorum gives the voters a full check-quorum window.
func (l *leaderState) resetCheckQuorum(n *Node) {
	l.checkQuorum = Never
	if !n.alone() {
		l.checkQuorum = n.now.Add(l.window(n))
	}
}

// window is how long a leader keeps leading without requests from a majority.
func (l *leaderState) window(n *Node) time.Duration {
	w := n.cfg.checkQuorumWindow()
	if n.highWatermark == Unknown {
		w += 2 * n.persistTook // followers persist the new leader before they fetch
	}
	return w
}

// markSeen records a voter's request for check-quorum. The check-quorum window starts at the latest
// time since which a majority, including the leader, has been heard from. Unlike in Kafka, a request
// never counts for two windows, which would keep a partitioned leader in place for longer.
func (l *leaderState) markSeen(n *Node, p *progress) {
	p.heard = n.now
	if l.checkQuorum == Never {
		return
	}
	heard := func(p *progress) int64 { return int64(p.heard) }
	if since := Instant(quorumValue(l.values(n, make([]int64, 0, usualVoters), int64(n.now), heard))); since != Instant(Unknown) {
		l.checkQuorum = max(l.checkQuorum, since.Add(l.window(n)))
	}
}

// resign steps down when check-quorum fails. It runs before any other event is handled, so that
// requests that queued up while the process or machine was frozen are not served by a stale leader.
func (l *leaderState) resign(n *Node) {
	n.becomeResigned(l.successors(n, nil))
	n.proposals.failAll(n) // this leader cannot reach a majority, so it may never hear of a successor
}

func (l *leaderState) wake(n *Node) {
	n.wake(l.checkQuorum)
	n.wake(l.begin)
	for i := range l.parked {
		n.wake(l.parked[i].deadline)
	}
	if l.change != nil {
		n.wake(n.changeDue())
	}
	if at := l.diskHandoffAt(n); at != Never && !n.handoff.active() && !n.alone() {
		n.wake(max(at, l.handoffRetry))
	}
	if len(n.proposals.held) > 0 && !n.full && !n.flushing && !n.handoff.pausing() {
		n.wake(n.proposals.lingerUntil)
	}
}

func (l *leaderState) onDeadline(n *Node) {
	if n.now >= l.checkQuorum {
		l.resign(n)
		return
	}
	l.unpark(n, func(f parkedFetch) bool { return n.now >= f.deadline })
	if l.change != nil && n.now >= n.changeDue() {
		n.changeTimedOut()
	}
}

// successors orders the other voters for EndQuorumEpoch. The voters in the argument first lead the
// list, and the rest follow in the order of compareForSuccession.
func (l *leaderState) successors(n *Node, first []ReplicaKey) []ReplicaKey {
	rest := make([]*progress, 0, len(l.voters))
	for i := range l.voters {
		if l.voters[i].key.ID != n.cfg.Self.ID {
			rest = append(rest, &l.voters[i])
		}
	}
	slices.SortStableFunc(rest, compareForSuccession)
	var keys []ReplicaKey
	for _, k := range first {
		if i := l.voterIndex(k); i >= 0 && k.ID != n.cfg.Self.ID && !slices.Contains(keys, l.set[i].Key) {
			keys = append(keys, l.set[i].Key)
		}
	}
	for _, p := range rest {
		if key := l.set[l.voterIndex(p.key)].Key; !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// onFetch serves a Fetch. A valid one acknowledges all records before its offset.
func (n *Node) onFetch(in Inbound, r FetchRequest) {
	id := in.ID
	if code := n.refuseCluster(r.ClusterID); code != NoError {
		n.answer(id, FetchResponse{Header: topError(code), HighWatermark: Unknown})
		return
	}
	code := n.refuseLeaderRPC(r.Epoch)
	negative := r.MaxWait < 0 || r.Offset < 0 || r.LastFetchedEpoch < 0
	if negative || r.LastFetchedEpoch > r.Epoch {
		code = InvalidRequest
	}
	if code == NoError && r.Replica.ID == n.cfg.Self.ID {
		code = InvalidRequest // another process with the leader's node id, whatever its directory id
	}
	if code != NoError && code != InvalidRequest && n.drains(r.Replica, r.Epoch) {
		n.answer(id, n.drainFetch(r))
		return
	}
	if code != NoError {
		n.answer(id, FetchResponse{Header: n.header(code), HighWatermark: Unknown})
		return
	}
	l := n.leader
	diverging, snapshot := n.log.validate(r.Offset, r.LastFetchedEpoch)
	p := l.voter(r.Replica)
	// The offset tells whether a voter has lost records if its log is a prefix of this one, or is shorter than it once was.
	offsetTells := p != nil && (snapshot == nil || r.Offset < p.maxAcked)
	if offsetTells && diverging == nil && n.checkRollback(p, r, in.Conn) {
		empty := FetchResponse{Header: n.header(NoError), HighWatermark: n.highWatermark, LogStart: n.log.start}
		if snapshot != nil {
			// The logs could not be compared, so the follower must not treat any record as committed.
			empty.HighWatermark = Unknown
		}
		n.answer(id, empty)
		return
	}
	if diverging != nil || snapshot != nil {
		n.answer(id, FetchResponse{Header: n.header(NoError), HighWatermark: n.highWatermark, LogStart: n.log.start, Diverging: diverging, Snapshot: snapshot})
		return
	}
	f := parkedFetch{
		id: id, conn: in.Conn, replica: r.Replica, offset: r.Offset, maxBytes: r.MaxBytes, deadline: n.now.Add(r.MaxWait),
		highWatermark: r.HighWatermark,
	}
	p, voter := l.replica(n, r.Replica)
	wanted := false
	if p != nil {
		n.continueAddition(p, r)
		l.recordFetch(n, p, r, in)
		if voter {
			n.alive(p)
		}
		// A replica has at most one parked fetch, so complete its previous one, which may be on another
		// connection.
		l.unpark(n, func(old parkedFetch) bool { return old.replica == r.Replica })
		if voter {
			l.markSeen(n, p)
			n.advance()
			l.finishBarriers(n)
			wanted = p.confirmed < l.newestBarrier()
		}
	}
	switch {
	case r.MaxWait == 0, wanted, len(l.parked) >= maxParkedFetches:
		l.serve(n, f)
	default:
		l.notify(n, f)
	}
}

// refuseLeaderRPC checks a request that only a leader serves. Unlike Vote, such a request never raises
// the receiver's epoch.
func (n *Node) refuseLeaderRPC(epoch Epoch) ErrorCode {
	switch {
	case epoch < n.state.Epoch:
		return FencedLeaderEpoch
	case epoch > n.state.Epoch:
		return UnknownLeaderEpoch
	case n.role != Leader:
		return NotLeaderOrFollower
	}
	return NoError
}

// recordFetch updates a replica's progress from a valid Fetch. The offset may decrease, because disks
// can lose data.
func (l *leaderState) recordFetch(n *Node, p *progress, r FetchRequest, in Inbound) {
	goal := l.catchUpEnd(n, r.Replica)
	switch {
	case r.Offset >= goal:
		p.lastCaughtUp = n.now
	case p.lastFetch != Instant(Unknown) && r.Offset >= p.leaderEnd:
		p.lastCaughtUp = max(p.lastCaughtUp, p.asked)
	}
	// The replica counts as caught up when it reaches leaderEnd. A keep-alive Fetch repeats the previous
	// offset, and must not move that goal.
	if r.Offset != p.end {
		p.leaderEnd, p.asked = goal, n.now
	}
	p.key = r.Replica
	p.end, p.lastFetch = r.Offset, n.now
	p.highWatermark, p.belowReserve = r.HighWatermark, r.BelowReserve
	p.stopping = r.Stopping
	p.identified, p.lastConn = in.From != nil, in.Conn
	p.started = Never
	if r.Uptime > 0 {
		p.started = n.now - Instant(r.Uptime)
	}
	if n.handoff.active() && p == l.voter(n.handoff.status.Target) {
		n.handoff.fetched = true
	}
	if p.answered > 0 && p.conn == in.Conn {
		p.confirmed = max(p.confirmed, p.answered)
	}
}

// serve responds to a fetch with the records that are available now.
func (l *leaderState) serve(n *Node, f parkedFetch) {
	end := l.servedEnd(n, f.replica)
	if p := l.voter(f.replica); p != nil {
		p.conn = f.conn
		p.answered = l.clock
		p.served = n.now
	} else if i, known := l.observer(f.replica); known {
		l.observers[i].served, l.observers[i].servedEnd = n.now, end
	}
	if f.offset < n.log.start {
		end = f.offset // the records were deleted while the fetch was parked: the next Fetch gets the snapshot
	}
	n.answer(f.id, FetchResponse{
		Header: n.header(NoError), HighWatermark: n.highWatermark, LogStart: n.log.start,
		Offset: f.offset, End: max(end, f.offset), MaxBytes: f.maxBytes, Optional: l.optional(f.replica),
	})
}

// servedEnd returns the end of the records that a replica gets. An observer gets only committed records: its readers
// cannot see others, and its copy would take bandwidth from the voters whose copies the commit waits for.
func (l *leaderState) servedEnd(n *Node, k ReplicaKey) int64 {
	if l.voter(k) != nil {
		return n.log.end
	}
	return n.committed
}

// catchUpEnd returns the offset at which a replica counts as caught up. Until the first commit of its epoch, the leader does not
// know how many of its records are committed.
func (l *leaderState) catchUpEnd(n *Node, k ReplicaKey) int64 {
	if n.highWatermark == Unknown {
		return n.log.end
	}
	return l.servedEnd(n, k)
}

// optional reports whether a replica is not a voter. A replica with a voter's node id is that voter's new disk.
func (l *leaderState) optional(k ReplicaKey) bool {
	_, votes := l.set.ByID(k.ID)
	return !votes
}

// advance recomputes the high watermark and completes what waited for it.
func (n *Node) advance() {
	l := n.leader
	ends := l.values(n, make([]int64, 0, usualVoters), n.flushed, func(p *progress) int64 { return p.end })
	to := commitPoint(n.highWatermark, l.epochStart, ends)
	if to == n.highWatermark {
		return
	}
	n.raiseHighWatermark(to)
	if l.checkQuorum != Never { // the first commit ends the extra time for slow disks
		l.checkQuorum = min(l.checkQuorum, n.now.Add(l.window(n)))
	}
	l.overtaken = n.now
	n.changeCommitted()
	l.serveParked(n)
}

// endLeadership fails the requests that wait for this leader. The caller has already changed the role
// and the election state.
func (n *Node) endLeadership() {
	l := n.leader
	n.leader, n.rollback = nil, nil
	if n.highWatermark != Unknown {
		n.led = &lastLeadership{end: n.log.position(), highWatermark: n.highWatermark, behind: l.observersBehind(n)}
	}
	n.highWatermark = n.committed
	for _, f := range l.parked {
		n.answer(f.id, FetchResponse{Header: n.header(NotLeaderOrFollower), HighWatermark: Unknown})
	}
	for _, b := range l.barriers {
		n.answer(b.id, BarrierResult{Header: n.clientHeader(NotLeaderOrFollower), HighWatermark: Unknown})
	}
	n.abandonChange(l.change)
	n.proposals.park(n)
	n.handoff.lostLeadership(n)
}

// onBarrier starts confirming leadership. A Fetch confirms it only if it follows, on the same
// connection, a response that was sent after the barrier arrived. A Fetch that merely arrives later
// may have been sent before its sender voted for another candidate.
func (n *Node) onBarrier(b Barrier) {
	switch {
	case n.role != Leader:
		n.answer(b.ID, BarrierResult{Header: n.clientHeader(NotLeaderOrFollower), HighWatermark: Unknown})
		return
	case n.highWatermark == Unknown:
		n.answer(b.ID, BarrierResult{Header: n.clientHeader(OffsetNotAvailable), HighWatermark: Unknown})
		return
	}
	l := n.leader
	l.clock++
	l.barriers = append(l.barriers, waitingBarrier{id: b.ID, clock: l.clock})
	l.wakeFetches(n, nil)
	l.finishBarriers(n)
}

// wakeFetches completes the parked fetches of all voters, or of only one, so that they fetch again at
// once.
func (l *leaderState) wakeFetches(n *Node, only *progress) {
	l.unpark(n, func(f parkedFetch) bool {
		p := l.voter(f.replica)
		return p != nil && (only == nil || p == only)
	})
}

// unpark responds to the parked fetches that match.
func (l *leaderState) unpark(n *Node, match func(parkedFetch) bool) {
	l.parked = slices.DeleteFunc(l.parked, func(f parkedFetch) bool {
		if !match(f) {
			return false
		}
		l.serve(n, f)
		return true
	})
}

func (l *leaderState) newestBarrier() uint64 {
	if len(l.barriers) == 0 {
		return 0
	}
	return l.barriers[len(l.barriers)-1].clock
}

func (l *leaderState) finishBarriers(n *Node) {
	if len(l.barriers) == 0 {
		return
	}
	confirmed := func(p *progress) int64 { return int64(p.confirmed) }
	reached := uint64(quorumValue(l.values(n, make([]int64, 0, usualVoters), int64(l.clock), confirmed)))
	done := 0
	for done < len(l.barriers) && l.barriers[done].clock <= reached {
		n.answer(l.barriers[done].id, BarrierResult{Header: n.clientHeader(NoError), HighWatermark: n.highWatermark})
		done++
	}
	l.barriers = slices.Delete(l.barriers, 0, done)
}

// clientHeader is the header of a response to a client. A replica that has resigned does not name
// itself as leader there.
func (n *Node) clientHeader(code ErrorCode) Header {
	h := n.header(code)
	if h.Leader == n.cfg.Self.ID && n.role != Leader {
		h.Leader, h.LeaderEndpoints = None, nil
	}
	return h
}

// stopShownFor is how long after its last Fetch a stopping voter has no catch-up time. After that,
// the true time is too old for any command to count the voter, and tells how long it has been down.
const stopShownFor = 10 * time.Second

// describe lists every replica's progress (DescribeQuorum). The response has no field for a stop, so
// it withholds a stopping voter's catch-up time, by which commands count the voters that are in sync.
// Status keeps that time, because the operator takes an unknown one for a long outage.
func (n *Node) describe() DescribeQuorumResponse {
	if n.role != Leader {
		return DescribeQuorumResponse{Error: NotLeaderOrFollower, Leader: None, Epoch: n.state.Epoch, HighWatermark: Unknown}
	}
	replicas, voters := n.leader.describe(n)
	for i := range voters {
		if p := &n.leader.voters[i]; p.stopping && n.now < p.lastFetch.Add(stopShownFor) {
			replicas[i].LastCaughtUp = Instant(Unknown)
		}
	}
	return DescribeQuorumResponse{
		Leader: n.cfg.Self.ID, Epoch: n.state.Epoch, HighWatermark: n.highWatermark,
		Voters: replicas[:voters:voters], Observers: replicas[voters:], Nodes: slices.Clone(n.leader.set),
	}
}

// describe lists the voters, then the observers by key, and returns the number of voters. The list
// includes the leader.
func (l *leaderState) describe(n *Node) (replicas []ReplicaProgress, voters int) {
	own := ReplicaProgress{Key: n.cfg.Self, LogEnd: n.log.end, LastFetch: n.now, LastCaughtUp: n.now, BelowReserve: n.belowReserve}
	replicas = make([]ReplicaProgress, 0, len(l.voters)+len(l.observers)+1)
	self := l.voterIndex(n.cfg.Self)
	for i := range l.voters {
		if i == self {
			replicas = append(replicas, own)
			continue
		}
		replicas = append(replicas, l.voters[i].describe())
	}
	voters = len(replicas)
	for i := range l.observers {
		if n.now < l.observers[i].lastFetch.Add(observerSession) {
			replicas = append(replicas, l.observers[i].describe())
		}
	}
	if self < 0 { // the leader is being removed from the voters, so list it as an observer
		replicas = append(replicas, own)
		slices.SortFunc(replicas[voters:], func(a, b ReplicaProgress) int { return a.Key.Compare(b.Key) })
	}
	return replicas, voters
}

func (p *progress) describe() ReplicaProgress {
	return ReplicaProgress{Key: p.key, LogEnd: p.end, LastFetch: p.lastFetch, LastCaughtUp: p.lastCaughtUp, BelowReserve: p.belowReserve}
}
