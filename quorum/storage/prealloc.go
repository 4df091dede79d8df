package storage

import (
	"io"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// An fsync of a file that has grown must also store the new size, which costs another disk write or a
// journal commit. So during a run of small appends the log preallocates zeros at its end, and the
// appends overwrite them.
//
// Only the last segment has zeros, and only while it is busy, so tools that read an idle log find
// none. After a crash, the zeros are truncated like any torn write, even by releases that do not
// preallocate. A torn write is at most MaxGroup bytes long, so zeros and unsynced batches together
// never exceed MaxGroup.

// prealloc tracks the zeros in the last segment. Only the log's owner uses it.
type prealloc struct {
	end  int64        // file position where the zeros end; there are none unless it exceeds the segment's size
	none bool         // this process created the segment and has written no zeros to it
	run  int64        // total size of the current run of small appends
	last raft.Instant // time of the last append
}

// idleAfter is the time without an append after which the log counts as idle.
const idleAfter = 200 * time.Millisecond

// zeros is the buffer from which zeros are preallocated. It is small, because a larger write would get
// larger pages in the page cache, and every later fsync would process a whole such page.
var zeros [16 << 10]byte

// preallocate is called after an append of size bytes. During a run of small appends, it writes more
// zeros after the end of the log when the previous ones are used up.
func (l *Log) preallocate(now raft.Instant, size, unsynced int64) error {
	a := &l.prealloc
	s := l.active()
	step := l.o.Preallocate
	a.run += size
	if size > step/8 || now >= a.last.Add(idleAfter) {
		// A large append or a pause ends the run. Zeros for large appends would cost more than they save.
		a.run = 0
	}
	a.last = now
	if a.run <= step/8 || s.size < a.end || unsynced+step > MaxGroup {
		return nil
	}
	a.none = false
	for at, end := s.size, min(s.size+step, l.o.SegmentBytes); at < end; at = a.end {
		piece := zeros[at%int64(len(zeros)):]
		a.end = min(end, at+int64(len(piece)))
		if _, err := s.file.WriteAt(piece[:a.end-at], at); isNoSpace(err) {
			return l.Trim()
		} else if err != nil {
			return l.fail(err)
		}
	}
	return nil
}

// TrimDue returns the time at which Trim should be called, or raft.Never if there are no zeros to
// remove.
func (l *Log) TrimDue() raft.Instant {
	if l.prealloc.end <= l.active().size {
		return raft.Never
	}
	return l.prealloc.last.Add(idleAfter)
}

// Trim removes the preallocated zeros after the end of the log.
func (l *Log) Trim() error {
	s, end := l.active(), l.prealloc.end
	l.prealloc.end, l.prealloc.run = 0, 0
	if end <= s.size {
		return nil
	}
	if err := s.file.Truncate(s.size); err != nil {
		return l.fail(fault(DiskIOError, "truncate %s to %d: %v", s.name, s.size, err))
	}
	return nil
}

// seal removes the preallocated zeros from the last segment and syncs it, so that a crash cannot bring
// them back. That includes zeros that an earlier process trimmed. Once another segment follows,
// Kafka would treat such zeros as corruption.
func (l *Log) seal() error {
	if l.prealloc.end == 0 && (l.o.Preallocate == 0 || l.prealloc.none) {
		return nil
	}
	// Exclude Flush. The kernel reports a failed write to only one fsync, so a concurrent one could
	// wrongly succeed.
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	if err := l.failure(); err != nil {
		return err
	}
	if err := l.Trim(); err != nil {
		return err
	}
	s := l.active()
	if err := s.file.Sync(); err != nil {
		return l.fail(&vfs.SyncError{Path: s.name, Err: err})
	}
	return nil
}

// cutAgain makes sure that seal really truncates the last segment before a new one starts. The
// previous process may have trimmed its zeros and then exited because the fsync failed. Repeating only
// the fsync would not make that truncation durable. So if this process has not appended to the
// segment, cutAgain extends it by one zero byte for seal to trim. That needs no disk space.
func (l *Log) cutAgain() error {
	s := l.active()
	if s.aged {
		return nil
	}
	l.prealloc.end = s.size + 1
	if err := s.file.Truncate(l.prealloc.end); err != nil && !isNoSpace(err) {
		return l.fail(err)
	}
	return nil
}

// OnlyZeros reports whether the readable bytes of a file range are all zero.
func OnlyZeros(file io.ReaderAt, from, to int64) bool {
	buf := make([]byte, min(to-from, scanBuffer))
	for ; from < to; from += int64(len(buf)) {
		n, _ := file.ReadAt(buf[:min(int64(len(buf)), to-from)], from)
		if !allZero(buf[:n]) {
			return false
		}
	}
	return true
}
