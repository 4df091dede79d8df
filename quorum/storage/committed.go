package storage

import (
	"path"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// committedEvery is the minimum interval between writes of the file named "committed" while the log
// grows.
const committedEvery = time.Second

// committed maintains the file named "committed". Everything before the position in that file was
// committed and synced, so Open knows that damage there is corruption and not a torn write. The file
// is written when a new segment starts, at a clean stop, and about once a second.
type committed struct {
	writing sync.Mutex // one writer of the file at a time; taken before Log.mu

	raw []byte // the file's content, or nil; guarded by the mutex writing

	// The fields below are guarded by Log.mu.
	mark    int64 // latest high watermark, capped at the flushed end
	wrote   int64 // the offset in the file
	wroteAt raft.Instant
	timed   bool // wroteAt is set
}

// MarkCommitted records the high watermark, capped at the flushed end of the log. It returns true if
// it is time to update the file "committed". The caller then calls WriteCommitted, at any time and on
// any goroutine.
func (d *Dir) MarkCommitted(now raft.Instant, highWatermark int64) (due bool) {
	l := d.Log
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.committed
	c.mark = max(c.mark, min(highWatermark, l.flushed))
	if c.mark == c.wrote || c.timed && time.Duration(now-c.wroteAt) < committedEvery {
		return false
	}
	c.wroteAt, c.timed = now, true
	return true
}

// Committed is the highest offset that MarkCommitted has recorded, in this or an earlier process.
// Everything before it is committed and on disk.
func (l *Log) Committed() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.committed.mark
}

// WriteCommitted writes the file "committed" if its offset has advanced, and leader-epoch-checkpoint
// if the epochs have changed. It may run concurrently with everything else.
func (d *Dir) WriteCommitted() error { return d.Log.writeCommitted() }

// persistCommitted writes the file "committed" with at least the given offset.
func (l *Log) persistCommitted(offset int64) error {
	l.mu.Lock()
	l.committed.mark = max(l.committed.mark, offset)
	l.mu.Unlock()
	return l.writeCommitted()
}

func (l *Log) writeCommitted() error {
	l.committed.writing.Lock()
	defer l.committed.writing.Unlock()
	l.mu.RLock()
	p := raft.OffsetAndEpoch{Offset: l.committed.mark, Epoch: epochBefore(l.epochs, l.committed.mark)}
	wrote, failed := l.committed.wrote, l.failed
	l.mu.RUnlock()
	if failed != nil {
		return failed
	}
	if err := l.writeEpochs(); err != nil { // first, because Open relies on it for committed records
		return l.fail(err)
	}
	if p.Offset <= wrote {
		return nil
	}
	raw := EncodeCommitted(p)
	if err := vfs.WriteFileAtomic(l.fs, path.Join(l.dir, CommittedFile), raw); err != nil {
		return l.fail(err)
	}
	l.committed.raw = raw
	l.mu.Lock()
	defer l.mu.Unlock()
	l.committed.wrote = p.Offset
	return nil
}
