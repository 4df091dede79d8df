package inspect

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Kind is the type of a file in a member's directory, derived from its name.
type Kind string

// The kinds of files. A file with a fixed name has that name as its kind.
const (
	KindMeta       Kind = storage.MetaFile
	KindState      Kind = storage.StateFile
	KindEpochs     Kind = storage.EpochFile
	KindPartition  Kind = storage.PartitionFile
	KindCommitted  Kind = storage.CommittedFile
	KindLacks      Kind = storage.LacksFile
	KindOpaque     Kind = storage.OpaqueFile
	KindSoleVoter  Kind = storage.SoleVoterFile
	KindSegment    Kind = "segment"
	KindCheckpoint Kind = "checkpoint"
	KindProducers  Kind = "producer snapshot" // Kafka's <20 digits>.snapshot
	KindSpare      Kind = "room for the next quorum-state"
	KindBallast    Kind = "room for when the disk is full"
	KindLock       Kind = "lock"
	KindLeftover   Kind = "leftover" // left by an interrupted write, or waiting to be deleted; the next start removes it
	KindKafka      Kind = "of Kafka" // an index or offset list of Kafka's, which is never read here
	KindUnknown    Kind = "unknown"
)

// KindOf returns the kind of a file from its base name.
func KindOf(name string) Kind {
	switch name {
	case storage.MetaFile, storage.StateFile, storage.EpochFile, storage.PartitionFile, storage.CommittedFile, storage.LacksFile:
		return Kind(name)
	case storage.OpaqueFile, storage.SoleVoterFile:
		return Kind(name)
	case storage.SpareFile:
		return KindSpare
	case storage.BallastFile:
		return KindBallast
	case storage.LockFile:
		return KindLock
	case "bootstrap.checkpoint": // Kafka before 4.4 kept the first records of its metadata here
		return KindCheckpoint
	}
	if _, ok := storage.ParseSegmentName(name); ok {
		return KindSegment
	}
	if _, ok := storage.ParseCheckpointName(name); ok {
		return KindCheckpoint
	}
	if storage.IsLeftover(name) {
		return KindLeftover
	}
	switch ext := path.Ext(strings.TrimSuffix(name, ".deleted")); {
	case ext == ".snapshot" && ext == path.Ext(name):
		return KindProducers
	case slices.Contains([]string{".index", ".timeindex", ".txnindex", ".snapshot", ".kafka_cleanshutdown"}, ext),
		strings.HasSuffix(name, "-offset-checkpoint"):
		return KindKafka
	}
	return KindUnknown
}

// content is like KindOf, but ignores the suffix of a leftover file (.tmp, .deleted or .part), so it
// tells what such a file contains.
func content(name string) Kind {
	kind := KindOf(name)
	for _, suffix := range []string{".tmp", ".deleted", ".part"} {
		if rest, ok := strings.CutSuffix(name, suffix); ok && kind == KindLeftover {
			return content(rest)
		}
	}
	return kind
}

// Part is a range of a file: one batch, a whole small file, or bytes that cannot be decoded.
type Part struct {
	Position, Bytes int64
	// Value is a record.Batch (valid only during the call), a Meta, a State, a raft.UUID (the topic id), a
	// []raft.OffsetAndEpoch (the epochs), or a raft.OffsetAndEpoch (a committed position). It is nil for
	// bytes that cannot be decoded.
	Value any
	// Err says why the part is invalid, or why it cannot follow the previous parts. Value may be set
	// anyway.
	Err error
	// NotPortable says why some Kafka clients cannot read a batch that is valid (see record.ErrNotPortable).
	NotPortable error
}

// State is the content of quorum-state.
type State struct {
	raft.ElectionState
	Version int16         // of the file's format
	Voters  []raft.NodeID // set only in version 0 of the format
}

// Readable reports whether Inspect can decode a file with this name. Inspect ignores other files.
func Readable(name string) bool {
	switch content(path.Base(name)) {
	case KindOpaque, KindSoleVoter, KindSpare, KindBallast, KindLock, KindLeftover, KindKafka, KindUnknown:
		return false
	default:
		return true
	}
}

