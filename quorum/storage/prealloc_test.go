package storage_test

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const (
	busySegment = logDir + "/00000000000000000000.log"
	zerosAhead  = 32 << 10
)

// busy returns a directory that has just had 100 appends of that size, one after each pause.
func busy(t *testing.T, fsys vfs.FS, valueBytes int, pause raft.Instant) *storage.Dir {
	t.Helper()
	o := opts
	o.Preallocate = zerosAhead
	d := open(t, fsys, o)
	enter(t, d, 1)
	for i := range int64(100) {
		if err := d.Log.Append(raft.Instant(i)*pause, batchOf(i, 1, 1, valueBytes)); err != nil {
			t.Fatal(err)
		}
	}
	mustFlush(t, d)
	return d
}

func zerosOf(t *testing.T, fsys vfs.FS, d *storage.Dir) int64 {
	t.Helper()
	return int64(len(readFile(t, fsys, busySegment))) - d.Log.Size()
}

func TestOnlyFrequentSmallAppendsGetZerosAhead(t *testing.T) {
	for _, c := range []struct {
		valueBytes int
		pause      raft.Instant
		want       bool
	}{{10, 1e6, true}, {10, 1e9, false}, {zerosAhead / 4, 1e6, false}} {
		disk := formatted(t)
		d := busy(t, disk, c.valueBytes, c.pause)
		if got := zerosOf(t, disk, d); got > 0 != c.want || got > zerosAhead || d.Log.TrimDue() != raft.Never != c.want {
			t.Errorf("%+v: %d zeros, to be cut off at %d", c, got, d.Log.TrimDue())
		}
	}
}

func TestZerosGoAway(t *testing.T) {
	crashed := func(disk *vfs.Mem) *vfs.Mem { return disk.CrashClone(rand.New(rand.NewPCG(1, 1)), 0) }
	for name, end := range map[string]func(*vfs.Mem, *storage.Dir) (*vfs.Mem, error){
		"at rest":              func(disk *vfs.Mem, d *storage.Dir) (*vfs.Mem, error) { return disk, d.Log.Trim() },
		"durably at a roll":    func(disk *vfs.Mem, d *storage.Dir) (*vfs.Mem, error) { err := d.Log.Roll(); return crashed(disk), err },
		"durably at the close": func(disk *vfs.Mem, d *storage.Dir) (*vfs.Mem, error) { err := d.Close(); return crashed(disk), err },
		"at the next start": func(disk *vfs.Mem, _ *storage.Dir) (*vfs.Mem, error) {
			disk = crashed(disk)
			if torn := open(t, disk, opts).Recovery().Torn; !torn.Zeros || torn.Offset != 100 {
				t.Errorf("found %+v, want zeros at offset 100", torn)
			}
			return disk, nil
		},
	} {
		disk := formatted(t)
		d := busy(t, disk, 10, 0)
		disk, err := end(disk, d)
		if left := zerosOf(t, disk, d); err != nil || left != 0 {
			t.Errorf("%s: %d zeros are left, %v", name, left, err)
		}
	}
}

// A process trims the zeros and exits before that is durable. The next process writes no zeros, and
// its disk is full.
func TestTrimmedZerosDoNotReappearAfterARestart(t *testing.T) {
	disk := formatted(t)
	d := busy(t, disk, 10, 0)
	d.MarkCommitted(0, 100)
	if err := errors.Join(d.WriteCommitted(), d.Log.Trim()); err != nil {
		t.Fatal(err)
	}
	d.Abandon()
	d = open(t, vfs.WithFaults(disk, func(c vfs.Call) error {
		if c.Op == vfs.OpWrite && c.Path == busySegment {
			return syscall.ENOSPC
		}
		return nil
	}), opts)
	if err := d.Log.Roll(); err != nil {
		t.Fatal(err)
	}
	if left := zerosOf(t, disk.CrashClone(rand.New(rand.NewPCG(1, 1)), 0), d); left != 0 {
		t.Errorf("a power cut brings %d zeros back to the middle of the log", left)
	}
}

// After a failed fsync, a file system may bring zeros back even though their truncation was synced.
func TestZerosBetweenSegmentsCostNoRecord(t *testing.T) {
	for name, c := range map[string]struct {
		damage func(segment string) string
		end    int64
	}{
		"one zero":    {func(s string) string { return s + "\x00" }, 101},
		"many":        {func(s string) string { return s + string(make([]byte, zerosAhead)) }, 101},
		"other bytes": {func(s string) string { return s + "\x00\x01" }, 100},
		"zeros for a last batch": {func(s string) string {
			last := len(batchOf(99, 1, 1, 10))
			return s[:len(s)-last] + string(make([]byte, last))
		}, 99},
	} {
		disk := formatted(t)
		d := busy(t, disk, 10, 0)
		d.MarkCommitted(0, 50)
		if err := errors.Join(d.WriteElectionState(raft.ElectionState{Epoch: 1, Leader: raft.None, Voted: raft.NoReplica}, 0, nil), d.Log.Roll()); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, d, batch(100, 1, 1))
		mustClose(t, d)
		writeFile(t, disk, busySegment, c.damage(readFile(t, disk, busySegment)))
		if r, err := inspect.Verify(disk, dataDir, nil); err != nil || !r.Whole() || r.Logs[0].End != c.end {
			t.Errorf("%s: verify says %+v, %v; want a whole log up to %d", name, r, err, c.end)
		}
		d = open(t, disk, opts)
		if d.Log.End() != c.end {
			t.Errorf("%s: the log ends at %d, want %d", name, d.Log.End(), c.end)
		}
		want := d.Log.Size() - max(c.end-100, 0)*int64(len(batch(100, 1, 1)))
		if left := readFile(t, disk.CrashClone(rand.New(rand.NewPCG(1, 1)), 0), busySegment); int64(len(left)) != want {
			t.Errorf("%s: the first segment keeps %d bytes, want the %d of its batches", name, len(left), want)
		}
	}
}

