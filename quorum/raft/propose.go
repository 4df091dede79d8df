package raft

import "slices"

// proposal is a batch that is not in the log yet: a client's batch, or the leader's own control batch.
type proposal struct {
	id      RequestID
	records int32
	bytes   int
	control []ControlRecord // set for a control batch
}

// pendingAppend is a client's batch that is appended but not committed, or a retry that waits for such
// a batch.
type pendingAppend struct {
	id         RequestID
	base, last int64
	epoch      Epoch
}

// proposals holds the writes that clients wait for. It outlives leadership: the next leader may still
// commit a batch that this one appended, and the client must then be told that it succeeded. Writes
// with an unknown result get NOT_LEADER_OR_FOLLOWER, which an idempotent producer retries.
type proposals struct {
	held        []proposal
	heldBytes   int
	lingerUntil Instant
	appended    []pendingAppend // the batches that wait for their commit, sorted by last offset
	parkUntil   Instant         // when a former leader gives up its pending writes; Never otherwise
}

// onPropose queues a client's batch until releaseHeld appends it, or rejects the batch. A replica that
// has just lost leadership still queues batches (see Node.parking), and redirects their clients when
// it knows its successor.
func (n *Node) onPropose(p Propose) {
	code := NoError
	switch {
	case n.role != Leader && !n.parking():
		code = NotLeaderOrFollower
	case n.stopping() && n.role == Leader && n.alone():
		code = NotLeaderOrFollower // a sole voter that is shutting down accepts no new writes
	case n.belowReserve:
		code = KafkaStorageError
	case p.Records < 1 || p.Bytes < 0:
		code = InvalidRequest
	case p.Bytes > maxGroup:
		code = RecordBatchTooLarge
	case n.proposals.full(n), n.proposals.heldBytes+p.Bytes > maxHeld:
		code = NotEnoughReplicas
	}
	if code != NoError {
		n.answer(p.ID, ProposeResult{Header: n.clientHeader(code), BaseOffset: Unknown})
		return
	}
	q := &n.proposals
	if len(q.held) == 0 {
		q.lingerUntil = n.now.Add(n.cfg.AppendLinger)
	}
	q.held = append(q.held, proposal{id: p.ID, records: p.Records, bytes: p.Bytes})
	q.heldBytes += p.Bytes
}

func (q *proposals) full(n *Node) bool { return len(q.held)+len(q.appended) >= n.cfg.MaxPending }

// parking reports whether this replica has just lost leadership and knows no successor. Clients then
// wait until it can name the new leader, instead of being redirected in circles.
func (n *Node) parking() bool {
	return n.proposals.parkUntil != Never && n.role != Follower && n.role != Leader
}

// onAwait lets a producer's retry wait for the original batch to commit.
func (n *Node) onAwait(a Await) {
	q := &n.proposals
	epoch, stored := n.log.at(a.LastOffset)
	switch {
	case a.BaseOffset > a.LastOffset:
	case a.LastOffset < max(n.acknowledged(), n.log.start):
		n.answer(a.ID, ProposeResult{Header: n.clientHeader(NoError), BaseOffset: a.BaseOffset})
		return
	case !stored:
	case q.full(n):
		n.answer(a.ID, ProposeResult{Header: n.clientHeader(NotEnoughReplicas), BaseOffset: Unknown})
		return
	case n.role == Leader || q.parkUntil != Never:
		at, _ := slices.BinarySearchFunc(q.appended, a.LastOffset+1, func(p pendingAppend, last int64) int { return int(min(max(p.last-last, -1), 1)) })
		q.appended = slices.Insert(q.appended, at, pendingAppend{id: a.ID, base: a.BaseOffset, last: a.LastOffset, epoch: epoch})
		return
	}
	n.answer(a.ID, ProposeResult{Header: n.clientHeader(NotLeaderOrFollower), BaseOffset: Unknown})
}

// acknowledged is the offset below which writes may be acknowledged: they are committed and on the
// local disk.
func (n *Node) acknowledged() int64 { return min(n.highWatermark, n.flushed) }

// open puts the epoch's first control batch at the front of the queue, before any waiting proposal.
func (q *proposals) open(n *Node, records []ControlRecord) {
	q.jump(records)
	q.parkUntil = Never
	q.lingerUntil = n.now
}

// jump queues a control batch ahead of all proposals. It does not wait for AppendLinger.
func (q *proposals) jump(records []ControlRecord) {
	q.held = slices.Insert(q.held, 0, proposal{control: records})
}

