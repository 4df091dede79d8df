package sim

import (
	"slices"
	"sort"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// oracle checks the invariants after every event. It sees all members and keeps the whole history.
//
//	SingleLeader            an epoch has at most one leader, elected once, according to quorum-state, roles and messages
//	MonotonicEpoch          a member's epoch never decreases, even across restarts
//	OneVotePerEpoch         a member never votes for two candidates in one epoch, even across restarts
//	PersistedBeforeSent     no message reveals an epoch, vote or leadership that a power failure could undo
//	UniquePosition          (offset, epoch) always identifies the same batch, with the same batches before it
//	MonotonicHighWatermark  it never decreases within a process, nor does the one that clients see
//	MajorityReachedHighWatermark  a committed batch is durable on a majority of the voters at the time of the commit
//	EpochStartFirst         a new leader commits nothing before the first record of its epoch
//	NoLogDivergence         all logs are equal below their high watermarks
//	NoTruncationBelowHW     no log ends below its own high watermark
//	LeaderHasAllAckedValues a new leader has everything that earlier leaders committed
//	FlushedIsDurable        a voter's fetch offset, a candidate's log end and the flushed end are all durable
//	OneFetchInFlight        a follower has one Fetch in flight; it may abandon one to a bootstrap server for its leader
//	AckedOnce               an acknowledged append is at the reported offset; none is duplicated or reordered
//	CommittedPrefix         clients read only committed records
//	PreVotesFirst           a candidate has the pre-votes of a majority, or was named by the resigning leader
//	StatesMatchRoles        an observer never campaigns or leads
//	OneChangeAtATime        consecutive voter sets differ by one voter; a leader appends one only after the previous
//	                        one and the first record of its epoch are committed
//	VotersCanBeReached      a leader writes only addresses at which the voter has been reachable into a voter set
//	VotersFollowLog         a member uses the newest voter set and kraft.version in its log
//	CheckQuorum             a leader has seen a majority within 1.5 fetch timeouts of its own clock
//	LacksOnlyCommitted      after its repair, a member withholds its vote only for committed records
//	EveryRequestAnswered    every request between members gets a response within its time limit
type oracle struct {
	w         *world
	ignored   []string // invariants that a test of a planted bug has switched off
	leaders   map[raft.Epoch]raft.NodeID
	ledEpochs map[raft.Epoch]bool // epochs in which a member was seen in the role Leader
	votes     map[ballot]raft.NodeID
	// chains holds the chain hash of every batch that was ever in any log, by base offset and epoch.
	chains map[raft.OffsetAndEpoch]uint64
	// committed holds every batch that was ever below a high watermark. committedIn holds, at the same
	// index, the epoch in which the batch was committed, which is often later than the epoch in which it
	// was appended.
	committed   []*batch
	committedIn []raft.Epoch
	producers   map[int64]int32 // next sequence number of each producer, counting only committed batches
	values      map[string]place
	offsets     map[string][]int64 // the offsets of each key's committed records
	ackedEnd    int64              // the offset after the last acknowledged record
	// For statistics: the elections, and the successors that resigning leaders named.
	elections    []election
	resignations map[raft.Epoch]resignation
}

type election struct {
	epoch  raft.Epoch
	leader raft.NodeID
	at     time.Duration
}

// resignation records the first EndQuorumEpoch request that the leader of an epoch sent.
type resignation struct {
	leader, successor raft.NodeID
	at                time.Duration
}

// place is where a value was committed, and when.
type place struct {
	offset int64
	at     time.Duration
}

type ballot struct {
	voter raft.ReplicaKey
	epoch raft.Epoch
}

func newOracle(w *world) *oracle {
	return &oracle{
		w: w, leaders: map[raft.Epoch]raft.NodeID{}, ledEpochs: map[raft.Epoch]bool{}, votes: map[ballot]raft.NodeID{},
		chains: map[raft.OffsetAndEpoch]uint64{}, producers: map[int64]int32{}, values: map[string]place{}, offsets: map[string][]int64{},
		resignations: map[raft.Epoch]resignation{},
	}
}

// seen is what the oracle remembers of a process.
type seen struct {
	role          raft.Role
	voter         bool
	voters        raft.VoterSet // the voter set that the process reported at the last comparison with its log
	known         int64         // the largest high watermark that it has ever known
	sets          int
	versions      int
	votersIn      *batch
	epoch         raft.Epoch
	leader        raft.NodeID
	highWatermark int64
	handoff       raft.HandoffPhase
	belowReserve  bool
	full          bool
	ballast       bool
	voted         raft.NodeID
	shown         int64
	segments      int
	logStart      int64
	download      *raft.DownloadStatus
	checked       int // the number of batches below its high watermark that the oracle has checked
	second        time.Duration
	fetch         fetchSeen
	granted       []raft.NodeID // the voters that have granted it a pre-vote in its current campaign
	named         raft.Epoch    // the last epoch whose resigning leader named it as first successor
	looked        bool          // the oracle has checked this process at least once
	wrongClock    bool          // it has started with a wrong wall clock
	checkQuorum   checkQuorum
	led           leadership
	reports       map[raft.NodeID]*voterReport // of its last epoch as the leader
}

// leadership is the state of a process after the last step that it began or ended as the leader.
type leadership struct {
	stepped time.Duration
	logEnd  int64
}

// fetchSeen is the Fetch that a process has in flight. The oracle forgets it when the process changes
// its role. A replica that searches for a leader may pass through several roles in one step, which the
// oracle does not see, so OneFetchInFlight is checked only for followers.
type fetchSeen struct {
	correlation raft.Correlation // 0: none
	to          raft.NodeID
	until       raft.Instant
}

func newSeen() seen {
	return seen{leader: raft.None, voted: raft.None, highWatermark: raft.Unknown, named: -1}
}

func (s *seen) outcome(c raft.Correlation) {
	if s.fetch.correlation == c {
		s.fetch = fetchSeen{}
	}
}

// local handles a replica's answer to an event that the simulation injected directly and not over a
// connection, such as a request to hand off.
func (o *oracle) local(a replica.Answer) {
	if h, ok := a.Result.(raft.HandoffAccepted); ok && h.Refusal != "" {
		o.w.saw(handoffRefused)
	}
}

// committedEnd returns the offset after the last record that was ever committed.
func (o *oracle) committedEnd() int64 {
	if n := len(o.committed); n > 0 {
		return o.committed[n-1].last + 1
	}
	return 0
}

// onStart checks a process that has just opened its directory.
func (o *oracle) onStart(m *member) {
	m.disk.log.grown, m.disk.cuts = 0, 0
	if torn := m.replica.Dir().Recovery().Torn; torn.Bytes > 0 && !torn.Zeros {
		o.w.saw(tornTail)
	}
	switch m.replica.Status().Role {
	case raft.Candidate:
		o.w.saw(candidateRestarted)
	case raft.Resigned:
		o.w.saw(leaderRestarted)
	case raft.Unattached, raft.Prospective, raft.Leader, raft.Follower:
	}
	m.seen.shown = m.replica.HighWatermark()
	if m.seen.shown > o.committedEnd() {
		o.w.violate("MajorityReachedHighWatermark", "node %d starts with high watermark %d, committed is %d", m.id, m.seen.shown, o.committedEnd())
	}
}

// checkMember checks a member after each event.
func (o *oracle) checkMember(m *member) {
	st := m.replica.Status()
	before := m.seen
	s := &m.seen
	s.role = st.Role
	s.epoch = st.Election.Epoch
	s.leader = st.Election.Leader
	s.highWatermark = st.HighWatermark
	o.w.rollback.onVote(m)
	o.w.checkRollbackReport(m, st.WentBack)
	s.voter = has(o.w.votersOf(m), m.key)
	if s.voter != st.IsVoter {
		o.w.violate("VotersFollowLog", "node %d takes itself for a voter: %v; by its log it is one: %v", m.id, st.IsVoter, s.voter)
	}

	s.handoff = st.Handoff.Phase
	if s.handoff != before.handoff {
		switch s.handoff {
		case raft.HandoffSucceeded:
			o.w.saw(handoffSucceeded)
		case raft.HandoffAborted:
			o.w.saw(handoffAborted)
		case raft.HandoffNone, raft.HandoffConverging, raft.HandoffPausing, raft.HandoffResigned, raft.HandoffFailed:
		}
	}
	if st.BelowReserve && !before.belowReserve {
		o.w.saw(belowReserve)
	}
	if st.Full && !before.full {
		o.w.saw(noRoomForEpoch)
	}
	s.voted = st.Election.Voted.ID
	if st.Full && before.full && s.voted != raft.None && s.voted != m.id && (s.voted != before.voted || s.epoch != before.epoch) {
		o.w.saw(votedWithoutRoom)
	}
	s.belowReserve = st.BelowReserve
	s.full = st.Full
	s.ballast = m.replica.Dir().HasBallast()
	if before.ballast && !s.ballast {
		o.w.saw(ballastReleased)
	}
	if s.epoch < before.epoch {
		o.w.violate("MonotonicEpoch", "node %d fell from epoch %d to %d", m.id, before.epoch, s.epoch)
	}
	if s.role != before.role || s.epoch != before.epoch || s.leader != before.leader {
		s.fetch = fetchSeen{}
	}
	if s.leader != raft.None {
		o.recordLeader(m, s.leader, s.epoch, "believes in")
	}
	o.checkCampaign(m, before)
	s.looked = true
	s.known = max(s.known, s.highWatermark)
	if !s.voter && s.role != raft.Unattached && s.role != raft.Follower && !o.mayActAsVoter(m) {
		o.w.violate("StatesMatchRoles", "node %d is no voter, yet a %v", m.id, s.role)
	}
	if s.role == raft.Leader && !s.voter && (before.voter || before.role != raft.Leader) {
		o.w.saw(ledAsNonVoter)
	}
	if d := m.disk.durableState; d == nil || d.Epoch != s.epoch {
		o.w.violate("MonotonicEpoch", "node %d is in epoch %d, its quorum-state says %+v", m.id, s.epoch, d)
	}
	if s.role == raft.Leader && (before.role != raft.Leader || before.epoch != s.epoch) {
		o.checkNewLeader(m)
		s.checkQuorum = checkQuorum{}
		s.reports = map[raft.NodeID]*voterReport{}
	}
	if s.role == raft.Leader && s.handoff == raft.HandoffConverging {
		s.reportOf(st.Handoff.Target.ID).wasTarget = true
	}
	if s.role == raft.Leader && s.highWatermark != raft.Unknown && s.highWatermark <= st.EpochStart {
		o.w.violate("EpochStartFirst", "node %d, new leader of epoch %d, shows high watermark %d before its epoch's first record at %d "+
			"has committed", m.id, s.epoch, s.highWatermark, st.EpochStart)
	}
	if s.role == raft.Leader || before.role == raft.Leader {
		s.led = leadership{stepped: o.w.now, logEnd: m.disk.log.end}
	}
	if c := st.VoterChange; c != nil && (s.handoff == raft.HandoffConverging || s.handoff == raft.HandoffPausing) {
		o.w.violate("NoHandoffDuringChange", "node %d hands off during the voter change %+v", m.id, *c)
	}
	if st.Lacks.Offset > o.committedEnd() && !o.w.rot.affects(m) {
		o.w.violate("LacksOnlyCommitted", "node %d waits for offset %d, committed is %d", m.id, st.Lacks.Offset, o.committedEnd())
	}
	o.checkLog(m, &st)
	o.checkVoters(m, &st)
	o.checkHighWatermark(m, before)
	o.checkLogStart(m, &st, before.role)
	if s.role == raft.Leader && !m.afterJob {
		o.checkLeadership(m)
	}
}

// checkCampaign checks a member that has started a new epoch as a candidate. A new epoch deposes the
// current leader, so the member must have the pre-votes of a majority (KIP-996), or the resigning
// leader must have named it as its successor.
func (o *oracle) checkCampaign(m *member, before seen) {
	s := &m.seen
	opens := before.looked && s.epoch == before.epoch+1 && (s.role == raft.Candidate || s.role == raft.Leader)
	if voters := o.w.votersOf(m); opens && o.w.allPreVote() && s.named != before.epoch {
		votes := len(s.granted)
		if has(voters, m.key) {
			votes++
		}
		if votes < voters.Majority() {
			o.w.violate("PreVotesFirst", "node %d opens epoch %d with the pre-votes of %v and its own, of %d voters", m.id, s.epoch, s.granted, len(voters))
		}
	}
	if s.role != before.role || s.epoch != before.epoch {
		s.granted = nil
	}
}

// mayActAsVoter reports whether a member may act as a voter although its newest voter set lacks it. An
// earlier set must contain the member, and the member must either be the outgoing leader or not know
// that its removal is committed.
func (o *oracle) mayActAsVoter(m *member) bool {
	l := &m.disk.log
	n := len(l.sets)
	if n == 0 {
		return false
	}
	had := m.founder
	for _, b := range l.sets[:n-1] {
		had = had || has(b.voters, m.key)
	}
	return had && (l.sets[n-1].last >= m.seen.known || m.seen.role == raft.Leader || m.seen.role == raft.Resigned)
}

// recordLeader records the leader of an epoch.
func (o *oracle) recordLeader(m *member, leader raft.NodeID, epoch raft.Epoch, how string) {
	known, ok := o.leaders[epoch]
	if !ok {
		o.leaders[epoch] = leader
	} else if known != leader {
		o.w.violate("SingleLeader", "epoch %d: node %d %s leader %d, others know leader %d", epoch, m.id, how, leader, known)
	}
}

// checkNewLeader checks a new leader's log.
func (o *oracle) checkNewLeader(m *member) {
	o.w.counts.elections++
	o.w.onStateChange(commonChange)
	o.elections = append(o.elections, election{m.seen.epoch, m.id, o.w.now})
	o.recordLeader(m, m.id, m.seen.epoch, "became")
	if o.ledEpochs[m.seen.epoch] {
		o.w.violate("SingleLeader", "node %d becomes the leader of epoch %d again", m.id, m.seen.epoch)
	}
	o.ledEpochs[m.seen.epoch] = true
	// A candidate may learn that it has won only after a later epoch has committed records. So it needs
	// only the batches that were committed in epochs before its own.
	n := sort.Search(len(o.committed), func(i int) bool { return o.committedIn[i] >= m.seen.epoch })
	if n == 0 {
		return
	}
	if b := o.committed[n-1]; !held(m, b) {
		o.w.violate("LeaderHasAllAckedValues", "node %d leads epoch %d without the committed %s; its log ends at %d", m.id, m.seen.epoch,
			b.where(), m.disk.log.end)
	}
}

func held(m *member, b *batch) bool {
	ok, _ := m.disk.log.holds(b)
	return ok
}

// checkLog records newly appended batches, and compares the replica's view of its log with the disk.
func (o *oracle) checkLog(m *member, st *raft.Status) {
	l := &m.disk.log
	if m.disk.cuts > 0 {
		m.disk.cuts = 0
		o.w.saw(truncated)
	}
	if n := len(l.segments); n > m.seen.segments && m.seen.segments > 0 {
		o.w.saw(segmentRolled)
	}
	m.seen.segments = len(l.segments)
	if len(l.sets) < m.seen.sets {
		o.w.saw(setUndone)
	}
	m.seen.sets = len(l.sets)
	for ; l.grown < len(l.batches); l.grown++ {
		b := l.batches[l.grown]
		at := raft.OffsetAndEpoch{Offset: b.base, Epoch: b.epoch}
		if known, ok := o.chains[at]; !ok {
			o.chains[at] = b.chain
		} else if known != b.chain {
			o.w.violate("UniquePosition", "node %d has another %s, or another batch before it, than some log had", m.id, b.where())
		}
		if l.grown > 0 && (l.batches[l.grown-1].epoch > b.epoch || l.batches[l.grown-1].last+1 != b.base) {
			o.w.violate("UniquePosition", "node %d appended %s after %s", m.id, b.where(), l.batches[l.grown-1].where())
		}
		if b.voters != nil {
			o.checkVoterChange(m, st, b)
		}
	}
	if st.LogEnd.Offset != l.end {
		o.w.violate("NoIllegalState", "node %d says its log ends at %d, on disk it ends at %d", m.id, st.LogEnd.Offset, l.end)
	}
	if st.FlushedEnd > l.durableEnd() {
		o.w.violate("FlushedIsDurable", "node %d counts on offset %d being flushed, durable is %d", m.id, st.FlushedEnd, l.durableEnd())
	}
}

// checkVoterChange checks a newly appended batch that changes the voters.
func (o *oracle) checkVoterChange(m *member, st *raft.Status, b *batch) {
	l := &m.disk.log
	i := slices.Index(l.sets, b)
	var before *batch
	var set raft.VoterSet
	switch {
	case i > 0:
		before = l.sets[i-1]
		set = before.voters
	case m.founder || o.w.plan.kraftVersion == 0:
		set = o.w.initial
	default:
		return // this is the member's first voter set, so there is none to compare it with
	}
	if n := differences(set, b.voters); n > 1 {
		o.w.violate("OneChangeAtATime", "node %d has voters %v after %v in %s", m.id, b.voters, set, b.where())
	}
	if m.seen.role != raft.Leader || b.epoch != m.seen.epoch {
		return
	}
	o.checkAddresses(m, set, b)
	if b.base == st.EpochStart {
		return
	}
	if o.w.plan.kraftVersion == 0 && before == nil {
		o.w.saw(upgraded)
	}
	for _, g := range o.w.lostDisks {
		for _, v := range b.voters {
			if v.Key.ID == g.key.ID && v.Key != g.key && !has(set, v.Key) {
				o.w.saw(votedInAgain)
			}
		}
	}
	if hw := m.seen.highWatermark; hw <= st.EpochStart || before != nil && before.last >= hw {
		o.w.violate("OneChangeAtATime", "node %d changes the voters to %v in %s; its high watermark is %d, its epoch starts at %d, "+
			"the last set stands in %v", m.id, b.voters, b.where(), hw, st.EpochStart, before)
	}
}

// checkAddresses checks the new addresses that leader m writes into the voter set in batch b: each
// must have resolved to its voter at some time. The check applies only if all members identify
// themselves when they connect, because otherwise a leader cannot verify an address.
func (o *oracle) checkAddresses(m *member, before raft.VoterSet, b *batch) {
	if !o.w.allIdentify() {
		return
	}
	for _, v := range b.voters {
		known, _ := before.ByID(v.Key.ID)
		e, ok := raft.Find(v.Endpoints, listener)
		owner := o.w.holder(v)
		if ok && owner != nil && !slices.Contains(known.Endpoints, e) && !o.w.owns(owner, e) && !o.w.names.everResolvedTo(e.Host, owner) {
			o.w.violate("VotersCanBeReached", "node %d writes that node %d is at %s, where it has never been", m.id, v.Key.ID, e.Host)
		}
	}
}

// checkVoters compares the voter set and kraft.version that a member uses with its log.
func (o *oracle) checkVoters(m *member, st *raft.Status) {
	s, newest := &m.seen, m.disk.log.newestSet()
	if version := o.w.versionOf(m); st.KRaftVersion != version {
		o.w.violate("VotersFollowLog", "node %d goes by kraft.version %d, its log says %d", m.id, st.KRaftVersion, version)
	}
	if n := len(m.disk.log.versions); n < s.versions {
		o.w.saw(upgradeUndone)
	}
	s.versions = len(m.disk.log.versions)
	if sameSlice(s.voters, st.Voters) && s.votersIn == newest {
		return
	}
	s.voters, s.votersIn = st.Voters, newest
	if set := o.w.votersOf(m); !slices.EqualFunc(st.Voters, set, func(a, b raft.Voter) bool {
		return a.Key == b.Key &&
			slices.Equal(a.Endpoints, b.Endpoints)
	}) {
		o.w.violate("VotersFollowLog", "node %d goes by the voters %v, its log says %v", m.id, st.Voters, set)
	}
}

func sameSlice(a, b raft.VoterSet) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// checkHighWatermark compares newly committed batches with what any member committed before.
func (o *oracle) checkHighWatermark(m *member, before seen) {
	s := &m.seen
	// A new leader's high watermark is Unknown until its epoch commits, or until it becomes a follower
	// again.
	lost := s.highWatermark == raft.Unknown && s.role == raft.Leader
	if s.highWatermark < before.highWatermark && !lost {
		o.w.violate("MonotonicHighWatermark", "node %d, a %v of epoch %d: from %d to %d", m.id, s.role, s.epoch, before.highWatermark, s.highWatermark)
	}
	if shown := m.replica.HighWatermark(); shown < s.shown {
		o.w.violate("MonotonicHighWatermark", "node %d showed clients %d, now %d", m.id, s.shown, shown)
	} else {
		s.shown = shown
	}
	hw := max(s.highWatermark, s.shown)
	l := &m.disk.log
	if hw > l.end {
		o.w.violate("NoTruncationBelowHW", "node %d: high watermark %d, its log ends at %d", m.id, hw, l.end)
		return
	}
	for ; s.checked < len(l.batches) && l.batches[s.checked].last < hw; s.checked++ {
		o.checkCommit(m, before.voters, s.checked, l.batches[s.checked])
	}
	if s.checked < len(l.batches) && l.batches[s.checked].base < hw {
		o.w.violate("NoIllegalState", "node %d: high watermark %d lies inside %s", m.id, hw, l.batches[s.checked].where())
	}
	if s.checked > 0 && (s.checked > len(l.batches) || l.batches[s.checked-1].chain != o.committed[s.checked-1].chain) {
		o.w.violate("NoTruncationBelowHW", "node %d has changed its log below its high watermark %d", m.id, hw)
	}
}

// checkCommit checks batch b, the n-th of m's log, when m's high watermark passes it. A majority of
// the voters must hold it durably. Either m's newest voter set or its set from before this step
// (earlier) may provide that majority, because one step can commit a batch and then append a new set.
func (o *oracle) checkCommit(m *member, earlier raft.VoterSet, n int, b *batch) {
	if n < len(o.committed) {
		if c := o.committed[n]; c.chain != b.chain {
			o.w.violate("NoLogDivergence", "node %d has %s below its high watermark, others committed %s", m.id, b.where(), c.where())
		}
		return
	}
	voters := o.w.votersOf(m)
	if copies := o.w.copies(voters, b); copies < voters.Majority() && (len(earlier) == 0 || o.w.copies(earlier, b) < earlier.Majority()) {
		o.w.violate("MajorityReachedHighWatermark", "node %d takes %s for committed, %d of %d voters hold it durably", m.id, b.where(), copies, len(voters))
	}
	o.committed, o.committedIn = append(o.committed, b), append(o.committedIn, m.seen.epoch)
	o.w.counts.committed++
	if b.voters != nil && m.seen.role == raft.Leader && !has(b.voters, m.key) {
		o.w.saw(leaderRemoved)
	}
	if b.IsControl() {
		return
	}
	if b.ProducerID >= 0 {
		if next := o.producers[b.ProducerID]; b.BaseSequence != next {
			o.w.violate("AckedOnce", "%s of producer %d has sequence %d, want %d: doubled, lost or out of order", b.where(), b.ProducerID, b.BaseSequence, next)
		}
		o.producers[b.ProducerID] = b.BaseSequence + b.Count
	}
	if o.w.plan.updaters {
		o.conditionsHold(b)
	}
	for offset, r := range records(b.raw) {
		if r.key == deletedKey {
			continue
		}
		if first, ok := o.values[r.value]; ok {
			o.w.violate("AckedOnce", "%q stands at offset %d and again at %d", r.value, first.offset, b.base+int64(offset))
		}
		o.values[r.value] = place{b.base + int64(offset), o.w.now}
		o.recordAt(r.key, b.base+int64(offset))
	}
}

// onPersist is called whenever a new content of quorum-state becomes durable.
func (o *oracle) onPersist(m *member, s raft.ElectionState) {
	if s.Leader != raft.None {
		o.recordLeader(m, s.Leader, s.Epoch, "wrote down")
	}
	if s.Voted.ID != raft.None {
		o.checkVote(m, s.Epoch, s.Voted.ID, "wrote down")
	}
}

func (o *oracle) checkVote(m *member, epoch raft.Epoch, candidate raft.NodeID, how string) {
	key := ballot{m.key, epoch}
	known, ok := o.votes[key]
	if !ok {
		o.votes[key] = candidate
	} else if known != candidate {
		o.w.violate("OneVotePerEpoch", "node %d %s a vote for %d in epoch %d, it had voted for %d", m.id, how, candidate, epoch, known)
	}
}
