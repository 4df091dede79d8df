package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

var laterElection = raft.ElectionState{Epoch: 40, Leader: raft.None, Voted: raft.NoReplica}

// elect appends the batch with which a leader opens an epoch.
func elect(t *testing.T, d *storage.Dir, epoch raft.Epoch, more ...raft.ControlRecord) {
	t.Helper()
	change := raft.LeaderChange{Leader: 1, Voters: []raft.NodeID{1}}
	mustAppend(t, d, record.EncodeLeaderControl(d.Log.End(), epoch, 1000, append([]raft.ControlRecord{change}, more...)...))
}

// smallDirectory returns what a killed member leaves: two snapshots with gaps, three segments, and flushed
// batches above the committed offset. Its quorum-state is many epochs ahead, so that it does not reveal a
// wrong epoch. If lastOpens is set, the last batch opens an epoch.
func smallDirectory(t *testing.T, lastOpens bool) *vfs.Mem {
	t.Helper()
	fsys := formatted(t)
	d := open(t, fsys, opts)
	defer d.Abandon()
	must(t, d.WriteElectionState(laterElection, 1, voters()))
	put := func(epoch raft.Epoch, keys ...string) {
		for _, key := range keys {
			mustAppend(t, d, ok(record.NewBuilder(1000, record.None).Append(1000, []byte(key), fmt.Append(nil, d.Log.End())).Build(d.Log.End(), epoch)))
		}
		mustFlush(t, d)
	}
	elect(t, d, 1, raft.KRaftVersion{Version: 1}, raft.Voters{Set: voters()})
	put(1, "a")
	compactTo(t, d, d.Log.End())
	must(t, d.Log.Roll())
	elect(t, d, 4)
	put(4, "c", "c", "d")
	compactTo(t, d, d.Log.End())
	put(4, "e")
	d.MarkCommitted(0, d.Log.End())
	must(t, d.Log.Roll())
	put(4, "f")
	elect(t, d, 8)
	mustAppend(t, d, ok(record.NewBuilder(1000, record.None).Append(1000, []byte("zeros"), make([]byte, 1100)).Build(d.Log.End(), 8)))
	if put(8, "g"); lastOpens {
		elect(t, d, 12)
	}
	mustFlush(t, d)
	must(t, d.WriteCommitted())
	if report := verify(t, clone(fsys)); !report.Whole() { // or no test could show that verify finds their damage
		t.Fatalf("the intact directory has the findings %v", report.Findings)
	}
	return fsys
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func clone(fsys *vfs.Mem) *vfs.Mem { return fsys.CrashClone(rand.New(rand.NewPCG(0, 0)), 1) }

func allFiles(fsys vfs.FS) []string {
	files := []string{dataDir + "/meta.properties"}
	for _, name := range ok(fsys.List(logDir)) {
		files = append(files, path.Join(logDir, name))
	}
	return files
}

// eachFlip calls fn for one bit of every byte of every file, and for every bit that a batch's CRC does not cover.
func eachFlip(t *testing.T, fsys *vfs.Mem, fn func(name string, at int64, mask byte)) {
	t.Helper()
	for _, name := range allFiles(fsys) {
		raw := []byte(readFile(t, fsys, name))
		unprotected, start := map[int]bool{}, 0
		for b, err := range record.All(raw) {
			for i := 0; i < 17 && err == nil; i++ {
				unprotected[start+i] = true
			}
			start += b.Size
		}
		for at := range raw {
			for bit := range 8 {
				if bit == at%8 || unprotected[at] {
					fn(name, int64(at), 1<<bit)
				}
			}
		}
	}
}

// observable is everything that a member takes from its directory.
func observable(d *storage.Dir) (string, error) {
	var out bytes.Buffer
	s := d.LogState()
	fmt.Fprintln(&out, d.Meta(), d.ElectionState(), s.End, s.Epochs, s.Control, s.Lacks)
	for _, from := range []int64{d.Log.Start(), -1} { // as a follower reads, and as a client does
		read := d.Log.Read
		if from < 0 {
			read, from = d.ReadFrom, 0
		}
		for from < s.End {
			raw, err := read(nil, from, 150, s.End)
			if err != nil {
				return "", err
			}
			if len(raw) == 0 {
				return "", fmt.Errorf("nothing to read at offset %d", from)
			}
			out.Write(raw)
			for h, err := range record.Headers(raw) {
				if err != nil {
					return "", err
				}
				from = h.NextOffset()
			}
		}
	}
	return out.String(), nil
}

func TestEveryFlippedByteIsDetectedOrHarmlessAtStartup(t *testing.T) {
	need.Long(t)
	for _, lastOpens := range []bool{false, true} {
		fsys := smallDirectory(t, lastOpens)
		want := ok(observable(open(t, clone(fsys), opts)))
		detected := 0
		eachFlip(t, fsys, func(name string, at int64, mask byte) {
			if lastOpens && !strings.HasSuffix(name, "9.log") {
				return // only the last segment differs
			}
			disk := clone(fsys)
			must(t, disk.Flip(name, at, mask))
			report := ok(inspect.Verify(disk, dataDir, nil))
			d, err := storage.Open(disk, dataDir, opts)
			if err == nil {
				defer d.Abandon()
			}
			if _, fault := errors.AsType[*storage.Fault](err); fault || err == nil && len(d.Recovery().Damaged) > 0 {
				if detected++; report.Whole() {
					t.Errorf("%s, byte %d ^ %#x: verify finds no damage, but Open does: %v", name, at, mask, err)
				}
				return
			}
			must(t, err)
			if got, err := observable(d); got != want {
				t.Errorf("%s, byte %d ^ %#x: the directory opens with other content (%v, %+v)", name, at, mask, err, d.Recovery())
			}
		})
		if detected < 1000 {
			t.Errorf("only %d flips were detected: the test does not reach the data", detected)
		}
	}
}

func TestEveryFlippedByteIsDetectedOrHarmlessWhileRunning(t *testing.T) {
	need.Long(t)
	fsys := smallDirectory(t, true)
	snapshot := func(d *storage.Dir, disk vfs.FS) (string, error) {
		info, err := ok(d.BeginCompaction(storage.CompactOptions{UpTo: d.Log.End()})).Run()
		if err != nil {
			return "", err
		}
		return readFile(t, disk, fmt.Sprintf("%s/%020d-%010d.checkpoint", logDir, info.ID.Offset, info.ID.Epoch)), nil
	}
	uses := map[string]func(*storage.Dir, vfs.FS) (string, error){
		"reads":      func(d *storage.Dir, _ vfs.FS) (string, error) { return observable(d) },
		"compaction": snapshot,
	}
	for use, result := range uses {
		disk := clone(fsys)
		want := ok(result(open(t, disk, opts), disk))
		eachFlip(t, fsys, func(name string, at int64, mask byte) {
			if ext := path.Ext(name); ext != ".log" && ext != ".checkpoint" {
				return // not read while running
			}
			disk := clone(fsys)
			d := open(t, disk, opts)
			defer d.Abandon()
			must(t, disk.Flip(name, at, mask))
			got, err := result(d, disk)
			if got != want && (!storage.IsToken(err, storage.LogCorrupt) || d.Err() == nil) {
				t.Errorf("%s, byte %d ^ %#x: %s gave another result, with error %v", name, at, mask, use, err)
			}
		})
	}
}

// scrub runs a whole pass in small steps.
func scrub(d *storage.Dir) ([]storage.Damaged, error) {
	for s, done := d.BeginScrub(), false; !done; {
		var err error
		if done, err = s.Step(100); err != nil {
			return nil, err
		}
	}
	return d.ScrubSmallFiles()
}

// derived reports whether the next start writes the file again anyway.
func derived(name string) bool {
	return slices.Contains([]string{"leader-epoch-checkpoint", "quorum-state.tmp"}, path.Base(name))
}

func TestScrubFindsEveryFlippedByteAndEveryDeletedFile(t *testing.T) {
	fsys := smallDirectory(t, true)
	if rewritten, err := scrub(open(t, clone(fsys), opts)); err != nil || rewritten != nil {
		t.Fatalf("in an intact directory the scrub finds %v, %v", rewritten, err)
	}
	check := func(name, what string, damage func(*vfs.Mem) error) {
		if derived(name) {
			return
		}
		disk := clone(fsys)
		d := open(t, disk, opts)
		defer d.Abandon()
		must(t, damage(disk))
		rewritten, err := scrub(d)
		repaired := err == nil && len(rewritten) == 1 && readFile(t, disk, name) == readFile(t, fsys, name)
		if !repaired && !storage.IsToken(err, storage.LogCorrupt) {
			t.Errorf("%s, %s: the scrub rewrote %v, with error %v", name, what, rewritten, err)
		}
	}
	eachFlip(t, fsys, func(name string, at int64, mask byte) {
		check(name, fmt.Sprintf("byte %d ^ %#x", at, mask), func(disk *vfs.Mem) error { return disk.Flip(name, at, mask) })
	})
	for _, name := range allFiles(fsys) {
		check(name, "deleted", func(disk *vfs.Mem) error { return disk.Remove(name) })
	}
}

func TestScrubSkipsWhatIsCleanedOrTruncatedMeanwhile(t *testing.T) {
	for steps := range 40 {
		d := open(t, smallDirectory(t, true), opts)
		s, done := d.BeginScrub(), false
		for i := 0; i <= steps || !done; i++ {
			if i == steps {
				must(t, d.Log.Truncate(d.Log.Committed()))
				must(t, d.BeginClean(storage.CleanOptions{HighWatermark: d.Log.Committed(), MaxBytes: 1}).Run())
			}
			var err error
			if done, err = s.Step(50); err != nil {
				t.Fatalf("after %d steps: %v", steps, err)
			}
		}
		d.Abandon()
	}
}

func TestMissingFilesAreDetectedAtStartup(t *testing.T) {
	for _, gone := range []string{"", "4.log", ".log", ".log .checkpoint committed", "quorum-state"} { // suffixes
		fsys := smallDirectory(t, false)
		for _, name := range allFiles(fsys)[1:] {
			if slices.ContainsFunc(strings.Split(gone, " "), func(suffix string) bool { return strings.HasSuffix(name, suffix) }) {
				must(t, fsys.Remove(name))
			}
		}
		if report := ok(inspect.Verify(fsys, dataDir, nil)); report.Whole() {
			t.Errorf("without *%s: verify finds no damage", gone)
		}
		if _, err := storage.Open(fsys, dataDir, opts); !storage.Repairable(err) && !storage.IsToken(err, storage.StateFileCorrupt) {
			t.Errorf("without *%s: Open returns %v", gone, err)
		}
	}
}

// A running member knows where its log ends, although the next process would take the damage for a torn write.
func TestShortenedLogIsRememberedAcrossTheRestart(t *testing.T) {
	fsys := smallDirectory(t, false)
	d := open(t, fsys, opts)
	end := at(d.Log.End(), 8)
	must(t, ok(fsys.OpenReadWrite(logDir+"/00000000000000000009.log")).Truncate(100))
	if _, err := scrub(d); !storage.IsToken(err, storage.LogCorrupt) {
		t.Fatalf("the scrub returns %v", err)
	}
	must(t, d.RecordEnd())
	d.Abandon()
	if s := open(t, fsys, opts).LogState(); s.Lacks != end || s.End >= end.Offset {
		t.Errorf("the log ends at %d and lacks %v, want it to lack %v", s.End, s.Lacks, end)
	}
}

// A read stays valid if the uncommitted tail is truncated between its look at the index and its read of the file.
func TestTruncationDuringAReadIsNoFault(t *testing.T) {
	for name, read := range map[string]func(d *storage.Dir, upTo int64) error{
		"compaction": func(d *storage.Dir, upTo int64) error {
			_, err := ok(d.BeginCompaction(storage.CompactOptions{UpTo: upTo})).Run()
			return err
		},
		"Read":     func(d *storage.Dir, upTo int64) error { _, err := d.Log.Read(nil, upTo-1, 1<<20, upTo); return err },
		"Find":     func(d *storage.Dir, upTo int64) error { _, err := d.Log.Find(upTo-1, 1<<20, upTo); return err },
		"ReadFrom": func(d *storage.Dir, upTo int64) error { _, err := d.ReadFrom(nil, upTo-1, 1<<20, upTo); return err },
		"FindFrom": func(d *storage.Dir, upTo int64) error { _, err := d.FindFrom(upTo-1, 1<<20, upTo); return err },
	} {
		const upTo = 10
		var truncate *storage.Log
		d := open(t, vfs.WithFaults(smallDirectory(t, false), func(c vfs.Call) error {
			if log := truncate; log != nil && c.Op == vfs.OpRead && strings.HasSuffix(c.Path, "9.log") {
				truncate = nil
				return log.Truncate(upTo)
			}
			return nil
		}), opts)
		truncate = d.Log
		if err := read(d, upTo); err != nil || truncate != nil || d.Err() != nil {
			t.Errorf("%s: %v; truncated: %v", name, err, truncate == nil)
		}
		d.Abandon()
	}
}

func TestQuarantineSurvivesAPowerFailureAtEveryCall(t *testing.T) {
	const segment = "/00000000000000000009.log"
	fsys := smallDirectory(t, false)
	must(t, fsys.Rot(logDir+segment, 7))
	corrupt := readFile(t, fsys, logDir+segment)
	rng := rand.New(rand.NewPCG(1, 1))
	for call, finished := int64(1), false; !finished; call++ {
		for _, survives := range []float64{0, 0.5, 1} {
			disk, calls := clone(fsys), int64(0)
			_, err := storage.Quarantine(vfs.WithFaults(disk, func(vfs.Call) error {
				if calls++; calls >= call {
					return syscall.EIO
				}
				return nil
			}), dataDir, opts, 1000)
			finished = err == nil
			disk = disk.CrashClone(rng, survives)
			d, err := storage.Open(disk, dataDir, opts)
			if storage.Repairable(err) && !finished {
				ok(storage.Quarantine(disk, dataDir, opts, 1000))
				d, err = storage.Open(disk, dataDir, opts)
			}
			if err != nil {
				t.Fatalf("call %d: %v", call, err)
			}
			if s := d.LogState(); s.End != 0 || s.Lacks != at(9, laterElection.Epoch+1) || d.ElectionState() != laterElection || len(s.Control) == 0 {
				t.Fatalf("call %d: opened with %+v and %+v", call, s, d.ElectionState())
			}
			if readFile(t, disk, logDir+".damaged-1"+segment) != corrupt {
				t.Fatalf("call %d: the corrupt segment was not kept", call)
			}
			d.Abandon()
		}
	}
}

func TestARemovedLacksFileStaysRemovedAfterAPowerFailure(t *testing.T) {
	fsys := formatted(t)
	d := open(t, fsys, opts)
	for _, p := range []raft.OffsetAndEpoch{at(9, 5), {}} {
		if err := d.WriteLacks(p); err != nil {
			t.Fatal(err)
		}
		if got := open(t, fsys.CrashClone(rand.New(rand.NewPCG(1, 1)), 0), opts).LogState().Lacks; got != p {
			t.Errorf("after a power failure the log lacks %v, want %v", got, p)
		}
	}
}
