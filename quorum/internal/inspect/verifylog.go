package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// logVerifier checks one <topic>-0 directory: first each file, then whether the files agree.
type logVerifier struct {
	*verifier
	LogReport
	names []string
	sizes map[string]int64

	epochFile []raft.OffsetAndEpoch
	epochs    []epochStart // the start of each epoch, as found in the log
	leaders   map[raft.Epoch]raft.LeaderChange
	voters    []votersAt // the voter sets in the log
	version   int16      // newest kraft.version of the log; -1: none

	next    int64  // where the next batch must begin; -1: not known after damage
	last    string // location of the previous batch, for messages
	damaged bool   // the log is damaged, so checks that depend on it are skipped
	cut     bool   // the log ends in a torn tail

	// boundaries maps each checkpoint's end offset to the file position of the log batch that begins
	// there, or to -1 if there is no such batch.
	boundaries map[int64]int64
	bootstrap  *checkpointContent
	// unreliable is the voter set in the header of the newest corrupt checkpoint. It is reported if
	// neither the log nor an intact snapshot has one.
	unreliable  raft.VoterSet
	checkpoints []checkpointContent // the intact ones, ascending
	notPortable notPortable         // among the batches that clients read: the newest checkpoint, and the log after it
}

type epochStart struct {
	raft.OffsetAndEpoch
	file     string
	position int64
}

type votersAt struct {
	offset int64
	set    raft.VoterSet
	file   string
	at     int64 // position of its batch
}

type checkpointContent struct {
	id      raft.OffsetAndEpoch
	file    string
	set     raft.VoterSet
	version int16

	notPortable notPortable
}

// errTorn ends the reading of a log at its torn tail.
var errTorn = errors.New("torn tail")

func (l *logVerifier) run() error {
	first := len(l.report.Findings)
	// The order matters while a member runs. The files "committed" and leader-epoch-checkpoint must never
	// seem ahead of the log, so read them before it. quorum-state must never seem behind the log, so read
	// it last.
	for _, step := range []func() error{l.readSmallFiles, l.readCheckpoints, l.readSegments, l.readState} {
		if err := step(); err != nil {
			return err
		}
	}
	l.checkSegments()
	l.checkCommitted()
	l.checkStart()
	l.checkEpochs()
	l.checkState()
	l.checkCheckpoints()
	l.checkVoters()
	l.checkIdentity()
	l.checkPortable()
	l.Last, l.SoleVoter = l.extent().Last(), l.soleVoter()
	l.advise(l.report.Findings[first:])
	return nil
}

// extent sums up what has been read so far, for the rules of package storage.
func (l *logVerifier) extent() storage.Extent {
	newest, _ := l.newest()
	e := storage.Extent{Segments: l.Segments, Start: l.Start, End: l.End, Epochs: l.Epochs, Snapshot: newest.id, EpochFile: l.epochFile}
	if l.Committed != nil {
		e.Committed = *l.Committed
	}
	return e
}

// soleVoter reports whether the member is the only voter. Unless the member has recorded that, it relies on
// the newest readable voter set, which is outdated if quorum-state names another member.
func (l *logVerifier) soleVoter() bool {
	if sole, known := storage.WasSoleVoter(l.fsys, path.Join(l.dir, l.Name)); known {
		return sole
	}
	var ids []raft.NodeID
	for _, k := range l.Voters {
		ids = append(ids, k.ID)
	}
	other := func(id raft.NodeID) bool { return id != raft.None && id != l.report.Meta.NodeID }
	if s := l.State; s != nil {
		if other(s.Leader) || other(s.Voted.ID) {
			return false
		}
		ids = append(ids, s.Voters...)
	}
	return len(ids) > 0 && !slices.ContainsFunc(ids, other)
}

