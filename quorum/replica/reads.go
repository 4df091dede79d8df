package replica

import (
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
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

// awaitRead exempts a parked read from the throttle, and responds if only that has held it.
func (r *Replica) awaitRead(e AwaitRead) {
	i := slices.IndexFunc(r.reads, func(p parkedRead) bool { return p.request.Conn == e.Conn })
	if i < 0 {
		return
	}

	r.reads[i].request.Awaited = true
	if r.tryRead(r.reads[i], false) {
		r.reads = slices.Delete(r.reads, i, i+1)
	}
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
	if !last && (!hasEnough || (e.Offset < end && !e.Awaited && r.throttle.holds(e.Offset, r.now))) {
		return false
	}
	switch {
	case e.Offset >= end:
	case r.cfg.AsyncReads:
		result.Range = r.rangeOf(e)
	default:
		records, err := r.reader().Read(r.rangeOf(e), nil)
		if err != nil {
			r.fail(fatalOf("read the log", err))
			return true
		}
		if len(records) > 0 {
			result.Records = records
			result.SnapshotEnd = r.topicFor(e).Compacted().End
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
	search := &Search{topic: r.topicFor(e), timestamp: e.Timestamp, end: r.highWatermark, logOnly: r.cfg.Snapshots.Opaque}
	if r.cfg.AsyncReads {
		r.answer(e.ID, ListOffsetsResult{Header: r.header(raft.NoError), Search: search})
		return
	}
	found, err := r.reader().Search(search)
	if err != nil {
		r.fail(fatalOf("find an offset by time", err))
		return
	}
	r.answer(e.ID, ListOffsetsResult{Header: r.header(raft.NoError), Offset: found.Offset, Timestamp: found.Timestamp, Epoch: found.Epoch})
}
