package server

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// view is an immutable snapshot of the loop's state, published after each round. Other goroutines read
// it without locking.
type view struct {
	raft.Status
	now          raft.Instant // of the snapshot
	topicEnd     int64        // end of the topic as clients see it
	committed    int64        // high watermark
	counts       replica.Counts
	snapshots    replica.SnapshotStatus
	belowReserve bool
	diskAdvice   string // what to do if the disk is below its reserve
	groups       replica.GroupStatus
	table        *wire.MemberTable

	leaderContact  raft.Instant // last successful Fetch response from the leader; -1 for never
	lastLeaderSeen raft.Instant // when this member last heard from any leader, or was the leader
	caughtUp       bool         // has reached the leader's high watermark at least once
	stopping       bool
	recent         []status.Event // never changed in place

	fetchTimeout int64 // nanoseconds, as raft.Instant counts
}

// epochCommitted reports whether this member is the leader and has committed a record of its own
// epoch.
func (v *view) epochCommitted() bool {
	return v.Role == raft.Leader && v.Status.HighWatermark > v.EpochStart
}

// leaderForClients returns the leader that clients should use. A resigned leader still has itself
// recorded as the leader, but clients must not be sent to it.
func (v *view) leaderForClients() raft.NodeID {
	if v.Leader == v.Self.ID && v.Role != raft.Leader {
		return raft.None
	}
	return v.Leader
}

// hint returns the leader's address on the given listener.
func (v *view) hint(listener string) wire.LeaderHint {
	leader := v.leaderForClients()
	h := wire.LeaderHint{Leader: leader, Epoch: v.Election.Epoch, Node: wire.Node{ID: leader}}
	if leader == raft.None {
		return h
	}
	if n, ok := node(v.table, leader, listener); ok {
		h.Node = n
	} else if p, ok := raft.Find(v.LeaderEndpoints, listener); ok {
		h.Node.Host, h.Node.Port = p.Host, p.Port
	}
	return h
}

// silent returns the voters that have not fetched within the check-quorum timeout. It returns none
// just after the election, when voters may not have found the leader yet.
func (v *view) silent(ledSince, now raft.Instant) []string {
	if now < ledSince+raft.Instant(v.fetchTimeout) {
		return nil
	}
	var names []string
	for _, p := range v.Progress {
		if p.Key != v.Self && v.Voters.Contains(p.Key) && p.LastFetch <= now-raft.Instant(v.fetchTimeout*3/2) {
			names = append(names, p.Key.String())
		}
	}
	return names
}

// ready reports whether the member can serve clients, and if not, why.
func (v *view) ready() (bool, string) {
	switch {
	case v.stopping:
		return false, "the member is stopping"
	case v.Role == raft.Leader && !v.epochCommitted():
		return false, "is the leader, but has not committed a record of its epoch yet"
	case v.Role == raft.Leader:
		return true, "" // even below its reserve: it serves reads, and would have handed off if another voter had more space
	case v.belowReserve:
		return false, "its disk is below the reserve, so it stores nothing more; " + v.diskAdvice
	case v.Contradiction != "":
		return false, v.Contradiction
	case v.Lacks.Offset > 0 && v.stalled():
		return false, fmt.Sprintf("hears no leader, and lacks committed records up to offset %d: it votes only for a member that has them. "+
			"If no disk has them any more, delete the file lacks in its log directory and restart it", v.Lacks.Offset)
	case v.Leader == raft.None || v.Role != raft.Follower:
		return false, "no leader is known"
	case v.leaderContact < 0:
		return false, "has not fetched from the leader yet"
	case v.now-v.leaderContact > raft.Instant(2*v.fetchTimeout):
		return false, "cannot fetch from the leader"
	case !v.caughtUp:
		return false, "is catching up with the leader"
	}
	return true, ""
}

// stalled reports whether a replica has stopped receiving records for longer than an election takes.
// Consumers that read from it would wait indefinitely.
func (v *view) stalled() bool {
	return v.Role != raft.Leader && (v.belowReserve || v.now-v.lastLeaderSeen > raft.Instant(2*v.fetchTimeout))
}

// viewIsStale reports whether the published view has an outdated high watermark, epoch or leader.
func (l *Loop) viewIsStale() bool {
	v := l.view.Load()
	return v != nil && (v.committed != l.replica.HighWatermark() || v.Election.Epoch != l.epoch || v.Leader != l.replica.Leader())
}

