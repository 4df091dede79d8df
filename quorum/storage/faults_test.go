package storage_test

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// An unreadable quorum-state is refused and left unchanged. One that is merely unusual is accepted.
//
// Scenario ST-05 of hack/verify/testdata/conformance.md.
func TestDamagedStateFile(t *testing.T) {
	good := `{"leaderId":-1,"leaderEpoch":7,"votedId":2,"votedDirectoryId":"AQIDBAUGBwgJCgsMDQ4PEA","data_version":1}`
	v0 := `{"clusterId":"","leaderId":1,"leaderEpoch":7,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}`
	voted2 := raft.ElectionState{Epoch: 7, Leader: raft.None, Voted: raft.ReplicaKey{ID: 2, DirectoryID: mustUUID("AQIDBAUGBwgJCgsMDQ4PEA")}}
	for _, tt := range []struct {
		name, content string
		want          raft.ElectionState // Epoch 0: refused
	}{
		{"empty", "", raft.ElectionState{}},
		{"half", good[:len(good)/2], raft.ElectionState{}},
		{"garbage", "\x00\x01\x02", raft.ElectionState{}},
		{"no version", strings.Replace(good, `,"data_version":1`, "", 1), raft.ElectionState{}},
		{"version 2", strings.Replace(good, `version":1`, `version":2`, 1), raft.ElectionState{}},
		{"no vote", strings.Replace(good, `"votedId":2,`, "", 1), raft.ElectionState{}},
		{"v0 without voters", strings.Replace(v0, `"currentVoters":[{"voterId":1}],`, "", 1), raft.ElectionState{}},
		{"epoch below 0", strings.Replace(good, `:7`, `:-7`, 1), raft.ElectionState{}},
		{"bad directory", strings.Replace(good, `AQID`, `----====`, 1), raft.ElectionState{}},
		{"good", good, voted2},
		{"newline and a new field", good[:len(good)-1] + `,"extra":1}` + "\n", voted2},
		{"version 0", v0, raft.ElectionState{Epoch: 7, Leader: 1, Voted: raft.ReplicaKey{ID: raft.None}}},
	} {
		fsys := formatted(t)
		mustClose(t, open(t, fsys, opts))
		writeFile(t, fsys, logDir+"/quorum-state", tt.content)
		writeFile(t, fsys, logDir+"/quorum-state.tmp", "stale")
		d, err := storage.Open(fsys, dataDir, opts)
		if tt.want.Epoch == 0 {
			if !storage.IsToken(err, storage.StateFileCorrupt) || !strings.Contains(err.Error(), logDir+"/quorum-state") {
				t.Errorf("%s: %v", tt.name, err)
			}
			if got := readFile(t, fsys, logDir+"/quorum-state"); got != tt.content {
				t.Errorf("%s: the file was changed to %q", tt.name, got)
			}
			continue
		}
		if err != nil || d.ElectionState() != tt.want {
			t.Errorf("%s: %v, %v", tt.name, err, d)
			continue
		}
		if got := readFile(t, fsys, logDir+"/quorum-state.tmp"); len(got) != 512 {
			t.Errorf("%s: the spare has %d bytes", tt.name, len(got))
		}
		d.Abandon()
	}
}

