package raft

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A handoff has three steps. First the target catches up while writes continue, and the leader checks
// that it can reach the target. Then the leader pauses writes until the target has the whole log.
// Finally it resigns and names the target as its successor. Before the resignation a handoff can be
// aborted without any effect: the paused writes are then appended. The leader need not wait for the
// high watermark, because the log's tail is on the target's disk and commits with the first record of
// the next epoch.

// Defaults for a Handoff event that leaves them out, and for handoffs begun by Shutdown or Reserve.
const (
	defaultMaxPause       = 250 * time.Millisecond
	defaultCatchUpTimeout = 10 * time.Second
)

// handoffState is the newest handoff in which this replica was the old leader or the successor.
type handoffState struct {
	status     HandoffStatus
	candidates []ReplicaKey
	began      Instant // when the handoff began, or on the successor when EndQuorumEpoch arrived
	deadline   Instant // when the current phase times out
	maxPause   time.Duration
	fetched    bool // the target has fetched since the start, so it is alive
	reached    bool // the target has responded to a probe, so it will receive the resignation
	misses     int  // number of failed probes of the target
}

func (t *handoffState) active() bool {
	return t.status.Phase == HandoffConverging || t.status.Phase == HandoffPausing
}

func (t *handoffState) pausing() bool { return t.status.Phase == HandoffPausing }

func (n *Node) onHandoff(h Handoff) {
	target, why := n.pickTarget(h)
	switch {
	case h.DryRun:
	case why == "":
		n.beginHandoff(h, target)
	case n.role == Leader && !n.handoff.active():
		n.refuseHandoff(h.ID, h.Target, why)
	}
	n.answer(h.ID, HandoffAccepted{Refusal: why, Target: target, Epoch: n.state.Epoch})
}

// refuseHandoff records a handoff that could not start.
func (n *Node) refuseHandoff(id RequestID, target ReplicaKey, why string) {
	n.handoff = handoffState{status: HandoffStatus{
		ID: id, Phase: HandoffAborted, From: n.cfg.Self.ID, Target: target, To: None, FromEpoch: n.state.Epoch, Message: why,
	}}
}

// pickTarget returns the target of a handoff, or the reason why none can start.
func (n *Node) pickTarget(h Handoff) (ReplicaKey, string) {
	switch {
	case n.role != Leader:
		return NoReplica, fmt.Sprintf("node %d is not the leader: epoch %d, leader %d", n.cfg.Self.ID, n.state.Epoch, n.clientHeader(NoError).Leader)
	case h.ExpectEpoch != 0 && h.ExpectEpoch != n.state.Epoch:
		return NoReplica, fmt.Sprintf("epoch is %d, expected %d", n.state.Epoch, h.ExpectEpoch)
	case n.handoff.active():
		return NoReplica, fmt.Sprintf("a handoff to node %d is %s", n.handoff.status.Target.ID, n.handoff.status.Phase)
	case n.highWatermark == Unknown:
		return NoReplica, fmt.Sprintf("epoch %d has not committed its first record yet", n.state.Epoch)
	case n.leader.change != nil || n.voters.offset() >= n.highWatermark:
		return NoReplica, "a voter change is under way"
	case n.alone():
		return NoReplica, "there is no other voter"
	}
	l := n.leader
	if h.Target.ID != None {
		i := slices.IndexFunc(l.set, func(v Voter) bool {
			return v.Key.ID == h.Target.ID && (h.Target.DirectoryID.IsZero() || v.Key.DirectoryID == h.Target.DirectoryID)
		})
		if i < 0 {
			return NoReplica, fmt.Sprintf("node %s is not a voter", h.Target)
		}
		if why := l.whyIneligible(n, i); why != "" {
			return NoReplica, why
		}
		return l.set[i].Key, ""
	}
	return l.bestTarget(n, h.Candidates)
}

