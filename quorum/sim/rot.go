package sim

import (
	"path"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// rot tracks a member with a flipped bit in a segment or checkpoint, until its files are intact and it
// has caught up. Crashes and network faults continue meanwhile, and all invariants must hold. Only
// faults that could leave no healthy majority are postponed.
//
//	NoRecordIsForgotten  a member that restarts without records that it had flushed knows that it lacks some
type rot struct {
	w *world
	m *member
	// logs holds a copy of the member's log from when the bit flipped, and one from before each restart.
	// The oracle needs them because a leader may still count records that the member acknowledged and then
	// lost.
	logs []shadow
	// readers are the background jobs that were running when the member's files were first found intact
	// again. They may still have the corrupt file open, although it has been deleted.
	readers []*replica.Job
	intact  bool
}

const logDir = dataDir + "/" + storage.DefaultTopic + "-0"

// flipBit flips one bit in the durable part of a random segment or checkpoint of m, and reports
// whether it could. Half of the flips hit the offset or epoch of a batch, which the checksum does not
// cover.
func (w *world) flipBit(d dice, m *member) bool {
	others := func(o *member) bool { return o != m }
	if w.rot != nil || w.rollback != nil || !w.majority(others) || m.disk.log.durable == 0 || len(m.disk.poison) > 0 {
		return false
	}
	names, err := m.disk.mem.List(logDir)
	names = slices.DeleteFunc(names, func(name string) bool {
		name = path.Join(logDir, name)
		return !isSegment(name) && (!isCheckpoint(name) || checkpointID(name).Offset == 0)
	})
	if err != nil || len(names) == 0 {
		return false
	}
	name := path.Join(logDir, names[d.IntN(len(names))])
	raw, _ := vfs.ReadFile(m.disk.mem, name)
	if isSegment(name) {
		raw = raw[:min(int64(len(raw)), m.disk.log.segment(name).synced)]
	}
	starts := []int{0}
	for b, err := range record.All(raw) {
		if err == nil {
			starts = append(starts, starts[len(starts)-1]+b.Size)
		}
	}
	if len(starts) == 1 {
		return false
	}
	// Choose a batch. Prefer the last one, which the member may not know to be committed.
	i := max(d.IntN(len(starts)-1), oneOf(d, 0, len(starts)-2))
	at := starts[i] + oneOf(d, 7, 15, d.IntN(starts[i+1]-starts[i]), d.IntN(starts[i+1]-starts[i]))
	w.flip(m, name, at, byte(1)<<d.IntN(8))
	return true
}

func (w *world) flip(m *member, name string, at int, mask byte) {
	if err := m.disk.mem.Flip(name, int64(at), mask); err != nil {
		panic(err)
	}
	w.rot = &rot{w: w, m: m}
	m.restored = true // its leader may see it return with a shorter log, and report that as a rollback
	w.trace.note(w, "node %d: byte %d of %s flips by %#x", m.id, at, path.Base(name), mask)
	w.rot.remember()
}

// checkRedundantRot leaves a bare majority of the healed voters running, and restarts one of them with a
// flipped bit in log bytes that its snapshot covers. The quorum must commit again within the limit.
func (w *world) checkRedundantRot(d dice, limit time.Duration) {
	leader := w.leader()
	if leader == nil {
		return
	}
	set := w.votersOf(leader)
	voters := slices.DeleteFunc(slices.Clone(w.members), func(m *member) bool { return !w.healed[m.host] || !has(set, m.key) })
	d.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	m := voters[0]
	snapshot := m.replica.Status().Snapshot
	if snapshot == nil || len(m.jobs) > 0 || len(voters) < set.Majority() {
		return
	}
	name := path.Join(logDir, storage.SegmentName(m.replica.Dir().Log.Start()))
	raw, _ := vfs.ReadFile(m.disk.mem, name)
	covered := 0
	for b := range batchesOf(raw) {
		// A corrupt header of the very last batch hides where the log ends, which takes a full repair.
		if b.NextOffset() <= snapshot.Offset && b.NextOffset() < m.disk.log.end {
			covered += b.Size
		}
	}
	if covered == 0 {
		return
	}
	for _, other := range voters[set.Majority():] {
		other.die(true)
		other.barred = true
	}
	w.flip(m, name, d.IntN(covered), byte(1)<<d.IntN(8))
	w.saw(redundantRot)
	m.die(false)
	w.in(0, m.start)
	c := w.clients[0]
	c.probe = nil
	if !w.untilIs(w.now+limit, func() bool { return w.probed(c) }) {
		w.violate("SurvivesRedundantRot", "no append committed within %v after the restart of node %d: %s", limit, m.id, w.situation())
	}
}

// remember keeps a copy of the member's log as it is now.
func (r *rot) remember() {
	l := r.m.disk.log
	l.batches = slices.Clone(l.batches)
	r.logs = append(r.logs, l)
}

// affects reports whether m is the corrupt member.
func (r *rot) affects(m *member) bool { return r != nil && m == r.m }

// blocksFault reports whether a fault of kind k must be skipped until the corruption is repaired.
func (r *rot) blocksFault(k faultKind) bool {
	return r != nil && slices.Contains([]faultKind{loseVoter, loseObserver, changeVoters, changeRashly, upgrade, rollBack}, k)
}

// had reports whether v is the corrupt member and has held the batch durably.
func (r *rot) had(v raft.Voter, b *batch) bool {
	return r != nil && r.w.holder(v) == r.m && slices.ContainsFunc(r.logs, func(l shadow) bool {
		_, durably := l.holds(b)
		return durably
	})
}

// onExit is called before a process of any member ends.
func (r *rot) onExit(m *member) {
	if r.affects(m) {
		r.remember()
	}
}

// restartIfDetected restarts the corrupt member if it has found the corruption, and reports whether it has.
func (r *rot) restartIfDetected(m *member, fatal *raft.Fatal) bool {
	if !r.affects(m) || fatal == nil || fatal.Reason != raft.FatalReason(storage.LogCorrupt) {
		return false
	}
	r.w.trace.member(m, "ends with %s: %s", fatal.Reason, fatal.Message)
	r.w.saw(rotFound)
	m.die(m.io.chance(0.2))
	r.w.in(m.io.about(r.w.plan.down), m.start)
	return true
}

// explains reports whether an error of a member is due to its flipped bit.
func (r *rot) explains(m *member, err error) bool {
	return r.affects(m) && storage.IsToken(err, storage.LogCorrupt)
}

// onOpen is called after each attempt to start a replica, and started is nil if the attempt failed. It
// checks that only the corrupt member has repaired its disk, and that this member knows if it has lost
// records. It also rescans that member's disk, because the repair may have moved files.
func (r *rot) onOpen(m *member, started *replica.Replica) {
	repaired := started != nil && started.Integrity().Corruption != ""
	if !r.affects(m) {
		if repaired {
			m.w.violate("RecoversFromCrash", "node %d repairs a disk that was not corrupted: %s", m.id, started.Integrity().Corruption)
		}
		return
	}
	if repaired && started.Dir().Log.End() == 0 {
		r.w.saw(logQuarantined)
	}
	m.disk.rescan()
	if started == nil || started.Status().Lacks.Offset > 0 || len(r.logs) == 0 {
		return
	}
	if had := r.logs[len(r.logs)-1]; m.disk.log.end < had.durableEnd() {
		r.w.violate("NoRecordIsForgotten", "node %d had flushed up to offset %d, restarts with %d, and would vote as usual",
			m.id, had.durableEnd(), m.disk.log.end)
	}
}

// check ends the fault once the member's files are intact and it has everything that is committed.
func (r *rot) check() {
	if r == nil || !r.m.up || r.m.replica.Dir().Err() != nil || r.m.replica.Status().Lacks.Offset > 0 {
		return
	}
	had := slices.MaxFunc(r.logs, func(a, b shadow) int { return int(a.end - b.end) }).end
	if r.m.disk.log.durableEnd() < min(had, r.w.oracle.committedEnd()) || r.m.seen.highWatermark < 0 {
		return
	}
	corrupt := func(f inspect.Finding) bool {
		return f.Severity == inspect.Damage && path.Base(f.File) != storage.EpochFile
	}
	report, err := inspect.Verify(r.m.disk.mem, dataDir, nil)
	if err != nil || report.Lost() != nil || slices.ContainsFunc(report.Findings, corrupt) {
		return
	}
	if !r.intact {
		r.intact, r.readers = true, slices.Clone(r.m.jobs)
	}
	if !slices.ContainsFunc(r.readers, func(job *replica.Job) bool { return slices.Contains(r.m.jobs, job) }) {
		r.w.rot = nil
	}
}
