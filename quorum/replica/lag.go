package replica

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// topicFor decides which snapshot a client's request uses. A member serves two views of the topic, each one snapshot and the log
// after it:
//
//   - The newest snapshot serves a Table that wants only the state, so that its load costs about the size of that state.
//   - The history serves all other reads, and searches by time. It begins with the newest snapshot whose lag has ended, so a
//     reader that is less far behind gets every change.
//
// The offset alone cannot decide: the newest snapshot lacks the older records of keys that were rewritten, so a Kafka client that
// stops at an earlier end offset would lack those keys. The views differ only as two members do that have compacted at different
// times, so a reader may switch between them. See docs/adr/0051-a-member-serves-two-views-of-the-topic.md.
func (r *Replica) topicFor(request Event) *storage.Topic {
	if read, ok := request.(Read); ok && read.StateOnly {
		return &r.dir.Topic
	}
	return &r.dir.History
}

// lag is the value of Lag that applies. A user who shortens DeleteRetention wants deleted keys gone soon, so that limits it.
func (o *Snapshots) lag() time.Duration {
	if o.Opaque {
		return 0
	}
	return min(o.Lag, o.DeleteRetention)
}

// lagBytes is how much log after a snapshot ends its lag.
func (o *Snapshots) lagBytes() int64 {
	if o.RetentionBytes > 0 {
		return min(o.Bytes, o.RetentionBytes/2)
	}
	return o.Bytes
}

// longestLag is how long the history can show a value that a snapshot has removed. Cleaning may delete that snapshot, and the
// history then waits for one that is up to a lag younger.
func (o *Snapshots) longestLag() time.Duration { return 2 * o.lag() }

// youngSnapshot is a snapshot that the history has not reached.
type youngSnapshot struct {
	end     int64
	lagEnds raft.Instant
}

// openHistory continues the lags of the previous process. Only this step uses the wall clock, and a clock that went back only
// makes a lag start again.
func (r *Replica) openHistory() {
	s, lag := &r.snapshots, r.cfg.Snapshots.lag()
	if lag == 0 {
		return
	}
	r.dir.RewindHistory()
	for _, c := range r.dir.Checkpoints() {
		age := min(max(r.cfg.Wall().Sub(time.UnixMilli(c.Created)), 0), lag)
		s.young = append(s.young, youngSnapshot{end: c.ID.Offset, lagEnds: r.now.Add(lag - age)})
	}
	r.countSnapshots() // advanceHistory needs their sizes, and must not see those that the history has reached
	r.advanceHistory()
}

// listYoungSnapshots starts the lag of a new snapshot, and forgets those that were deleted or that the history has reached.
func (r *Replica) listYoungSnapshots() {
	s, reached := &r.snapshots, r.dir.History.Compacted().End
	known := make(map[int64]raft.Instant, len(s.young))
	for _, y := range s.young {
		known[y.end] = y.lagEnds
	}
	s.young = nil
	for _, c := range r.dir.Checkpoints() {
		lagEnds, ok := known[c.ID.Offset]
		if !ok {
			lagEnds = r.now.Add(r.cfg.Snapshots.lag())
		}
		if c.ID.Offset > reached {
			s.young = append(s.young, youngSnapshot{end: c.ID.Offset, lagEnds: lagEnds})
		}
	}
}

// historyDue is when the next lag ends. While there is plenty of space, the log's growth needs no
// deadline, because it leads to a snapshot, and so to a cleaning.
func (r *Replica) historyDue() raft.Instant {
	switch young := r.snapshots.young; {
	case len(young) == 0:
		return raft.Never
	case r.nearReserve() && r.isOutgrown(young[0]):
		return r.now
	default:
		return min(young[0].lagEnds, r.spaceNeededAt())
	}
}

func (r *Replica) isOutgrown(y youngSnapshot) bool {
	return r.log.BytesAfter(y.end) >= r.cfg.Snapshots.lagBytes()
}

// spaceNeededAt is when the history must give up its files. They are on the disk already, so until
// the member creates or downloads another snapshot, the lag needs only lagRoom.
func (r *Replica) spaceNeededAt() raft.Instant {
	switch {
	case !r.nearReserve():
		return raft.Never
	case r.reserve.Below, r.free < r.lagRoom(), r.snapshots.download != nil:
		return r.now
	default:
		return r.snapshotDue()
	}
}

// lagRoom is the free space with which the log can outgrow a lag before the disk is at its reserve.
func (r *Replica) lagRoom() int64 {
	return r.dir.Reserve() + r.cfg.Snapshots.lagBytes() + storage.MaxGroup
}

// advanceHistory moves the history to the newest snapshot whose lag has ended. A lack of space ends
// all lags.
func (r *Replica) advanceHistory() {
	s := &r.snapshots
	needsSpace := r.now >= r.spaceNeededAt()
	for _, y := range s.young {
		switch {
		case r.now >= y.lagEnds, r.isOutgrown(y):
			r.dir.AdvanceHistory(y.end)
			s.shortened = nil
		case needsSpace:
			r.dir.AdvanceHistory(y.end)
			s.shortened = new(y)
		case !r.nearReserve(): // otherwise the next snapshot can still end this lag
			s.shortened = nil
		}
	}
	r.listYoungSnapshots()
}

// reviewShortenedHistory notices that the lag is back on a member that creates no snapshot: the lag
// that it has lost would have ended, and the next snapshot has room for its own.
func (r *Replica) reviewShortenedHistory() {
	s := &r.snapshots
	if s.shortened == nil || r.now < s.shortened.lagEnds || r.reserve.Below {
		return
	}

	nextSnapshot := s.newest.Size + r.cfg.Snapshots.growth(s.newest.Size)
	idle := len(s.young) == 0 && s.making == nil && s.download == nil
	if !r.nearReserve() || (idle && r.free >= r.lagRoom()+nextSnapshot) {
		s.shortened = nil
	}
}
