package storage

import (
	"fmt"
	"io"
	"math"
	"path"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// The sync of a file that has grown must store its size, too. That is one more write to the disk, or a commit of the file system's
// journal. So while small appends follow one another, zeros are written ahead of them, and they go over those.
//
// Only the last segment has zeros, and only while it is busy: tools that read a log at rest find none. After a crash they are a torn
// tail like any other, also to earlier releases. For that, zeros and unsynced batches together never exceed MaxGroup.

// prealloc is what the log's owner knows of the zeros in the last segment.
type prealloc struct {
	end  int64        // position; there are none unless it is beyond the segment's size
	none bool         // this process has made the segment, and written no zeros to it
	run  int64        // bytes of the small appends that have followed one another
	last raft.Instant // of the last append
}

// idleAfter is the time without an append after which the log is at rest.
const idleAfter = 200 * time.Millisecond

// zeros is written in pieces of this size. A larger write gets larger pages in the cache, and each later sync would go through all
// of such a page.
var zeros [16 << 10]byte

// preallocate is called after an append of size bytes.
func (l *Log) preallocate(now raft.Instant, size, unsynced int64) error {
	a, s, step := &l.prealloc, l.active(), l.o.Preallocate
	if a.run += size; size > step/8 || now >= a.last.Add(idleAfter) {
		a.run = 0 // zeros for large appends would cost more than they save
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

// TrimDue is when the owner is to call Rest.
func (l *Log) TrimDue() raft.Instant {
	if l.prealloc.end <= l.active().size {
		return raft.Never
	}
	return l.prealloc.last.Add(idleAfter)
}

// Trim cuts off the zeros behind the log's end.
func (l *Log) Trim() error {
	s, end := l.active(), l.prealloc.end
	l.prealloc.end, l.prealloc.run = 0, 0
	if end <= s.size {
		return nil
	}
	if err := s.file.Truncate(s.size); err != nil {
		return l.fail(fault(DiskIOError, "cut %s to %d: %v", s.name, s.size, err))
	}
	return nil
}

// seal makes sure that no crash brings back zeros to the last segment, also those that an earlier process has cut off. In the middle
// of the log, earlier releases and Kafka would take them for damage.
func (l *Log) seal() error {
	if l.prealloc.end == 0 && (l.o.Preallocate == 0 || l.prealloc.none) {
		return nil
	}
	l.flushMu.Lock() // the kernel reports a lost page to one sync only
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

// cutAgain is called before a roll. The process before may have ended because the sync of its cut failed, and a second sync proves
// nothing. So if this one has not changed the segment's size, it adds a zero for seal to cut off. That takes no room.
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

// ErrZerosAhead is wrapped by the error of a segment's last part if that may be zeros that were written ahead.
var ErrZerosAhead = fmt.Errorf("%w", record.ErrCorrupt)

// errZerosBetween is ErrZerosAhead before a segment that goes on without a gap (recoverer.zerosBetween).
var errZerosBetween = fmt.Errorf("%w", ErrZerosAhead)

// onlyZeros reports whether a part of a file has no other bytes, as far as it can be read.
func onlyZeros(file io.ReaderAt, from, to int64) bool {
	buf := make([]byte, min(to-from, scanBuffer))
	for ; from < to; from += int64(len(buf)) {
		n, _ := file.ReadAt(buf[:min(int64(len(buf)), to-from)], from)
		if slices.ContainsFunc(buf[:n], func(b byte) bool { return b != 0 }) {
			return false
		}
	}
	return true
}

// zerosAt tells where a file can have zeros that were written ahead. In the last segment that is from an offset on: behind what is
// committed. In another one it is where one of the later segments begins.
func zerosAt(fsys vfs.FS, name string) (from int64, later []string) {
	dir, base := path.Dir(name), path.Base(name)
	names, err := fsys.List(dir)
	if err != nil || KindOf(base) != KindSegment {
		return math.MaxInt64, nil
	}
	if later = slices.DeleteFunc(names, func(other string) bool { return KindOf(other) != KindSegment || other <= base }); len(later) > 0 {
		return math.MaxInt64, later
	}
	raw, _ := vfs.ReadFile(fsys, path.Join(dir, committedFile))
	if committed, err := decodeCommitted(raw); err == nil {
		return committed.Offset, nil
	}
	return 0, nil
}
