package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// parkedRead is a client's Fetch that waits for more records.
type parkedRead struct {
	request Read
	until   raft.Instant
	// enough is the value of state.Groups.DataBytes at which MinBytes are available. Comparing the two is all that
	// MinBytes costs after a commit.
	enough int64
}

// Each timeout costs a scan of all parked reads. With manyReads or more, timeouts are therefore rounded down to a multiple
// of timeoutGrain, so that one scan serves many.
const (
	manyReads    = 100
	timeoutGrain = 20 * time.Millisecond
)

// read answers a client's Fetch, or parks it.
func (r *Replica) read(e Read) {
	p := parkedRead{request: e}
	if e.MinBytes > 1 {
		p.enough = r.groupState.DataBytes() + int64(max(e.MinBytes-r.log.Backlog(e.Offset, r.TopicEnd()), 0))
	}
	if r.tryRead(p, false) {
		return
	}
	if e.MaxWait <= 0 || len(r.reads) >= r.cfg.MaxParkedReads {
		r.tryRead(p, true)
		return
	}
	p.until = r.now.Add(e.MaxWait)
	if len(r.reads) >= manyReads && e.MaxWait >= 4*timeoutGrain {
		p.until -= p.until % raft.Instant(timeoutGrain)
	}
	if len(r.reads) == 0 || p.until < r.readsDue {
		r.readsDue = p.until
	}
	r.reads = append(r.reads, p)
}

// releaseReads completes every parked read that has enough records or has timed out.
func (r *Replica) releaseReads(grown bool) {
	if r.now >= r.throttle.due() {
		grown, r.throttle.waits = true, false
	}
	if !grown && r.now < r.readsDue {
		return
	}
	end, served := r.TopicEnd(), 0
	r.readsDue = raft.Never
	r.reads = slices.DeleteFunc(r.reads, func(p parkedRead) bool {
		late := p.until <= r.now
		done := (late || grown) && r.tryRead(p, late)
		if done && p.request.Offset < end {
			served++
		}
		if !done {
			r.readsDue = min(r.readsDue, p.until)
		}
		return done
	})
	r.throttle.answered(served, end, r.now, &r.cfg.Raft)
}

// tryRead responds if there is an error or enough records, and reports whether it did. If last is set,
// it responds in any case. It decides without reading the log.
func (r *Replica) tryRead(p parkedRead, last bool) bool {
	e, end := p.request, r.TopicEnd()
	result := ReadResult{HighWatermark: max(end, min(e.Offset, r.highWatermark)), LogStart: r.topicStart(), Records: []byte{}}
	result.Error = r.checkRead(e)
	if result.Error != raft.NoError {
		if result.Error == raft.OffsetNotAvailable && !r.leads && !last {
			return false // keep waiting: the client has read from a member that is slightly ahead
		}
		result.Header = r.header(result.Error)
		r.answer(e.ID, result)
		return true
	}
	hasEnough := e.MinBytes <= 0 || (e.Offset < end && r.groupState.DataBytes() >= p.enough)
	if !last && (!hasEnough || (e.Offset < end && r.throttle.holds(e.Offset, r.now))) {
		return false
	}
	switch {
	case e.Offset >= end:
	case r.cfg.AsyncReads:
		result.Range = r.rangeOf(e)
	default:
		records, err := r.rangeOf(e).Read()
		if err != nil {
			r.fail(fatalOf("read the log", err))
			return true
		}
		if len(records) > 0 {
			result.Records = records
		}
	}
	r.answer(e.ID, result)
	return true
}

// checkRead decides whether this member can serve a read.
//
// An offset above this member's high watermark may still be valid. The client may come from a member
// that is ahead, or from the previous leader while the new one has not committed yet. It must retry
// instead of resetting its position, so it gets OFFSET_NOT_AVAILABLE. Only a leader whose epoch has
// committed knows the end of the log and may return OFFSET_OUT_OF_RANGE.
func (r *Replica) checkRead(e Read) raft.ErrorCode {
	if code := r.checkEpoch(e.LeaderEpoch); code != raft.NoError {
		return code
	}
	switch {
	case e.Offset < r.topicStart():
		return raft.OffsetOutOfRange
	case e.Offset <= r.highWatermark:
		return raft.NoError
	case r.leads && r.epochCommitted && e.Offset > r.log.End():
		return raft.OffsetOutOfRange
	default:
		return raft.OffsetNotAvailable
	}
}

// checkEpoch compares the client's leader epoch with this member's. A negative epoch means that the
// client gave none.
func (r *Replica) checkEpoch(believed raft.Epoch) raft.ErrorCode {
	switch {
	case believed < 0 || believed == r.epoch:
		return raft.NoError
	case believed < r.epoch:
		return raft.FencedLeaderEpoch
	default:
		return raft.UnknownLeaderEpoch
	}
}

