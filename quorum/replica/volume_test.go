package replica

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// defaults are the configuration's defaults, which are too large for a small volume.
func (d *driver) defaults(volume int64) {
	d.t.Helper()
	d.fs.SetVolumeSize(volume)
	d.fs.SetCapacity(volume)
	d.storage = storage.Options{SegmentBytes: 1 << 30, Reserve: 64 << 20, Ballast: storage.DefaultBallast}
	d.snapshots = Snapshots{Bytes: 20 << 20, RetentionBytes: 100 << 20, DeleteRetention: time.Hour, Lag: defaultLag}
	d.reopen()
	d.pass(10 * time.Second)
}

// overwrite appends a batch of 100 kB with one of the keys, all of them in turn.
func (d *driver) overwrite(i, keys int) raft.ErrorCode {
	d.t.Helper()
	return answer[ProduceResult](d, d.appendTo(i, keys)).Error
}

func (d *driver) appendTo(i, keys int) raft.RequestID {
	d.t.Helper()
	batch := d.checked(record.NewBuilder(1_700_000_000_000, record.None).Append(0, fmt.Appendf(nil, "k%d", i%keys), make([]byte, 100_000)))
	return d.produce(batch, 0)
}

// With the defaults, overwriting the same keys never fills a volume of any of these sizes. No append
// is rejected, and free space stays above the reserve.
func TestWhatIsReplacedNeverFillsAVolume(t *testing.T) {
	need.Long(t)
	for _, volume := range []int64{16 << 20, 64 << 20} {
		t.Run(fmt.Sprint(volume>>20, " MiB"), func(t *testing.T) {
			d := newDriver(t, 1)
			d.defaults(volume)
			least := int64(math.MaxInt64)
			for i := range int(3 * volume / 100_000) {
				if code := d.overwrite(i, 10); code != raft.NoError {
					t.Fatalf("append %d of 100 kB: %v; %+v", i, code, d.r.Snapshots())
				}
				least = min(least, d.free())
			}
			if reserve := d.r.Dir().Reserve(); least < reserve || reserve < volume/8 {
				t.Errorf("there were %d bytes left at the least, the reserve is %d", least, reserve)
			}
		})
	}
}

// Peers keep downloading snapshots slowly, which delays their deletion. Snapshots are created slowly
// too: 5 MB are appended meanwhile. Free space still stays above the reserve.
func TestSlowReadersDoNotFillAVolume(t *testing.T) {
	need.Long(t)
	for _, keys := range []int{10, 30, 60} {
		d := newDriver(t, 1)
		d.defaults(64 << 20)
		d.deferIO = true
		least := int64(math.MaxInt64)
		for i := range 2000 {
			id := d.appendTo(i, keys)
			d.finishFlushes()
			if got := answer[ProduceResult](d, id); got.Error != raft.NoError {
				t.Fatalf("append %d of 100 kB: %v; %+v", i, got.Error, d.r.Snapshots())
			}
			if d.pass(20 * time.Millisecond); i%50 == 0 {
				d.deferIO = false
				d.finishIO()
				d.deferIO = true
			}
			for _, c := range d.r.Dir().Checkpoints() {
				d.r.served(c.ID, 0, 1000)
			}
			least = min(least, d.free())
		}
		if reserve := d.r.Dir().Reserve(); least < reserve*5/4 {
			t.Errorf("%d keys: there were %d bytes left at the least, the reserve is %d", keys, least, reserve)
		}
	}
}

// Distinct keys fill the volume. Appends are then rejected, but the process keeps running. On a larger
// volume it continues by itself, with all records.
func TestLiveDataFillsAVolume(t *testing.T) {
	const volume = 32 << 20
	d := newDriver(t, 1)
	d.defaults(volume)
	acked := 0
	for d.overwrite(acked, math.MaxInt) == raft.NoError {
		if acked++; acked > volume/100_000 {
			t.Fatal("more was taken than fits")
		}
		d.pass(time.Millisecond)
	}
	if acked*100_000 < volume/4 {
		t.Errorf("%d bytes of live data fill a volume of %d", acked*100_000, volume)
	}
	d.pass(time.Hour)
	if code := d.overwrite(acked, math.MaxInt); code != raft.KafkaStorageError {
		t.Errorf("an hour later: %v", code)
	}
	d.fs.SetVolumeSize(2 * volume)
	d.fs.SetCapacity(2 * volume)
	d.pass(10 * time.Second)
	if code := d.overwrite(acked, math.MaxInt); code != raft.NoError {
		t.Errorf("on a volume of twice the size: %v", code)
	}
	if n, err := d.records(); n != acked+1 || err != nil {
		t.Errorf("%d records are there of %d, %v", n, acked+1, err)
	}
}