// The power fails while Open replaces a segment with a copy of its end.
func TestZerosBeforeACopyCostNoRecord(t *testing.T) {
	disk := formatted(t)
	d := busy(t, disk, 10, 0)
	if err := d.Log.Roll(); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, d, batch(100, 1, 1))
	mustClose(t, d)
	writeFile(t, disk, logDir+"/00000000000000000099.log", string(batchOf(99, 1, 1, 10)))
	writeFile(t, disk, busySegment, readFile(t, disk, busySegment)+string(make([]byte, 100)))
	if d = open(t, disk, opts); d.Log.End() != 101 || len(d.Recovery().Padded) != 1 {
		t.Errorf("the log ends at %d after %+v, want 101 and zeros cut from one segment", d.Log.End(), d.Recovery())
	}
}

func TestAppendsNeedNoSpaceForPreallocation(t *testing.T) {
	disk, refused := formatted(t), 0
	d := busy(t, vfs.WithFaults(disk, func(c vfs.Call) error {
		if c.Op == vfs.OpWrite && c.Path == busySegment && c.Offset >= 16<<10 {
			refused++
			return syscall.ENOSPC
		}
		return nil
	}), 10, 0)
	if left := zerosOf(t, disk, d); refused == 0 || left != 0 || d.Log.FlushedEnd() != 100 {
		t.Errorf("after %d refused writes the log ends at %d, with %d zeros; want 100 and none", refused, d.Log.FlushedEnd(), left)
	}
}

// After a crash, more than MaxGroup bytes after the last sync would be taken for corruption.
func TestZerosStayWithinOneGroup(t *testing.T) {
	disk := formatted(t)
	d := busy(t, disk, 10, 0)
	synced := d.Log.Size()
	for d.Log.Size()-synced < storage.MaxGroup-2000 {
		mustAppend(t, d, batchOf(d.Log.End(), 1, 1, 1000))
	}
	if behind := d.Log.Size() + zerosOf(t, disk, d) - synced; behind > storage.MaxGroup {
		t.Errorf("%d bytes lie behind the last sync, want at most %d", behind, storage.MaxGroup)
	}
}

func TestInspectWithPreallocatedZeros(t *testing.T) {
	for name, test := range map[string]struct {
		before, meanwhile func(*vfs.Mem, *storage.Dir)
		batches           int
		ahead             bool
	}{
		"at the end of the log":  {batches: 100, ahead: true},
		"written over meanwhile": {meanwhile: func(_ *vfs.Mem, d *storage.Dir) { mustAppend(t, d, batch(100, 1, 1), batch(101, 1, 1)) }, batches: 102, ahead: true},
		"over committed records": {before: func(disk *vfs.Mem, d *storage.Dir) {
			d.MarkCommitted(0, 100)
			mustClose(t, d)
			writeFile(t, disk, busySegment, string(batch(0, 1, 1))+string(make([]byte, 1000)))
		}, batches: 1},
		"before a gap in the log":       {before: func(disk *vfs.Mem, _ *storage.Dir) { writeFile(t, disk, logDir+"/00000000000000000101.log", "") }, batches: 100},
		"before a segment that goes on": {before: func(disk *vfs.Mem, _ *storage.Dir) { writeFile(t, disk, logDir+"/00000000000000000100.log", "") }, batches: 100, ahead: true},
	} {
		disk := formatted(t)
		d := busy(t, disk, 10, 0)
		if test.before != nil {
			test.before(disk, d)
		}
		batches, faults := 0, []error{}
		err := inspect.Inspect(disk, busySegment, func(p inspect.Part) error {
			if p.Err != nil {
				faults = append(faults, p.Err)
			} else if batches++; batches == 1 && test.meanwhile != nil {
				test.meanwhile(disk, d)
			}
			return nil
		})
		if err != nil || batches != test.batches || len(faults) != 1 || errors.Is(faults[0], inspect.ErrZerosAhead) != test.ahead {
			t.Errorf("%s: %d batches, then %v, %v; want %d, and zeros ahead: %t", name, batches, faults, err, test.batches, test.ahead)
		}
	}
}