// advise replaces the general remedies of this log's findings by what a restart does with this directory.
func (l *logVerifier) advise(findings []Finding) {
	newest, hasSnapshot := l.newest()
	covered := false
	if slices.ContainsFunc(findings, func(f Finding) bool { return f.Severity == Damage }) {
		var rest storage.Extent
		rest, covered = storage.DamageIsCovered(l.fsys, path.Join(l.dir, l.Name), newest.id)
		if covered {
			l.Last = rest.Last()
		}
	}
	for i, f := range findings {
		id, isCheckpoint := storage.ParseCheckpointName(path.Base(f.File))
		switch replaces := f.Do == doReplace || f.Do == doUncommitted; {
		case covered && (replaces || f.Do == doCheckpoint), f.Do == doCheckpoint && isCheckpoint && id.Offset == 0 && hasSnapshot:
			findings[i].Do = doCovered
		case f.Do == doReplace && l.SoleVoter:
			findings[i].Do = doSoleVoter
		}
	}
}

func (l *logVerifier) file(name string) string { return path.Join(l.Name, name) }
func (l *logVerifier) has(name string) bool    { return slices.Contains(l.names, name) }
func (l *logVerifier) ran() bool               { return slices.ContainsFunc(l.names, storage.ProvesRun) }

func (l *logVerifier) damage(file, do string, format string, args ...any) {
	l.find(Damage, l.file(file), noPosition, noOffset, do, format, args...)
}

func (l *logVerifier) readSmallFiles() error {
	if l.has(storage.CommittedFile) {
		var err error
		if l.Committed, err = readSmall[raft.OffsetAndEpoch](l.verifier, l.file(storage.CommittedFile), doCommitted); err != nil {
			return err
		}
	}
	if l.has(storage.LacksFile) {
		var err error
		if l.Lacks, err = readSmall[raft.OffsetAndEpoch](l.verifier, l.file(storage.LacksFile), doLacks); err != nil {
			return err
		}
	}
	if l.has(storage.EpochFile) {
		p, err := readSmall[[]raft.OffsetAndEpoch](l.verifier, l.file(storage.EpochFile), doEpochs)
		if err != nil {
			return err
		}
		if p != nil {
			l.epochFile = *p
		}
	}
	if l.has(storage.PartitionFile) {
		id, err := readSmall[raft.UUID](l.verifier, l.file(storage.PartitionFile), doPartition)
		if err != nil {
			return err
		}
		if id != nil && l.Name == storage.DefaultTopic+"-0" && *id != storage.DefaultTopicID {
			l.damage(storage.PartitionFile, doPartition, "topic id %s, expected %s for %s, unless topic.id is configured so", *id,
				storage.DefaultTopicID, storage.DefaultTopic)
		}
	}
	for _, name := range l.names {
		if KindOf(name) == KindProducers {
			if _, err := readSmall[any](l.verifier, l.file(name), doProducers); err != nil {
				return err
			}
		}
	}
	return nil
}

// read is like verifier.inspect, but also reports progress.
func (l *logVerifier) read(name, do string, visit func(Part) error) error {
	was := l.done
	err := l.inspect(l.file(name), do, func(p Part) error {
		l.done = was + p.Position + p.Bytes
		if l.progress != nil {
			l.progress(l.done, l.total)
		}
		return visit(p)
	})
	l.done = was + l.sizes[name]
	return err
}

func (l *logVerifier) readCheckpoints() error {
	l.boundaries = map[int64]int64{}
	for _, name := range l.names {
		if KindOf(name) != KindCheckpoint {
			continue
		}
		c := checkpointContent{file: name}
		var named bool
		c.id, named = storage.ParseCheckpointName(name)
		whole, checker := true, storage.NewCheckpointChecker(c.id)
		err := l.read(name, doCheckpoint, func(p Part) error {
			if b, ok := p.Value.(record.Batch); ok && p.Err == nil && whole && named {
				p.Err = checker.Add(b)
			}
			if p.Err != nil {
				whole = false
				l.find(Damage, l.file(name), p.Position, noOffset, doCheckpoint, "%v", p.Err)
				return nil //nolint:nilerr // the error is already recorded as a finding
			}
			c.notPortable.add(l.file(name), p)
			controls, err := controlsOf(p)
			for _, r := range controls {
				switch r := r.Record.(type) {
				case raft.Voters:
					c.set = r.Set
				case raft.KRaftVersion:
					c.version = r.Version
				case raft.LeaderChange:
				}
			}
			return err
		})
		switch {
		case errors.Is(err, errUnread):
		case err != nil:
			return err
		case !whole:
			l.unreliable = c.set
		case c.id == raft.OffsetAndEpoch{}:
			l.bootstrap = &c
		default:
			l.checkpoints = append(l.checkpoints, c)
			l.boundaries[c.id.Offset] = -1
		}
	}
	slices.SortFunc(l.checkpoints, func(a, b checkpointContent) int { return a.id.Compare(b.id) })
	for _, c := range l.checkpoints {
		l.Checkpoints = append(l.Checkpoints, c.id)
		l.notPortable = c.notPortable
	}
	return nil
}

