package storage

import (
	"fmt"
	"hash/crc32"
	"io"
	"path"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Most of a log is usually covered by the newest snapshot. If only that part is corrupt, Open sets it
// aside and keeps the rest, so the member loses no record and can vote as before. All of this must hold:
//
//   - The file "committed" reaches the snapshot's end. That proves that the snapshot was made from this log,
//     and is not a download that was about to replace it.
//   - The position at which the snapshot's records end is certain (findEnd).
//   - From there on, the log passes every check of a normal start.

// uncovered is the intact part of a corrupt log, from the end of the newest snapshot on.
type uncovered struct {
	segment int   // the index of the segment in which it begins
	from    int64 // the position in that segment
	extent  Extent
}

// DamageIsCovered reports whether Open will find the log in logDir corrupt, and repair it by dropping what
// the snapshot covers. If so, it returns what will remain. It changes nothing.
func DamageIsCovered(fsys vfs.FS, logDir string, snapshot raft.OffsetAndEpoch) (Extent, bool) {
	names, err := fsys.List(logDir)
	if err != nil || snapshot.Offset == 0 {
		return Extent{}, false
	}
	r := recoverer{log: &Log{fs: fsys, dir: logDir}, snapshot: &checkpoint{CheckpointInfo: CheckpointInfo{ID: snapshot}}}
	defer func() { _ = r.log.close(false) }() // only a clean close can fail
	if rest := r.findUncovered(r.examine(names, fsys.Open)); rest != nil {
		return rest.extent, true
	}
	return Extent{}, false
}

// findUncovered returns the part of the log that can be kept although examine has failed with the given
// error, or nil.
func (r *recoverer) findUncovered(failure error) *uncovered {
	e, segments := r.extent(), r.log.segments
	end := e.Snapshot.Offset
	partlyCovered := e.Segments > 0 && e.Start < end
	madeFromThisLog := e.Committed.Offset >= end
	if !IsToken(failure, LogCorrupt) || !partlyCovered || !madeFromThisLog {
		return nil
	}
	i := len(segments) - 1
	for segments[i].base > end {
		i--
	}
	from, found := findEnd(segments[i], end)
	if !found {
		return nil
	}
	// The extra references keep the files open, because they belong to r.
	rest := recoverer{log: &Log{dir: r.log.dir}, snapshot: r.snapshot, safe: r.safe}
	rest.log.segments = []*segment{{base: end, next: end, name: segments[i].name, file: share(fileFrom{segments[i].file, from}).hold()}}
	for _, s := range segments[i+1:] {
		rest.log.segments = append(rest.log.segments, &segment{base: s.base, next: s.base, name: s.name, file: share(s.file).hold()})
	}
	if rest.scan() != nil || rest.judge() != nil {
		return nil
	}
	return &uncovered{segment: i, from: from, extent: rest.extent()}
}

// fileFrom reads a file as if it began at a later position.
type fileFrom struct {
	vfs.File
	from int64
}

func (f fileFrom) ReadAt(p []byte, at int64) (int, error) { return f.File.ReadAt(p, f.from+at) }

func (f fileFrom) Size() (int64, error) {
	size, err := f.File.Size()
	return size - f.from, err
}

// findEnd returns the position in a corrupt segment at which the records before an offset end. It counts
// the offsets of the valid batches, and relies on a base offset only right after damage: no CRC covers that
// field, so one flipped bit could make an earlier batch pass for the one at the offset.
func findEnd(s *segment, offset int64) (position int64, found bool) {
	size, err := s.file.Size()
	if err != nil {
		return 0, false
	}
	sc, next := NewScanner(s.file, 0, size), s.base
	for next < offset {
		b, err := sc.Next()
		switch {
		case err == nil:
			next += b.NextOffset() - b.BaseOffset
		case damaged(err):
			position, next, found = skipDamage(s.file, sc.position, size, next)
			if !found {
				return 0, false
			}
			sc.Reset(position, size)
		default:
			return 0, false
		}
	}
	return sc.position, next == offset
}

// skipDamage returns the position and the offset at which a segment continues after an invalid batch, which should have the
// given base offset. There are three cases. H is the invalid batch's header, and "claimed" is where its length says that it ends.
//
//	Last batch: no valid batch follows.
//
//	  at            claimed = size
//	  | H | records |
//
//	Wrong length: a valid batch begins before the claimed end.
//
//	  at            next         claimed
//	  | H | records | valid batch ... |
//
//	Damaged range: the next valid batch is at or after the claimed end, or H itself is damaged.
//
//	  at            claimed     next
//	  | H | records | ... lost ... | valid batch
func skipDamage(f io.ReaderAt, at, size, base int64) (position, offset int64, found bool) {
	next, err := NextBatch(f, at, size, base)
	if err != nil {
		return 0, 0, false
	}
	h, err := headerAt(f, at)
	headerPlausible := err == nil && h.BaseOffset == base
	claimed := at + int64(h.Size)
	lastBatch := next == size
	wrongLength := headerPlausible && next < claimed
	switch {
	case lastBatch:
		// Unless the invalid batch fills the rest of the file, the damage may have wiped out acknowledged batches after it.
		return size, h.NextOffset(), headerPlausible && claimed == size
	case wrongLength && !hasCRC(f, at, next, h.CRC):
		return 0, 0, false // more than the length is wrong, so the valid batch may be part of a record's value
	default: // only the length is wrong, or a range is damaged
		following, err := headerAt(f, next)
		return next, following.BaseOffset, err == nil && following.BaseOffset > base
	}
}

// hasCRC reports whether the bytes between two positions, taken as one batch, have the checksum.
func hasCRC(f io.ReaderAt, from, to int64, crc uint32) bool {
	sum := crc32.New(castagnoli)
	_, err := io.Copy(sum, io.NewSectionReader(f, from+crcFrom, to-from-crcFrom))
	return err == nil && sum.Sum32() == crc
}

// dropCovered begins a segment at the end of the snapshot, and moves all earlier ones to a quarantine
// directory. It moves the newest first, so that a crash leaves damage or a gap before the new segment,
// which the next start repairs in the same way. The caller must open the log again.
func (d *Dir) dropCovered(r *recoverer, rest *uncovered, failure error) error {
	l, start := r.log, rest.extent.Start
	if err := r.dropCopies(); err != nil {
		return err
	}
	covered := l.segments[:rest.segment]
	if s := l.segments[rest.segment]; s.base < start {
		size, err := s.file.Size()
		if err == nil {
			err = l.copyAtomically(path.Join(l.dir, SegmentName(start)), view{file: s.file, name: s.name, size: size}, rest.from)
		}
		if isNoSpace(err) {
			return failure // Quarantine needs less space
		}
		if err != nil {
			return err
		}
		covered = l.segments[:rest.segment+1]
	}
	var files []Damaged
	for _, s := range slices.Backward(covered) {
		files = append(files, Damaged{File: s.name})
	}
	_ = l.close(false) // only a clean close can fail
	l.segments = nil
	d.recovery.Damaged = append(d.recovery.Damaged, Damaged{File: fmt.Sprintf("the log before offset %d", start), Reason: failure.Error()})
	return d.quarantineFiles(files)
}
