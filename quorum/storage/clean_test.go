package storage_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Without a checkpoint nothing is cleaned, however old and large the log is. Open refuses a log that
// starts after its newest checkpoint.
func TestNothingIsCleanedWithoutACheckpoint(t *testing.T) {
	fsys := formatted(t)
	d := filled(t, fsys, 40)
	if c := d.BeginClean(storage.CleanOptions{Now: raft.Instant(1000 * time.Hour), HighWatermark: d.Log.End(), MaxBytes: 1, MaxAge: 1}); c != nil || d.Log.Start() != 0 {
		t.Errorf("cleaning %+v, the log starts at %d", c, d.Log.Start())
	}
	info := compactTo(t, d, 60)
	compactTo(t, d, 90)
	cleanAll(t, d)
	start := d.Log.Start()
	if start <= info.ID.Offset || start > 90 {
		t.Fatalf("the log starts at %d", start)
	}
	mustClose(t, d)
	if err := fsys.Rename(checkpointFile(at(90, 5)), checkpointFile(at(60, 3))); err != nil {
		t.Fatal(err)
	}
	_, err := storage.Open(fsys, dataDir, opts)
	if !storage.IsToken(err, storage.SnapshotMissing) && !storage.IsToken(err, storage.LogCorrupt) {
		t.Errorf("a checkpoint at 60 and a log from %d: %v", start, err)
	}
}

