package replica

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// Flush is one fsync of the log. The driver runs it concurrently with Step.
type Flush struct {
	log        *storage.Log
	generation uint64
	end        int64
}

// Run makes durable everything that was appended before it began. Call it once, on any goroutine.
func (f *Flush) Run() (err error) {
	f.end, err = f.log.Flush()
	return err
}

func (r *Replica) startFlush() {
	if r.flush != nil {
		panic("the core requested a flush while another is running")
	}
	r.flush = &Flush{log: r.log, generation: r.generation}
	r.out.Flush = r.flush
}

// flushed handles the result of the outstanding flush. A failed fsync is fatal: the state of the disk
// is unknown, and a second fsync would falsely report success.
func (r *Replica) flushed(e Flushed) {
	if e.Flush != r.flush {
		panic("a flush was reported that is not outstanding")
	}
	r.flush = nil
	if e.Err != nil {
		r.fail(fatalOf("flush the log", e.Err))
		return
	}
	r.checkSpace()
	r.feed(raft.Flushed{End: e.Flush.end, Generation: e.Flush.generation})
}

// receive validates the records of a Fetch response, passes their summaries to the core, and keeps the
// bytes until the core has decided what to append.
//
// Invalid bytes need not be a bug: the leader may have truncated its log while sending (KAFKA-18723).
// The follower drops the first invalid batch and everything after it, and fetches again. An unknown
// control record is fatal instead, because skipping it would make this replica diverge.
func (r *Replica) receive(e Fetched) {
	r.beforeAppend()
	batches, size, err := record.Fetched(e.Records)
	if errors.Is(err, record.ErrUnknown) {
		r.fail(&raft.Fatal{
			Reason:  raft.FatalReason(storage.UnknownRecord),
			Message: fmt.Sprintf("the leader sent %v; a newer version of quorum can read it", err),
		})
		return
	}
	if err == nil && len(batches) > 0 {
		if batches[0].BaseOffset >= r.log.End() {
			err = r.continues(batches[0])
		}
		// If the batches start before the log's end, they repeat records that are still being flushed.
		if err != nil || batches[0].BaseOffset < r.log.End() {
			batches, size = nil, 0
		}
	}
	if err != nil {
		r.out.Dropped = append(r.out.Dropped, fmt.Errorf("records of a Fetch in epoch %d: %w", r.epoch, err))
	}
	e.Response.Batches = batches
	h := e.Response.Header
	fromOwnLeader := h.TopError == raft.NoError && h.Error == raft.NoError && h.Epoch == r.epoch
	if fromOwnLeader && e.Response.HighWatermark >= 0 {
		r.integrity.redundant = true
	}
	if d := e.Response.Diverging; d != nil {
		e.Response.Diverging = &raft.OffsetAndEpoch{Offset: r.batchStart(d.Offset), Epoch: d.Epoch}
	}
	r.fetched[e.Correlation] = e.Records[:size]
	r.feed(raft.Outcome{Correlation: e.Correlation, From: e.From, Response: e.Response})
	delete(r.fetched, e.Correlation)
}

// batchStart returns the base offset of the batch that contains offset, or offset itself if the log
// does not contain it. The log can only be truncated between batches. This quorum's leader never asks
// for a truncation inside a batch, but another quorum's leader might.
func (r *Replica) batchStart(offset int64) int64 {
	start, found := offset, errors.New("found")
	if offset > r.log.Start() && offset < r.log.End() {
		// A read error can be ignored here: the truncation that follows reports it.
		_ = r.log.Walk(offset, r.log.End(), func(b record.Batch) error {
			start = min(b.BaseOffset, offset)
			return found
		})
	}
	return start
}

// continues checks that a fetched batch can follow the end of the log. The core checks the leader's
// epoch and offsets; this check guards against wrong bytes in the response.
func (r *Replica) continues(b raft.Batch) error {
	if end, epoch := r.log.End(), r.log.LastEpoch(); b.BaseOffset != end || b.Epoch < epoch {
		return fmt.Errorf("batch at offset %d epoch %d does not continue the log, which ends at offset %d epoch %d", b.BaseOffset, b.Epoch, end, epoch)
	}
	return nil
}

// fatalOf converts a storage error into a fatal error.
func fatalOf(doing string, err error) *raft.Fatal {
	var f *storage.Fault
	switch {
	case errors.As(err, &f):
		return &raft.Fatal{Reason: raft.FatalReason(f.Token), Message: f.Message}
	case errors.Is(err, storage.ErrDiskFull):
		return &raft.Fatal{Reason: DiskFull, Message: fmt.Sprintf("%s: %v; nothing acknowledged is lost, free some space", doing, err)}
	default:
		return &raft.Fatal{Reason: raft.FatalReason(storage.DiskIOError), Message: fmt.Sprintf("%s: %v", doing, err)}
	}
}

