package raft

import (
	"cmp"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft/internal/addrbook"
)

const (
	// maxGroup is the size limit of a batch group: the batches that are appended together and made durable
	// by one flush. At most one group is unsynced at a time. The value is also Kafka's largest batch size.
	maxGroup = 8 << 20
	// maxHeld limits the bytes of proposals waiting to be appended, including those whose clients have
	// timed out.
	maxHeld = 8 * maxGroup
	// observerSession is how long the leader remembers an observer that does not fetch.
	observerSession = 5 * time.Minute
	// parkTime is how long a former leader keeps pending writes while it waits for the next leader.
	parkTime = 3 * time.Second
	// maxParkedFetches limits parked fetches of anonymous readers. A replica has at most one parked fetch.
	maxParkedFetches = 1024
)

// Node is one replica. It is not safe for concurrent use: one goroutine owns it.
type Node struct {
	cfg Config
	now Instant // the time of the current Step

	role  Role
	since Instant       // when the role began
	state ElectionState // what quorum-state holds once the pending Persist is done
	saved ElectionState // the state that the driver was last asked to write, in Ready.Persist

	log        logHistory
	flushed    int64  // the log is durable up to here
	generation uint64 // counts truncations, so that a flush that began before one is recognized
	flushing   bool
	flushBegan Instant
	unsynced   int // bytes appended since the last flush ended
	inFlush    int // how many of the unsynced bytes the running flush covers

	persistBegan Instant
	persistTook  time.Duration // duration of the last Persist; 0 if it was negligible

	voters        voterHistory
	highWatermark int64 // Unknown on a new leader until the first record of its epoch commits
	committed     int64 // the largest high watermark that this process has known; records below it are never truncated
	// missingCommitted is the leader's high watermark if this log does not reach it, else zero. The
	// replica neither votes for a shorter log nor campaigns with one. This matters after a disk rollback,
	// when the voters that lack committed records could be a majority. It starts as LogState.Lacks.
	missingCommitted OffsetAndEpoch
	savedMissing     OffsetAndEpoch // the value of missingCommitted that the driver was last asked to store
	learnedCommitted bool           // this process has received a high watermark from a leader
	ownEpochs        ownEpochs

	// leaderEndpoints come from messages, else from the leader's entry in the voter set. They are empty if
	// only the leader's id is known.
	leaderEndpoints []Endpoint
	distrustUntil   Instant   // this epoch's leader is not followed before this instant
	contradiction   string    // how the distrusted leader contradicts locally committed records
	foreignLeader   string    // describes the last claim of leadership that was rejected as impossible
	rollback        *WentBack // the last disk rollback detected, of a follower or of this replica
	// refusedSince is when the leader began to reject every request of this replica, or Unknown. It is moved
	// forward by long pauses between requests. See Node.refused.
	refusedSince Instant
	refusedLast  Instant // when the leader last rejected a request
	// election is when the replica campaigns next. On a follower it is the fetch timer; a leader does not use it.
	election Instant

	follower followerState // used only as Follower
	fetch    fetchState    // used in every role but Leader
	download *download     // a follower's snapshot download; nil if there is none
	tally    tally         // the votes collected as Prospective or Candidate
	hold     Hold
	campaign campaign
	leader   *leaderState    // nil in every role but Leader
	led      *lastLeadership // nil if this process has committed nothing as the leader
	// awaitsSuccessor is set once a shutdown has had to wait for an election.
	awaitsSuccessor bool
	resigned        resignedState
	proposals       proposals
	handoff         handoffState

	conns           []conn
	addrs           addrbook.Book
	lastCorrelation Correlation

	belowReserve bool
	full         bool    // there is no space even for the first record of an epoch
	shutdown     Instant // the deadline of a graceful stop; Never if none was requested
	stopped      bool
	elections    ElectionCounts

	deadline Instant
	ready    Ready
	taken    bool // the driver has called Ready, but not yet Advance
	dead     bool // a Fatal was handed out: the node ignores all further events
}

