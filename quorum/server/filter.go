package server

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/keyfilter"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// poll is a Fetch with a key prefix (ADR 43). It alternates between two states until it has records or its time is up:
// it scans the log up to the end (this file), or it waits there for a record of its prefix (filter_tail.go).
//
// Whichever goroutine takes a poll out of the tail owns it, until it responds or puts it back.
type poll struct {
	*request
	prefix      string
	leaderEpoch raft.Epoch
	from        int64 // the Fetch's offset
	// position is where the next scan begins. The log has no record of the prefix between from and position.
	position keyfilter.Position
	end      int64 // the end of the topic when the Fetch arrived
	deadline raft.Instant

	// These fields are guarded by polls.mu.
	eager bool  // any progress ends the wait
	tail  *tail // where the poll waits; nil if it does not
	timer *time.Timer
}

// scanFor limits how long one response scans, so that a reader sees progress however few records it gets.
const scanFor = 200 * time.Millisecond

// serveFiltered serves a Fetch that has a prefix.
func (s *server) serveFiltered(r *request, read replica.Read, filter *wire.Filter) error {
	v := s.view.Load()
	prefix := strings.Clone(keyfilter.Cut(filter.Prefix)) // the cache keeps it, and must not keep what was cut off
	p := &poll{
		request: r, prefix: prefix, eager: filter.Eager,
		leaderEpoch: read.LeaderEpoch, from: read.Offset, position: keyfilter.Position{Next: read.Offset, Epoch: -1},
		end: v.TopicEnd, deadline: s.now().Add(read.MaxWait),
	}
	s.polls.begin(p)
	if !s.waitInTail(p) {
		s.startScan(p)
	}
	return nil
}

// startScan asks the replica for the committed records after the poll's position, and then scans them.
func (s *server) startScan(p *poll) {
	read := replica.Read{ID: p.id, LeaderEpoch: p.leaderEpoch, Offset: p.position.Next, MinBytes: 1, MaxBytes: maxReadBytes}
	// The poll waits in the replica, where any record wakes it, if it cannot wait in the tail. It must not do so with
	// progress that its reader may be waiting for.
	if ahead := p.from > s.view.Load().Committed; p.position.Next == p.from && (ahead || s.polls.isEager(p)) {
		read.MaxWait = time.Duration(p.deadline - s.now())
	}
	err := s.host.Post(func(l *Loop) {
		ask(l, p.request, read, func(done replica.ReadResult) {
			if done.Error == raft.NoError {
				s.host.Go(func() { s.continuePoll(p, done) })
				return
			}
			s.polls.end(p)
			p.reply(l.fetchResponse(done))
		})
	})
	if err != nil {
		p.drop()
	}
}

// continuePoll scans the records of a read that began at or before the poll's position. Then it responds, or makes the
// poll wait.
func (s *server) continuePoll(p *poll, read replica.ReadResult) {
	found, err := s.scan(p, read)
	switch {
	case errors.Is(err, errEnded):
		p.drop()
		return
	case errors.Is(err, replica.ErrOutdated):
		s.startScan(p)
		return
	case err != nil:
		s.polls.end(p)
		s.failRead(p.request, err)
		return
	}
	// The reader must learn of each snapshot that was read for it, and of its progress through a long log.
	hasNews := found.records.Size() > 0 || found.snapshot.End > 0 || found.Next < read.HighWatermark
	if hasNews || s.now() >= p.deadline || found.Next > p.from && s.polls.isEager(p) {
		s.respond(p, found, read.HighWatermark)
		return
	}
	p.position = found.Position
	if !s.waitInTail(p) {
		s.startScan(p)
	}
}

// scanned is the result of a scan.
type scanned struct {
	keyfilter.Position // how far the reader gets, unless the records lead further
	records            storage.Records
	snapshot           storage.Compacted // zero if only the log was read
	delay              time.Duration     // how long the response must wait to pay for the scan
}