// Inspect passes every part of a file to visit, in order, and continues after damage. The file's name
// determines its format. Files of batches are streamed. Nothing is locked or changed. The error is a
// read error or visit's.
func Inspect(fsys vfs.FS, name string, visit func(Part) error) error {
	base := path.Base(name)
	if !Readable(base) {
		return nil
	}
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	kind := content(base)
	if kind == KindSegment || kind == KindCheckpoint {
		w := walker{file: f, size: size, visit: visit, expect: expect{next: -1, epoch: -1}}
		w.zerosFrom, w.later = zerosAt(fsys, name)
		if kind == KindCheckpoint {
			w.snap, w.next = new(snapshot), 0
		}
		for _, suffix := range []string{"", ".tmp", ".deleted"} {
			name := strings.TrimSuffix(base, suffix)
			if id, ok := storage.ParseCheckpointName(name); ok {
				w.snap.id = &id
			}
			if base, ok := storage.ParseSegmentName(name); ok {
				w.next = base
			}
		}
		return w.run()
	}
	if size > maxSmallFile {
		return visit(Part{Bytes: size, Err: fmt.Errorf("%d bytes, expected at most %d", size, maxSmallFile)})
	}
	b, err := vfs.ReadFile(fsys, name)
	if err != nil {
		return err
	}
	p := Part{Bytes: int64(len(b))}
	p.Value, p.Err = parseSmall(kind, b)
	if unexpected, ok := errors.AsType[*unexpectedByteError](p.Err); ok {
		p.Position = unexpected.position
		p.Bytes -= p.Position
	}
	return visit(p)
}

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// maxSmallFile limits the size of a file that is read into memory whole. Even a
// leader-epoch-checkpoint with a million epochs is smaller.
const maxSmallFile = 32 << 20

func parseSmall(kind Kind, b []byte) (any, error) {
	switch kind {
	case KindMeta:
		m, err := storage.DecodeMeta(b)
		if err != nil {
			return nil, err
		}
		return m, exactMeta(b)
	case KindState:
		return parseState(b)
	case KindPartition:
		id, err := storage.DecodePartition(b)
		if err != nil {
			return nil, err
		}
		return id, exact(b, storage.EncodePartition(id))
	case KindProducers:
		return nil, checkProducers(b)
	case KindCommitted, KindLacks:
		p, err := storage.DecodeCommitted(b)
		if err != nil {
			return nil, err
		}
		return p, exact(b, storage.EncodeCommitted(p))
	default:
		entries, err := storage.DecodeEpochs(b)
		if err != nil {
			return nil, err
		}
		if len(b) == 0 {
			return entries, nil
		}
		return entries, exact(b, storage.EncodeEpochs(entries))
	}
}

func parseState(b []byte) (any, error) {
	election, err := storage.DecodeQuorumState(b)
	if err != nil {
		return nil, err
	}
	var more struct {
		Version int16 `json:"data_version"`
		Voters  []struct {
			VoterID *raft.NodeID `json:"voterId"`
		} `json:"currentVoters"`
	}
	if err := json.Unmarshal(b, &more); err != nil {
		return nil, err
	}
	s := State{ElectionState: election, Version: more.Version}
	var voters raft.VoterSet // in the order of the file
	for _, v := range more.Voters {
		if v.VoterID == nil || *v.VoterID < 0 || slices.Contains(s.Voters, *v.VoterID) {
			return s, errors.New("currentVoters: expected distinct, non-negative ids")
		}
		s.Voters = append(s.Voters, *v.VoterID)
		voters = append(voters, raft.Voter{Key: raft.ReplicaKey{ID: *v.VoterID}})
	}
	if !bytes.Contains(b, []byte(storage.StateSum)) {
		return s, exact(b, storage.PlainQuorumState(election, s.Version, voters))
	}
	want := storage.EncodeQuorumState(election, s.Version, voters)
	if !bytes.HasSuffix(b, []byte(" ")) { // a stored file may lack the padding
		want = bytes.TrimRight(want, " ")
	}
	return s, exact(b, want)
}