// Publish makes the loop's current state visible to other goroutines.
func (l *Loop) Publish() {
	now := l.now()
	v := &view{
		Status:         l.replica.Status(),
		now:            now,
		topicEnd:       l.replica.TopicEnd(),
		committed:      l.replica.HighWatermark(),
		counts:         l.replica.Counts(),
		snapshots:      l.replica.Snapshots(),
		groups:         l.replica.Groups(),
		belowReserve:   l.replica.BelowReserve(),
		leaderContact:  l.leaderContact,
		lastLeaderSeen: l.lastLeaderSeen,
		caughtUp:       l.caughtUp,
		stopping:       l.stopping,
		fetchTimeout:   int64(l.cfg.FetchTimeout),
	}
	if v.belowReserve {
		v.diskAdvice = l.diskAdvice()
	}
	before := l.view.Load()
	if before != nil && before.table.Version == l.members.version && before.VotersOffset == v.VotersOffset {
		v.table = before.table
	} else {
		v.table = l.members.table(v.Voters)
	}
	v.recent = recent(before, v, l.Wall())
	l.logChanges(before, v)
	l.metrics.observe(before, v)
	l.view.Store(v)
	l.beat.Store(int64(now))
}

// logChanges logs the differences between two views.
func (l *Loop) logChanges(before, v *view) {
	changed := v.Role == raft.Leader // a sole voter leads from its first view on
	if before != nil {
		changed = before.Role != v.Role || before.Leader != v.Leader || before.Election.Epoch != v.Election.Epoch
	}
	if changed {
		l.Log.Info("Changed role", "role", v.Role.String(), "leader", v.Leader, "epoch", v.Election.Epoch, "voter", v.IsVoter,
			"offset", v.LogEnd.Offset, "highWatermark", v.Status.HighWatermark)
	}
	if before == nil {
		return
	}
	if before.Role == raft.Leader && v.Role != raft.Leader {
		if silent := before.silent(l.ledSince, v.now); len(before.Voters)-len(silent) < before.Voters.Majority() {
			l.Log.Warn("Resigned as leader: a majority of the voters has stopped fetching", "epoch", before.Election.Epoch, "silent", silent)
		}
	}
	if v.Contradiction != "" && before.Contradiction == "" {
		l.Log.Error("Stopped following the leader: its log contradicts what is committed here. Keep this disk, and check that the leader belongs to this quorum",
			"leader", v.Election.Leader, "epoch", v.Election.Epoch, "reason", v.Contradiction)
	}
	if v.Stranger != before.Stranger {
		l.Log.Error("Refused a member that wrongly claims to lead", "reason", v.Stranger)
	}
	switch b := v.WentBack; {
	case b == nil || b == before.WentBack:
	case b.Voter == v.Self:
		l.Log.Error("A voter came back with less than it had written as the leader: its disk was rolled back or loses flushed writes",
			"member", b.Voter.String(), "offset", b.End)
	default:
		l.Log.Error("A voter came back with less than it had acknowledged: its disk was rolled back or loses flushed writes",
			"member", b.Voter.String(), "offset", b.End, "acknowledged", b.Acknowledged)
	}
	if h := v.Handoff; h.Phase != before.Handoff.Phase || h.WriteGap != before.Handoff.WriteGap {
		l.Log.Info("Handoff", "phase", string(h.Phase), "from", h.From, "target", h.Target.String(), "leader", h.To, "epoch", h.ToEpoch,
			"reason", h.Message, "writeGap", h.WriteGap, "measuredBy", h.MeasuredBy)
	}
	if n := v.snapshots.Newest; n.ID != before.snapshots.Newest.ID {
		l.Log.Info("Got a new snapshot", "offset", n.ID.Offset, "epoch", n.ID.Epoch, "bytes", n.Size, "records", n.Records)
	}
	if before.LogStart != v.LogStart {
		l.Log.Info("Advanced the log start offset", "offset", v.LogStart)
	}
	if d := v.Download; d != nil && (before.Download == nil || before.Download.Snapshot != d.Snapshot) {
		l.Log.Info("Began to download a snapshot", "leader", v.Leader, "offset", d.Snapshot.Offset, "epoch", d.Snapshot.Epoch)
	}
	if before.VotersOffset != v.VotersOffset {
		l.Log.Info("Changed voter set", "voters", len(v.Voters), "offset", v.VotersOffset)
	}
	if before.belowReserve != v.belowReserve {
		l.Log.Warn("Free space crossed the reserve", "below", v.belowReserve, "reserve", l.dir.Reserve(),
			"ballast", l.dir.HasBallast(), "reason", v.diskAdvice)
	}
}
