package raft

import (
	"cmp"
	"slices"
)

// Snapshots (KIP-630). The driver creates them from committed records and deletes the log that they
// cover; it informs the core by SnapshotCreated and Cleaned. A replica that is new, or whose log ends
// before the leader's log starts, downloads a snapshot instead of the deleted records.

// download is a snapshot being fetched from the leader. Any role change cancels it.
type download struct {
	id       OffsetAndEpoch
	size     int64 // the snapshot's size in bytes; Unknown before the first chunk
	position int64 // bytes received
}

// whole reports whether all bytes are received, and the driver is verifying them.
func (d *download) whole() bool { return d.position == d.size }

// onFetchSnapshot serves a request for snapshot bytes. Only the driver knows which snapshots exist and
// their sizes. Any valid request counts for check-quorum, and none affects the high watermark.
func (n *Node) onFetchSnapshot(r FetchSnapshotRequest) FetchSnapshotResponse {
	if code := n.refuseCluster(r.ClusterID); code != NoError {
		return FetchSnapshotResponse{Header: topError(code)}
	}
	code := n.refuseLeaderRPC(r.Epoch)
	if code != NoError && n.drains(r.Replica, r.Epoch) && r.MaxBytes > 0 && r.Snapshot.Offset > 0 && r.Position >= 0 {
		return FetchSnapshotResponse{Header: n.drainHeader(r.Epoch), Snapshot: r.Snapshot, Position: r.Position, Bytes: r.MaxBytes, Optional: true}
	}
	if code == NoError && (r.Replica.ID == n.cfg.Self.ID || r.MaxBytes < 1) {
		code = InvalidRequest
	}
	if code == NoError {
		if p := n.leader.voter(r.Replica); p != nil {
			n.leader.markSeen(n, p)
			n.alive(p)
		}
		switch {
		case r.Snapshot.Offset <= 0: // the bootstrap checkpoint is never served
			code = SnapshotNotFound
		case r.Position < 0:
			code = PositionOutOfRange
		}
	}
	if code != NoError {
		return FetchSnapshotResponse{Header: n.header(code)}
	}
	return FetchSnapshotResponse{
		Header: n.header(NoError), Snapshot: r.Snapshot, Position: r.Position, Bytes: r.MaxBytes, Optional: n.leader.optional(r.Replica),
	}
}

// acceptSnapshot starts downloading the snapshot that the leader offers instead of records. It returns
// false if the offer is implausible.
//
// A snapshot must not replace committed records. So it is rejected if it ends at or below any high
// watermark known on this disk. It is also rejected if the log already contains the snapshot's end.
//
// Unlike in Kafka, the snapshot need not be more up to date than the log by the rule for votes. A
// deposed leader's uncommitted records may have a higher epoch than the longer run of records that was
// committed instead.
func (n *Node) acceptSnapshot(id OffsetAndEpoch) bool {
	possibleOffset := id.Offset > 0 && id.Offset <= maxOffset
	possibleEpoch := id.Epoch >= 0 && id.Epoch <= n.state.Epoch
	notNeeded := id.Offset <= n.everCommitted() || n.log.holds(id)
	if !possibleOffset || !possibleEpoch || notNeeded {
		return false
	}
	n.download = &download{id: id, size: Unknown}
	return true
}

// onSnapshotFound starts downloading the snapshot that LearnSnapshot found, if that allows deleting
// older records.
func (n *Node) onSnapshotFound(id *OffsetAndEpoch) {
	if id == nil {
		return
	}
	coversOwnLog := id.Offset <= n.committed && n.log.holds(*id)
	newer := n.log.latest == nil || id.Offset > n.log.latest.Offset
	if coversOwnLog && newer {
		n.download = &download{id: *id, size: Unknown}
	}
}