// unexpectedByteError is the first difference between a small file and the canonical encoding of its
// value. The file may still parse, but no writer produces it.
type unexpectedByteError struct {
	position  int64
	got, want string
}

func (e *unexpectedByteError) Error() string {
	return fmt.Sprintf("%s, expected %s: a member never writes this", e.got, e.want)
}

// exact compares a file with its canonical encoding.
func exact(got, want []byte) error {
	if bytes.Equal(got, want) {
		return nil
	}
	at := 0
	for at < len(got) && at < len(want) && got[at] == want[at] {
		at++
	}
	show := func(b []byte) string {
		if at == len(b) {
			return "the end"
		}
		return fmt.Sprintf("%q", b[at:min(len(b), at+12)])
	}
	return &unexpectedByteError{int64(at), show(got), show(want)}
}

// exactMeta checks that meta.properties has the form that Kafka or a member writes: comments, then
// each key once, in any order.
func exactMeta(b []byte) error {
	var comments, keys []string
	at := int64(0)
	for line := range strings.Lines(string(b)) {
		key, _, _ := strings.Cut(line, "=")
		switch {
		case !strings.HasSuffix(line, "\n"):
			return &unexpectedByteError{at + int64(len(line)), "the end", "a new line"}
		case strings.IndexFunc(line[:len(line)-1], func(r rune) bool { return r < ' ' || r > '~' }) >= 0:
			return &unexpectedByteError{at, fmt.Sprintf("%q", line), "ASCII"}
		case line[0] == '#' && len(keys) == 0:
			comments = append(comments, line)
		case !slices.Contains([]string{"version", "cluster.id", "node.id", "directory.id"}, key), slices.Contains(keys, key):
			return &unexpectedByteError{at, fmt.Sprintf("%q", line), "each of version, cluster.id, node.id and directory.id once"}
		default:
			keys = append(keys, key)
		}
		at += int64(len(line))
	}
	// Accept three forms of leading comments. Kafka writes an empty comment and the time. We write a
	// checksum, which DecodeMeta has already checked. A person who edits the file deletes the checksum
	// line, as DecodeMeta's error advises, and leaves no comment. One corrupt byte cannot remove a whole
	// line.
	n := len(comments)
	if n == 0 || n == 1 && strings.HasPrefix(comments[0], storage.TextSum) {
		return nil
	}
	if n == 2 && comments[0] == "#\n" {
		if _, err := time.Parse("#Mon Jan _2 15:04:05 MST 2006\n", comments[1]); err == nil {
			return nil
		}
	}
	return &unexpectedByteError{0, fmt.Sprintf("%q", comments), "an empty comment and one with the time, or a checksum"}
}

// checkProducers checks the version (1) and the CRC-32C of one of Kafka's producer snapshots.
func checkProducers(b []byte) error {
	if len(b) < 10 || binary.BigEndian.Uint16(b) != 1 {
		return fmt.Errorf("%d bytes of an unknown version, expected at least 10 of version 1", len(b))
	}
	if sum, want := crc32.Checksum(b[6:], crcTable), binary.BigEndian.Uint32(b[2:]); sum != want {
		return fmt.Errorf("CRC is %08x, the file says %08x", sum, want)
	}
	return nil
}

// walker reads a file of batches and continues after damage.
type walker struct {
	file      vfs.File
	size      int64
	visit     func(Part) error
	snap      *snapshot // the state of reading a checkpoint; nil for a segment
	zerosFrom int64     // the lowest offset at which there may be preallocated zeros
	later     []string  // the file names of the segments after this one
	expect
}

// expect describes the previous batch, which the next one must continue.
type expect struct {
	next  int64      // the base offset that the next batch must have; -1 accepts any
	epoch raft.Epoch // the epoch of the previous batch; -1 if there is none
	at    int64      // the file position of the previous batch
}

// snapshot is the state of reading a checkpoint. A Kafka controller numbers the records from 0 without
// gaps, all with the epoch in the file name. A compacted checkpoint keeps the offsets and epochs that
// its batches had in the log.
type snapshot struct {
	id         *raft.OffsetAndEpoch // from the file name
	head, last record.ControlType   // the types of the first control record and of the most recent one
	gaps       bool
	odd        *Part // the first batch whose epoch differs from the name's
	sum        uint32
	torn       bool // damaged bytes were skipped, so sum is incomplete
}

