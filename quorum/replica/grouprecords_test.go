package replica

import (
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/state"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// writeGroupRecord makes a leader write one group record.
func (d *driver) writeGroupRecord(key, value string) {
	d.t.Helper()
	if code := d.tryGroupRecord(key, value); code != raft.NoError {
		d.t.Fatalf("note %s=%s: error %d", key, value, code)
	}
}

// tryGroupRecord is like writeGroupRecord, but returns the result.
func (d *driver) tryGroupRecord(key, value string) raft.ErrorCode {
	d.r.now, d.r.out = d.now, Output{}
	written := raft.ErrorCode(-2)
	d.r.writeGroupRecords([]record.GroupRecord{{Key: []byte(key), Value: []byte(value)}}, func(code raft.ErrorCode) { written = code })
	out := d.r.out
	d.r.out = Output{}
	d.take(out)
	return written
}

func (d *driver) latest() int64 {
	d.t.Helper()
	id := d.id()
	d.step(ListOffsets{ID: id, LeaderEpoch: -1, Timestamp: Latest})
	got := answer[ListOffsetsResult](d, id)
	if got.Error != raft.NoError {
		d.t.Fatalf("the latest offset: %+v", got)
	}
	return got.Offset
}

// readAll reads like a client, up to the end offset in each response, and returns the final position.
func (d *driver) readAll() (position int64) {
	d.t.Helper()
	for {
		got := answer[ReadResult](d, d.read(position, 1, 0))
		if got.Error != raft.NoError {
			d.t.Fatalf("read at %d: %+v", position, got)
		}
		if position >= got.HighWatermark {
			return position
		}
		before := position
		for b, err := range record.All(got.Records) {
			if err != nil {
				d.t.Fatal(err)
			}
			position = b.NextOffset()
		}
		if position == before {
			d.t.Fatalf("stuck at %d of %d", position, got.HighWatermark)
		}
	}
}

// For clients the topic ends after its last data record, however many group records follow. That holds
// at the leader, after a restart, and after a compaction that has dropped the last records.
func TestTopicEndsAfterTheLastDataRecord(t *testing.T) {
	d := newDriver(t, 1)
	d.reopenWith(0, Snapshots{Interval: time.Hour})
	d.pass(10 * time.Second)
	if got := d.latest(); got != 0 {
		t.Errorf("a topic without a record ends at %d, want 0", got)
	}
	last := answer[ProduceResult](d, d.produce(d.batch(-1, -1, 3), 0)).BaseOffset + 3
	wait := d.read(last, 1, time.Hour)
	d.writeGroupRecord("a", "1")
	d.writeGroupRecord("a", "2")
	if d.answered(wait) {
		t.Errorf("a reader that waits for records was answered %+v for a note", d.answers[wait])
	}
	check := func(when string) {
		t.Helper()
		if end := d.r.HighWatermark(); end <= last {
			t.Errorf("%s: the log ends at %d, want it to continue after %d", when, end, last)
		}
		if latest, read := d.latest(), d.readAll(); latest != last || read != last {
			t.Errorf("%s: the topic ends at %d, and a reader comes to %d, want %d", when, latest, read, last)
		}
	}
	check("with notes behind")
	if got := answer[ReadResult](d, d.read(d.r.HighWatermark(), 1, 0)); got.Error != raft.NoError || got.HighWatermark != d.r.HighWatermark() {
		t.Errorf("a client that comes from a member without group records gets %+v", got)
	}
	d.reopen()
	d.pass(10 * time.Second)
	check("after a restart")

	tombstone := record.NewBuilder(1_700_000_000_000, record.None).Append(1_700_000_000_000, []byte("key"), nil)
	raw, err := tombstone.Build(0, 0)
	if err != nil {
		t.Fatal(err)
	}
	batch, err := CheckProduce(raw, record.Keyed, 1<<20, state.RepeatableHash)
	if err != nil {
		t.Fatal(err)
	}
	last = answer[ProduceResult](d, d.produce(batch, 0)).BaseOffset + 1
	for range 3 {
		d.writeGroupRecord("a", "3")
		d.wall += 2 * time.Hour
		d.pass(2 * time.Hour)
		check("after a snapshot")
	}
	if s := d.r.Snapshots().Newest; s.Records != 1 || s.ID.Offset <= last {
		t.Fatalf("the snapshot is %+v, want only the expired tombstone, which is the last record", s)
	}
	d.reopen()
	d.pass(10 * time.Second)
	check("after a start from a snapshot")
	if got := string(d.r.groupState.Value("a")); got != "3" {
		t.Errorf("the note is %q, want 3", got)
	}
}

func TestTheDirectoryRecordsOpaqueMode(t *testing.T) {
	d := newDriver(t, 1)
	for _, opaque := range []bool{true, false} {
		d.reopenWith(0, Snapshots{Opaque: opaque})
		if got, err := vfs.Exists(d.fs, "/data/"+storage.DefaultTopic+"-0/"+storage.OpaqueFile); err != nil || got != opaque {
			t.Errorf("the file exists: %v, %v; want %v", got, err, opaque)
		}
	}
}

// A snapshot holds all group records in its first batch, so a write that would exceed one batch is
// rejected.
func TestAllGroupRecordsFitIntoASnapshot(t *testing.T) {
	d := newDriver(t, 1)
	d.reopenWith(0, Snapshots{Interval: time.Hour})
	d.pass(10 * time.Second)
	large := strings.Repeat("x", maxGroupBytes*3/4)
	d.writeGroupRecord("a", large)
	if code := d.tryGroupRecord("b", large); code != raft.RecordBatchTooLarge {
		t.Errorf("a note that is too much was answered error %d, want %d", code, raft.RecordBatchTooLarge)
	}
	d.writeGroupRecord("a", large) // it replaces itself
	d.pass(2 * time.Hour)
	if d.r.Snapshots().Newest.ID.Offset == 0 {
		t.Fatal("no snapshot was made")
	}
	d.reopen()
	if got := len(d.r.groupState.Value("a")); got != len(large) || d.r.groupState.Value("b") != nil {
		t.Errorf("after a start from the snapshot the note has %d bytes, want %d", got, len(large))
	}
}
