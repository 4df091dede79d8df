package storage

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// CleanOptions are the retention limits. The newest checkpoint is always kept, and so is the log after
// the oldest kept checkpoint.
type CleanOptions struct {
	Now           raft.Instant  // same clock as for appends
	HighWatermark int64         // the log's start is never raised above it
	MaxBytes      int64         // metadata.max.retention.bytes: of log and checkpoints together; 0: no limit
	MaxAge        time.Duration // metadata.max.retention.ms: of a checkpoint since this process first saw it; 0: no limit
	ReadBytes     int64         // log bytes, in whole segments, that may be kept for a checkpoint that is being downloaded
}

// Cleaning holds the files that BeginClean has unlisted and Run deletes.
type Cleaning struct {
	d           *Dir
	checkpoints []*checkpoint
	hurried     atomic.Bool
}

// Hurry makes Run free the space at once, even if that delays appends. Any goroutine may call it.
func (c *Cleaning) Hurry() { c.hurried.Store(true) }

// keepRead is how long a checkpoint is kept after a peer last read from it, so that a slow follower
// can finish.
const keepRead = 30 * time.Second

// BeginClean unlists the checkpoints and segments that are beyond retention, oldest first. Reads in
// progress can finish. A checkpoint that a FetchSnapshot has read since the last call is kept for
// another 30 seconds, with the log after it up to ReadBytes. If several were read, only the oldest is
// kept. The owner calls BeginClean; it does no I/O. It returns nil if there is nothing to clean.
//
// Keeping the oldest lets the first download finish. If the newest were kept, two slow downloads could
// evict each other forever: the evicted one restarts with the newest checkpoint, which then evicts the
// other.
func (d *Dir) BeginClean(o CleanOptions) *Cleaning {
	gone, floor := d.checkpoints.expire(o, d.Log)
	if !d.Log.raiseStart(floor) && len(gone) == 0 {
		return nil
	}
	return &Cleaning{d: d, checkpoints: gone}
}

// expire unlists the checkpoints that are beyond retention, and returns the offset from which the log
// must be kept.
func (c *checkpoints) expire(o CleanOptions, l *Log) (gone []*checkpoint, floor int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.list) == 0 {
		return nil, 0
	}
	newest := c.list[len(c.list)-1]
	bytes := int64(0)
	for _, p := range c.list {
		if bytes += p.Size; !p.aged {
			p.seen, p.until, p.aged = o.Now, o.Now, true
		}
		if p.asked {
			p.until, p.asked = o.Now.Add(keepRead), false
		}
	}
	read := func(p *checkpoint) bool {
		return p.until > o.Now && o.ReadBytes > 0 && l.sizeWithin(p.ID.Offset, newest.ID.Offset) <= o.ReadBytes
	}
	due := func(p *checkpoint) bool {
		return o.MaxBytes > 0 && bytes+l.sizeFrom(floor) > o.MaxBytes || o.MaxAge > 0 && time.Duration(o.Now-p.seen) > o.MaxAge
	}
	// Retention deletes the log before a checkpoint together with all older checkpoints.
	kept := slices.Clone(c.list)
	for kept[0].ID.Offset <= o.HighWatermark && due(kept[0]) {
		floor = kept[0].ID.Offset
		if len(kept) == 1 || read(kept[0]) || kept[1].ID.Offset > o.HighWatermark || !due(kept[0]) {
			break
		}
		gone, bytes, kept = append(gone, kept[0]), bytes-kept[0].Size, kept[1:]
	}
	// A checkpoint that is being downloaded does not protect newer ones. They would pile up during a
	// download that takes days.
	if read(kept[0]) {
		kept = slices.DeleteFunc(kept, func(p *checkpoint) bool {
			old := p != kept[0] && p != newest && due(p)
			if old {
				gone, bytes = append(gone, p), bytes-p.Size
			}
			return old
		})
	}
	c.list = kept
	return gone, floor
}

// raiseStart unlists the segments that end at or below offset, and reports whether there were any. The
// last segment always stays.
func (l *Log) raiseStart(offset int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for n < len(l.segments)-1 && l.segments[n].next <= offset {
		n++
	}
	if n == 0 {
		return false
	}
	l.takeOut(n)
	return true
}

// takeOut unlists the first n segments. The caller holds mu.
func (l *Log) takeOut(n int) {
	l.obsolete = append(l.obsolete, l.segments[:n]...)
	l.segments = slices.Clone(l.segments[n:])
	// Keep only the last epoch that begins at or before the new start.
	start := l.segments[0].base
	first := 0
	for first < len(l.epochs)-1 && l.epochs[first+1].Offset <= start {
		first++
	}
	if len(l.epochs) > 0 {
		l.epochs, l.epochsStale = slices.Clone(l.epochs[first:]), true
		l.epochs[0].Offset = max(l.epochs[0].Offset, start)
	}
}

// Run deletes the files. It may run on another goroutine, concurrently with everything except Close. A
// crash is harmless: segments are deleted oldest first, each deletion durable before the next, so the
// log never has a gap. Open deletes a leftover checkpoint that ends before the log starts.
func (c *Cleaning) Run() error {
	l := c.d.Log
	if err := l.failure(); err != nil {
		return err
	}
	for _, p := range c.checkpoints {
		p.file.release()
		if err := l.fs.Remove(p.name); err != nil {
			return l.fail(err)
		}
	}
	if len(c.checkpoints) > 0 {
		if err := l.fs.SyncDir(l.dir); err != nil {
			return l.fail(&vfs.SyncError{Path: l.dir, Err: err})
		}
	}
	held := l.holdObsolete()
	err := l.fail(l.removeObsolete())
	for _, f := range held {
		if l.failure() == nil && err == nil && f.users.Load() == 1 { // the deletion is durable, and no read is in progress
			vfs.Shrink(f.File, c.hurried.Load)
		}
		f.release()
	}
	return err
}

// holdObsolete keeps the files of unlisted segments open, so that deleting them does not free their space yet.
func (l *Log) holdObsolete() (files []*shared) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range l.obsolete {
		files = append(files, s.file.hold())
	}
	return files
}

// removeObsolete deletes the files of unlisted segments.
func (l *Log) removeObsolete() error {
	l.cleanMu.Lock()
	defer l.cleanMu.Unlock()
	for {
		l.mu.Lock()
		if len(l.obsolete) == 0 {
			l.obsolete = nil
			l.mu.Unlock()
			return nil
		}
		oldest := l.obsolete[0]
		l.obsolete = l.obsolete[1:]
		l.mu.Unlock()
		if err := l.remove([]*segment{oldest}); err != nil {
			return err
		}
	}
}