func (w *walker) run() error {
	sc := storage.NewScanner(w.file, 0, w.size)
	for again := int64(-1); ; {
		at := sc.Position()
		b, err := sc.Next()
		if errors.Is(err, io.ErrUnexpectedEOF) && w.shrunk(at) {
			sc.Reset(at, w.size)
			continue
		}
		p := Part{Position: at}
		switch {
		case errors.Is(err, io.EOF):
			return w.end()
		case errors.Is(err, record.ErrShort), errors.Is(err, record.ErrCorrupt):
			to, err2 := storage.NextBatch(w.file, at, w.size, w.next)
			if err2 != nil {
				return err2
			}
			p.Bytes, p.Err = to-at, w.explain(at, to, err)
			// If the batch is valid now, a running member has just written it over preallocated zeros. Read it
			// again, but only once.
			if storage.IsBatch(w.file, at, w.size) && at != again {
				sc.Reset(at, w.size)
				again = at
				continue
			}
			sc.Reset(to, w.size)
			w.next, w.at = -1, at
			if w.snap != nil {
				w.snap.last, w.snap.torn = 0, true
			}
		case err != nil:
			return fmt.Errorf("at position %d: %w", at, err)
		default:
			p.Bytes, p.Value = int64(b.Size), b
			p.Err = cmp.Or(w.follows(at, b), w.holds(at, b))
			if errors.Is(p.Err, record.ErrNotPortable) {
				p.NotPortable, p.Err = p.Err, readable(b)
			}
			if w.snap != nil {
				w.snap.sum = crc32.Update(w.snap.sum, crcTable, b.Raw)
			}
			w.next = b.NextOffset()
			w.epoch = b.Epoch
			w.at = at
			if p.Err != nil {
				w.next = -1 // report the damage only once
			}
		}
		if err := w.visit(p); err != nil {
			return err
		}
	}
}

// shrunk reports whether a running member has truncated the file after position at, and records the
// new size.
func (w *walker) shrunk(at int64) bool {
	size, err := w.file.Size()
	if err != nil || size < at || size >= w.size {
		return false
	}
	w.size = size
	return true
}

// follows checks that a batch's base offset and epoch, which its CRC does not cover, fit the previous
// batch.
func (w *walker) follows(at int64, b record.Batch) error {
	gap := w.next >= 0 && b.BaseOffset != w.next
	if s := w.snap; s != nil && s.id != nil {
		if b.Epoch != s.id.Epoch && s.odd == nil {
			s.odd = &Part{Position: at, Bytes: int64(b.Size), Err: storage.OutOfPlace("epoch %d in a checkpoint of epoch %d", b.Epoch, s.id.Epoch)}
		}
		switch {
		case b.Epoch > s.id.Epoch, b.IsControl() && b.Epoch != s.id.Epoch:
			return s.odd.Err
		case gap && b.IsControl() && b.BaseOffset == s.id.Offset, // our footer is at the offset in the file name
			// The header batch has its own offsets, which may overlap those of the first data batch.
			gap && !b.IsControl() && (b.BaseOffset > w.next || w.at == 0) && b.NextOffset() <= s.id.Offset:
			s.gaps, gap = true, false
		}
	}
	switch {
	case gap && w.epoch < 0:
		return storage.OutOfPlace("base offset %d, expected %d", b.BaseOffset, w.next)
	case gap: // either of the two batches may be the corrupt one
		return storage.OutOfPlace("base offset %d, expected %d after the batch at position %d", b.BaseOffset, w.next, w.at)
	case b.Epoch < 0, b.Epoch < w.epoch && (w.snap == nil || w.at > 0):
		return storage.OutOfPlace("epoch %d after epoch %d at position %d", b.Epoch, w.epoch, w.at)
	}
	return nil
}

// readable reports whether package record can read all records of a batch, whatever their form.
func readable(b record.Batch) error {
	for _, err := range b.Records() {
		if err != nil {
			return err
		}
	}
	return nil
}