// beforeAppend checks the free space before the core decides whether to append, because another
// process may just have filled the disk. Nothing is appended during a flush, so the check is skipped
// then.
func (r *Replica) beforeAppend() {
	if r.flush == nil {
		r.checkSpace()
	}
}

// checkSpace tells the core when the free space falls below the reserve or rises above it again.
func (r *Replica) checkSpace() {
	r.measureVolume()
	r.nextSpace = r.now.Add(spaceEvery)
	before := r.reserve
	if before == r.measureSpace() {
		return
	}
	// Apply retention now: snapshots that were kept only for peers' downloads may have to be deleted.
	r.reserveChanged, r.snapshots.clean = true, r.now
	if err := r.rollIfLowOnSpace(); err != nil {
		r.fail(fatalOf("roll the segment", err))
	}
	if before.Full {
		if err := r.dir.ProvideSpare(); err != nil {
			r.fail(fatalOf("reserve space for the next vote", err))
		}
	}
}

// measureSpace measures the free space, and returns whether the disk is below its reserve or full. It
// also recreates the ballast file if that was deleted. If the file system cannot report its free
// space, a missing ballast file is the only sign of a full disk.
func (r *Replica) measureSpace() raft.Reserve {
	had := r.dir.HasBallast()
	if !had && r.now >= r.nextBallast {
		r.nextBallast = r.now.Add(spaceEvery)
		if err := r.dir.ProvideBallast(); err != nil {
			r.fail(fatalOf("create the ballast file", err))
		}
	}
	r.free = -1
	switch space, err := r.dir.Free(); {
	case err == nil:
		r.free = space.Free
		r.spaceGrew(space.Free, r.reserve.Below && !space.Below)
		r.reserve = raft.Reserve{Below: space.Below, Full: space.Full}
	case !r.dir.HasBallast():
		r.reserve = raft.Reserve{Below: true, Full: true}
	case !had:
		r.reserve = raft.Reserve{}
	}
	return r.reserve
}

// rollIfLowOnSpace rolls the active segment if the disk is below its reserve, so that the next
// snapshot covers the segment and it can be deleted.
func (r *Replica) rollIfLowOnSpace() error {
	if !r.reserve.Below {
		return nil
	}
	if err := r.log.Roll(); !errors.Is(err, storage.ErrDiskFull) {
		return err
	}
	return nil
}

// writeWithBallast performs a write that must succeed. If the disk is full, it deletes the ballast
// file, which exists only to hold space for this case, and retries. It also cancels the creation of a
// snapshot, which would otherwise use up the freed space. The raft core learns of the full disk with
// the next event.
func (r *Replica) writeWithBallast(write func() error) error {
	err := write()
	if !errors.Is(err, storage.ErrDiskFull) {
		return err
	}
	if m := r.snapshots.making; m != nil {
		m.Cancel()
	}
	released, unreleased := r.dir.ReleaseBallast()
	if !released {
		return cmp.Or(unreleased, err)
	}
	r.nextBallast, r.reserveChanged = r.now.Add(spaceEvery), true
	r.reserve = raft.Reserve{Below: true, Full: true} // assume a full disk until the next measurement
	return write()
}

// spaceEvery is how often an idle member checks for free space while it is below the reserve.
const spaceEvery = time.Second

// keepCommitted passes the high watermark to the directory, so that recovery knows which part of the
// log cannot be a torn tail.
func (r *Replica) keepCommitted() {
	if r.highWatermark <= r.committed || r.now < r.nextCommitted {
		return
	}
	r.nextCommitted = r.now.Add(committedEvery)
	r.out.WriteCommitted = r.dir.MarkCommitted(r.now, r.highWatermark)
	r.committed = min(r.highWatermark, r.log.FlushedEnd()) // the directory records only what is flushed
}

// trimDue returns when to trim the preallocated zeros from the active segment. During a flush it
// returns Never: truncating the file would wait for the fsync, and a member on a slow disk must keep
// responding.
func (r *Replica) trimDue() raft.Instant {
	if r.flush != nil {
		return raft.Never
	}
	return r.log.TrimDue()
}

// trim removes the preallocated zeros once appends have paused.
func (r *Replica) trim() {
	if r.out.Fatal != nil || r.now < r.trimDue() {
		return
	}
	if err := r.log.Trim(); err != nil {
		r.fail(fatalOf("trim preallocated zeros", err))
	}
}