// bestTarget returns the first candidate that can take over, or else the best other voter, or why none can.
//
// Among the voters that can catch up at once, the best one has been running for longest. A voter that has just restarted may
// have a new IP address. Members learn that from its fetches, but clients only when their cached DNS answers expire.
func (l *leaderState) bestTarget(n *Node, candidates []ReplicaKey) (ReplicaKey, string) {
	refusals := []string{"no voter can take over"}
	best := -1
	for _, k := range l.successors(n, candidates) {
		i := l.voterIndex(k)
		p := &l.voters[i]
		why := l.whyIneligible(n, i)
		if why == "" && n.now < p.unreachableUntil {
			why = fmt.Sprintf("node %d does not answer at %s", k.ID, n.addrs.Describe(k.ID.peer()))
		}
		switch {
		case why != "":
			refusals = append(refusals, why)
		case slices.ContainsFunc(candidates, func(c ReplicaKey) bool { return l.voterIndex(c) == i }):
			return k, ""
		case best < 0, !p.stopping && l.canCatchUpAtOnce(n, p) && p.startedBefore(&l.voters[best]):
			best = i
		}
	}
	if best < 0 {
		return NoReplica, strings.Join(refusals, "; ")
	}
	return l.set[best].Key, ""
}

// canCatchUpAtOnce reports whether a voter lacks at most the newest batch group, or the writes of a moment.
func (l *leaderState) canCatchUpAtOnce(n *Node, p *progress) bool {
	const moment = 50 * time.Millisecond // a few fsyncs; a voter that is further behind may never catch up while writes continue
	return p.end >= l.groupStart || (p.lastCaughtUp != Instant(Unknown) && n.now <= p.lastCaughtUp.Add(moment))
}

// startedBefore reports whether a replica's process is older than another's, by more than the delay of a Fetch could explain.
func (p *progress) startedBefore(other *progress) bool {
	return p.started != Never && p.started.Add(time.Second) < other.started
}

// whyIneligible returns why a voter cannot take over now, or "" if it can.
func (l *leaderState) whyIneligible(n *Node, i int) string {
	p := &l.voters[i]
	switch {
	case i == l.voterIndex(n.cfg.Self):
		return fmt.Sprintf("node %d is already the leader", n.cfg.Self.ID)
	case p.lastFetch == Instant(Unknown):
		return fmt.Sprintf("node %d has not fetched in epoch %d", p.key.ID, n.state.Epoch)
	case n.now >= p.lastFetch.Add(n.cfg.FetchTimeout):
		return fmt.Sprintf("node %d has not fetched for %v", p.key.ID, time.Duration(n.now-p.lastFetch).Round(time.Millisecond))
	case p.belowReserve:
		return fmt.Sprintf("the disk of node %d is below its reserve", p.key.ID)
	case p.stopping && !n.leaving():
		return fmt.Sprintf("node %d is stopping", p.key.ID)
	}
	return ""
}

// leaving reports whether the leader steps down even if its handoff fails.
func (n *Node) leaving() bool { return n.stopping() || n.removed() }

// needsStoppingSuccessor reports whether the leader has to step down, and no voter that keeps
// running can take over.
func (l *leaderState) needsStoppingSuccessor(n *Node) bool {
	best, why := l.bestTarget(n, nil)
	return n.leaving() && (why != "" || l.voter(best).stopping)
}

// compareForSuccession orders voters with free disk space first, then those that are not stopping,
// and then by log length.
func compareForSuccession(a, b *progress) int {
	switch {
	case a.belowReserve != b.belowReserve:
		if a.belowReserve {
			return 1
		}
		return -1
	case a.stopping != b.stopping:
		if a.stopping {
			return 1
		}
		return -1
	case a.end != b.end:
		if a.end > b.end {
			return -1
		}
		return 1
	}
	return a.key.Compare(b.key)
}