// withdraw takes back the control batches that were not appended.
func (q *proposals) withdraw() {
	q.held = slices.DeleteFunc(q.held, func(p proposal) bool { return p.control != nil })
}

// releaseHeld appends the waiting proposals, up to maxGroup bytes. It waits for the previous flush, so
// that no more than that is ever unsynced. Parked fetches are served at once, so replication runs in
// parallel with the new flush.
func (n *Node) releaseHeld() {
	q := &n.proposals
	if n.role != Leader || len(q.held) == 0 {
		return
	}
	unsynced := n.flushing || n.flushed < n.log.end
	if unsynced || n.full || n.handoff.pausing() {
		return
	}
	if q.held[0].control == nil && n.now < q.lingerUntil && q.heldBytes < maxGroup {
		return
	}
	l := n.leader
	l.groupStart = n.log.end
	l.countAppend(n)
	taken, size := 0, 0
	for _, p := range q.held {
		if taken > 0 && size+p.bytes > maxGroup {
			break
		}
		a := Append{Proposal: p.id, Base: n.log.end, Epoch: n.state.Epoch}
		if p.control != nil {
			a.Control, a.Last = p.control, a.Base+int64(len(p.control))-1
		} else {
			a.Last = a.Base + int64(p.records) - 1
			q.appended = append(q.appended, pendingAppend{id: p.id, base: a.Base, last: a.Last, epoch: a.Epoch})
		}
		n.append(a, p.bytes)
		if p.control != nil {
			n.controlAppended(Batch{BaseOffset: a.Base, LastOffset: a.Last, Epoch: a.Epoch, Control: p.control})
			n.changeAppended()
		}
		taken++
		size += p.bytes
	}
	q.held = slices.Delete(q.held, 0, taken)
	q.heldBytes -= size
	if len(q.held) > 0 {
		q.lingerUntil = n.now
	}
	n.votersChanged()
	l.serveParked(n)
	n.advance()
}

// finishProposals acknowledges the writes that are committed and flushed. A write from an earlier
// epoch succeeds only if the log still has that epoch at its offset.
func (n *Node) finishProposals() {
	q := &n.proposals
	limit, done := n.acknowledged(), 0
	for _, p := range q.appended {
		if p.last >= limit {
			break
		}
		done++
		if epoch, ok := n.log.at(p.last); !ok || epoch != p.epoch {
			n.answer(p.id, ProposeResult{Header: n.clientHeader(NotLeaderOrFollower), BaseOffset: Unknown})
			continue
		}
		n.answer(p.id, ProposeResult{Header: n.clientHeader(NoError), BaseOffset: p.base})
	}
	if done > 0 {
		q.appended = slices.Delete(q.appended, 0, done)
	}
	if q.parkUntil != Never && n.role == Follower && len(q.appended) == 0 {
		q.parkUntil = Never
	}
}

// park is called when leadership ends. It keeps the clients' pending writes for up to parkTime,
// because the next leader may still commit them.
func (q *proposals) park(n *Node) {
	q.withdraw()
	q.parkUntil = n.now.Add(parkTime)
}

// redirect rejects the writes that were never appended, naming the current leader. Queued control
// batches are dropped.
func (q *proposals) redirect(n *Node) {
	q.withdraw()
	for _, p := range q.held {
		n.answer(p.id, ProposeResult{Header: n.clientHeader(NotLeaderOrFollower), BaseOffset: Unknown})
	}
	clear(q.held)
	q.held, q.heldBytes = q.held[:0], 0
}

// failAll fails all pending writes. Their result is unknown to this replica.
func (q *proposals) failAll(n *Node) {
	q.redirect(n)
	for _, p := range q.appended {
		n.answer(p.id, ProposeResult{Header: n.clientHeader(NotLeaderOrFollower), BaseOffset: Unknown})
	}
	q.appended = q.appended[:0]
	q.parkUntil = Never
}

// failTruncated fails the writes that the new leader does not have. They will never be committed.
func (n *Node) failTruncated(end int64) {
	q := &n.proposals
	q.appended = slices.DeleteFunc(q.appended, func(p pendingAppend) bool {
		if p.last < end {
			return false
		}
		n.answer(p.id, ProposeResult{Header: n.clientHeader(NotLeaderOrFollower), BaseOffset: Unknown})
		return true
	})
}