// scan collects the records of the poll's prefix, up to the end of the read or as many as fit into one response.
func (s *server) scan(p *poll, read replica.ReadResult) (scanned, error) {
	found := scanned{Position: p.position}
	if read.Range == nil {
		return found, nil
	}
	snapshot, err := read.Range.Compacted()
	if err != nil {
		return scanned{}, err
	}
	if found.Next < snapshot.End {
		found.snapshot = snapshot
	}
	for began, work := s.now(), 0; found.Next < read.HighWatermark; {
		found.Position, _ = s.outline.skip(snapshot, found.Position, p.prefix)
		have := len(found.records.Bytes)
		if found.Next >= read.HighWatermark || (have > 0 && s.wouldQueue(found.Next)) { // a queued scan holds no records
			break
		}
		key, rest := pieceKey{snapshot, p.prefix, found.Next}, read.Range.Between(found.Next, read.HighWatermark)
		piece, err := s.pieces.find(key, func() (keyfilter.Piece, error) {
			piece, err := s.selectPiece(rest, key)
			work += piece.Work
			return piece, err
		})
		switch {
		case errors.Is(err, errScansBusy):
			return found, nil
		case err != nil:
			return scanned{}, err
		case piece.Next <= found.Next, have > 0 && (piece.Stored || have+len(piece.Batches) > keyfilter.MaxCopy):
			return found, nil
		case piece.Stored:
			found.records, err = findIn(rest.Between(max(piece.First, found.Next), piece.Next), snapshot)
			found.delay = s.catchUpDelay(max(work, found.records.Size()))
			return found, err
		case have == 0:
			found.records.Bytes = piece.Batches
		case len(piece.Batches) > 0:
			found.records.Bytes = slices.Concat(found.records.Bytes, piece.Batches) // the cache's bytes must not change
		}
		found.Position = piece.Position
		if work >= catchUpSize {
			found.delay, work = s.catchUpDelay(work), 0
		}
		if found.delay > 0 || s.now() >= began.Add(scanFor) {
			break
		}
	}
	return found, nil
}

// scanBuffers is a pool of *[]byte that are large enough for most reads of maxReadBytes.
var scanBuffers = sync.Pool{New: func() any { return new(make([]byte, maxReadBytes+maxReadBytes/4)) }}

// selectPiece reads and filters the first batches of a range, which begins at the key's offset.
func (s *server) selectPiece(records *replica.Range, key pieceKey) (keyfilter.Piece, error) {
	release, err := s.admitRead(key.offset)
	if err != nil {
		return keyfilter.Piece{}, err
	}
	defer release()
	skipped, covered := s.outline.skip(key.snapshot, keyfilter.Position{Next: key.offset}, key.prefix)
	if skipped.Next > key.offset { // another scan has read the batches during the wait
		return keyfilter.Piece{Position: skipped}, nil
	}
	buf := scanBuffers.Get().(*[]byte)
	defer scanBuffers.Put(buf)
	raw, err := records.ReadInto(*buf)
	if err == nil {
		err = records.CheckCompacted(key.snapshot)
	}
	if err != nil {
		return keyfilter.Piece{}, err
	}
	var piece keyfilter.Piece
	if covered {
		piece, err = keyfilter.Select(raw, key.prefix)
	} else {
		var span keyfilter.Span
		piece, span, err = keyfilter.SelectWithSpan(raw, key.prefix, key.offset)
		s.outline.add(key.snapshot, span)
	}
	piece.Work = max(piece.Work, len(raw))
	return piece, err
}

// respond ends a poll. end is the high watermark to report.
func (s *server) respond(p *poll, found scanned, end int64) {
	s.polls.end(p)
	resp := &wire.ClientFetchResponse{
		HighWatermark: max(end, found.Next), ReadReplica: raft.None, Hint: noHint, Scanned: true,
		Scan: wire.Scan{Next: found.Next, Epoch: found.Epoch, SnapshotEnd: found.snapshot.End, TombstonesFrom: found.snapshot.TombstonesFrom},
	}
	s.replyAfter(found.delay, p.request, resp, found.records)
}
