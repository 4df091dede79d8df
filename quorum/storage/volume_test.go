package storage_test

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Whatever is configured, a segment takes at most an eighth of the volume, and the reserve leaves
// space for a log.
func TestLimitsFollowTheVolume(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct{ volume, segment, reserve int64 }{
		{0, 1 << 30, 64 * mib}, // not known
		{1 << 40, 1 << 30, 64 * mib},
		{1 << 30, 128 * mib, 64 * mib},
		{64 * mib, 8 * mib, 16 * mib},
		{4 * mib, mib, mib},
	} {
		fsys := formatted(t)
		fsys.SetVolumeSize(c.volume)
		o := opts
		o.SegmentBytes, o.Reserve = 1<<30, 64*mib
		d := open(t, fsys, o)
		if d.Reserve() != c.reserve || d.VolumeSize() != c.volume {
			t.Errorf("on %d bytes: the reserve is %d, want %d; the volume is said to have %d", c.volume, d.Reserve(), c.reserve, d.VolumeSize())
		}
		if c.segment <= 8*mib { // others take long
			for d.Log.Segments() == 1 {
				mustAppend(t, d, batchOf(d.Log.End(), 1, 1, 100_000))
			}
			mustFlush(t, d)
			if got := d.Log.Size() - 100_000; got > c.segment || got < c.segment-200_000 {
				t.Errorf("on %d bytes: a segment has about %d, want %d", c.volume, got, c.segment)
			}
		}
		d.Abandon()
	}
}

// full returns a directory as 1 GiB segments leave it on a slightly smaller volume: everything is in
// the first segment, except what was appended after segment.ms. The newest checkpoint covers nearly
// all of it, and ends at start.
func full(t *testing.T, rolled bool) (fsys *vfs.Mem, o storage.Options, start int64) {
	t.Helper()
	fsys = formatted(t)
	d := open(t, fsys, opts)
	write := func(n int) {
		for range n {
			mustAppend(t, d, overwriting(d.Log.End(), d.Log.LastEpoch(), 3, 50))
		}
		mustFlush(t, d)
	}
	leads(t, d, 1, raft.KRaftVersion{Version: 1}, raft.Voters{Set: voters()})
	for epoch := range raft.Epoch(3) {
		write(70)
		leads(t, d, epoch+2)
	}
	compactTo(t, d, d.Log.End()/2)
	write(40)
	start = compactTo(t, d, d.Log.End()-10).ID.Offset
	if rolled {
		if err := d.Log.Roll(); err != nil {
			t.Fatal(err)
		}
		write(10)
	}
	d.MarkCommitted(0, start+1)
	mustClose(t, d)
	o = opts
	o.Reserve = 30_000
	fsys.SetCapacity(used(t, fsys) + 20_000)
	return fsys, o, start
}