// New returns a Node that starts from the state that storage recovered. The first Ready holds the
// start-up work. The error is a *Fatal if that state is unusable, and a plain error if the
// configuration is.
func New(cfg Config, now Instant) (*Node, error) {
	history, err := newLogHistory(cfg.Log)
	if err != nil {
		return nil, &Fatal{Reason: InconsistentState, Message: err.Error()}
	}
	voters, err := newVoterHistory(cfg)
	if err != nil {
		return nil, &Fatal{Reason: InconsistentState, Message: err.Error()}
	}
	if err := cfg.validate(voters); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, now: now,
		state: cfg.State, log: history, flushed: history.end,
		voters: voters, highWatermark: Unknown, committed: Unknown, missingCommitted: cfg.Log.Lacks, savedMissing: cfg.Log.Lacks,
		election: Never, shutdown: Never, deadline: Never, refusedSince: Instant(Unknown),
		belowReserve: cfg.Reserve.Below || cfg.Reserve.Full, full: cfg.Reserve.Full,
	}
	n.ownEpochs = ownEpochs{epoch: max(cfg.State.Epoch, history.lastEpoch()), offset: history.end}
	n.proposals.parkUntil = Never
	n.proposals.lingerUntil = Never
	if s := history.latest; s != nil {
		n.highWatermark, n.committed = s.Offset, s.Offset
	}
	n.hold.Elections = cfg.HoldElections && n.isVoter() && !n.alone()
	n.cfg.SnapshotMaxBytes = cmp.Or(cfg.SnapshotMaxBytes, cfg.FetchMaxBytes)
	n.addBootstrapServers()
	n.saved.Epoch = -1 // force a Persist of the start-up state
	n.start()
	n.settle()
	if n.ready.Fatal != nil {
		return nil, n.ready.Fatal
	}
	return n, nil
}

// Step applies events to the node. The driver must call Ready, do its work and call Advance before the
// next Step. If there are several events, the node applies all of them before it sends anything.
func (n *Node) Step(now Instant, events ...Event) {
	if n.taken {
		panic("raft: Step before Advance: the work of the last Ready is not done")
	}
	if n.dead {
		return
	}
	before := n.observeState()
	n.now = max(n.now, now)
	for _, ev := range events {
		n.happen(ev)
	}
	n.settle()
	n.check(before)
}

func (n *Node) happen(ev Event) {
	if _, ok := ev.(Persisted); !ok && n.role == Leader && n.now > n.leader.checkQuorum {
		n.leader.resign(n)
	}
	switch ev := ev.(type) {
	case Inbound:
		n.onInbound(ev)
	case Outcome:
		n.onOutcome(ev)
	case Receiving:
		n.onReceiving(ev)
	case ConnectionLost:
		n.onConnectionLost(ev)
	case Deadline:
		n.onDeadline()
	case Propose:
		n.onPropose(ev)
	case Await:
		n.onAwait(ev)
	case Flushed:
		n.onFlushed(ev)
	case Persisted:
		n.onPersisted()
	case Barrier:
		n.onBarrier(ev)
	case Handoff:
		n.onHandoff(ev)
	case Shutdown:
		n.onShutdown(ev)
	case Reserve:
		n.onReserve(ev)
	case Hold:
		n.hold = ev
	case ChangeVoters:
		n.onChangeVoters(ev)
	case UpgradeKRaft:
		n.onUpgrade(ev)
	case SnapshotCreated:
		n.onSnapshotCreated(ev)
	case Cleaned:
		n.onCleaned(ev)
	case LearnSnapshot:
		n.onLearnSnapshot()
	case SnapshotVerified:
		n.onSnapshotVerified(ev)
	case Located:
		n.onLocated(ev)
	default:
		panic(fmt.Sprintf("raft: unknown event %T", ev))
	}
}

