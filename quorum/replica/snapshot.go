package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/state"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// Snapshots configures when snapshots are created and how long they are kept. Ages use this member's
// own clock.
type Snapshots struct {
	// Opaque disables creating snapshots, because records cannot be compacted by key. The member downloads
	// the leader's snapshots instead, so that it can delete the log that they cover.
	Opaque bool

	// Bytes is how much log since the last snapshot triggers the next one; 0 disables this trigger. The
	// threshold is at least half the size of the last snapshot, so that rewriting a large snapshot does
	// not use all of the disk's bandwidth.
	Bytes    int64
	Interval time.Duration // time since the last snapshot, if there are new records; 0 disables this trigger

	DeleteRetention time.Duration // of a tombstone, from the first snapshot that holds it

	RetentionBytes int64         // of log and snapshots together; 0: no limit. The newest snapshot always stays
	Retention      time.Duration // of a snapshot; 0: no limit
}

// fit limits the options by the size of the volume, so that a small volume always has space for the
// next snapshot. A volume of 0 means unlimited.
func (o Snapshots) fit(volume int64) Snapshots {
	if volume > 0 {
		o.Bytes, o.RetentionBytes = min(o.Bytes, volume/16), min(o.RetentionBytes, volume/8)
	}
	return o
}

const (
	cleanEvery           = time.Minute
	snapshotRetry        = time.Minute     // delay after a snapshot failed for lack of space or of new records
	snapshotPause        = 5 * time.Second // minimum of that delay, even if space was freed
	snapshotsPerDownload = 4               // how many newer snapshots may be created during one download
)

// snapshots is the state of snapshot creation, cleaning and download.
type snapshots struct {
	newest      storage.CheckpointInfo // ID.Offset 0: there is none
	count       int
	at          raft.Instant  // when this process first saw the newest snapshot
	age         time.Duration // its age at that time
	since       int64         // bytes of log after it, possibly overestimated
	notBefore   raft.Instant  // earliest time of the next attempt
	retryAtFree int64         // after a full disk: retry early once this many bytes are free; 0: do not
	clean       raft.Instant  // when to apply retention next

	making *Job // the running compaction

	served    bool         // a served snapshot is being checked
	checkNext raft.Instant // earliest time of the next such check

	download            *storage.Download
	checking            *Job // the running verification of a download, possibly an abandoned one
	abandoned           bool // the download was abandoned during its verification
	chunkFailed         bool // the chunk of this Ready could not be stored
	downloadedProducers *state.Producers
}

// Job is slow disk work. The driver runs it once, on any goroutine, concurrently with Step, and
// reports the result as Done. Close does not wait for jobs: none may be running.
type Job struct {
	Name   string // for log messages
	run    func() error
	cancel func()
	done   func(error)
}

// Run does the work.
func (j *Job) Run() error { return j.run() }

// Cancel asks the job to stop soon. It may be called on any goroutine, and may come too late.
func (j *Job) Cancel() {
	if j.cancel != nil {
		j.cancel()
	}
}

// countSnapshots refreshes the cached list of snapshots.
func (r *Replica) countSnapshots() {
	s := &r.snapshots
	all := r.dir.Checkpoints()
	s.count, s.since = len(all), r.dir.Uncovered()
	if s.count > 0 && all[s.count-1].ID != s.newest.ID {
		s.newest, s.at = all[s.count-1], r.now
		// The creation time is not stored, so use the timestamp of the last record that the snapshot covers.
		s.age = max(0, r.cfg.Wall().Sub(time.UnixMilli(s.newest.Timestamp)))
	}
}

// keepSnapshots creates, discovers and cleans snapshots when they are due.
func (r *Replica) keepSnapshots() {
	if r.out.Fatal != nil || r.out.Stopped {
		return
	}
	if r.now >= r.cleanDue() {
		r.snapshots.clean = r.now.Add(cleanEvery)
		r.clean()
	}
	if r.now < r.snapshotDue() {
		return
	}
	r.snapshots.notBefore = r.now.Add(snapshotRetry)
	if r.cfg.Snapshots.Opaque {
		r.feed(raft.LearnSnapshot{})
		return
	}
	r.makeSnapshot()
}

// growth is how many bytes of log trigger the next snapshot after one of the given size.
func (o *Snapshots) growth(size int64) int64 { return max(o.Bytes, size/2) }