// checkLeader is checkEpoch for a request that only the leader serves.
func (r *Replica) checkLeader(believed raft.Epoch) raft.ErrorCode {
	if code := r.checkEpoch(believed); code != raft.NoError || r.leads {
		return code
	}
	return raft.NotLeaderOrFollower
}

// nextRead is when the next parked read is due.
func (r *Replica) nextRead() raft.Instant {
	if len(r.reads) == 0 {
		return r.throttle.due()
	}
	return min(r.throttle.due(), r.readsDue)
}

// listOffsets is served only by the leader. To return the latest offset, the leader first confirms
// that it still leads.
func (r *Replica) listOffsets(e ListOffsets) {
	switch code := r.checkLeader(e.LeaderEpoch); {
	case code != raft.NoError:
		r.answer(e.ID, ListOffsetsResult{Header: r.header(code), Offset: raft.Unknown, Timestamp: -1, Epoch: -1})
	case e.Timestamp == Earliest:
		r.answer(e.ID, ListOffsetsResult{Header: r.header(raft.NoError), Offset: r.topicStart(), Timestamp: -1, Epoch: -1})
	case e.Timestamp == Latest:
		r.feed(raft.Barrier{ID: e.ID})
	case !r.epochCommitted:
		// The high watermark is not known yet.
		r.answer(e.ID, ListOffsetsResult{Header: r.header(raft.OffsetNotAvailable), Offset: raft.Unknown, Timestamp: -1, Epoch: -1})
	default:
		r.offsetByTime(e)
	}
}

// barrierDone completes the request that waited for a confirmation of leadership: a group's offset
// fetch, a rejected batch, or ListOffsets(Latest).
func (r *Replica) barrierDone(id raft.RequestID, b raft.BarrierResult) {
	if fetch, ok := r.groups.fetches[id]; ok {
		r.fetchGroup(id, fetch, b)
		return
	}
	if r.finishRejection(id, b) {
		return
	}
	result := ListOffsetsResult{Header: b.Header, Offset: raft.Unknown, Timestamp: -1, Epoch: -1}
	if b.Error == raft.NoError {
		result.Offset = r.TopicEnd()
		result.Epoch = r.epoch
	}
	r.answer(id, result)
}

// epochEnd returns where an epoch ended, so that a client can detect that its position was truncated.
func (r *Replica) epochEnd(e EpochEnd) {
	code := r.checkLeader(e.LeaderEpoch)
	if code == raft.NotLeaderOrFollower && e.AnyMember {
		code = raft.OffsetNotAvailable
		if r.hasCommittedInEpoch() {
			code = raft.NoError
		}
	}
	result := EpochEndResult{Header: r.header(code), Epoch: -1, End: raft.Unknown}
	if result.Error == raft.NoError {
		if p, known := r.log.EndOffsetForEpoch(e.Epoch); known {
			result.Epoch, result.End = p.Epoch, p.Offset
		}
	}
	r.answer(e.ID, result)
}

// hasCommittedInEpoch reports whether the log has a committed record of the current epoch. All earlier epochs then end where
// they do in the leader's log.
func (r *Replica) hasCommittedInEpoch() bool {
	last, known := r.log.EndOffsetForEpoch(r.epoch)
	before, _ := r.log.EndOffsetForEpoch(r.epoch - 1)
	return known && last.Epoch == r.epoch && r.highWatermark > before.Offset
}

// offsetByTime finds the first record at or after the requested timestamp.
func (r *Replica) offsetByTime(e ListOffsets) {
	search := &Search{topic: r.dir, timestamp: e.Timestamp, end: r.highWatermark}
	if r.cfg.Snapshots.Opaque {
		search.topic = r.log
	}
	if r.cfg.AsyncReads {
		r.answer(e.ID, ListOffsetsResult{Header: r.header(raft.NoError), Search: search})
		return
	}
	offset, timestamp, epoch, err := search.Run()
	if err != nil {
		r.fail(fatalOf("find an offset by time", err))
		return
	}
	r.answer(e.ID, ListOffsetsResult{Header: r.header(raft.NoError), Offset: offset, Timestamp: timestamp, Epoch: epoch})
}

// Range is a read that the driver performs later, so that the replica's owner does not wait for the
// disk. Committed records never change, so it may run on any goroutine at any time until Close.
type Range struct {
	read        func(buf []byte, offset int64, maxBytes int, upTo int64) ([]byte, error)
	find        func(offset int64, maxBytes int, upTo int64) (storage.Records, error)
	nextRecord  func(offset, upTo int64) (int64, error)
	offset, end int64
	maxBytes    int

	dir       *storage.Dir
	opaque    bool
	committed int64 // the end of the committed log when the Range was created
}