// settle finishes a step. It completes whatever waited for an offset, a flush or a time, queues the
// requests that are due, and computes the next deadline.
func (n *Node) settle() {
	if n.ready.Fatal != nil {
		n.dead, n.deadline = true, Never
		return
	}
	n.deadline = Never
	n.driveHandoff()
	n.releaseHeld()
	n.finishProposals()
	n.startFlush()
	n.clearMissing()
	n.send()
	n.maybeStop()
	if n.ready.Fatal != nil {
		n.dead, n.deadline = true, Never
		return
	}
	n.wakeForTimers()
	if n.state != n.saved {
		n.saved = n.state
		n.ready.Persist, n.persistBegan = new(n.state), n.now
	}
}

// wake makes sure that the next Deadline is not later than at.
func (n *Node) wake(at Instant) { n.deadline = min(n.deadline, at) }

// wakeForTimers adds the timers of the current role to the deadline. A timer whose expiry would do
// nothing must be left out, or the driver would spin.
func (n *Node) wakeForTimers() {
	switch n.role {
	case Unattached, Prospective, Candidate, Follower, Resigned:
		becomesObserver := n.role == Resigned && !n.stopping() && !n.electable()
		if n.mayElect() || n.role == Prospective || becomesObserver {
			n.wake(n.election)
		}
	case Leader:
		n.leader.wake(n)
	}
	n.wake(n.proposals.parkUntil)
	if !n.stopped {
		n.wake(n.shutdown)
	}
}

// mayElect reports whether an expired timer may start an election. It may not on an observer, during a Hold or a shutdown, on
// a full disk, before the log is flushed (see sendVotes), while committed records are missing, or in the last epoch. Timers
// keep running meanwhile, so the election starts as soon as the obstacle is gone.
func (n *Node) mayElect() bool {
	allowed := !n.hold.Elections && !n.stopping() && n.state.Epoch < maxEpoch
	return allowed && n.fitToLead() && n.flushed == n.log.end
}

// fitToLead reports whether this replica is a voter with free space, and with every record that it knows to be committed.
func (n *Node) fitToLead() bool { return n.electable() && !n.full && n.reaches(n.missingCommitted) }

// onDeadline acts on every timer that has expired.
func (n *Node) onDeadline() {
	if n.now >= n.proposals.parkUntil {
		n.proposals.failAll(n)
	}
	switch n.role {
	case Unattached:
		if n.mayElect() && n.now >= n.election {
			n.becomeProspective(causeTimer)
		}
	case Prospective:
		if n.now >= n.election {
			n.losePreVote(true)
		}
	case Candidate:
		if n.mayElect() && n.now >= n.election {
			n.becomeProspective(n.campaign.cause)
		}
	case Resigned:
		switch {
		case n.now < n.election || n.stopping():
		case n.mayElect():
			n.becomeUnattached(n.state.Epoch+1, None)
			n.becomeProspective(causeTimer)
		case !n.electable():
			n.becomeUnattached(n.state.Epoch, n.state.Leader) // no longer a voter: find the next leader by fetching
		}
	case Follower:
		if n.mayElect() && n.now >= n.election {
			n.startFailover()
		}
	case Leader:
		n.leader.onDeadline(n)
	}
}