// snapshotDue is when the next snapshot is due, given the current state.
func (r *Replica) snapshotDue() raft.Instant {
	s, o := &r.snapshots, &r.cfg.Snapshots
	if s.making != nil || r.node.Settled() <= s.newest.ID.Offset {
		return raft.Never
	}
	switch due := s.at.Add(o.Interval); {
	case o.Bytes > 0 && (s.since >= o.growth(s.newest.Size) || r.reserve.Below || r.tight() && s.since >= s.newest.Size/8):
		return s.notBefore // a snapshot lets retention free space on a full disk
	case r.nearLimit():
		return max(s.notBefore, s.at.Add(snapshotPause))
	case o.Interval > 0:
		return max(due, s.notBefore)
	}
	return raft.Never
}

// tight reports whether there will soon be no space for the next snapshot. Without a snapshot, a full
// disk cannot be cleaned.
func (r *Replica) tight() bool {
	size := r.snapshots.newest.Size
	return r.free >= 0 && r.free < size+size/4+r.dir.Reserve()
}

// cleanDue is when to apply retention. It is never while nothing can be deleted, or while a compaction
// reads the files.
func (r *Replica) cleanDue() raft.Instant {
	s := &r.snapshots
	if s.making != nil || s.count < 2 && r.log.Start() >= s.newest.ID.Offset {
		return raft.Never
	}
	return s.clean
}

// snapshotDeadline is when keepSnapshots has something to do.
func (r *Replica) snapshotDeadline() raft.Instant { return min(r.snapshotDue(), r.cleanDue()) }

// makeSnapshot starts compacting the committed and flushed log into the next snapshot.
func (r *Replica) makeSnapshot() {
	live := r.producers.Live(r.now)
	c, err := r.dir.BeginCompaction(storage.CompactOptions{
		UpTo:            r.node.Settled(),
		Now:             r.cfg.Wall().UnixMilli(),
		DeleteRetention: r.cfg.Snapshots.DeleteRetention,
		LiveProducer:    func(id int64) bool { return live[id] },
		Groups:          r.groupState.Snapshot(),
	})
	switch {
	case errors.Is(err, storage.ErrNothingNew):
		return
	case err != nil:
		r.fail(fatalOf("create a snapshot", err))
		return
	}
	job, before := &Job{Name: "snapshot", cancel: c.Cancel}, r.snapshots.newest.ID
	var made storage.CheckpointInfo
	job.run = func() (err error) {
		made, err = c.Run()
		return err
	}
	job.done = func(err error) {
		r.snapshots.making = nil
		if err != nil {
			if r.snapshotFailed("create a snapshot", err); r.snapshots.newest.ID != before {
				r.snapshots.notBefore = r.now // the leader's snapshot was installed first, and the next one covers newer records
			}
			return
		}
		r.snapshots.notBefore = r.now
		r.feed(raft.SnapshotCreated{Snapshot: made.ID})
		r.snapshotsChanged()
		if r.snapshots.newest.ID == made.ID {
			r.snapshots.age = 0
		}
	}
	r.snapshots.making = job
	r.out.Jobs = append(r.out.Jobs, job)
}

// snapshotFailed handles a failed compaction. A full disk is not fatal, because space may be freed
// later.
func (r *Replica) snapshotFailed(doing string, err error) {
	s := &r.snapshots
	s.notBefore = r.now.Add(snapshotRetry)
	gaveWay := errors.Is(err, storage.ErrCanceled) && r.reserve.Below // canceled by writeWithBallast
	if space, unknown := r.dir.Free(); (gaveWay || errors.Is(err, storage.ErrDiskFull)) && unknown == nil {
		s.retryAtFree = space.Free + space.Free/4 + 1
	}
	for _, harmless := range []error{storage.ErrCanceled, storage.ErrNothingNew, storage.ErrDiskFull} {
		if errors.Is(err, harmless) {
			return
		}
	}
	r.fail(fatalOf(doing, err))
}

// spaceGrew moves the next attempt forward if the last one failed on a full disk and clearly more
// space is free now.
func (r *Replica) spaceGrew(free int64, aboveReserve bool) {
	s := &r.snapshots
	if s.retryAtFree == 0 || free < s.retryAtFree && !aboveReserve {
		return
	}
	s.retryAtFree = 0
	s.notBefore = s.notBefore.Add(snapshotPause - snapshotRetry)
}

// snapshotsChanged schedules cleaning after a new snapshot.
func (r *Replica) snapshotsChanged() {
	r.countSnapshots()
	r.snapshots.clean = r.now
}