func (n *Node) beginHandoff(h Handoff, target ReplicaKey) {
	maxPause := cmp.Or(max(h.MaxPause, 0), defaultMaxPause)
	catchUp := cmp.Or(max(h.CatchUpTimeout, 0), defaultCatchUpTimeout)
	p := n.leader.voter(target)
	n.handoff = handoffState{
		status:     HandoffStatus{ID: h.ID, Phase: HandoffConverging, From: n.cfg.Self.ID, Target: target, To: None, FromEpoch: n.state.Epoch},
		candidates: h.Candidates,
		began:      n.now, deadline: n.now.Add(catchUp), maxPause: maxPause,
	}
	n.leader.wakeFetches(n, p)
}

// driveHandoff advances a handoff through the old leader's phases, and then measures the write gap on
// both sides.
func (n *Node) driveHandoff() {
	t := &n.handoff
	if n.role == Leader && !t.active() && n.now >= n.leader.diskHandoffAt(n) && n.now >= n.leader.handoffRetry {
		n.leaveForDisk()
	}
	if !t.active() && n.mustLeave() {
		n.leave()
	}
	switch t.status.Phase {
	case HandoffConverging, HandoffPausing:
		n.convergeOrPause()
	case HandoffResigned:
		n.measureGap()
	case HandoffNone, HandoffSucceeded, HandoffAborted, HandoffFailed:
	}
}

func (n *Node) convergeOrPause() {
	t, l := &n.handoff, n.leader
	p := l.voter(t.status.Target)
	if p == nil {
		n.abortHandoff(fmt.Sprintf("node %d is not a voter any more", t.status.Target.ID))
		return
	}
	if p.belowReserve { // the target's disk has filled up since the handoff began
		n.abortHandoff(fmt.Sprintf("the disk of node %d is below its reserve", p.key.ID))
		return
	}
	if p.stopping && !l.needsStoppingSuccessor(n) { // an idle target reports that only when it is woken
		n.abortHandoff(fmt.Sprintf("node %d is stopping", p.key.ID))
		return
	}
	if t.status.Phase == HandoffConverging {
		n.probeTarget(t)
		if !t.reached && t.misses > maxTargetProbes {
			p.unreachableUntil = n.now.Add(n.cfg.slowRetry())
			n.abortHandoff(fmt.Sprintf("node %d does not answer at %s", p.key.ID, n.addrs.Describe(p.key.ID.peer())))
			return
		}
		// The target is close enough to pause: it lacks at most the newest batch group.
		if t.reached && t.fetched && p.end >= l.groupStart {
			t.status.Phase = HandoffPausing
			t.status.Converge = time.Duration(n.now - t.began)
			t.deadline = n.now.Add(t.maxPause)
		}
	}
	switch {
	case t.status.Phase == HandoffPausing && p.end == n.log.end:
		t.status.Phase = HandoffResigned
		n.becomeResigned(l.successors(n, slices.Concat([]ReplicaKey{t.status.Target}, t.candidates)))
	case n.now < t.deadline:
		n.wake(t.deadline)
	case t.status.Phase == HandoffPausing:
		n.abortHandoff(fmt.Sprintf("node %d had not fetched the last %d offsets after a pause of %v", p.key.ID, n.log.end-p.end, t.maxPause))
	case !t.reached && t.fetched:
		n.abortHandoff(fmt.Sprintf("node %d fetches, but did not answer at %s within %v", p.key.ID, n.addrs.Describe(p.key.ID.peer()),
			time.Duration(n.now-t.began)))
	case !t.fetched:
		n.abortHandoff(fmt.Sprintf("node %d did not fetch within %v", p.key.ID, time.Duration(n.now-t.began)))
	default:
		n.abortHandoff(fmt.Sprintf("node %d was still %d offsets behind after %v", p.key.ID, n.log.end-p.end, time.Duration(n.now-t.began)))
	}
}

// maxTargetProbes is how many probes of the target may fail before the handoff is aborted. If the
// target refuses connections, the probes and their back-off take about a third of a second. If packets
// are dropped, the handoff times out first.
const maxTargetProbes = 4