// Otherwise every Table that is behind the checkpoint would have to load again at a member that has restarted.
func TestCheckpointTellsAfterARestartThatNoTombstoneHasExpired(t *testing.T) {
	fsys := formatted(t)
	d := filled(t, fsys, 40)
	compactTo(t, d, 60)
	mustClose(t, d)
	d, err := storage.Open(fsys, dataDir, opts)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Abandon()
	if got, want := d.Compacted(), (storage.Compacted{End: 60, TombstonesFrom: 0}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestEarlyCheckpointsChangeNoRetention(t *testing.T) {
	d := filled(t, formatted(t), 40)
	defer d.Abandon()
	var early []int64
	expect := func(start int64, want ...int64) {
		t.Helper()
		cleanWith(t, d, storage.CleanOptions{HighWatermark: d.Log.End(), MaxBytes: 1, Early: early})
		var got []int64
		for _, info := range d.Checkpoints() {
			got = append(got, info.ID.Offset)
		}
		if !slices.Equal(got, want) || d.Log.Start() > start {
			t.Fatalf("checkpoints at %v and a log from %d, want %v and at most %d", got, d.Log.Start(), want, start)
		}
	}
	early = append(early, compactTo(t, d, 21).ID.Offset)
	expect(0, 21)
	compactTo(t, d, 30)
	expect(30, 30)
	early = append(early, compactTo(t, d, 60).ID.Offset)
	expect(30, 30, 60)
	early = append(early, compactTo(t, d, 90).ID.Offset)
	expect(30, 30, 90)
	early = nil
	expect(90, 90)
}

// A checkpoint that a peer keeps reading is kept, with the log after it, while the newer ones before
// the newest are deleted. Once the peer stops it is deleted too, and the peer gets an error.
func TestCheckpointIsCleanedWhileRead(t *testing.T) {
	d := filled(t, formatted(t), 30)
	defer d.Abandon()
	slow := compactTo(t, d, 21)
	clean := func(now raft.Instant) {
		t.Helper()
		cleanWith(t, d, storage.CleanOptions{Now: now, HighWatermark: d.Log.End(), MaxBytes: 1, ReadBytes: 1 << 20})
	}
	var content []byte
	for position := int64(0); position < slow.Size; position += 100 {
		piece, size, err := d.ReadCheckpoint(nil, slow.ID, position, 100)
		if err != nil || size != slow.Size {
			t.Fatalf("at %d: size %d, %v", position, size, err)
		}
		content = append(content, piece...)
		for range 3 {
			mustAppend(t, d, overwriting(d.Log.End(), d.Log.LastEpoch(), 3, 50))
		}
		compactTo(t, d, mustFlush(t, d))
		clean(0)
		if infos := d.Checkpoints(); len(infos) > 2 || infos[0].ID != slow.ID || d.Log.Start() > slow.ID.Offset {
			t.Fatalf("%d checkpoints from %v on, the log starts at %d", len(infos), infos[0].ID, d.Log.Start())
		}
	}
	if want := snapshotBytes(t, d, slow); !bytes.Equal(content, want) {
		t.Error("the pieces make another file")
	}
	clean(0)
	clean(raft.Instant(29 * time.Second))
	left, _, err := d.FindCheckpoint(slow.ID, 0, int(slow.Size))
	if err != nil {
		t.Fatal(err)
	}
	clean(raft.Instant(29 * time.Second)) // a peer reads it
	clean(raft.Instant(58 * time.Second))
	if infos := d.Checkpoints(); infos[0].ID != slow.ID {
		t.Errorf("gone after 29 seconds: %v", infos)
	}
	clean(raft.Instant(59 * time.Second))
	if _, _, err := d.ReadCheckpoint(nil, slow.ID, 0, 100); !errors.Is(err, storage.ErrNoCheckpoint) {
		t.Errorf("after a while without reading: %v", err)
	}
	// A section that is already being sent remains readable to its end.
	if got := bytesOf(t, storage.Records{Section: left}); !bytes.Equal(got, content) {
		t.Errorf("of the removed checkpoint %d bytes are left of %d, or others", len(got), len(content))
	}
	if infos := d.Checkpoints(); len(infos) != 1 || d.Log.Start() <= slow.ID.Offset {
		t.Errorf("checkpoints %v, the log starts at %d", infos, d.Log.Start())
	}
}

// aged creates a directory with a checkpoint, and returns a function that appends more and compacts.
func aged(t *testing.T) (d *storage.Dir, fsys *vfs.Mem, grow func()) {
	t.Helper()
	fsys = formatted(t)
	d = filled(t, fsys, 30)
	grow = func() {
		for range 5 {
			mustAppend(t, d, overwriting(d.Log.End(), d.Log.LastEpoch(), 3, 50))
		}
		compactTo(t, d, mustFlush(t, d))
	}
	grow()
	return d, fsys, grow
}

// Three readers each start with a different checkpoint, and are so slow that several new ones are
// created meanwhile. Only the newest and one older checkpoint are kept, yet each reader completes
// repeatedly.
func TestThreeReadersShareTwoCheckpoints(t *testing.T) {
	d, _, grow := aged(t)
	defer d.Abandon()
	readers := []*slowReader{{piece: 250}, {piece: 250}, {piece: 250}}
	began, most := 0, 0
	for round := range 120 {
		if began < len(readers) {
			began++
		}
		for _, r := range readers[:began] {
			r.read(t, d)
		}
		grow()
		cleanWith(t, d, storage.CleanOptions{Now: raft.Instant(round) * raft.Instant(10*time.Second), HighWatermark: d.Log.End(), MaxBytes: 1, ReadBytes: 1 << 20})
		infos := d.Checkpoints()
		if most = max(most, len(infos)); most > 2 {
			t.Fatalf("round %d: %d checkpoints are kept", round, most)
		}
		if d.Log.Start() > infos[0].ID.Offset {
			t.Fatalf("round %d: the log starts at %d, the oldest checkpoint ends at %d", round, d.Log.Start(), infos[0].ID.Offset)
		}
	}
	for i, r := range readers {
		t.Logf("reader %d: %d downloads, started over %d times", i, r.done, r.again)
		if r.done < 3 {
			t.Errorf("reader %d got to an end %d times in 120 rounds", i, r.done)
		}
	}
	if most != 2 || readers[1].again+readers[2].again == 0 {
		t.Error("the readers never stood in one another's way: the test shows nothing")
	}
}

// A reader keeps reading one byte at a time while checkpoints are created and cleaned. The directory
// holds at most two checkpoints, ReadBytes of log for the reader, and the log that must stay. With
// ReadBytes 0, as below the reserve, it holds only what must stay.
func TestReaderWithoutEnd(t *testing.T) {
	for _, readBytes := range []int64{0, 3000, 12_000} {
		d, fsys, grow := aged(t)
		reader := &slowReader{piece: 1}
		largest, kept := int64(0), 0
		for round := range 200 {
			reader.read(t, d)
			grow()
			o := storage.CleanOptions{Now: raft.Instant(round) * raft.Instant(time.Second), HighWatermark: d.Log.End(), MaxBytes: 1, ReadBytes: readBytes}
			cleanWith(t, d, o)
			largest = max(largest, used(t, fsys))
			kept = max(kept, len(d.Checkpoints()))
		}
		const segment, small = 1000, 3000 // small: the other files
		infos := d.Checkpoints()
		limit := 2*infos[len(infos)-1].Size + readBytes + 3*segment + small
		t.Logf("with %d bytes for readers: %d bytes at most, started over %d times", readBytes, largest, reader.again)
		if largest > limit || reader.again < 3 {
			t.Errorf("with %d bytes for readers the directory grew to %d bytes, limit %d; the reader started over %d times", readBytes, largest, limit, reader.again)
		}
		if want := min(2, 1+int(readBytes)); kept != want {
			t.Errorf("with %d bytes for readers %d checkpoints were kept, want %d", readBytes, kept, want)
		}
		d.Abandon()
	}
}

// However long the directory is used, log and checkpoints stay within the limit plus what must stay.
func TestTheDirectoryStaysSmall(t *testing.T) {
	fsys := formatted(t)
	o := opts
	o.SegmentBytes = 4000
	d := open(t, fsys, o)
	const limit = 20_000
	largest := int64(0)
	for range 500 {
		for range 10 {
			mustAppend(t, d, overwriting(d.Log.End(), 1, 3, 50))
		}
		if end := mustFlush(t, d); d.Uncovered() > 3000 {
			compactTo(t, d, end)
		}
		cleanWith(t, d, storage.CleanOptions{HighWatermark: d.Log.FlushedEnd(), MaxBytes: limit})
		largest = max(largest, used(t, fsys))
	}
	if newest := d.Checkpoints()[len(d.Checkpoints())-1].Size; largest > limit+2*o.SegmentBytes+2*newest {
		t.Errorf("the directory grew to %d bytes; the limit is %d, a segment has %d, a checkpoint %d", largest, limit, o.SegmentBytes, newest)
	}
	mustClose(t, d)
	d = open(t, fsys, o)
	if r := d.Recovery(); r.Bytes > limit+2*o.SegmentBytes {
		t.Errorf("a start reads %d bytes of log", r.Bytes)
	}
	mustClose(t, d)
}