// onLearnSnapshot makes the next Fetch ask for offset 0, to which a leader responds with its newest
// snapshot.
func (n *Node) onLearnSnapshot() {
	if n.role == Follower && n.download == nil {
		n.fetch.probe = true
	}
}

// nextFetch builds the next Fetch or FetchSnapshot request.
func (n *Node) nextFetch(keepAlive bool) Request {
	if d := n.download; d != nil {
		r := FetchSnapshotRequest{
			ClusterID: &n.cfg.ClusterID, Replica: n.cfg.Self, Epoch: n.state.Epoch,
			Snapshot: d.id, Position: d.position, MaxBytes: n.cfg.SnapshotMaxBytes,
		}
		if d.whole() {
			// Verifying a large snapshot may take longer than the fetch timeout. Request the last byte again as a
			// keep-alive.
			r.Position, r.MaxBytes = d.size-1, 1
		}
		return r
	}
	r := FetchRequest{
		ClusterID: &n.cfg.ClusterID, Replica: n.cfg.Self, Epoch: n.state.Epoch,
		Offset: n.log.end, LastFetchedEpoch: n.log.lastEpoch(), HighWatermark: n.highWatermark,
		MaxWait: n.cfg.FetchMaxWait, MaxBytes: n.cfg.FetchMaxBytes, BelowReserve: n.belowReserve, Repaired: n.repaired(),
	}
	if keepAlive {
		r.Offset = n.flushed
		r.MaxWait = 0
		r.MaxBytes = 1
		r.LastFetchedEpoch = n.log.epochBefore(n.flushed)
	}
	if n.fetch.probing {
		// Fetch anonymously, so that the leader does not record this offset.
		r.Replica = NoReplica
		r.Offset = 0
		r.LastFetchedEpoch = 0
		r.MaxWait = 0
		r.MaxBytes = 1
	}
	return r
}

func (n *Node) onFetchSnapshotResponse(c *conn, correlation Correlation, r FetchSnapshotResponse) {
	d := n.download
	if !n.fetchAnswered(c, correlation, &r.Header) || d == nil {
		return
	}
	resized := r.Snapshot == d.id && d.size != Unknown && r.Size != d.size
	requested := r.Snapshot == d.id && r.Position == d.position
	withinFile := r.Bytes > 0 && int64(r.Bytes) <= r.Size-r.Position
	switch {
	case d.whole(): // any response to a keep-alive shows that the leader is alive
		n.fetch.notBefore = n.now.Add(n.cfg.keepAliveInterval())
	case r.Error == SnapshotNotFound, r.Error == NoError && (r.Snapshot.Offset < 0 || r.Snapshot.Epoch < 0):
		n.dropDownload() // the leader has deleted the snapshot; the next Fetch response names a newer one
	case r.Error == PositionOutOfRange, r.Error == NoError && resized:
		n.dropDownload() // the leader's snapshot file has changed since the download began
		n.fetchMissed(true)
		return
	case r.Error != NoError:
		n.backOff(c)
		n.fetchMissed(true)
		return
	case !requested || !withinFile:
		n.fetchMissed(true) // the response does not match the request
		return
	default:
		n.ready.Chunk = &Chunk{Snapshot: d.id, Position: d.position, Fetched: correlation}
		d.size, d.position = r.Size, d.position+int64(r.Bytes)
		if d.whole() {
			n.ready.Verify = true
			n.fetch.notBefore = n.now.Add(n.cfg.keepAliveInterval())
		}
	}
	n.fetch.misses = 0
	n.leaderAnswered()
}

