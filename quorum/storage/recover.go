package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// recoverer reads a whole log at startup and decides where it ends.
type recoverer struct {
	log      *Log
	snapshot *checkpoint      // the newest intact checkpoint, or nil
	bad      []Damaged        // checkpoints that are corrupt
	controls []raft.ControlAt // the control records of the checkpoint, followed by those of the log
	recovery Recovery

	epochFile []raft.OffsetAndEpoch // see Extent.EpochFile

	safe   raft.OffsetAndEpoch // the position in the file "committed": everything before it was synced
	epochs []raft.OffsetAndEpoch
	next   int64      // the offset after the last valid batch read so far
	copies []string   // copies of the previous segment's end, left by a crash during Dir.shorten
	padded []*segment // segments with trailing zeros, although the next segment continues them
	tail   *damage    // where the valid batches end, if other bytes follow
}

// damage is the first place where the log is invalid.
type damage struct {
	segment  int
	position int64
	reason   error
}

// examine reads the log and applies the rules of Extent. It changes nothing.
func (r *recoverer) examine(names []string, open func(string) (vfs.File, error)) error {
	l := r.log
	if err := r.readCommitted(); err != nil {
		return err
	}
	if raw, err := vfs.ReadFile(l.fs, path.Join(l.dir, EpochFile)); err == nil { // writeEpochs handles a failure
		r.epochFile, _ = DecodeEpochs(raw)
	}
	// The names are sorted, so the segments come in offset order. Add each segment to the log as soon as
	// it is open, so that the caller can close it after an error.
	for _, name := range names {
		base, ok := ParseSegmentName(name)
		if !ok {
			continue
		}
		s := &segment{base: base, next: base, name: path.Join(l.dir, name), maxTimestamp: -1}
		f, err := open(s.name)
		if err != nil {
			return err
		}
		s.file = share(f)
		l.segments = append(l.segments, s)
	}
	if err := r.scan(); err != nil {
		return err
	}
	return r.judge()
}

// extent sums up what the scan has found so far.
func (r *recoverer) extent() Extent {
	e := Extent{Segments: len(r.log.segments), End: r.next, Epochs: r.epochs, Committed: r.safe, EpochFile: r.epochFile}
	if e.Segments > 0 {
		e.Start = r.log.segments[0].base
	}
	if r.snapshot != nil {
		e.Snapshot = r.snapshot.ID
	}
	return e
}

// repair removes what a crash has left in a log that examine has accepted, and makes the result durable.
func (r *recoverer) repair(election raft.ElectionState) error {
	l := r.log
	if err := r.judgeState(election); err != nil {
		return err
	}
	if err := r.dropCopies(); err != nil {
		return err
	}
	for _, s := range r.padded {
		if err := l.cut(s, nil); err != nil {
			return err
		}
		r.recovery.Padded = append(r.recovery.Padded, s.name)
	}
	if r.tail != nil {
		if err := r.cut(*r.tail); err != nil {
			return err
		}
	}
	if err := r.begin(); err != nil {
		return err
	}
	if err := r.settle(); err != nil {
		return err
	}
	return r.writeEpochs()
}