// quorum-state may be missing only if no member has run in the directory. Otherwise the member might
// vote twice.
func TestMissingStateFile(t *testing.T) {
	for _, tt := range []struct {
		name   string
		remove []string
		token  storage.Token
	}{
		{"log is there", []string{"quorum-state"}, storage.StateFileCorrupt},
		{"only the epoch checkpoint is there", []string{"quorum-state", "00000000000000000000.log", "committed"}, storage.StateFileCorrupt},
		{"only committed is there", []string{"quorum-state", "00000000000000000000.log", "leader-epoch-checkpoint"}, storage.StateFileCorrupt},
		{"log is gone but the state is there", []string{"00000000000000000000.log"}, storage.LogCorrupt},
		{"nothing is there", []string{"quorum-state", "00000000000000000000.log", "leader-epoch-checkpoint", "committed"}, ""},
	} {
		fsys := formatted(t)
		d := open(t, fsys, opts)
		mustAppend(t, d, batch(0, 9, 3))
		mustFlush(t, d)
		d.MarkCommitted(0, 3)
		mustClose(t, d)
		for _, name := range tt.remove {
			if err := fsys.Remove(path.Join(logDir, name)); err != nil {
				t.Fatal(err)
			}
		}
		d, err := storage.Open(fsys, dataDir, opts)
		if tt.token == "" && err != nil || tt.token != "" && !storage.IsToken(err, tt.token) {
			t.Errorf("%s: %v, want token %q", tt.name, err, tt.token)
		}
		if err == nil {
			d.Abandon()
		}
	}
}

// tail prepares a log of three committed batches and an uncommitted one, and returns the position of
// the last.
func tail(t *testing.T) (fsys *vfs.Mem, segment string, from, size int64) {
	fsys = formatted(t)
	d := open(t, fsys, opts)
	mustAppend(t, d, batch(0, 1, 3), batch(3, 1, 3), batch(6, 1, 3))
	mustFlush(t, d)
	d.MarkCommitted(0, 9)
	if err := d.WriteCommitted(); err != nil {
		t.Fatal(err)
	}
	from = d.Log.Size()
	mustAppend(t, d, batchOf(9, 1, 20, 300))
	size = d.Log.Size()
	d.Abandon()
	return fsys, logDir + "/00000000000000000000.log", from, size
}

// Open keeps the log up to its last complete batch, for any kind of torn tail and for a cut at each
// byte of the last batch.
func TestTornTail(t *testing.T) {
	whole, segment, from, size := tail(t)
	rng := rand.New(rand.NewPCG(3, 3))
	noise := make([]byte, 5000)
	for i := range noise {
		noise[i] = byte(rng.Uint32())
	}
	type damage struct {
		name string
		cut  int64 // size to cut to
		zero int64 // zero from here
		add  []byte
		end  int64 // the log's end after the start
	}
	cases := []damage{
		{"whole", size, size, nil, 29},
		{"last 4 KiB zeroed", size, size - 4096, nil, 9},
		{"4 MiB of zeros", size, size, make([]byte, 4<<20), 29},
		{"noise", size, size, noise, 29},
		{"half a batch and noise", size - 100, size, noise, 9},
	}
	step := int64(1)
	if testing.Short() {
		step = 97
	}
	for cut := from; cut < size; cut += step {
		cases = append(cases, damage{fmt.Sprintf("cut at %d of [%d, %d)", cut, from, size), cut, size, nil, 9})
	}
	for _, tt := range cases {
		fsys := clone(whole)
		f, err := fsys.OpenReadWrite(segment)
		if err != nil {
			t.Fatal(err)
		}
		_ = f.Truncate(tt.cut)
		if tt.zero < tt.cut {
			_, _ = f.WriteAt(make([]byte, tt.cut-tt.zero), tt.zero)
		}
		_, _ = f.WriteAt(tt.add, tt.cut)
		damagedSize, _ := f.Size()
		_ = f.Close()
		d, err := storage.Open(fsys, dataDir, opts)
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
			continue
		}
		if got := d.Log.End(); got != tt.end {
			t.Errorf("%s: end %d, want %d", tt.name, got, tt.end)
		}
		wantSize := from
		if tt.end == 29 {
			wantSize = size
		}
		torn := d.Recovery().Torn
		if d.Log.Size() != wantSize || torn.Bytes != damagedSize-wantSize || torn.Bytes > 0 && (torn.Position != wantSize || torn.Offset != tt.end || torn.File != segment) {
			t.Errorf("%s: log of %d bytes, recovery %+v", tt.name, d.Log.Size(), torn)
		}
		if tt.cut > from && tt.cut%37 != 0 && tt.cut < size {
			d.Abandon()
			continue
		}
		// The log continues from there, and the truncated bytes do not reappear.
		mustAppend(t, d, opening(tt.end, 2, 1))
		mustClose(t, d)
		d = open(t, fsys, opts)
		if d.Log.End() != tt.end+1 || d.Recovery().Torn.Bytes != 0 {
			t.Errorf("%s: after another start: end %d, %+v", tt.name, d.Log.End(), d.Recovery().Torn)
		}
		d.Abandon()
	}
}