// clean deletes what is beyond retention. Below the reserve, only the newest snapshot stays.
//
// One older snapshot stays beyond retention while a peer downloads it, as long as the log kept for it
// is no larger than the snapshot plus the log of four more snapshots. The first part covers what is
// appended during a download that is faster than the appends. The second lets a small snapshot reach a
// member that is temporarily slower. An even slower member must restart with the newest snapshot;
// otherwise it would block cleaning forever.
func (r *Replica) clean() {
	s, o := &r.snapshots, &r.cfg.Snapshots
	options := storage.CleanOptions{
		Now: r.now, HighWatermark: r.node.Settled(), MaxBytes: o.RetentionBytes, MaxAge: o.Retention,
		ReadBytes: s.newest.Size + snapshotsPerDownload*o.growth(s.newest.Size),
	}
	// A download keeps whole segments, and the log grows until the next cleaning. So keep nothing for
	// downloads when the free space is near the reserve.
	if next := s.newest.Size + o.growth(s.newest.Size); r.free >= 0 && r.free < r.dir.Reserve()+2*next {
		options.ReadBytes = 0
	}
	if r.reserve.Below {
		options.MaxBytes, options.ReadBytes = 1, 0
	}
	c := r.dir.BeginClean(options)
	if c == nil {
		return
	}
	if r.reserve.Below || r.tight() {
		c.Hurry()
	}
	r.countSnapshots()
	if r.log.Start() > 0 {
		r.feed(raft.Cleaned{Earliest: r.dir.Checkpoints()[0].ID})
	}
	r.out.Jobs = append(r.out.Jobs, &Job{Name: "clean", run: c.Run, cancel: c.Hurry, done: func(err error) {
		if err != nil {
			r.fail(fatalOf("clean the log", err))
		}
	}})
}

// receiveSnapshot handles the response to this replica's FetchSnapshot.
func (r *Replica) receiveSnapshot(e FetchedSnapshot) {
	e.Response.Bytes = len(e.Data)
	r.fetched[e.Correlation] = e.Data
	r.feed(raft.Outcome{Correlation: e.Correlation, From: e.From, Response: e.Response})
	delete(r.fetched, e.Correlation)
}

// downloading does what the core decided about the download of a snapshot.
func (r *Replica) downloading(rd raft.Ready) error {
	if rd.Discard {
		r.discard()
	}
	if rd.Chunk != nil {
		if err := r.store(rd.Chunk); err != nil {
			return err
		}
	}
	if rd.Verify && !r.snapshots.chunkFailed {
		r.verify(rd.Chunk.Snapshot)
	}
	if rd.Install != nil {
		return r.install(rd.Install)
	}
	return nil
}

// discard abandons the download. If it is being verified, its file is removed when that job is done.
func (r *Replica) discard() {
	s := &r.snapshots
	if s.checking != nil {
		s.abandoned = true
	} else if s.download != nil {
		s.download.Discard()
	}
	s.download = nil
}

// store adds a chunk to the download. A full disk fails the download, not the process.
func (r *Replica) store(c *raft.Chunk) (err error) {
	s := &r.snapshots
	if c.Position == 0 {
		if s.checking != nil { // an abandoned download is still being verified
			s.chunkFailed = true
			return nil
		}
		s.download, err = r.dir.BeginDownload(c.Snapshot)
	}
	if err == nil {
		err = s.download.Append(r.fetched[c.Fetched])
	}
	if errors.Is(err, storage.ErrDiskFull) {
		s.chunkFailed = true
		return nil
	}
	return err
}

// verify starts verifying a complete download, and builds its producer state in the same pass.
func (r *Replica) verify(id raft.OffsetAndEpoch) {
	s := &r.snapshots
	w, began := s.download, r.now
	job := &Job{Name: "verify"}
	var control []raft.ControlAt
	producers := state.New(r.cfg.Producers, id.Offset)
	job.run = func() (err error) {
		control, err = w.Verify(func(b record.Batch) { remember(producers, began, b.Header) })
		return err
	}
	job.done = func(err error) {
		abandoned := s.abandoned
		s.checking, s.abandoned = nil, false
		if abandoned {
			w.Discard()
			return
		}
		switch {
		case errors.Is(err, record.ErrUnknown):
			r.fail(&raft.Fatal{Reason: raft.FatalReason(storage.UnknownRecord), Message: fmt.Sprintf("the leader's snapshot: %v; a newer version of quorum can read it", err)})
			return
		case errors.Is(err, record.ErrCorrupt), errors.Is(err, record.ErrShort):
			r.out.Dropped = append(r.out.Dropped, err)
		case err != nil && !errors.Is(err, storage.ErrDiskFull):
			r.fail(fatalOf("check a snapshot", err))
			return
		}
		s.downloadedProducers = producers
		r.feed(raft.SnapshotVerified{Snapshot: id, Failed: err != nil, Control: control})
		s.downloadedProducers = nil
	}
	s.checking = job
	r.out.Jobs = append(r.out.Jobs, job)
}