// holds validates the records of a batch.
func (w *walker) holds(at int64, b record.Batch) error {
	s := w.snap
	if !b.IsControl() {
		if s != nil {
			s.last = 0
		}
		return b.CheckPortable()
	}
	controls, err := record.DecodeControls(b)
	if err != nil {
		return err
	}
	for _, c := range controls {
		switch {
		case s == nil && c.Record == nil:
			return fmt.Errorf("offset %d: %s in a log", c.Offset, c.Type)
		case s == nil:
			continue
		case at == 0 && s.head == 0:
			s.head = c.Type
			if c.Type != record.TypeSnapshotHeader {
				return fmt.Errorf("offset %d: a checkpoint begins with %s, expected SnapshotHeader", c.Offset, c.Type)
			}
		case s.last == record.TypeSnapshotFooter, c.Type == record.TypeSnapshotHeader:
			return fmt.Errorf("offset %d: %s after %s", c.Offset, c.Type, cmp.Or(s.last, s.head))
		case c.Summed && c.Sum != s.sum && !s.torn:
			s.last = c.Type
			return fmt.Errorf("CRC of the preceding batches is %08x, the SnapshotFooter says %08x: the offset or epoch of a batch has changed", s.sum, c.Sum)
		}
		s.last = c.Type
	}
	return nil
}

// end reports the errors that are only visible at the end of a checkpoint.
func (w *walker) end() error {
	s := w.snap
	switch {
	case s == nil:
		return nil
	case s.head == 0 && s.last != 0:
		return w.visit(Part{Err: errors.New("the checkpoint begins without a SnapshotHeader")})
	case s.last != record.TypeSnapshotFooter:
		return w.visit(Part{Position: w.size, Err: errors.New("the checkpoint ends without a SnapshotFooter")})
	case s.odd != nil && !s.gaps:
		return w.visit(*s.odd)
	}
	return nil
}

// explain improves the error for the damaged bytes in [at, to): it says whether they are only zeros,
// or where valid batches continue.
func (w *walker) explain(at, to int64, err error) error {
	switch zeros, tail := storage.OnlyZeros(w.file, at, to), to == w.size && to-at <= storage.MaxGroup; {
	case zeros && tail && w.next >= w.zerosFrom && at > 0:
		return fmt.Errorf("%w: %d zero bytes", ErrZerosAhead, to-at)
	case zeros && tail && slices.Contains(w.later, storage.SegmentName(w.next)):
		return fmt.Errorf("%w: %d zero bytes", errZerosBetween, to-at)
	case zeros:
		return fmt.Errorf("%w: %d zero bytes", record.ErrCorrupt, to-at)
	case to < w.size:
		return fmt.Errorf("%w; valid batches continue at position %d", err, to)
	}
	return err
}

// ErrZerosAhead is wrapped by the error for a segment's last part if that part may be preallocated
// zeros.
var ErrZerosAhead = fmt.Errorf("%w", record.ErrCorrupt)

// errZerosBetween is like ErrZerosAhead, but for zeros at the end of a segment that is not the last.
// The next segment continues without a gap, so no record is missing. See recoverer.zerosBetween in
// package storage.
var errZerosBetween = fmt.Errorf("%w", ErrZerosAhead)

// zerosAt tells where the named file may end in preallocated zeros. For the last segment, it returns
// the committed offset: zeros may begin there or later. For any other segment, it returns the names of
// the later segments: zeros may begin only at the base offset of one of them.
func zerosAt(fsys vfs.FS, name string) (from int64, later []string) {
	dir, base := path.Dir(name), path.Base(name)
	names, err := fsys.List(dir)
	if err != nil || KindOf(base) != KindSegment {
		return math.MaxInt64, nil
	}
	later = slices.DeleteFunc(names, func(other string) bool { return KindOf(other) != KindSegment || other <= base })
	if len(later) > 0 {
		return math.MaxInt64, later
	}
	raw, _ := vfs.ReadFile(fsys, path.Join(dir, storage.CommittedFile))
	if committed, err := storage.DecodeCommitted(raw); err == nil {
		return committed.Offset, nil
	}
	return 0, nil
}
