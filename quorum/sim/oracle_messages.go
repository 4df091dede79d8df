package sim

import (
	"bytes"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// The oracle's checks of what a member sends to other members and to clients.

// checkRequest checks a request before it is sent.
func (o *oracle) checkRequest(m *member, s raft.Send) {
	durable := m.disk.durableState
	switch r := s.Request.(type) {
	case raft.VoteRequest:
		if r.PreVote {
			return
		}
		o.checkVote(m, r.Epoch, m.id, "asks for votes, hence gave itself")
		if durable == nil || durable.Epoch != r.Epoch || durable.Voted.ID != m.id {
			o.w.violate("PersistedBeforeSent", "node %d campaigns in epoch %d, its quorum-state says %+v", m.id, r.Epoch, durable)
		}
		// A candidate resumes its campaign after a power failure, so the log end that it claims must be
		// durable too.
		if end := m.disk.log.durableEnd(); r.Last.Offset > end {
			o.w.violate("FlushedIsDurable", "node %d campaigns in epoch %d with a log that ends at %d, durable is %d", m.id, r.Epoch, r.Last.Offset, end)
		}
	case raft.BeginQuorumEpochRequest:
		if durable == nil || durable.Epoch != r.Epoch || durable.Leader != m.id {
			o.w.violate("PersistedBeforeSent", "node %d announces itself in epoch %d, its quorum-state says %+v", m.id, r.Epoch, durable)
		}
	case raft.EndQuorumEpochRequest:
		if _, ok := o.resignations[r.Epoch]; !ok && len(r.Successors) > 0 {
			o.resignations[r.Epoch] = resignation{m.id, r.Successors[0].ID, o.w.now}
			o.checkSuccessor(m, r.Epoch, r.Successors[0].ID)
		}
	case raft.FetchRequest:
		o.checkFetch(m, s, r)
	case raft.UpdateRaftVoterRequest, raft.AddRaftVoterRequest, raft.RemoveRaftVoterRequest, raft.ApiVersionsRequest: // nothing to check
	case raft.FetchSnapshotRequest:
		o.recordFetch(m, s)
	case raft.DescribeQuorumRequest:
		o.w.violate("NoIllegalState", "node %d sends a %T", m.id, r)
	}
}

func (o *oracle) checkFetch(m *member, send raft.Send, r raft.FetchRequest) {
	if durable := m.disk.durableState; durable == nil || durable.Epoch != r.Epoch {
		o.w.violate("PersistedBeforeSent", "node %d fetches in epoch %d, its quorum-state says %+v", m.id, r.Epoch, durable)
	}
	if end := m.disk.log.durableEnd(); m.voter && r.Offset > end {
		o.w.violate("FlushedIsDurable", "node %d fetches from offset %d, durable is %d", m.id, r.Offset, end)
	}
	if m.voter && r.Replica.ID == m.id && r.Offset < m.disk.log.end {
		o.w.saw(keepAliveSent)
	}
	o.recordFetch(m, send)
}

// recordFetch records that a member has a Fetch or FetchSnapshot in flight.
func (o *oracle) recordFetch(m *member, send raft.Send) {
	s, f := &m.seen, m.seen.fetch
	// Use the time of the step that created the request. The process may have been blocked on its disk since
	// then.
	now := m.clock.read(m.stepped)
	if f.correlation != 0 && now < f.until && s.role == raft.Follower {
		o.w.violate("OneFetchInFlight", "node %d sends Fetch %d, it still waits for %d", m.id, send.Correlation, f.correlation)
	}
	s.fetch = fetchSeen{correlation: send.Correlation, to: send.To.ID, until: now.Add(o.w.plan.requestTimeout)}
}

// onRequest records a request that a member receives. A BeginQuorumEpoch from the member's leader lets
// it abandon its Fetch to any other server, such as a bootstrap server.
func (o *oracle) onRequest(m *member, r raft.Request) {
	s := &m.seen
	if s.role == raft.Leader {
		switch r := r.(type) {
		case raft.FetchRequest:
			o.recordReport(m, r)
			s.checkQuorum.onRequest(m, r.Replica)
		case raft.FetchSnapshotRequest:
			s.checkQuorum.onRequest(m, r.Replica)
		case raft.UpdateRaftVoterRequest:
			s.checkQuorum.onRequest(m, r.Voter.Key)
		default: // does not count for check-quorum
		}
	}
	if e, ok := r.(raft.EndQuorumEpochRequest); ok && len(e.Successors) > 0 && e.Successors[0].ID == m.id {
		s.named = e.Epoch
	}
	if b, ok := r.(raft.BeginQuorumEpochRequest); ok && b.Epoch == s.epoch && b.Leader == s.leader && s.fetch.to != s.leader {
		s.fetch = fetchSeen{}
	}
}

// onResponse records a response that a member receives.
func (o *oracle) onResponse(m *member, request raft.Request, answer raft.Response) {
	asked, vote := request.(raft.VoteRequest)
	if given, ok := answer.(raft.VoteResponse); ok && vote && asked.PreVote && given.Granted && asked.Epoch == m.seen.epoch &&
		!slices.Contains(m.seen.granted, asked.Voter.ID) {
		m.seen.granted = append(m.seen.granted, asked.Voter.ID)
	}
}

// checkUnanswered finds requests from other members that have waited too long for a response.
func (o *oracle) checkUnanswered(m *member) {
	if !m.up || m.paused() || m.ended {
		return
	}
	for id, x := range m.requests {
		r, ok := x.payload.(raft.Request)
		if !ok {
			continue // client requests have no such limit
		}
		var timeout time.Duration
		switch r := r.(type) {
		case raft.FetchRequest:
			timeout = r.MaxWait
		case raft.UpdateRaftVoterRequest, raft.AddRaftVoterRequest, raft.RemoveRaftVoterRequest:
			timeout = o.w.plan.requestTimeout
		default: // the response is immediate
		}
		// The factor 5/4 allows for a member whose clock runs 20% slow.
		if waited := o.w.now - max(x.served, m.pausedUntil); waited > 100*time.Millisecond+timeout*5/4 {
			o.w.violate("EveryRequestAnswered", "node %d has not answered request %d after %v: %s", m.id, id, waited, about{r})
			return
		}
	}
}

// checkResponse checks a response before it is sent.
func (o *oracle) checkResponse(m *member, x *exchange, result any) {
	switch r := result.(type) {
	case raft.VoteResponse:
		request := x.payload.(raft.VoteRequest)
		o.coverVote(m, request, r)
		if r.Granted {
			m.takesPartInElection(r)
		}
		if !r.Granted || request.PreVote {
			return
		}
		o.checkVote(m, request.Epoch, request.Replica.ID, "gave")
		if d := m.disk.durableState; d == nil || d.Epoch != request.Epoch || d.Voted.ID != request.Replica.ID {
			o.w.violate("PersistedBeforeSent", "node %d votes for %d in epoch %d, its quorum-state says %+v", m.id, request.Replica.ID, request.Epoch, d)
		}
	case replica.FetchResult:
		if r.Diverging != nil {
			o.w.saw(diverging)
		}
		if r.TopError == raft.NoError && r.Error == raft.NoError {
			o.checkServedFetch(m, x.payload.(raft.FetchRequest))
		}
	case raft.AddRaftVoterResponse:
		if r.Error == raft.NoError && x.payload.(raft.AddRaftVoterRequest).AckWhenCommitted {
			o.checkChangeAck(m)
		}
	case raft.RemoveRaftVoterResponse:
		if r.Error == raft.NoError {
			o.checkChangeAck(m)
		}
	case replica.ProduceResult:
		op := x.payload.(clientCall).operation.(*appendOp)
		switch r.Error {
		case raft.NoError:
			o.checkAck(m, op, r.BaseOffset)
		case record.ConditionFailed:
			o.checkRejection(m, x.payload.(clientCall), op)
		case raft.OutOfOrderSequence:
			o.checkSequenceGap(m, x.payload.(clientCall), op)
		case raft.RequestTimedOut:
			o.w.saw(appendTimedOut)
		case raft.KafkaStorageError:
			o.w.saw(appendWithoutRoom)
		default: // nothing to check
		}
	case replica.ReadResult:
		if r.Error == raft.OffsetNotAvailable {
			o.w.saw(notAvailable)
		}
		o.checkRead(m, x.payload.(clientCall).offset, r)
		o.checkEveryChange(m, x.payload.(clientCall), r)
	case replica.ListOffsetsResult:
		switch {
		case r.Error == raft.NoError:
			o.w.saw(barrierAnswered)
		case x.waited && r.Error == raft.NotLeaderOrFollower:
			o.w.saw(barrierRefused)
		}
		if r.Error == raft.NoError && r.Offset > o.committedEnd() {
			o.w.violate("CommittedPrefix", "node %d names offset %d as the latest, committed is %d", m.id, r.Offset, o.committedEnd())
		}
	}
}

// checkServedFetch checks that a member was entitled to serve a replica's Fetch.
func (o *oracle) checkServedFetch(m *member, r raft.FetchRequest) {
	led := m.seen.led
	switch leader, known := o.leaders[r.Epoch]; {
	case !known || leader != m.id:
		o.w.violate("ServedByLeader", "node %d serves a Fetch of epoch %d, which it has not led", m.id, r.Epoch)
	case led.stepped == m.stepped:
	case !m.stopping:
		o.w.violate("ServedByLeader", "node %d serves a Fetch, although it neither leads nor stops", m.id)
	case led.logEnd != m.disk.log.end:
		o.w.violate("ServedByLeader", "node %d serves a Fetch from a log that ends at %d, but at %d when it led",
			m.id, m.disk.log.end, led.logEnd)
	}
}

// checkChangeAck checks the acknowledgement of a voter change.
func (o *oracle) checkChangeAck(m *member) {
	if sets := m.disk.log.sets; len(sets) > 0 && sets[len(sets)-1].last >= o.committedEnd() {
		o.w.violate("AckedChangeIsCommitted", "node %d acknowledges the voter set at offset %d, committed is %d",
			m.id, sets[len(sets)-1].last, o.committedEnd())
	}
}

func (o *oracle) coverVote(m *member, request raft.VoteRequest, r raft.VoteResponse) {
	switch voted, ok := o.votes[ballot{m.key, request.Epoch}]; {
	case r.Granted || r.Error != raft.NoError || r.TopError != raft.NoError:
	case request.PreVote:
		o.w.saw(preVoteRefused)
	case ok && voted != request.Replica.ID:
		o.w.saw(votedTwiceAsked)
	default:
		o.w.saw(voteRefused)
	}
}

// checkAck checks the acknowledgement of an append.
func (o *oracle) checkAck(m *member, op *appendOp, base int64) {
	if m.seen.role != raft.Leader {
		o.w.saw(ackedByOldLeader)
	}
	op.acked++
	if op.acked > 1 {
		o.w.saw(appendRepeated)
	}
	b := find(o.committed, base)
	switch {
	case b == nil:
		o.w.violate("AckedOnce", "node %d acknowledged %s at offset %d, committed is %d", m.id, op, base, o.committedEnd())
	// Skip the first 21 bytes of the header, up to and including the CRC. They hold the base offset and the
	// epoch, which the leader sets.
	case b.base != base || !bytes.Equal(b.raw[21:], op.raw[21:]):
		o.w.violate("AckedOnce", "node %d acknowledged %s at offset %d, where %s stands", m.id, op, base, b.where())
	default:
		o.ackedEnd = max(o.ackedEnd, b.last+1)
	}
}

// checkRead checks the records that a client receives.
func (o *oracle) checkRead(m *member, offset int64, r replica.ReadResult) {
	if r.Error != raft.NoError {
		return
	}
	if r.HighWatermark > o.committedEnd() {
		o.w.violate("CommittedPrefix", "node %d shows high watermark %d, committed is %d", m.id, r.HighWatermark, o.committedEnd())
	}
	for raw := range batchesOf(r.Records) {
		b := find(o.committed, raw.BaseOffset)
		switch {
		case b == nil:
			o.w.violate("CommittedPrefix", "node %d gave a client offset %d, committed is %d", m.id, raw.BaseOffset, o.committedEnd())
			return
		case offset > raw.LastOffset():
			o.w.violate("CommittedPrefix", "node %d was asked for offset %d and gave %s", m.id, offset, b.where())
			return
		}
		why := o.compactionDiff(raw, o.committedEnd())
		if why == "" {
			why = o.skipped(offset, raw.BaseOffset, o.committedEnd())
		}
		if why != "" {
			o.w.violate("CommittedPrefix", "node %d was asked for offset %d and gave a client something else than %s: %s", m.id, offset, b.where(), why)
			return
		}
		if raw.BaseOffset > offset || !bytes.Equal(b.raw, raw.Raw) {
			o.w.saw(compactedRead)
		}
		offset = raw.NextOffset()
	}
}