// controlsOf returns the control records of a part, if it is a control batch.
func controlsOf(p Part) ([]record.Control, error) {
	if b, ok := p.Value.(record.Batch); ok && b.IsControl() {
		return record.DecodeControls(b)
	}
	return nil, nil
}

func (l *logVerifier) readSegments() error {
	l.version, l.leaders = -1, map[raft.Epoch]raft.LeaderChange{}
	var names []string
	var behind int64 // bytes from the start of the current segment to the end of the log
	for _, name := range l.names {
		if KindOf(name) == KindSegment {
			names = append(names, name)
			behind += l.sizes[name]
		}
	}
	l.Segments = len(names)
	for i, name := range names {
		base, _ := storage.ParseSegmentName(name)
		if i == 0 {
			l.Start = base
			l.End = base
			l.next = base
		}
		if i > 0 && l.copied(names[i-1], name, base) {
			l.find(Note, l.file(name), noPosition, base, noAdvice,
				"duplicates the end of the previous segment: a crash left both, and the next start removes this one")
			behind -= l.sizes[name]
			names[i] = names[i-1]
			continue
		}
		if l.next >= 0 && base != l.next {
			if err := l.broken(name, Part{Err: storage.OutOfPlace("the segment begins at offset %d, the previous one ends at %d", base, l.next)},
				behind); err != nil {
				return nil //nolint:nilerr // the torn tail is where the log ends
			}
		}
		l.next = base
		err := l.read(name, doReplace, func(p Part) error {
			if errors.Is(p.Err, errZerosBetween) {
				l.sizes[name], behind = p.Position, behind-p.Bytes
				l.find(Note, l.file(name), p.Position, l.next, noAdvice, "%d zero bytes, and the next segment continues without a gap: "+
					"the next start truncates them", p.Bytes)
				return nil
			}
			if b, ok := p.Value.(record.Batch); ok && p.Err == nil && !l.damaged {
				if err := storage.CheckBatch(b, l.next, l.extent().LastEpoch()); err != nil {
					p.Err = fmt.Errorf("%w (the previous batch: %s)", err, cmp.Or(l.last, "none"))
				}
			}
			if p.Err != nil {
				return l.broken(name, p, behind-p.Position)
			}
			return l.take(name, p)
		})
		switch {
		case errors.Is(err, errTorn):
			return nil
		case errors.Is(err, errUnread):
			l.damaged, l.next = true, -1
		case err != nil:
			return err
		}
		l.Bytes += l.sizes[name]
		behind -= l.sizes[name]
	}
	return nil
}

// copied reports whether a segment only duplicates the end of the previous one, as a crash can leave
// it. It applies the rule of recoverer.copied in package storage.
func (l *logVerifier) copied(before, name string, base int64) bool {
	from, ok := l.boundaries[base]
	return ok && from >= 0 && base < l.next && l.sizes[before]-from == l.sizes[name]
}

// broken records a finding for an invalid part of a segment. It returns errTorn if the part is a torn
// tail, which only an unsynced write leaves, and nil if it is damage.
func (l *logVerifier) broken(name string, p Part, behind int64) error {
	offset := l.next
	torn := !l.damaged && l.extent().WhyNotTorn(behind) == "" && l.torn(name, p)
	if torn && l.Committed != nil {
		why := "a crash left it, and the next start truncates it"
		if l.report.InUse {
			why = "the member may still be writing it"
		}
		l.cut = true
		l.Bytes += p.Position
		if errors.Is(p.Err, ErrZerosAhead) && p.Bytes >= behind {
			l.find(Note, l.file(name), p.Position, offset, noAdvice, "%d zero bytes: a busy member preallocates them; "+
				"after a crash they are a torn tail, which the next start truncates", p.Bytes)
			return errTorn
		}
		l.find(Note, l.file(name), p.Position, offset, noAdvice,
			"torn tail of %d bytes, after the last record known to be committed: %v; %s", behind, p.Err, why)
		return errTorn
	}
	do := doReplace
	if torn {
		do = doUncommitted
	}
	l.damaged, l.next = true, -1
	l.find(Damage, l.file(name), p.Position, offset, do, "%v", p.Err)
	return nil
}