// ErrOutdated means that a new snapshot was completed between the creation of a Range and its read.
// The snapshot may have dropped a record in favor of a newer one with the same key, beyond the end
// that the response reports. A client that read up to that end would then miss the key. After this
// error, the driver passes the Read to the replica again.
var ErrOutdated = errors.New("a newer snapshot has replaced the records")

// rangeOf prepares a read of the topic as clients see it: the newest snapshot and the log after it. In
// opaque mode the topic is only the log.
func (r *Replica) rangeOf(e Read) *Range {
	g := &Range{
		read: r.dir.ReadFrom, find: r.dir.FindFrom, nextRecord: r.dir.NextRecord, offset: e.Offset, end: r.TopicEnd(), maxBytes: e.MaxBytes,
		dir: r.dir, committed: max(r.highWatermark, r.snapshots.newest.ID.Offset),
	}
	if r.cfg.Snapshots.Opaque {
		g.read, g.find, g.nextRecord = r.log.Read, r.log.Find, r.log.NextRecord
		g.opaque = true
	}
	return g
}

// Between returns a Range like g for other offsets. end must be the end of a committed batch.
func (g *Range) Between(offset, end int64) *Range {
	other := *g
	other.offset, other.end = offset, end
	return &other
}

// Compacted describes the snapshot with which the topic begins now. If CheckCompacted accepts it after a read, the read
// has seen that snapshot.
func (g *Range) Compacted() (storage.Compacted, error) {
	if g.opaque {
		return storage.Compacted{}, nil
	}
	c := g.dir.Compacted()
	if c.End > g.committed {
		return c, ErrOutdated
	}
	return c, nil
}

// CheckCompacted returns ErrOutdated if another snapshot has replaced the given one.
func (g *Range) CheckCompacted(earlier storage.Compacted) error {
	if now, err := g.Compacted(); err != nil || now != earlier {
		return ErrOutdated
	}
	return nil
}

// Read returns the batches.
func (g *Range) Read() ([]byte, error) { return g.ReadInto(nil) }

// ReadInto is like Read, and uses buf if it is large enough.
func (g *Range) ReadInto(buf []byte) ([]byte, error) {
	records, err := g.read(buf, g.offset, g.maxBytes, g.end)
	if err != nil {
		return nil, fmt.Errorf("read the log at offset %d: %w", g.offset, err)
	}
	if g.dir.Covered(g.committed) {
		return nil, ErrOutdated
	}
	return records, nil
}

// ReadRecords is like Read, but returns only batches with records from the Range's offset on. It skips any number of
// other batches to find one, so an empty result means that the Range has no record.
func (g *Range) ReadRecords() ([]byte, error) {
	for offset := g.offset; offset < g.end; {
		raw, err := g.Between(offset, g.end).Read()
		if raw = record.DropEmpty(raw, offset); err != nil || len(raw) > 0 {
			return raw, err
		}
		if offset, err = g.nextRecord(offset, g.end); err != nil {
			return nil, fmt.Errorf("find a record after offset %d: %w", g.offset, err)
		}
	}
	if g.dir.Covered(g.committed) {
		return nil, ErrOutdated
	}
	return nil, nil
}

// Size estimates how many bytes a read returns.
func (g *Range) Size() int { return min(g.dir.Log.Backlog(g.offset, g.end), g.maxBytes) }

// Find is like Read, for a caller that can send the batches directly from their file.
func (g *Range) Find() (storage.Records, error) {
	found, err := g.find(g.offset, g.maxBytes, g.end)
	if err != nil {
		return storage.Records{}, fmt.Errorf("read the log at offset %d: %w", g.offset, err)
	}
	if g.dir.Covered(g.committed) {
		if found.Section != nil {
			found.Section.Close()
		}
		return storage.Records{}, ErrOutdated
	}
	return found, nil
}

// Search is a search by time that the driver performs later, like a Range.
type Search struct {
	topic interface {
		OffsetForTimestamp(timestamp, upTo int64) (storage.Position, bool, error)
		MaxTimestamp(upTo int64) (storage.Position, bool, error)
	}
	timestamp, end int64
}

// Run finds the first record at or after the timestamp or, for MaxTimestamp, the first record with the
// largest timestamp. The offset is Unknown if there is none.
func (s *Search) Run() (offset, timestamp int64, epoch raft.Epoch, err error) {
	var p storage.Position
	var found bool
	if s.timestamp == MaxTimestamp {
		p, found, err = s.topic.MaxTimestamp(s.end)
	} else {
		p, found, err = s.topic.OffsetForTimestamp(s.timestamp, s.end)
	}
	if err != nil || !found {
		return raft.Unknown, -1, -1, err
	}
	return p.Offset, p.Timestamp, p.Epoch, nil
}
