package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// A member handles corruption in three steps. First a read finds it, for example the scrub, which
// rereads all files in the background. Then the process exits, which also ends its leadership. Finally
// the next process moves the log to a quarantine directory and copies it from the leader again.
// Meanwhile it votes for no candidate that might lack records that this member had acknowledged. If a
// snapshot covers the corrupt data, package storage drops only that, and the member keeps its log.

// A scrub reads scrubStep bytes every scrubPause, which is 4 MiB/s.
const (
	scrubStep  = 1 << 20
	scrubPause = 250 * time.Millisecond
)

// Integrity is what a member knows about the health of its files. Times are from Config.Wall.
type Integrity struct {
	Scrubbed time.Time // when all files were last checked, by a scrub or at startup

	CorruptAt  time.Time // when this process last found corruption; zero if it has not
	Corruption string    // what it found, and what it did about it
}

// integrity is the state of scrubbing and repair.
type integrity struct {
	Integrity
	scrub *storage.Scrub // the pass in progress, or nil
	next  raft.Instant   // when the scrub's next step is due; Never while a step runs

	quarantined bool // a corrupt log is still kept in a quarantine directory
	redundant   bool // a leader has reported committed records, so the quarantined log is not needed
}

// Integrity returns what the member knows about the health of its files.
func (r *Replica) Integrity() Integrity { return r.integrity.Integrity }

// openDir opens the data directory. If the log is corrupt and other voters have a copy, openDir
// quarantines the log and starts an empty one.
func (r *Replica) openDir(fsys vfs.FS, path string, options storage.Options) (*storage.Dir, error) {
	dir, err := storage.Open(fsys, path, options)
	if storage.Repairable(err) && hasOtherVoters(fsys, path) {
		corrupt := err
		var kept string
		if kept, err = storage.Quarantine(fsys, path, options, r.cfg.Wall().UnixMilli()); err != nil {
			return nil, fmt.Errorf("%w; while setting the log aside because of %v", err, corrupt) //nolint:errorlint // only err determines the exit reason
		}
		r.foundCorruption("%v; moved the log to %s, and copying it from the leader again", corrupt, kept)
		dir, err = storage.Open(fsys, path, options)
	}
	if err != nil {
		return nil, err
	}
	for _, d := range dir.Recovery().Damaged {
		r.foundCorruption("%s: %s; set it aside, because other files hold the same records", d.File, d.Reason)
	}
	kept, _ := dir.Quarantined() // quarantine directories that cannot be listed cannot be deleted either
	r.integrity.quarantined, r.integrity.Scrubbed = len(kept) > 0, r.cfg.Wall()
	r.scheduleScrub()
	return dir, nil
}

// hasOtherVoters reports whether a corrupt directory belongs to a member with a source for a repair. The
// files of a sole voter stay where they are.
func hasOtherVoters(fsys vfs.FS, path string) bool {
	report, err := inspect.Verify(fsys, path, nil)
	return err == nil && !slices.ContainsFunc(report.Logs, func(l inspect.LogReport) bool { return l.SoleVoter })
}

// recordSoleVoter keeps the directory's record for hasOtherVoters up to date. It waits while the disk is
// low on space, and while a member under repair is replaying an old voter set that names only itself.
func (r *Replica) recordSoleVoter(s *raft.Status) {
	sole := s.IsVoter && len(s.Voters) == 1
	if r.reserve.Below || sole && s.Lacks.Offset > 0 {
		return
	}
	if err := r.dir.RecordSoleVoter(sole); err != nil && !errors.Is(err, storage.ErrDiskFull) {
		r.fail(fatalOf("record whether this member is the only voter", err))
	}
}

func (r *Replica) foundCorruption(format string, args ...any) {
	r.integrity.CorruptAt, r.integrity.Corruption = r.cfg.Wall(), fmt.Sprintf(format, args...)
}

// keepIntegrity runs at the end of each Step.
func (r *Replica) keepIntegrity() {
	if err := r.dir.Err(); storage.IsToken(err, storage.LogCorrupt) { // a read on another goroutine may have found it
		r.fail(fatalOf("read the log", err))
		if err := r.dir.RecordEnd(); err != nil {
			r.out.Fatal.Message += fmt.Sprintf("; could not record the end of the log: %v", err)
		}
		r.out.Fatal.Message += "; if the quorum has other voters, restart this member to copy the log from them"
	}
	if r.out.Fatal != nil || r.out.Stopped {
		return
	}
	i := &r.integrity
	if r.now >= i.next {
		r.startScrubStep()
	}
	othersHaveTheData := i.redundant || r.epochCommitted
	lowOnSpace := r.reserve.Below || r.tight()
	if i.quarantined && othersHaveTheData && lowOnSpace {
		i.quarantined = false // free space is more urgent than keeping the files for inspection
		r.out.Jobs = append(r.out.Jobs, &Job{Name: "clean", run: r.dir.DeleteQuarantined, done: func(error) {}})
	}
}

func (r *Replica) scheduleScrub() {
	r.integrity.scrub, r.integrity.next = nil, raft.Never
	if r.cfg.ScrubInterval > 0 {
		r.integrity.next = r.now.Add(r.cfg.ScrubInterval)
	}
}

func (r *Replica) startScrubStep() {
	i := &r.integrity
	if i.scrub == nil {
		i.scrub = r.dir.BeginScrub()
	}
	i.next = raft.Never
	scrub, complete := i.scrub, false
	job := &Job{Name: "scrub"}
	job.run = func() (err error) {
		complete, err = scrub.Step(scrubStep)
		return err
	}
	job.done = func(err error) {
		switch {
		case err != nil:
			r.fail(fatalOf("scrub the log", err))
		case complete:
			r.finishScrub()
		default:
			i.next = r.now.Add(scrubPause)
		}
	}
	r.out.Jobs = append(r.out.Jobs, job)
}

// finishScrub ends a pass of the scrub by checking the small files, such as quorum-state. That cannot
// run in a background job, because Step writes those files.
func (r *Replica) finishScrub() {
	rewritten, err := r.dir.ScrubSmallFiles()
	for _, d := range rewritten {
		r.foundCorruption("%s: %s; wrote it again from memory", d.File, d.Reason)
	}
	switch {
	case err == nil:
		r.integrity.Scrubbed = r.cfg.Wall()
	case !errors.Is(err, storage.ErrDiskFull): // after a full disk, the next pass tries again
		r.fail(fatalOf("scrub the small files", err))
	}
	r.scheduleScrub()
}