// onInbound serves a peer's request in any role.
func (n *Node) onInbound(in Inbound) {
	if p := in.From; p != nil && p.Address.Host != "" {
		n.onLocated(Located{Members: []Peer{*p}})
	}
	switch r := in.Request.(type) {
	case VoteRequest:
		n.answer(in.ID, n.onVote(r))
	case BeginQuorumEpochRequest:
		n.answer(in.ID, BeginQuorumEpochResponse{n.onBegin(r)})
	case EndQuorumEpochRequest:
		n.answer(in.ID, EndQuorumEpochResponse{n.onEnd(r)})
	case FetchRequest:
		n.onFetch(in, r)
	case FetchSnapshotRequest:
		n.answer(in.ID, n.onFetchSnapshot(r))
	case UpdateRaftVoterRequest:
		n.onUpdateVoter(in.ID, r)
	case AddRaftVoterRequest:
		n.onAddVoter(in.ID, r)
	case RemoveRaftVoterRequest:
		n.onRemoveVoter(in, r)
	case DescribeQuorumRequest:
		n.answer(in.ID, n.describe())
	case ApiVersionsRequest: // the driver normally responds to it without the core
		n.answer(in.ID, ApiVersionsResponse{Error: UnsupportedVersion})
	default:
		panic(fmt.Sprintf("raft: unknown request %T", r))
	}
}

func (n *Node) answer(id RequestID, result any) {
	n.ready.Answers = append(n.ready.Answers, Answer{ID: id, Result: result})
}

// header builds the header of a response to a peer. A resigned replica still names itself as leader,
// as in Kafka: it remains the leader of that epoch although it serves no requests.
func (n *Node) header(code ErrorCode) Header {
	return Header{Error: code, Epoch: n.state.Epoch, Leader: n.state.Leader, LeaderEndpoints: n.knownEndpoints()}
}

// knownEndpoints returns the leader's listeners from the last message or from the voter set, whichever
// lists more.
func (n *Node) knownEndpoints() []Endpoint {
	switch n.state.Leader {
	case None:
		return nil
	case n.cfg.Self.ID:
		return n.cfg.Endpoints
	default:
	}
	if set := n.endpointsOf(n.state.Leader); len(set) > len(n.leaderEndpoints) {
		return set
	}
	return n.leaderEndpoints
}

// refuseCluster checks the cluster id of a peer's request.
func (n *Node) refuseCluster(id *string) ErrorCode {
	switch {
	case id == nil && n.cfg.RequireID:
		return InvalidRequest
	case id != nil && *id != n.cfg.ClusterID:
		return InconsistentClusterID
	}
	return NoError
}

// topError is the header of a response that contains only a top-level error.
func topError(code ErrorCode) Header { return Header{TopError: code, Leader: None} }

func (h Header) succeeded() bool { return h.TopError == NoError && h.Error == NoError }

func (n *Node) fatal(reason FatalReason, format string, args ...any) {
	if n.ready.Fatal == nil {
		n.ready.Fatal = &Fatal{Reason: reason, Message: fmt.Sprintf(format, args...)}
	}
}

// onFlushed records how much of the log is durable. The high watermark, fetches and acknowledgements
// wait for it.
func (n *Node) onFlushed(f Flushed) {
	if n.flushing {
		n.flushing = false
		// A Persist takes two fsyncs. If this flush shows that the disk has become faster, lower the estimate.
		n.persistTook = min(n.persistTook, 2*time.Duration(n.now-n.flushBegan))
		n.unsynced, n.inFlush = n.unsynced-n.inFlush, 0
	}
	if f.Generation != n.generation {
		return // the log was truncated during the flush, so End refers to records that are gone
	}
	if end := min(f.End, n.log.end); end > n.flushed {
		n.flushed = end
		if n.flushed == n.log.end {
			n.unsynced = 0
		}
		if n.role == Leader {
			n.advance()
		}
	}
}

// longestPersist caps the measured duration of a Persist, in case the machine was suspended during it.
const longestPersist = 10 * time.Second

// onPersisted restarts the timers after a slow write of quorum-state, during which the node could
// neither send nor receive. It also assumes that the other voters' disks are as slow, and lengthens
// the election and check-quorum timeouts. Otherwise every candidate would time out before a vote could
// reach it. After a fast write, the timeouts return to normal.
func (n *Node) onPersisted() {
	before := n.persistTook
	n.persistTook = min(time.Duration(n.now-n.persistBegan), longestPersist)
	if n.persistTook < n.cfg.RetryBackoff {
		n.persistTook = 0
		if before > 0 {
			n.shortenElectionTimer()
		}
		return
	}
	for i := range n.conns {
		if n.conns[i].correlation != 0 {
			n.conns[i].timeout = n.now.Add(n.cfg.RequestTimeout)
		}
	}
	switch n.role {
	case Unattached, Prospective, Candidate, Resigned:
		if n.election != Never {
			n.election = n.randomElectionTimeout()
		}
	case Follower:
		n.election = n.fetchTimeout()
	case Leader:
		n.leader.resetCheckQuorum(n)
	}
}