// onSnapshotVerified installs a completely downloaded snapshot, or discards it.
func (n *Node) onSnapshotVerified(v SnapshotVerified) {
	d := n.download
	if d == nil || d.id != v.Snapshot {
		return // the download was abandoned meanwhile
	}
	if v.Failed {
		n.dropDownload()
		n.fetchMissed(true)
		n.fetch.notBefore = n.now.Add(n.cfg.safeFetchPause()) // this disk is full, or the leader's copy is damaged
		return
	}
	n.download = nil
	n.fetch.notBefore = n.now
	n.ready.Install = &Install{Snapshot: d.id}
	if n.log.holds(d.id) {
		n.onSnapshotCreated(SnapshotCreated{d.id})
		return
	}
	n.generation++
	n.ready.Install.Replaces, n.ready.Install.Generation = true, n.generation
	n.log = logHistory{start: d.id.Offset, end: d.id.Offset, latest: &d.id, earliest: &d.id}
	n.flushed, n.unsynced = d.id.Offset, n.inFlush
	n.voters = voterHistory{static: n.voters.static, past: n.voters.past || holdsVoter(n.voters.sets, n.cfg.Self)}
	for _, c := range v.Control {
		if !n.controlAppended(Batch{BaseOffset: c.Offset, LastOffset: c.Offset, Control: []ControlRecord{c.Record}}) {
			return
		}
	}
	n.votersChanged()
	n.raiseHighWatermark(d.id.Offset)
	n.failTruncated(d.id.Offset)
}

// dropDownload abandons a download, including any chunk in the pending Ready.
func (n *Node) dropDownload() {
	if n.download == nil {
		return
	}
	n.download = nil
	n.ready.Discard = true
	n.ready.Chunk = nil
	n.ready.Verify = false
}

// Settled is the offset below which the log is committed and on the local disk. A snapshot may cover
// records up to it.
func (n *Node) Settled() int64 { return min(n.committed, n.flushed) }

// onSnapshotCreated records a snapshot that the driver has created.
func (n *Node) onSnapshotCreated(c SnapshotCreated) {
	if latest := n.log.latest; latest != nil && c.Snapshot.Offset <= latest.Offset {
		return // a newer one from the leader was installed meanwhile
	}
	if c.Snapshot.Offset > n.committed || !n.log.holds(c.Snapshot) {
		n.broken("a snapshot ends at %+v, which is not committed here", c.Snapshot)
	}
	n.log.latest = &c.Snapshot
	n.log.earliest = cmp.Or(n.log.earliest, n.log.latest)
	n.voters.trim(c.Snapshot.Offset, n.cfg.Self)
}

// onCleaned records the log's new start.
func (n *Node) onCleaned(c Cleaned) {
	h := &n.log
	if h.latest == nil || c.Earliest.Offset > h.latest.Offset || c.Earliest.Offset < h.start {
		n.broken("the log was cleaned up to %+v, it begins at %d", c.Earliest, h.start)
	}
	h.start, h.earliest = c.Earliest.Offset, &c.Earliest
	h.forget()
}

// forget drops the epochs that ended before the log's start.
func (h *logHistory) forget() {
	first := 0
	for first+1 < len(h.epochs) && h.epochs[first+1].Offset <= h.start {
		first++
	}
	h.epochs = slices.Delete(h.epochs, 0, first)
}

// holds reports whether the log contains the record before p.Offset, with epoch p.Epoch.
func (h *logHistory) holds(p OffsetAndEpoch) bool {
	if p.Offset == h.start && h.earliest != nil {
		return *h.earliest == p
	}
	epoch, ok := h.at(p.Offset - 1)
	return ok && epoch == p.Epoch
}

// trim drops the voter sets and kraft.version records that no truncation can bring back into effect.
// The argument below is a committed offset: of the records before it, only the newest is still needed.
func (h *voterHistory) trim(below int64, self ReplicaKey) {
	sets, versions := 0, 0
	for sets+1 < len(h.sets) && h.sets[sets+1].offset < below {
		sets++
	}
	for versions+1 < len(h.versions) && h.versions[versions+1].offset < below {
		versions++
	}
	h.past = h.past || holdsVoter(h.sets[:sets], self)
	h.sets, h.versions = slices.Delete(h.sets, 0, sets), slices.Delete(h.versions, 0, versions)
}