func (r *recoverer) readCommitted() error {
	name := path.Join(r.log.dir, CommittedFile)
	b, err := vfs.ReadFile(r.log.fs, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if r.safe, err = DecodeCommitted(b); err != nil {
		return repairable(fault(StateFileCorrupt, "%s: %v", name, err))
	}
	r.log.committed.raw = b
	return nil
}

// scan reads the segments, filling in their indexes, the epochs and the control records, up to the first damage.
func (r *recoverer) scan() error {
	l := r.log
	for i := 0; i < len(l.segments); i++ {
		s := l.segments[i]
		size, err := s.file.Size()
		if err != nil {
			return err
		}
		if i == 0 {
			r.next = s.base
		}
		if r.copied(i, size) {
			s.file.release()
			r.copies = append(r.copies, s.name)
			l.segments = slices.Delete(l.segments, i, i+1)
			i--
			continue
		}
		if s.base != r.next {
			r.tail = &damage{segment: i, reason: fmt.Errorf("the segment begins at offset %d, the previous one ends at %d", s.base, r.next)}
			return nil
		}
		sc := Scanner{file: s.file, size: size}
		for {
			at := sc.position
			b, err := sc.Next()
			switch {
			case errors.Is(err, io.EOF):
			case errors.Is(err, record.ErrShort), errors.Is(err, record.ErrCorrupt):
				if !r.zerosBetween(i, at, size) {
					r.tail = &damage{segment: i, position: at, reason: err}
					return nil
				}
				r.padded = append(r.padded, s)
			case err != nil:
				return fmt.Errorf("read %s at position %d: %w", s.name, at, err)
			}
			if err != nil {
				break
			}
			if err := CheckBatch(b, r.next, r.extent().LastEpoch()); err != nil {
				r.tail = &damage{segment: i, position: at, reason: err}
				return nil //nolint:nilerr // the damage is the result
			}
			if err := r.take(s, at, b); err != nil {
				return err
			}
		}
	}
	return nil
}

// judgeState fails if the log contradicts quorum-state. A member writes an epoch to quorum-state
// before it stores records of that epoch, so the log cannot have a later one.
func (r *recoverer) judgeState(election raft.ElectionState) error {
	l := r.log
	switch last := epochBefore(r.epochs, r.next); {
	case last > election.Epoch:
		return fault(StateFileCorrupt, "%s has epoch %d, but the log has records of epoch %d: this member may have forgotten a vote",
			path.Join(l.dir, StateFile), election.Epoch, last)
	case r.extent().LacksLog(election.Epoch):
		return fault(LogCorrupt, "%s has no segment, although this member has run until epoch %d", l.dir, election.Epoch)
	}
	return nil
}

// zerosBetween reports whether the rest of segment i is preallocated zeros and the next segment
// continues without a gap. The zeros are trimmed and synced before a new segment starts, but a file
// system can lose that truncation after a failed fsync. Such zeros must not be treated as the end of
// the log: no record is missing, and the later segments may hold acknowledged records.
func (r *recoverer) zerosBetween(i int, at, size int64) bool {
	s := r.log.segments
	// Consider all later segments, because a leftover copy (see recoverer.copied) may come before the real
	// successor.
	goesOn := func(later *segment) bool { return later.base == r.next }
	return slices.ContainsFunc(s[i+1:], goesOn) && size-at <= MaxGroup && OnlyZeros(s[i].file, at, size)
}

// take adds a valid batch to the segment's index, and records its epoch and control records.
func (r *recoverer) take(s *segment, at int64, b record.Batch) error {
	summary, err := record.Summary(b)
	switch {
	case errors.Is(err, record.ErrUnknown):
		return fault(UnknownRecord, "%s at position %d: %v", s.name, at, err)
	case err != nil:
		return fault(LogCorrupt, "%s at position %d, offset %d: %v", s.name, at, b.BaseOffset, err)
	}
	for i, c := range summary.Control {
		if _, ok := c.(raft.LeaderChange); ok {
			continue
		}
		if r.snapshot != nil && b.BaseOffset < r.snapshot.ID.Offset {
			continue // the snapshot is authoritative up to its offset
		}
		r.controls = append(r.controls, raft.ControlAt{Offset: b.BaseOffset + int64(i), Record: c})
	}
	s.grow(b.Header)
	r.epochs = assign(r.epochs, raft.OffsetAndEpoch{Offset: b.BaseOffset, Epoch: b.Epoch})
	r.next = b.NextOffset()
	r.recovery.Batches++
	r.recovery.Bytes += int64(b.Size)
	return nil
}

// judge fails if the scanned log is corrupt or incomplete.
func (r *recoverer) judge() error {
	if r.tail != nil {
		if err := r.judgeTail(*r.tail); err != nil {
			return err
		}
	}
	e, dir := r.extent(), r.log.dir
	if e.LacksCommitted() {
		return fault(LogCorrupt, "%s ends at offset %d, but all before offset %d was committed and synced", dir, e.Last().Offset, r.safe.Offset)
	}
	if epoch, wrong := e.ContradictsCommitted(); wrong {
		return fault(LogCorrupt, "%s holds epoch %d before offset %d, where epoch %d was committed", dir, epoch, r.safe.Offset, r.safe.Epoch)
	}
	if epoch, wrong := e.ContradictsEpochFile(); wrong {
		return fault(LogCorrupt, "%s begins in epoch %d at offset %d, where %s has epoch %d", dir, e.Epochs[0].Epoch, e.Start, EpochFile, epoch)
	}
	if !e.LacksSnapshot() {
		return nil
	}
	why := fmt.Sprintf("%s starts at offset %d and needs a checkpoint from there on", dir, e.Start)
	if r.snapshot == nil {
		why += ", but there is none"
	} else {
		why += fmt.Sprintf(", but the newest ends at %d", e.Snapshot.Offset)
	}
	reasons := []string{why}
	for _, d := range r.bad {
		reasons = append(reasons, fmt.Sprintf("%s is damaged: %s", d.File, d.Reason))
	}
	return fault(SnapshotMissing, "%s", strings.Join(reasons, "; "))
}

// judgeTail distinguishes a torn tail, which only an unsynced write can leave, from corruption, which is a
// fault.
func (r *recoverer) judgeTail(bad damage) error {
	l := r.log
	s := l.segments[bad.segment]
	var behind int64
	for i, s := range l.segments[bad.segment:] {
		size, err := s.file.Size()
		if err != nil {
			return err
		}
		behind += size
		if i == 0 {
			behind -= bad.position
		}
	}
	if why := r.extent().WhyNotTorn(behind); why != "" {
		return fault(LogCorrupt, "%s at position %d, offset %d: %v; %s, nothing was cut", s.name, bad.position, r.next, bad.reason, why)
	}
	size, err := s.file.Size()
	if err != nil {
		return err
	}
	if s.base != r.next && bad.position == 0 {
		return nil // the previous segment lost its unsynced end
	}
	switch torn, err := IsTorn(s.file, bad.position, size, r.next); {
	case err != nil:
		return err
	case !torn:
		return fault(LogCorrupt, "%s at position %d, offset %d: %v; it was written completely and may have been acknowledged, nothing was cut",
			s.name, bad.position, r.next, bad.reason)
	}
	return nil
}

// cut removes the torn tail.
func (r *recoverer) cut(bad damage) error {
	l := r.log
	keep := bad.segment
	if l.segments[keep].base != r.next && bad.position == 0 {
		keep-- // this segment starts after the end of the log, so keep the previous one
	}
	s := l.segments[keep]
	torn := &r.recovery.Torn
	torn.File = s.name
	torn.Position = s.size
	torn.Offset = r.next
	torn.Reason = bad.reason.Error()
	for _, s := range l.segments[keep:] {
		size, err := s.file.Size()
		if err != nil {
			return err
		}
		torn.Bytes += size - s.size
	}
	torn.Zeros = s == l.active() && OnlyZeros(s.file, s.size, s.size+torn.Bytes)
	gone := l.segments[keep+1:]
	l.segments = l.segments[:keep+1]
	return l.cut(s, gone)
}

func (r *recoverer) dropCopies() error {
	l := r.log
	for _, name := range r.copies {
		if err := l.fs.Remove(name); err != nil {
			return err
		}
		if err := l.fs.SyncDir(l.dir); err != nil {
			return &vfs.SyncError{Path: l.dir, Err: err}
		}
	}
	r.recovery.Removed = append(r.recovery.Removed, r.copies...)
	return nil
}

// begin discards the log if the snapshot is ahead of it. If there is no segment, it then creates one,
// at the end of the snapshot or at offset 0.
func (r *recoverer) begin() error {
	l := r.log
	if r.extent().SnapshotAhead() {
		gone := l.segments
		l.segments = nil
		if err := l.remove(gone); err != nil {
			return err
		}
		r.next = r.snapshot.ID.Offset
		r.epochs = nil
		r.controls = r.snapshot.placed()
	}
	if len(l.segments) > 0 {
		return nil
	}
	s, err := l.create(r.next)
	if err != nil {
		return err
	}
	l.segments = []*segment{s}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return &vfs.SyncError{Path: l.dir, Err: err}
	}
	return nil
}

