package inspect

import (
	"cmp"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// These checks run after verifylog.go has read each file. They report where the files disagree.

func (l *logVerifier) checkSegments() {
	if l.State != nil && l.extent().LacksLog(l.State.Epoch) {
		l.damage(storage.SegmentName(0), doReplace, "is missing, although this member has run until epoch %d", l.State.Epoch)
	}
}

func (l *logVerifier) checkCommitted() {
	if l.Committed == nil {
		if l.Segments > 0 && !l.has(storage.CommittedFile) && l.Batches > 0 {
			l.find(Note, l.file(storage.CommittedFile), noPosition, noOffset, noAdvice,
				"is missing: damage at the end of the log cannot be distinguished from a torn write")
		}
		return
	}
	c, extent := *l.Committed, l.extent()
	switch e, wrong := extent.ContradictsCommitted(); {
	case l.damaged:
	case extent.LacksCommitted():
		l.damage(storage.CommittedFile, doReplace, "all before offset %d was committed and synced, but the log ends at %d", c.Offset, extent.Last().Offset)
	case wrong:
		l.damage(storage.CommittedFile, doReplace, "epoch %d was committed before offset %d, where the log has epoch %d", c.Epoch, c.Offset, e)
	}
}

// checkStart checks that a checkpoint covers the offsets before the start of the log.
func (l *logVerifier) checkStart() {
	c, ok := l.newest()
	switch {
	case !l.extent().LacksSnapshot():
		if l.extent().SnapshotAhead() {
			l.find(Note, l.file(c.file), noPosition, c.id.Offset, noAdvice, "is ahead of the log, which ends at offset %d: "+
				"this is normal after a crash that follows a download or the removal of old segments; the next start begins the log at the checkpoint", l.End)
		}
	case ok:
		l.damage(storage.SegmentName(l.Start), doReplace, "the log starts at offset %d, but the newest intact checkpoint ends at %d: "+
			"the records in between are lost", l.Start, c.id.Offset)
	default:
		l.damage(storage.SegmentName(l.Start), doReplace, "the log starts at offset %d, and no intact checkpoint holds the earlier records", l.Start)
	}
}

// checkEpochs compares leader-epoch-checkpoint with the log. The file may lack uncommitted epochs, and
// may have an epoch without records.
func (l *logVerifier) checkEpochs() {
	if l.damaged || !l.ran() {
		return
	}
	if epoch, wrong := l.extent().ContradictsEpochFile(); wrong {
		l.damage(storage.SegmentName(l.Start), doReplace, "begins in epoch %d, where %s has epoch %d", l.Epochs[0].Epoch, storage.EpochFile, epoch)
		return
	}

	settled := l.Start // epochs that begin before this offset must be in the file
	if l.Committed != nil {
		settled = l.Committed.Offset
	}
	behind := false
	for i, e := range l.epochs {
		f, ok := inEpochs(l.epochFile, e.Epoch)
		switch {
		case ok && f.Offset == e.Offset:
		case ok && i == 0 && f.Offset < l.Start:
			l.find(Warning, l.file(storage.EpochFile), noPosition, f.Offset, doEpochs, "epoch %d begins at offset %d, "+
				"before the log does (%d): this is normal after a crash that follows the removal of old segments", f.Epoch, f.Offset, l.Start)
		case ok:
			l.damage(storage.EpochFile, doEpochs, "epoch %d begins at offset %d, in %s at position %d it begins at %d", f.Epoch, f.Offset, e.file,
				e.position, e.Offset)
		case e.Offset < settled:
			l.damage(storage.EpochFile, doEpochs, "epoch %d is missing, which begins at offset %d in %s at position %d", e.Epoch, e.Offset, e.file, e.position)
		default:
			behind = true
		}
	}
	for _, f := range l.epochFile {
		if _, ok := inEpochs(l.Epochs, f.Epoch); ok || f.Offset < l.Start {
			continue
		}
		switch {
		case f.Offset >= l.End && f.Epoch > l.lastEpoch():
			// The epoch's leader wrote nothing, or its records were truncated.
		case l.Committed != nil && f.Offset >= settled:
			l.find(Warning, l.file(storage.EpochFile), noPosition, f.Offset, doEpochs, "epoch %d begins at offset %d, "+
				"but the log has no such epoch: this is normal after a crash that follows a truncation", f.Epoch, f.Offset)
		default:
			e, _ := l.epochBefore(f.Offset + 1)
			l.damage(storage.EpochFile, doEpochs, "epoch %d begins at offset %d, where the log has epoch %d", f.Epoch, f.Offset, e)
		}
	}
	if behind && !l.report.InUse {
		l.find(Note, l.file(storage.EpochFile), noPosition, noOffset, noAdvice, "is behind the log: the next start writes it again")
	}
}

func inEpochs(entries []raft.OffsetAndEpoch, e raft.Epoch) (raft.OffsetAndEpoch, bool) {
	i := slices.IndexFunc(entries, func(p raft.OffsetAndEpoch) bool { return p.Epoch == e })
	if i < 0 {
		return raft.OffsetAndEpoch{}, false
	}
	return entries[i], true
}

// checkState checks quorum-state against the log. A member stores an epoch before it stores records of
// that epoch.
func (l *logVerifier) checkState() {
	if l.State == nil {
		return
	}
	s := *l.State
	if n := len(l.epochs); n > 0 && !l.damaged && l.lastEpoch() > s.Epoch {
		last := l.epochs[n-1]
		l.damage(storage.StateFile, doKeepState, "epoch %d, but in %s at position %d epoch %d begins", s.Epoch, last.file, last.position, last.Epoch)
	}
	if c, ok := l.newest(); ok && c.id.Epoch > s.Epoch {
		l.damage(storage.StateFile, doKeepState, "epoch %d, but %s has epoch %d", s.Epoch, c.file, c.id.Epoch)
	}
	if n := len(l.epochFile); n > 0 && l.epochFile[n-1].Epoch > s.Epoch {
		l.damage(storage.StateFile, doKeepState, "epoch %d, but %s has epoch %d", s.Epoch, storage.EpochFile, l.epochFile[n-1].Epoch)
	}
	lc, known := l.leaders[s.Epoch]
	if known && s.Leader != raft.None && s.Leader != lc.Leader {
		l.damage(storage.StateFile, doKeepState, "leader %d of epoch %d, whose LeaderChange in the log names %d", s.Leader, s.Epoch, lc.Leader)
	}
	if known && s.Version == 0 && !sameNodes(s.Voters, lc.Voters) {
		l.damage(storage.StateFile, doKeepState, "voters %v in epoch %d, whose LeaderChange in the log names %v", s.Voters, s.Epoch, lc.Voters)
	}
	if s.Version == 0 && s.Voted.ID != raft.None && !slices.Contains(s.Voters, s.Voted.ID) {
		l.damage(storage.StateFile, doKeepState, "a vote for node %d, which is not among the voters %v", s.Voted.ID, s.Voters)
	}
	if s.Version == 1 && s.Voted.DirectoryID.IsZero() != (s.Voted.ID == raft.None) {
		l.find(Warning, l.file(storage.StateFile), noPosition, noOffset, doKeepState, "a vote for node %d with directory id %s, expected both or neither",
			s.Voted.ID, s.Voted.DirectoryID)
	}
}

func sameNodes(a, b []raft.NodeID) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// checkCheckpoints compares the epoch, end offset and voters of each checkpoint with the log, if the
// log still has the checkpoint's last record.
func (l *logVerifier) checkCheckpoints() {
	if l.damaged {
		return
	}
	extent := l.extent()
	// A downloaded snapshot need not agree with the log that it is about to replace.
	replaces := extent.SnapshotAhead() && extent.Committed.Offset < extent.Snapshot.Offset
	for _, c := range l.checkpoints {
		e, known := l.epochBefore(c.id.Offset)
		if !known || replaces && c.id == extent.Snapshot {
			continue
		}
		if e != c.id.Epoch {
			l.find(Damage, l.file(c.file), noPosition, c.id.Offset, doCheckpoint, "is of epoch %d, but the log has epoch %d before offset %d", c.id.Epoch,
				e, c.id.Offset)
			continue
		}
		if l.boundaries[c.id.Offset] < 0 && c.id.Offset != l.End {
			l.find(Warning, l.file(c.file), noPosition, c.id.Offset, doCheckpoint, "ends inside a batch of the log")
		}
		set, known := l.votersBefore(c.id.Offset)
		if known && !slices.EqualFunc(set, c.set, equalVoter) {
			l.find(Damage, l.file(c.file), noPosition, c.id.Offset, doCheckpoint, "has the voters %s, the log %s at that offset", keys(c.set), keys(set))
		}
	}
}

func equalVoter(a, b raft.Voter) bool {
	return a.Key == b.Key && a.KRaft == b.KRaft && slices.Equal(a.Endpoints, b.Endpoints)
}

// votersBefore returns the voter set in effect at an offset, if the log or the bootstrap checkpoint
// has it.
func (l *logVerifier) votersBefore(offset int64) (raft.VoterSet, bool) {
	for _, v := range slices.Backward(l.voters) {
		if v.offset < offset {
			return v.set, true
		}
	}
	if l.Start == 0 && l.bootstrap != nil {
		return l.bootstrap.set, true
	}
	return nil, false
}

func keys(set raft.VoterSet) []raft.ReplicaKey {
	all := []raft.ReplicaKey{}
	for _, v := range set {
		all = append(all, v.Key)
	}
	return all
}

// checkVoters checks that voters change one at a time (KIP-853), which makes consecutive majorities
// overlap.
func (l *logVerifier) checkVoters() {
	var last raft.VoterSet
	if l.Start == 0 && l.bootstrap != nil {
		last = l.bootstrap.set
	}
	if l.Start > 0 && len(l.checkpoints) > 0 && l.checkpoints[0].id.Offset == l.Start {
		last = l.checkpoints[0].set
	}
	for _, v := range l.voters {
		switch n := changes(last, v.set); {
		case n <= 1 || len(last) == 0:
		case len(v.set) == 1:
			l.find(Note, l.file(v.file), v.at, v.offset, noAdvice, "of the voters %s only %s is left: the quorum was recovered here (quorum recover)",
				keys(last), v.set[0].Key)
		default:
			l.find(Warning, l.file(v.file), v.at, v.offset, noAdvice, "the voters change from %s to %s: expected one at a time", keys(last), keys(v.set))
		}
		last = v.set
	}
	if c, ok := l.newest(); ok && (l.extent().SnapshotAhead() || len(l.voters) == 0 || l.voters[len(l.voters)-1].offset < c.id.Offset) {
		last = c.set
	}
	if len(last) == 0 {
		last = l.unreliable
	}
	if len(last) == 0 && l.bootstrap != nil {
		last = l.bootstrap.set
	}
	l.Voters = keys(last)
}

// changes counts the voters that are only in one of the sets.
func changes(a, b raft.VoterSet) (n int) {
	for _, pair := range [][2]raft.VoterSet{{a, b}, {b, a}} {
		for _, v := range pair[0] {
			if w, ok := pair[1].ByID(v.Key.ID); !ok || w.Key != v.Key {
				n++
			}
		}
	}
	return n
}

// checkIdentity checks that the node id and directory id in meta.properties agree with the voter set.
func (l *logVerifier) checkIdentity() {
	m := l.report.Meta
	if m.DirectoryID.IsZero() {
		return
	}
	for _, k := range l.Voters {
		switch {
		case k.DirectoryID == m.DirectoryID && k.ID != m.NodeID:
			l.find(Damage, storage.MetaFile, noPosition, noOffset, doMeta,
				"node.id=%d, but directory.id=%s is that of voter %d", m.NodeID, m.DirectoryID, k.ID)
		case k.ID != m.NodeID || k.DirectoryID == m.DirectoryID || k.DirectoryID.IsZero():
		case !l.ran():
			l.find(Damage, storage.MetaFile, noPosition, noOffset, doMeta, "directory.id=%s, but it was formatted for voter %s", m.DirectoryID, k)
		default:
			l.find(Warning, storage.MetaFile, noPosition, noOffset, doMeta,
				"directory.id=%s, but the voter is %s: on this disk the member is an observer", m.DirectoryID, k)
		}
	}
	if version, want := cmp.Or(max(l.version, 0), l.knownVersion()), l.State; want != nil && want.Version == 1 && version == 0 {
		l.find(Warning, l.file(storage.StateFile), noPosition, noOffset, noAdvice, "is of version 1, but kraft.version is 0")
	}
}

// knownVersion returns the kraft.version in the newest checkpoint.
func (l *logVerifier) knownVersion() int16 {
	if c, ok := l.newest(); ok {
		return c.version
	}
	if l.bootstrap != nil {
		return l.bootstrap.version
	}
	return 0
}