// The disk is filled by one segment, left by a process with a larger segment size, and no leader
// reports a high watermark. The member still deletes what the newest snapshot covers, and keeps the
// rest.
func TestFullMemberFreesSpaceWithoutALeader(t *testing.T) {
	for _, behind := range []int64{0, 3} { // batches after the snapshot
		d := newDriver(t, 3)
		d.reopenWith(1<<30, Snapshots{Bytes: 1000})
		opening := record.EncodeControl(0, 6, 0, raft.LeaderChange{Leader: 1}, raft.KRaftVersion{Version: 1}, raft.Voters{Set: d.voters})
		raw := logged(t, 3, slices.Repeat([]raft.Epoch{6}, 30)...)
		end := int64(3 + len(raw))
		d.respond(d.follow(6), 6, slices.Concat(append([][]byte{opening}, raw...)...), end-behind)
		d.pass(time.Second)
		s := d.r.Snapshots()
		if s.Newest.ID.Offset != end-behind || d.r.Dir().Log.Segments() != 1 {
			t.Fatalf("a snapshot of %+v, want one of %d", s, end-behind)
		}
		size := d.r.Dir().Log.Size()
		d.storage.Reserve = 2000
		d.leaveFree(1000)
		d.reopen()
		if d.pass(2 * time.Second); d.r.BelowReserve() || d.r.Status().BelowReserve || d.r.Dir().Log.Size() > size/5 {
			t.Errorf("%d of %d bytes are still there; below its reserve: %v", d.r.Dir().Log.Size(), size, d.r.BelowReserve())
		}
		if st := d.r.Status(); st.LogEnd.Offset != end || st.LogStart != end-behind {
			t.Errorf("the log is [%d, %d), want [%d, %d)", st.LogStart, st.LogEnd.Offset, end-behind, end)
		}
	}
}

// While a member creates a snapshot, a downloaded one replaces the log and makes that work useless.
// The next snapshot must start as soon as it is due, or the log would grow for a minute.
func TestASnapshotFollowsOneThatWasOvertaken(t *testing.T) {
	id, content := leaderSnapshot(t)
	d := newDriver(t, 3)
	d.reopenWith(0, Snapshots{Bytes: 100})
	to := d.follow(6)
	d.deferIO = true
	d.respond(to, 6, slices.Concat(logged(t, 0, 6, 6, 6)...), 3)
	f := d.flush
	d.flush = nil
	d.step(Flushed{Flush: f, Err: f.Run()})
	if len(d.jobs) != 1 || d.jobs[0].Name != "snapshot" {
		t.Fatalf("jobs %v, want one snapshot", d.jobs)
	}
	d.offer(d.fetch(), 6, id)
	d.download(6, id, content, 1000)
	slices.Reverse(d.jobs) // verify the download first
	d.deferIO = false
	d.finishIO()
	if got := d.r.Snapshots().Newest.ID; got != id {
		t.Fatalf("the newest snapshot is %v, want %v", got, id)
	}
	more := slices.Repeat([]raft.Epoch{6}, 100)
	end := id.Offset + int64(len(more))
	d.respond(d.fetch(), 6, slices.Concat(logged(t, id.Offset, more...)...), end)
	d.respond(d.fetch(), 6, nil, end)
	if got := d.r.Snapshots().Newest.ID.Offset; got != end {
		t.Errorf("the newest snapshot ends at %d, want %d: %d bytes of log lie behind it", got, end, d.r.Snapshots().LogBytes)
	}
}

// put appends one record and returns the result. A nil value is a tombstone.
func (d *driver) put(codec record.Codec, key string, value []byte) ProduceResult {
	d.t.Helper()
	batch := d.checked(record.NewBuilder(1_700_000_000_000, codec).Append(1_700_000_000_000, []byte(key), value))
	return answer[ProduceResult](d, d.produce(batch, 0))
}

func TestCompressibleDataDoesNotFillAVolume(t *testing.T) {
	need.Long(t)
	const volume = 16 << 20
	d := newDriver(t, 1)
	d.defaults(volume)
	for i := range 10 { // more than the volume holds when decompressed
		if got := d.put(record.Zstd, fmt.Sprint("large", i), make([]byte, 2<<20)); got.Error != raft.NoError {
			t.Fatal(got)
		}
	}
	for i := range 2 * volume / 100_000 {
		if code := d.overwrite(i, 1); code != raft.NoError {
			t.Fatalf("append %d of 100 kB: %v; %+v", i, code, d.r.Snapshots())
		}
	}
}

func TestTombstonesFreeAFullVolume(t *testing.T) {
	d := newDriver(t, 1)
	d.defaults(32 << 20)
	value, keys := make([]byte, 100_000), 0
	for refusals := 0; refusals < 5; { // until even a new snapshot does not help
		got := d.put(record.None, fmt.Sprint(keys), value)
		if got.Error == raft.NoError {
			keys++
			continue
		}
		if refusals++; got.Error != raft.KafkaStorageError || !strings.Contains(got.Message, "tombstones are accepted") {
			t.Fatalf("after %d keys: %+v", keys, got)
		}
		d.pass(time.Minute)
	}
	for key := range 10 {
		if got := d.put(record.None, fmt.Sprint(key), nil); got.Error != raft.NoError {
			t.Fatalf("tombstone %d: %+v", key, got)
		}
	}
	d.pass(10 * time.Second)
	if got := d.put(record.None, "new", value); got.Error != raft.NoError {
		t.Errorf("after deleting 10 of %d keys: %+v", keys, got)
	}
}

// At the limit, a volume must hold two snapshots, the batch that crossed the limit, and a whole covered segment.
func TestTheDataLimitLeavesSpaceForTheNextSnapshot(t *testing.T) {
	const batch, leftFree = 1 << 20, 1 << 20
	for _, volume := range []int64{32 << 20, 64 << 20, 256 << 20, 1 << 30, 10 << 30} {
		d := newDriver(t, 1)
		d.defaults(volume)
		limit, dir := d.r.DataLimit(), d.r.Dir()
		if required := 2*(limit+batch) + dir.SegmentSize() + dir.BallastSize() + leftFree; required > volume {
			t.Errorf("a volume of %d bytes has a limit of %d, at which it needs %d", volume, limit, required)
		}
		if volume >= 1<<30 && limit != (volume-dir.BallastSize())/16*7 {
			t.Errorf("a volume of %d bytes has a limit of %d, expected the documented 7/16", volume, limit)
		}
	}
}