// settle makes the recovered log durable. A killed process may have left bytes that are only in the
// page cache. If the process exited after a failed fsync, the kernel even considers those pages clean,
// so another fsync would not write them. settle therefore rewrites the last MaxGroup bytes unchanged
// and syncs them. It skips that if the whole log is known to be committed and synced, as after a clean
// stop.
func (r *recoverer) settle() error {
	l := r.log
	l.flushed, l.epochs = r.next, r.epochs
	l.committed.mark, l.committed.wrote = r.safe.Offset, r.safe.Offset
	l.dirty = l.active().base
	r.recovery.Segments = len(l.segments)
	if r.safe.Offset == r.next {
		return nil
	}
	left := int64(MaxGroup)
	buf := make([]byte, max(1, min(scanBuffer, l.Size())))
	for _, s := range slices.Backward(l.segments) {
		if left == 0 {
			break
		}
		from := max(0, s.size-left)
		left -= s.size - from
		for at := from; at < s.size; at += int64(len(buf)) {
			part := buf[:min(int64(len(buf)), s.size-at)]
			if _, err := s.file.ReadAt(part, at); err != nil && !errors.Is(err, io.EOF) {
				return fmt.Errorf("read %s at position %d: %w", s.name, at, err)
			}
			if _, err := s.file.WriteAt(part, at); err != nil {
				return fmt.Errorf("write %s at position %d: %w", s.name, at, err)
			}
		}
		if err := s.file.Sync(); err != nil {
			return &vfs.SyncError{Path: s.name, Err: err}
		}
	}
	return nil
}

// writeEpochs rewrites leader-epoch-checkpoint if it disagrees with the log. The file may have extra
// entries after a truncation and miss some after a crash, and Kafka creates it empty.
func (r *recoverer) writeEpochs() error {
	b, err := vfs.ReadFile(r.log.fs, path.Join(r.log.dir, EpochFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	entries, err := DecodeEpochs(b)
	if err == nil && slices.Equal(entries, r.epochs) {
		return nil
	}
	r.recovery.EpochsRebuilt = true
	r.log.epochsStale = true
	if err := r.log.writeEpochs(); err != nil && !errors.Is(ioFault(err), ErrDiskFull) { // WriteCommitted retries it
		return err
	}
	return nil
}

// state returns the state of the recovered log for the Raft core. The caller adds the checkpoints.
func (r *recoverer) state() raft.LogState {
	return raft.LogState{Start: r.log.segments[0].base, End: r.next, Epochs: slices.Clone(r.log.epochs), Control: r.controls}
}

func latestVersion(controls []raft.ControlAt) int16 {
	for _, c := range slices.Backward(controls) {
		if v, ok := c.Record.(raft.KRaftVersion); ok {
			return v.Version
		}
	}
	return 0
}

func latestVoters(controls []raft.ControlAt) raft.VoterSet {
	for _, c := range slices.Backward(controls) {
		if v, ok := c.Record.(raft.Voters); ok {
			return v.Set
		}
	}
	return nil
}