// probeTarget checks that the leader can reach the target before resigning. The target's fetches prove
// only the opposite direction.
func (n *Node) probeTarget(t *handoffState) {
	if v, ok := n.leader.set.ByID(t.status.Target.ID); ok && !t.reached {
		n.sendToVoter(v, BeginQuorumEpochRequest{
			ClusterID: &n.cfg.ClusterID, Voter: v.Key, Leader: n.cfg.Self.ID, Epoch: n.state.Epoch,
			Endpoints: n.cfg.Endpoints,
		})
	}
}

// onTargetProbed records whether the target responded.
func (n *Node) onTargetProbed(c *conn, answered bool) {
	t := &n.handoff
	switch {
	case !t.active() || c.id != t.status.Target.ID || c.sent < t.began:
	case answered:
		t.reached = true
	default:
		t.misses++
	}
}

// abortHandoff resumes writes. A leader that has to step down tries another target or resigns anyway.
func (n *Node) abortHandoff(why string) {
	t := &n.handoff
	t.status.Phase, t.status.Message = HandoffAborted, why
	n.leader.handoffRetry = n.now.Add(n.cfg.FetchTimeout)
	if n.role == Leader && n.leaving() {
		p := n.leader.voter(t.status.Target)
		target, refusal := n.pickTarget(Handoff{Target: NoReplica})
		hasOther := refusal == "" && target != t.status.Target
		avoidsStopping := p != nil && p.stopping && !n.leader.needsStoppingSuccessor(n)
		if hasOther && (t.misses > maxTargetProbes || avoidsStopping) {
			n.leave()
			return
		}
		n.becomeResigned(n.leader.successors(n, nil))
	}
}

// lostLeadership aborts a handoff whose leader was deposed by something else.
func (t *handoffState) lostLeadership(n *Node) {
	if t.active() {
		t.status.Phase = HandoffAborted
		t.status.Message = fmt.Sprintf("node %d lost leadership in epoch %d", n.cfg.Self.ID, n.state.Epoch)
	}
}

// succeed records that a resigning leader has named this replica as its first successor.
func (t *handoffState) succeed(n *Node, r EndQuorumEpochRequest) {
	if t.status.Phase == HandoffResigned && t.status.FromEpoch == r.Epoch {
		return // a repeated EndQuorumEpoch
	}
	*t = handoffState{
		status: HandoffStatus{Phase: HandoffResigned, From: r.Leader, Target: n.cfg.Self, To: None, FromEpoch: r.Epoch},
		began:  n.now,
	}
}

// measureGap records how long a handoff has interrupted writes, and whether the target was elected.
// The interruption ends when the first record of the next leader's epoch commits.
func (n *Node) measureGap() {
	t := &n.handoff
	if n.state.Epoch <= t.status.FromEpoch || n.role != Leader && n.role != Follower {
		return
	}
	if t.status.From != n.cfg.Self.ID && t.status.Target.ID != n.state.Leader {
		// This replica was named as the successor, but another one was elected. Record no failed handoff: only the
		// old leader knows whether it resigned for a handoff or because it had lost its majority.
		*t = handoffState{}
		return
	}
	t.status.To, t.status.ToEpoch = n.state.Leader, n.state.Epoch
	start, ok := n.log.startOf(n.state.Epoch)
	if !ok || n.highWatermark <= start {
		return
	}
	t.status.WriteGap = time.Duration(n.now-t.began) - t.status.Converge
	t.status.MeasuredBy = "successor"
	if t.status.From == n.cfg.Self.ID {
		t.status.MeasuredBy = "old-leader"
	}
	if t.status.To == t.status.Target.ID {
		t.status.Phase = HandoffSucceeded
	} else {
		t.status.Phase = HandoffFailed
		t.status.Message = fmt.Sprintf("node %d leads epoch %d", t.status.To, t.status.ToEpoch)
	}
}