// A flipped bit below the committed offset is fatal, and so is damage that is followed by more than
// MaxGroup bytes. The error names the segment, position and offset, and nothing is truncated.
func TestDamageBelowCommittedIsFatal(t *testing.T) {
	fsys, segment, from, _ := tail(t)
	whole := readFile(t, fsys, segment)
	starts := batchStarts(inspect.KindSegment, whole)
	check := func(name, content, place string) {
		t.Helper()
		writeFile(t, fsys, segment, content)
		_, err := storage.Open(fsys, dataDir, opts)
		if !storage.IsToken(err, storage.LogCorrupt) {
			t.Fatalf("%s: %v", name, err)
		}
		if !strings.Contains(err.Error(), place) {
			t.Errorf("%s: %q, want %s", name, err, place)
		}
		if readFile(t, fsys, segment) != content {
			t.Fatalf("%s: the segment was changed", name)
		}
	}
	place := func(i int) string { return fmt.Sprintf("%s at position %d, offset %d: ", segment, starts[i], 3*i) }
	for i, start := range starts[:3] {
		for at := start; at < starts[i+1]; at++ {
			for bit := range 8 {
				if testing.Short() && (at*8+bit)%31 != 0 {
					continue
				}
				b := []byte(whole)
				b[at] ^= 1 << bit
				want := place(i)
				epoch := int32(binary.BigEndian.Uint32(b[start+12:])) // no checksum covers the epoch
				if i == 0 && (epoch == 0 || epoch > 1) {
					want = place(1) // any epoch is plausible for the first batch, but the second contradicts it
				}
				check(fmt.Sprintf("bit %d flipped at %d of %d", bit, at, from), string(b), want)
			}
		}
	}
	check("log lost behind the committed offset", whole[:starts[2]+10], place(2))
	check("log lost at the end of a batch", whole[:starts[2]], logDir+" ends at offset 6, but all before offset 9 ")
	check("log empty", "", logDir+" ends at offset 0, but all before offset 9 ")
	check("more than a group behind the damage", whole[:from+100]+strings.Repeat("x", storage.MaxGroup), place(3))
}

func TestDamageInAnotherSegment(t *testing.T) {
	for _, tt := range []struct {
		name   string
		damage func(fsys *vfs.Mem)
		end    int64 // -1: LOG_CORRUPT
	}{
		{"segment in the middle missing, nothing committed", func(fsys *vfs.Mem) { _ = fsys.Remove(logDir + "/00000000000000000004.log") }, 4},
		{"cut inside the first", func(fsys *vfs.Mem) {
			f, _ := fsys.OpenReadWrite(logDir + "/00000000000000000002.log")
			_ = f.Truncate(50)
		}, 2},
	} {
		fsys := formatted(t)
		o := opts
		o.SegmentBytes = 100
		d := open(t, fsys, o)
		for i := range int64(5) {
			mustAppend(t, d, batch(i*2, 1, 2))
		}
		mustFlush(t, d)
		d.Abandon()
		tt.damage(fsys)
		d = open(t, fsys, o)
		if d.Log.End() != tt.end {
			t.Errorf("%s: end %d, want %d", tt.name, d.Log.End(), tt.end)
		}
		mustAppend(t, d, batch(tt.end, 1, 2))
		mustClose(t, d)
		d = open(t, fsys, o)
		if d.Log.End() != tt.end+2 || d.Recovery().Torn.Bytes != 0 {
			t.Errorf("%s: after another start: end %d, %+v", tt.name, d.Log.End(), d.Recovery())
		}
		d.Abandon()
	}
}