// startFlush requests a background flush if there are unsynced records and no flush is running.
func (n *Node) startFlush() {
	if !n.flushing && n.flushed < n.log.end && !n.flushLingers() {
		n.flushing = true
		n.inFlush = n.unsynced
		n.flushBegan = n.now
		n.ready.Flush = true
	}
}

// append adds batches to the Ready for the driver to write, and advances the log's end. The caller has
// already recorded their epochs in n.log.
func (n *Node) append(a Append, bytes int) {
	n.log.end = a.Last + 1
	n.unsynced += bytes
	n.ready.Appends = append(n.ready.Appends, a)
}

// truncate cuts the log and drops the voter sets in the removed records.
func (n *Node) truncate(end int64) {
	if len(n.ready.Appends) > 0 {
		panic("raft: Truncate after Appends in one Ready: the driver must call Ready after each Step")
	}
	if committed := n.everCommitted(); end < committed {
		n.distrust("leader %d of epoch %d asks to truncate the log to offset %d, below the high watermark %d: committed records would be lost",
			n.state.Leader, n.state.Epoch, end, committed)
		return
	}
	if before := n.log.position(); end >= before.Offset {
		n.log.truncate(end) // removes no record, but may drop an empty epoch, which the driver must drop too
		if n.log.position() == before {
			return
		}
	} else {
		n.log.truncate(end)
	}
	n.generation++
	n.ready.Truncate = &Truncate{Offset: end, Generation: n.generation}
	n.flushed = min(n.flushed, end)
	if n.flushed == n.log.end {
		n.unsynced, n.inFlush = 0, 0
	}
	n.voters.truncate(end)
	n.votersChanged()
	n.failTruncated(end)
}

// everCommitted is the highest high watermark known to this process or an earlier one on this disk.
// Records below it must never be removed.
func (n *Node) everCommitted() int64 { return max(n.committed, n.cfg.Log.Committed) }

// raiseHighWatermark publishes a new high watermark.
func (n *Node) raiseHighWatermark(to int64) {
	n.highWatermark = to
	n.committed = max(n.committed, to)
}

// HasReady reports whether Ready would hold any work.
func (n *Node) HasReady() bool {
	r := &n.ready
	return r.Persist != nil || r.Discard || r.Chunk != nil || r.Verify || r.Install != nil || r.Truncate != nil || r.EpochStart != nil ||
		len(r.Appends) > 0 || r.Flush ||
		r.Lacks != nil || len(r.Answers) > 0 || len(r.Sends) > 0 || r.Stopped || r.Fatal != nil || r.HighWatermark != n.highWatermark
}

// Ready hands over the pending work. Its slices are valid until Advance.
func (n *Node) Ready() Ready {
	n.taken = true
	n.ready.HighWatermark = n.highWatermark
	return n.ready
}

// Advance reports that the work of the last Ready is done. Its flush only needs to have started.
func (n *Node) Advance() {
	n.taken = false
	r := &n.ready
	clear(r.Appends)
	clear(r.Answers)
	clear(r.Sends)
	n.ready = Ready{Appends: r.Appends[:0], Answers: r.Answers[:0], Sends: r.Sends[:0], HighWatermark: r.HighWatermark}
}

// Deadline is the instant at which Step(now, Deadline{}) is due; Never if no timer with an action runs.
func (n *Node) Deadline() Instant { return n.deadline }