// torn reports whether an interrupted write explains an invalid part of a segment.
func (l *logVerifier) torn(name string, p Part) bool {
	switch {
	case p.Bytes == 0:
		return true // the previous segment lost its end, which left a gap before this one
	case p.Value != nil && !errors.Is(p.Err, storage.ErrOutOfPlace):
		return false
	}
	f, err := l.fsys.Open(path.Join(l.dir, l.file(name)))
	if err != nil {
		return l.report.InUse // the member has just truncated its log
	}
	defer f.Close()
	if torn, err := storage.IsTorn(f, p.Position, max(l.sizes[name], p.Position), l.next); torn || err != nil {
		return torn
	}
	// A running member may have completed the batch since it was first read.
	size, err := f.Size()
	return l.report.InUse && p.Value == nil && err == nil && storage.IsBatch(f, p.Position, size)
}

// take records a valid batch of the log.
func (l *logVerifier) take(name string, p Part) error {
	b := p.Value.(record.Batch)
	l.next, l.End = b.NextOffset(), b.NextOffset()
	l.Batches++
	l.Records += int64(b.Count)
	l.Newest = max(l.Newest, b.MaxTimestamp)
	if newest, _ := l.newest(); b.NextOffset() > newest.id.Offset {
		l.notPortable.add(l.file(name), p)
	}
	if _, ok := l.boundaries[b.BaseOffset]; ok {
		l.boundaries[b.BaseOffset] = p.Position
	}
	controls, err := controlsOf(p)
	if err != nil {
		return err
	}
	for _, c := range controls {
		switch r := c.Record.(type) {
		case raft.LeaderChange:
			l.leaders[b.Epoch] = r
		case raft.KRaftVersion:
			l.version = r.Version
		case raft.Voters:
			l.voters = append(l.voters, votersAt{c.Offset, r.Set, name, p.Position})
		}
	}
	n := len(l.epochs)
	l.last = fmt.Sprintf("%s at position %d", name, p.Position)
	if n > 0 && l.epochs[n-1].Epoch == b.Epoch {
		return nil
	}
	start := raft.OffsetAndEpoch{Offset: b.BaseOffset, Epoch: b.Epoch}
	l.Epochs, l.epochs = append(l.Epochs, start), append(l.epochs, epochStart{start, name, p.Position})
	return nil
}

func (l *logVerifier) readState() error {
	if !l.has(storage.StateFile) {
		if l.ran() {
			l.damage(storage.StateFile, doKeepState, "is missing, although a log exists: this member may have voted in an epoch that no remaining file records")
		}
		return nil
	}
	s, err := readSmall[State](l.verifier, l.file(storage.StateFile), doKeepState)
	l.State = s
	return err
}

// lastEpoch returns the epoch of the log's last batch, or 0 if the log is empty.
func (l *logVerifier) lastEpoch() raft.Epoch {
	if n := len(l.epochs); n > 0 {
		return l.epochs[n-1].Epoch
	}
	return 0
}

// epochBefore returns the epoch of the record before an offset, if the log still has that record.
func (l *logVerifier) epochBefore(offset int64) (raft.Epoch, bool) {
	if offset <= l.Start || offset > l.End {
		return 0, false
	}
	for _, e := range slices.Backward(l.epochs) {
		if e.Offset < offset {
			return e.Epoch, true
		}
	}
	return 0, false
}

// newest returns the newest intact checkpoint, if there is one.
func (l *logVerifier) newest() (checkpointContent, bool) {
	if n := len(l.checkpoints); n > 0 {
		return l.checkpoints[n-1], true
	}
	return checkpointContent{}, false
}