func TestDamagedCommittedFileIsRefused(t *testing.T) {
	for _, content := range []string{"", "0\n", "0\n1\n", "0\n1\n1 x\n", "1\n1\n1 9\n", "0\n2\n1 3\n2 9\n"} {
		fsys, _, _, _ := tail(t)
		writeFile(t, fsys, logDir+"/committed", content)
		if _, err := storage.Open(fsys, dataDir, opts); !storage.IsToken(err, storage.StateFileCorrupt) {
			t.Errorf("%q: %v", content, err)
		}
	}
	fsys, _, _, _ := tail(t)
	writeFile(t, fsys, logDir+"/committed", "0\n1\n2 9\n")
	if _, err := storage.Open(fsys, dataDir, opts); !storage.IsToken(err, storage.LogCorrupt) {
		t.Errorf("another epoch was committed: %v", err)
	}
}

// If there is no checkpoint, or it ends before the log begins, the error names both offsets.
//
// Scenario ST-07 of hack/verify/testdata/conformance.md.
func TestLogStartsAboveZeroWithoutSnapshot(t *testing.T) {
	fsys := kafka(t, "observer-after-snapshot")
	for _, name := range []string{"00000000000000000709-0000000005.checkpoint", "00000000000000000734-0000000005.checkpoint"} {
		if err := fsys.Remove(path.Join(logDir, name)); err != nil {
			t.Fatal(err)
		}
	}
	_, err := storage.Open(fsys, dataDir, storage.Options{ClusterID: "AAECAwQFBgcICQoLDA0ODw", NodeID: 4})
	if !storage.IsToken(err, storage.SnapshotMissing) || !strings.Contains(err.Error(), "starts at offset 709") {
		t.Errorf("no checkpoint: %v", err)
	}

	fsys = formatted(t)
	d := filled(t, fsys, 40)
	compactTo(t, d, 60)
	mustClose(t, d)
	names, err := fsys.List(logDir)
	if err != nil {
		t.Fatal(err)
	}
	var start int64 // the log begins there now
	for _, name := range names {
		base, isSegment := storage.ParseSegmentName(name)
		if isSegment && base > 60 {
			start = cmp.Or(start, base)
		} else if isSegment {
			if err := fsys.Remove(path.Join(logDir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	left := len(ok(fsys.List(logDir)))
	_, err = storage.Open(fsys, dataDir, opts)
	if !storage.IsToken(err, storage.SnapshotMissing) || !strings.Contains(err.Error(), fmt.Sprintf("starts at offset %d ", start)) || !strings.Contains(err.Error(), "the newest ends at 60") {
		t.Errorf("a checkpoint of offset 60: %v", err)
	}
	if again, listErr := fsys.List(logDir); listErr != nil || len(again) < left {
		t.Errorf("left %v of %v: %v", again, names, listErr)
	}
}

// Open uses the newest complete snapshot.
//
// Scenario ST-08 of hack/verify/testdata/conformance.md.
func TestPartialSnapshots(t *testing.T) {
	fsys := kafka(t, "observer-after-snapshot")
	writeFile(t, fsys, logDir+"/00000000000000000734-0000000005.checkpoint", "")
	writeFile(t, fsys, logDir+"/00000000000000000740-0000000005.checkpoint.part", "x")
	d := open(t, fsys, storage.Options{ClusterID: "AAECAwQFBgcICQoLDA0ODw", NodeID: 4})
	defer d.Abandon()
	if s := d.LogState(); *s.Snapshot != (raft.OffsetAndEpoch{Offset: 709, Epoch: 5}) {
		t.Errorf("snapshot %v", *s.Snapshot)
	}
	if ok, _ := vfs.Exists(fsys, logDir+"/00000000000000000740-0000000005.checkpoint.part"); ok {
		t.Error("the partial file is still there")
	}
}

// The log that the snapshot replaces is deleted, even if an earlier deletion was interrupted.
func TestSnapshotAheadOfTheLog(t *testing.T) {
	fsys := kafka(t, "observer-after-snapshot")
	if err := fsys.Rename(logDir+"/00000000000000000734-0000000005.checkpoint", logDir+"/00000000000000000800-0000000006.checkpoint"); err != nil {
		t.Fatal(err)
	}
	d := open(t, fsys, storage.Options{ClusterID: "AAECAwQFBgcICQoLDA0ODw", NodeID: 4})
	if s := d.LogState(); s.Start != 800 || s.End != 800 || len(s.Epochs) != 0 {
		t.Errorf("log state %+v", s)
	}
	mustAppend(t, d, batch(800, 6, 1))
	mustClose(t, d)
}

// After a failed fsync, no file is synced again and no later call succeeds.
func TestFsyncErrorIsFatal(t *testing.T) {
	for _, tt := range []struct {
		name string
		call vfs.Op
		path string
		do   func(d *storage.Dir) error
	}{
		{"log", vfs.OpSync, ".log", func(d *storage.Dir) error { _, err := d.Log.Flush(); return err }},
		{"quorum-state", vfs.OpSync, "quorum-state.tmp", func(d *storage.Dir) error {
			return d.WriteElectionState(raft.ElectionState{Epoch: 5, Leader: 1, Voted: raft.NoReplica}, 1, nil)
		}},
		{"directory of quorum-state", vfs.OpSyncDir, logDir, func(d *storage.Dir) error {
			return d.WriteElectionState(raft.ElectionState{Epoch: 5, Leader: 1, Voted: raft.NoReplica}, 1, nil)
		}},
		{"epochs", vfs.OpSync, "leader-epoch-checkpoint.tmp", func(d *storage.Dir) error {
			if err := d.Log.AssignEpoch(raft.OffsetAndEpoch{Offset: 3, Epoch: 9}); err != nil {
				return err
			}
			return d.WriteCommitted()
		}},
		{"truncation", vfs.OpSync, ".log", func(d *storage.Dir) error { return d.Log.Truncate(0) }},
	} {
		var fail, failed bool
		syncs := 0
		fsys := vfs.WithFaults(formatted(t), func(c vfs.Call) error {
			if !fail || c.Op != vfs.OpSync && c.Op != vfs.OpSyncDir {
				return nil
			}
			syncs++
			if !failed && c.Op == tt.call && strings.HasSuffix(c.Path, tt.path) {
				failed = true
				return syscall.ENOSPC // a failed fsync is fatal even if the cause is a full disk
			}
			return nil
		})
		d := open(t, fsys, opts)
		mustAppend(t, d, batch(0, 1, 3))
		fail = true
		if err := tt.do(d); !storage.IsToken(err, storage.DiskIOError) || errors.Is(err, storage.ErrDiskFull) {
			t.Errorf("%s: %v", tt.name, err)
		}
		before := syncs
		for name, err := range map[string]error{
			"same again":  tt.do(d),
			"append":      d.Log.Append(0, batch(d.Log.End(), 1, 1)),
			"truncate":    d.Log.Truncate(0),
			"state":       d.WriteElectionState(raft.ElectionState{Epoch: 6, Leader: 1, Voted: raft.NoReplica}, 1, nil),
			"committed":   d.WriteCommitted(),
			"clean close": d.Close(),
		} {
			if !storage.IsToken(err, storage.DiskIOError) {
				t.Errorf("%s: %s after it: %v", tt.name, name, err)
			}
		}
		if syncs != before {
			t.Errorf("%s: %d more fsyncs after the failed one", tt.name, syncs-before)
		}
	}
}

// A write that finds no space is undone, even a partial one. The log continues once there is space
// again.
func TestFullDisk(t *testing.T) {
	for _, short := range []int{0, 1, 100, 400} {
		full := false
		mem := formatted(t)
		fsys := vfs.WithFaults(mem, func(c vfs.Call) error {
			if full && c.Op == vfs.OpWrite && strings.HasSuffix(c.Path, ".log") {
				return &vfs.ShortWrite{N: short, Err: syscall.ENOSPC}
			}
			return nil
		})
		d := open(t, fsys, opts)
		mustAppend(t, d, batch(0, 1, 3))
		full = true
		err := d.Log.Append(0, batch(3, 1, 5), batch(8, 1, 9))
		var f *storage.Fault
		if !errors.Is(err, storage.ErrDiskFull) || errors.As(err, &f) {
			t.Errorf("short write of %d: %v", short, err)
		}
		if d.Log.End() != 3 {
			t.Errorf("end %d", d.Log.End())
		}
		mustFlush(t, d)
		full = false
		mustAppend(t, d, batch(3, 1, 2))
		mustClose(t, d)
		d = open(t, mem, opts)
		if d.Log.End() != 5 || d.Recovery().Torn.Bytes != 0 {
			t.Errorf("after a restart: end %d, %+v", d.Log.End(), d.Recovery())
		}
		d.Abandon()
	}
}

// TestEmptySegmentAfterARoll: a roll whose write found no space leaves an empty segment, which is no damage.
func TestEmptySegmentAfterARoll(t *testing.T) {
	full := false
	mem := formatted(t)
	fsys := vfs.WithFaults(mem, func(c vfs.Call) error {
		if full && c.Op == vfs.OpWrite && strings.HasSuffix(c.Path, ".log") {
			return syscall.ENOSPC
		}
		return nil
	})
	o := opts
	o.SegmentBytes = 200
	d := open(t, fsys, o)
	mustAppend(t, d, batch(0, 1, 4))
	full = true
	if err := d.Log.Append(0, batch(4, 1, 4)); !errors.Is(err, storage.ErrDiskFull) {
		t.Fatal(err)
	}
	mustClose(t, d)
	writeFile(t, mem, logDir+"/00000000000000000000.index", "whatever Kafka leaves beside the segments")
	d = open(t, mem, o)
	if d.Log.End() != 4 || d.Log.Segments() != 2 || d.Recovery().Torn.Bytes != 0 {
		t.Errorf("end %d, %d segments, %+v", d.Log.End(), d.Log.Segments(), d.Recovery())
	}
	mustAppend(t, d, batch(4, 1, 4))
	mustClose(t, d)
}

func TestFailedCutBackIsFatal(t *testing.T) {
	fail := false
	fsys := vfs.WithFaults(formatted(t), func(c vfs.Call) error {
		switch {
		case fail && c.Op == vfs.OpWrite:
			return &vfs.ShortWrite{N: 10, Err: syscall.ENOSPC}
		case fail && c.Op == vfs.OpTruncate:
			return syscall.EIO
		}
		return nil
	})
	d := open(t, fsys, opts)
	fail = true
	if err := d.Log.Append(0, batch(0, 0, 3)); !storage.IsToken(err, storage.DiskIOError) {
		t.Errorf("append: %v", err)
	}
	if _, err := d.Log.Flush(); !storage.IsToken(err, storage.DiskIOError) {
		t.Errorf("flush after it: %v", err)
	}
}

func TestReserve(t *testing.T) {
	fsys := formatted(t)
	o := opts
	o.Reserve = 1000
	d := open(t, fsys, o)
	defer d.Abandon()
	if space(t, d).Below {
		t.Error("below the reserve on an empty disk")
	}
	fsys.SetCapacity(2000)
	if s := space(t, d); s.Below != (s.Free < 1000) {
		t.Errorf("%+v", s)
	}
	fsys.SetCapacity(1)
	if s := space(t, d); !s.Below || s.Free != 0 {
		t.Errorf("%+v", s)
	}
}

// The second process waits for LockGrace, and then reports who holds the lock.
func TestTwoProcesses(t *testing.T) {
	fsys := formatted(t)
	first := open(t, fsys, opts)
	var slept time.Duration
	o := opts
	o.LockGrace = time.Second
	o.Sleep = func(d time.Duration) { slept += d }
	if _, err := storage.Open(fsys, dataDir, o); !storage.IsToken(err, storage.DirLocked) || slept != o.LockGrace {
		t.Errorf("second: %v after %v", err, slept)
	}
	o.Sleep = func(time.Duration) { first.Abandon() } // it dies while the second waits
	second := open(t, fsys, o)
	second.Abandon()
}

// The detection of torn tails depends on this limit.
func TestNoMoreThanOneGroupIsUnsynced(t *testing.T) {
	syncs := 0
	fsys := vfs.WithFaults(formatted(t), func(c vfs.Call) error {
		if c.Op == vfs.OpSync && strings.HasSuffix(c.Path, ".log") {
			syncs++
		}
		return nil
	})
	d := open(t, fsys, opts)
	defer d.Abandon()
	next := int64(0)
	for range 20 {
		b := batchOf(next, 1, 10, 150_000) // 1.5 MB
		mustAppend(t, d, b)
		next += 10
	}
	if syncs != 3 { // five batches are 7.5 MB; a sixth would be too much
		t.Errorf("%d fsyncs for 30 MB without a Flush", syncs)
	}
	if d.Log.FlushedEnd() != 150 {
		t.Errorf("flushed end %d", d.Log.FlushedEnd())
	}
}

// Covers ST-26 of the conformance index.
func TestUnknownControlRecordStopsTheStart(t *testing.T) {
	fsys := formatted(t)
	d := open(t, fsys, opts)
	mustAppend(t, d, batch(0, 1, 3))
	mustClose(t, d)
	const segment = logDir + "/00000000000000000000.log"
	before := readFile(t, fsys, segment)
	writeFile(t, fsys, segment, before+string(record.EncodeControls(3, 1, 1000, record.Control{Type: 7})))
	_, err := storage.Open(fsys, dataDir, opts)
	if want := fmt.Sprintf("%s at position %d: offset 3: ", segment, len(before)); !storage.IsToken(err, storage.UnknownRecord) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "control type 7") {
		t.Errorf("got %v, want %s", err, want)
	}
}

// The epoch, the vote, the identity and the committed position are stored nowhere else, so they have a
// checksum.
func TestAChangedDigitIsRefused(t *testing.T) {
	for _, tt := range []struct{ name, from, to string }{
		{logDir + "/quorum-state", `"leaderEpoch":9`, `"leaderEpoch":8`},
		{logDir + "/quorum-state", `"votedId":2`, `"votedId":3`},
		{dataDir + "/meta.properties", "node.id=1", "node.id=3"},
		{dataDir + "/meta.properties", "cluster.id=clusterA", "cluster.id=clusterC"},
		{logDir + "/committed", "1 10", "1 18"},
		{logDir + "/committed", "1 10", "1 11"},
	} {
		fsys := formatted(t)
		d := open(t, fsys, opts)
		if err := d.WriteElectionState(raft.ElectionState{Epoch: 9, Leader: raft.None, Voted: raft.ReplicaKey{ID: 2, DirectoryID: dir1}}, 1, nil); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, d, batch(0, 1, 20))
		mustFlush(t, d)
		d.MarkCommitted(0, 10)
		mustClose(t, d)
		text := readFile(t, fsys, tt.name)
		if !strings.Contains(text, tt.from) {
			t.Fatalf("%s: %q lacks %q", tt.name, text, tt.from)
		}
		writeFile(t, fsys, tt.name, strings.Replace(text, tt.from, tt.to, 1))
		if _, err := storage.Open(fsys, dataDir, storage.Options{NodeID: raft.None}); !storage.IsToken(err, storage.StateFileCorrupt) || !strings.Contains(err.Error(), tt.name) {
			t.Errorf("%s instead of %s: %v", tt.to, tt.from, err)
		}
	}
}