// install installs a verified download. If it replaces the log, it also replaces the producer and
// group state.
func (r *Replica) install(i *raft.Install) error {
	s := &r.snapshots
	if m := s.making; m != nil {
		m.Cancel() // the log that it reads is about to be deleted, or its result would be redundant
	}
	w, groups := s.download, s.download.Groups()
	s.download = nil
	if err := r.dir.Install(w, i.Replaces); err != nil {
		return fmt.Errorf("install the snapshot of offset %d: %w", i.Snapshot.Offset, err)
	}
	if i.Replaces {
		r.generation = i.Generation
		r.producers = s.downloadedProducers
		r.producers.Committed(i.Snapshot.Offset)
		r.groupState = state.NewGroups()
		r.groupState.Begin(i.Snapshot.Offset, groups)
	}
	r.snapshotsChanged()
	return nil
}

// answerSnapshot adds the bytes and the file size, or an error, to the response to a peer's
// FetchSnapshot.
func (r *Replica) answerSnapshot(id raft.RequestID, f raft.FetchSnapshotResponse) {
	result := SnapshotResult{FetchSnapshotResponse: f}
	if f.TopError != raft.NoError || f.Error != raft.NoError {
		r.answer(id, result)
		return
	}
	var err error
	if r.cfg.AsyncReads {
		if result.Section, result.Size, err = r.dir.FindCheckpoint(f.Snapshot, f.Position, f.Bytes); err == nil {
			result.Bytes = int(result.Section.Size())
		}
	} else {
		result.Data, result.Size, err = r.dir.ReadCheckpoint(nil, f.Snapshot, f.Position, f.Bytes)
		result.Bytes = len(result.Data)
	}
	refuse := func(code raft.ErrorCode) {
		f.Header.Error = code
		r.answer(id, SnapshotResult{FetchSnapshotResponse: raft.FetchSnapshotResponse{Header: f.Header}})
	}
	switch {
	case errors.Is(err, storage.ErrNoCheckpoint):
		refuse(raft.SnapshotNotFound)
	case errors.Is(err, storage.ErrPosition):
		refuse(raft.PositionOutOfRange)
	case err != nil:
		r.fail(fatalOf("read a snapshot", err))
	default:
		r.answer(id, result)
		if f.Position == 0 {
			r.checkServed(f.Snapshot, result.Size)
		}
	}
}

// checkServed validates a snapshot that a peer has begun to download. The peer would reject a corrupt one
// and request it again until the scrub finds it. On average these checks read no faster than the scrub.
func (r *Replica) checkServed(id raft.OffsetAndEpoch, size int64) {
	s := &r.snapshots
	if s.served || r.now < s.checkNext {
		return
	}
	check, err := r.dir.BeginCheck(id)
	if err != nil {
		return // cleaned away meanwhile
	}
	s.served, s.checkNext = true, r.now.Add(scrubPause*time.Duration(1+size/scrubStep))
	r.out.Jobs = append(r.out.Jobs, &Job{Name: "check", run: check.Run, cancel: check.Cancel, done: func(err error) {
		s.served = false
		if err != nil && !errors.Is(err, storage.ErrCanceled) {
			r.fail(fatalOf("check a snapshot", err))
		}
	}})
}

// Snapshots returns the status of this member's snapshots.
func (r *Replica) Snapshots() SnapshotStatus {
	s := &r.snapshots
	return SnapshotStatus{Newest: s.newest, Count: s.count, At: s.at, Age: s.age, LogBytes: s.since}
}

// SnapshotStatus is the status of a member's snapshots.
type SnapshotStatus struct {
	Newest storage.CheckpointInfo // ID.Offset is 0 if there is none
	Count  int
	At     raft.Instant // when this process created, downloaded or found it
	// Age is the snapshot's age at At. It is 0 if this process created it. Otherwise it is estimated from
	// the timestamp of the last record that the snapshot covers.
	Age      time.Duration
	LogBytes int64 // approximate size of the log after it
}