// A member starts below its reserve, with nearly all of its log in the active segment, which retention
// never deletes. It keeps the records after the newest checkpoint, committed or not, and deletes the
// rest. A power failure at any call loses nothing, and the next start continues the work.
func TestOpenShortensASegmentThatFillsTheDisk(t *testing.T) {
	for name, rolled := range map[string]bool{"all in one segment": false, "a small one follows": true} {
		t.Run(name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(3, 3))
			disk, o, start := full(t, rolled)
			before, err := disk.FreeSpace("/")
			if err != nil {
				t.Fatal(err)
			}
			d := open(t, disk.CrashClone(rng, 1), opts) // without a reserve, Open does not shorten the log
			want, end, voted := latest(t, d, d.Log.End()), d.Log.End(), d.ElectionState()
			if d.Recovery().Freed != 0 || d.Log.Start() != 0 {
				t.Fatalf("above the reserve the log was cut: it starts at %d", d.Log.Start())
			}
			d.Abandon()

			same := func(d *storage.Dir, when string) {
				t.Helper()
				if got := latest(t, d, d.Log.End()); d.Log.End() != end || d.ElectionState() != voted || !maps.Equal(got, want) {
					t.Fatalf("%s: the log ends at %d, want %d; %d keys, want %d; or they differ", when, d.Log.End(), end, len(got), len(want))
				}
			}
			cuts, opened := 0, false
			fsys := vfs.WithFaults(disk, func(c vfs.Call) error {
				if opened || !c.Op.Writes() {
					return nil
				}
				cuts++
				for _, p := range []float64{0, 0.5, 1} {
					left := disk.CrashClone(rng, p)
					if r := verify(t, left.CrashClone(rng, 1)); !r.Whole() {
						t.Fatalf("power cut before %s %s: %v", c.Op, c.Path, r.Findings)
					}
					d := open(t, left, o)
					same(d, "after a power cut before "+string(c.Op)+" "+c.Path)
					if d.Log.Start() != start {
						t.Fatalf("power cut before %s %s: the log starts at %d", c.Op, c.Path, d.Log.Start())
					}
					mustAppend(t, d, batch(end, d.Log.LastEpoch(), 3))
					d.Abandon()
				}
				return nil
			})
			d = open(t, fsys, o)
			opened = true
			same(d, "opened")
			free, err := d.Free()
			if err != nil || free.Below || free.Free < before+d.Recovery().Freed/2 {
				t.Errorf("%+v, %v: want space, there were %d before", free, err, before)
			}
			if d.Log.Start() != start || d.LogState().Start != start || len(d.Checkpoints()) != 1 || d.Recovery().Freed < 20_000 {
				t.Errorf("the log starts at %d, with %d checkpoints; freed %d", d.Log.Start(), len(d.Checkpoints()), d.Recovery().Freed)
			}
			mustAppend(t, d, batch(end, d.Log.LastEpoch(), 3))
			mustClose(t, d)
			if cuts < 8 {
				t.Errorf("the power was cut %d times", cuts)
			}
			if r := verify(t, disk); !r.Whole() {
				t.Error(r.Findings)
			}
			d = open(t, disk, o)
			if d.Log.End() != end+3 || d.Log.Start() != start {
				t.Errorf("the log is [%d, %d)", d.Log.Start(), d.Log.End())
			}
			d.Abandon()
		})
	}
}

// Kafka could create such a checkpoint (KAFKA-17713). A member that is below its reserve then keeps
// its whole log, and starts.
func TestACheckpointThatEndsInsideABatchIsNoObstacle(t *testing.T) {
	fsys, o, start := full(t, false)
	name := func(offset int64) string { return fmt.Sprintf("%s/%020d-%010d.checkpoint", logDir, offset, 4) }
	raw, footer := []byte(readFile(t, fsys, name(start))), 0
	if err := fsys.Remove(name(start)); err != nil {
		t.Fatal(err)
	}
	for size := 0; footer+size < len(raw); size = 12 + int(binary.BigEndian.Uint32(raw[footer+8:])) {
		footer += size
	}
	binary.BigEndian.PutUint64(raw[footer:], uint64(start+1)) // the footer's base offset must match the name
	fsys.SetCapacity(0)
	writeFile(t, fsys, name(start+1), string(raw))
	fsys.SetCapacity(used(t, fsys) + 20_000)
	d := open(t, fsys, o)
	defer d.Abandon()
	if all := d.Checkpoints(); all[len(all)-1].ID.Offset != start+1 || d.Log.Start() != 0 || d.Recovery().Freed != 0 {
		t.Errorf("checkpoints %+v, the log starts at %d, freed %d: want one of offset %d, and nothing freed", all, d.Log.Start(), d.Recovery().Freed, start+1)
	}
}

// A segment that begins inside the previous one is damage, unless it is exactly as long as the rest of
// that segment.
func TestOnlyACopyIsRemoved(t *testing.T) {
	fsys, o, start := full(t, false)
	o.Reserve = 0
	inside := fmt.Sprintf("%s/%020d.log", logDir, start)
	fsys.SetCapacity(0)
	writeFile(t, fsys, inside, strings.Repeat("x", 9<<20))
	if _, err := storage.Open(fsys, dataDir, o); !storage.IsToken(err, storage.LogCorrupt) {
		t.Errorf("opened with a segment that begins inside another: %v", err)
	}
	if got := readFile(t, fsys, inside); len(got) != 9<<20 {
		t.Error("it was touched")
	}
}
