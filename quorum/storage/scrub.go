package storage

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Scrub is one pass over all checkpoints and segments, in small steps. It finds corruption in data that
// nothing else reads, while the other members still have intact copies. It reads from the disk rather than
// from the page cache where the system allows that.
type Scrub struct {
	d   *Dir
	buf []byte

	checkpoints []CheckpointInfo // still to be read
	// file is the file of checkpoints[0]. It is only compared, to detect that the checkpoint was replaced,
	// so no reference is held.
	file     *shared
	position int64  // how many bytes of that file have been read
	sum      uint32 // CRC-32C of those bytes

	offset, end int64 // the range of the log that is still to be read
}

// BeginScrub starts a pass over the data that is on disk now. It does no I/O and holds no file.
func (d *Dir) BeginScrub() *Scrub {
	return &Scrub{d: d, checkpoints: d.Checkpoints(), end: d.Log.FlushedEnd()}
}

// Step checks about size more bytes, and reports whether the pass is complete. It may run on any goroutine,
// concurrently with everything except Close and other steps. Corruption is a LOG_CORRUPT Fault, which stops
// the directory. Data that was cleaned or truncated since the pass began is skipped.
func (s *Scrub) Step(size int64) (done bool, err error) {
	for size > 0 && err == nil {
		var n int64
		switch {
		case len(s.checkpoints) > 0:
			n, err = s.checkpoint(size)
		case s.offset < s.end:
			n, err = s.segment(size)
		default:
			return true, s.d.checkPresent()
		}
		size -= n
	}
	return false, err
}

// checkpoint reads the next part of the current checkpoint, and returns the number of bytes read.
func (s *Scrub) checkpoint(size int64) (int64, error) {
	c := s.d.checkpoints.get(s.checkpoints[0].ID)
	if c != nil {
		defer c.file.release()
	}
	// Move on if the checkpoint was deleted, is completely read, or was replaced by a download.
	if c == nil || s.position == c.Size || s.file != nil && s.file != c.file {
		s.checkpoints = s.checkpoints[1:]
		s.file = nil
		s.position = 0
		s.sum = 0
		return 0, nil
	}
	s.file = c.file
	size = min(size, c.Size-s.position)
	vfs.DropCache(c.file.File, s.position, size)
	data, err := readAt(c.view, s.buf, s.position, int(size))
	if err != nil {
		return 0, s.d.Log.fail(err)
	}
	s.buf = data
	s.position += size
	s.sum = crc32.Update(s.sum, castagnoli, data)
	if s.position == c.Size && s.sum != c.sum {
		return 0, s.d.Log.fail(fault(LogCorrupt, "%s has CRC %08x, but had %08x when it was written", c.name, s.sum, c.sum))
	}
	return size, nil
}

// segment reads the next chunk of the log, and returns the number of bytes read.
func (s *Scrub) segment(size int64) (int64, error) {
	l := s.d.Log
	s.offset, s.end = max(s.offset, l.Start()), min(s.end, l.End())
	v, _, err := l.find(s.offset)
	if errors.Is(err, ErrOffset) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer v.file.release()
	if s.offset >= min(s.end, v.next) {
		return 0, nil
	}
	first := v.entry(s.offset)
	vfs.DropCache(v.file.File, v.index[first].position, size)
	c, err := v.chunk(s.buf, first, size, s.end)
	for err == nil {
		_, err = c.next(s.offset, s.end)
	}
	if !errors.Is(err, io.EOF) {
		if err = l.readFailed(v, err); errors.Is(err, errStale) {
			return 0, nil
		}
		return 0, err
	}
	s.buf, s.offset = c.data, c.offset
	return int64(len(c.data)), nil
}

// checkPresent checks that no segment or checkpoint was deleted behind the member's back. Reads would not
// notice, because the files are open.
func (d *Dir) checkPresent() error {
	before, generation := d.dataFiles()
	for _, name := range before {
		there, err := vfs.Exists(d.fs, name)
		if err != nil {
			return d.Log.fail(err)
		}
		if there {
			continue
		}
		// The member removes a file from its lists before it deletes it, so a missing file that is still
		// listed was deleted by someone else. The exception is a truncation, which can delete a file and reuse
		// its name. A truncation changes the generation.
		if now, current := d.dataFiles(); current == generation && slices.Contains(now, name) {
			return d.Log.fail(fault(LogCorrupt, "%s was deleted while it was in use", name))
		}
	}
	return nil
}

// dataFiles returns the paths of all checkpoints and segments, and the log's count of truncations.
func (d *Dir) dataFiles() (names []string, generation int) {
	for _, c := range d.Checkpoints() {
		names = append(names, d.file(checkpointName(c.ID)))
	}
	l := d.Log
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range l.segments {
		if s.file != nil {
			names = append(names, s.name)
		}
	}
	return names, l.generation
}

// rememberFixedFiles keeps a copy of the small files that never change, for ScrubSmallFiles.
func (d *Dir) rememberFixedFiles() error {
	d.fixed = map[string][]byte{}
	for _, name := range []string{path.Join(d.path, MetaFile), d.file(PartitionFile)} {
		raw, err := vfs.ReadFile(d.fs, name)
		if err != nil {
			return err
		}
		d.fixed[name] = raw
	}
	bootstrap := d.file(checkpointName(raft.OffsetAndEpoch{}))
	if raw := readBootstrap(d.fs, bootstrap); raw != nil {
		d.fixed[bootstrap] = raw
	}
	return nil
}

// ScrubSmallFiles compares the small files, such as quorum-state, with their copies in memory, and
// rewrites those that differ or are missing. It returns what it rewrote. Only the goroutine that owns
// the Dir may call it.
func (d *Dir) ScrubSmallFiles() (rewritten []Damaged, err error) {
	l := d.Log
	if err := l.failure(); err != nil {
		return nil, err
	}
	want := maps.Clone(d.fixed)
	want[d.file(StateFile)] = d.stateRaw
	// If the lock is taken, the file "committed" is being rewritten anyway.
	if l.committed.writing.TryLock() {
		defer l.committed.writing.Unlock()
		if l.committed.raw != nil {
			want[d.file(CommittedFile)] = l.committed.raw
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		reason := "its content has changed"
		switch got, err := readUncached(d.fs, name); {
		case errors.Is(err, fs.ErrNotExist):
			reason = "it was deleted"
		case err != nil:
			return rewritten, l.fail(err)
		case bytes.Equal(got, want[name]):
			continue
		}
		if name == d.file(StateFile) {
			err = d.writeState(want[name])
		} else {
			err = vfs.WriteFileAtomic(d.fs, name, want[name])
		}
		if err != nil {
			return rewritten, l.fail(err)
		}
		rewritten = append(rewritten, Damaged{File: name, Reason: reason})
	}
	return rewritten, nil
}

func readUncached(fsys vfs.FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	vfs.DropCache(f, 0, 0)
	return vfs.ReadFile(fsys, name)
}
