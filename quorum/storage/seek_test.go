package storage_test

import (
	"math"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/batchforms"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// meteredFS counts the bytes that are read from segments.
type meteredFS struct {
	vfs.FS
	read int
}

type meteredFile struct {
	vfs.File
	fs *meteredFS
}

func (m *meteredFS) OpenReadWrite(name string) (vfs.File, error) {
	f, err := m.FS.OpenReadWrite(name)
	return meteredFile{File: f, fs: m}, err
}

func (f meteredFile) ReadAt(p []byte, at int64) (int, error) {
	f.fs.read += len(p)
	return f.File.ReadAt(p, at)
}

func TestNextRecordSkipsControlBatchesWithoutReadingThem(t *testing.T) {
	disk := formatted(t)
	d := open(t, disk, opts)
	mustAppend(t, d, batch(0, 1, 1))
	for d.Log.End() < 5000 {
		mustAppend(t, d, opening(d.Log.End(), 1, 1))
	}
	mustAppend(t, d, batch(5000, 1, 2), opening(5002, 1, 1), batch(5003, 1, 1))
	if err := d.Log.Truncate(5003); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, d, opening(5003, 1, 1))
	mustFlush(t, d)
	mustClose(t, d)
	metered := &meteredFS{FS: disk}
	d = open(t, metered, opts)
	for _, test := range []struct{ offset, upTo, want int64 }{{0, 5004, 0}, {1, 5004, 5000}, {1, 4000, 4000}, {5001, 5004, 5001}, {5002, 5004, 5004}} {
		metered.read = 0
		got, err := d.NextRecord(test.offset, test.upTo)
		if err != nil || got != test.want || metered.read > 10_000 || (got < test.upTo && metered.read == 0) {
			t.Errorf("%+v: got %d, %v after reading %d bytes", test, got, err, metered.read)
		}
	}
}

func TestBacklog(t *testing.T) {
	d := open(t, formatted(t), opts)
	for offset := range int64(10) {
		mustAppend(t, d, batchOf(offset, 1, 1, 5000))
	}
	size := len(batchOf(0, 1, 1, 5000))
	for _, test := range []struct{ offset, upTo, batches int64 }{{0, 10, 10}, {3, 7, 4}, {7, 7, 0}, {8, 7, 0}} {
		if got := d.Log.Backlog(test.offset, test.upTo); got != int(test.batches)*size {
			t.Errorf("%+v: %d bytes, in batches of %d", test, got, size)
		}
	}
	if err := d.Log.Roll(); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, d, batch(10, 1, 1))
	if got := d.Log.Backlog(9, 11); got != math.MaxInt {
		t.Errorf("from an earlier segment: %d bytes, want no limit", got)
	}
}

// A stored log may have batches whose producer has left the largest timestamp unset.
func TestSearchByTimeFindsBatchesWithoutALargestTimestamp(t *testing.T) {
	for _, unset := range []int64{-1, 0} {
		d := open(t, formatted(t), opts)
		for offset := int64(0); offset < 20; offset += 2 {
			mustAppend(t, d, batchforms.WithMaxTimestamp(batchOf(offset, 1, 2, 3000), unset))
		}
		mustFlush(t, d)
		for _, state := range []string{"log", "checkpoint"} {
			if p, found, err := d.OffsetForTimestamp(1011, 20); err != nil || !found || p.Offset != 11 {
				t.Errorf("%s with %d: time 1011 is at %+v, %t, %v, want offset 11", state, unset, p, found, err)
			}
			if p, found, err := d.MaxTimestamp(20); err != nil || !found || p.Offset != 19 {
				t.Errorf("%s with %d: the largest time is at %+v, %t, %v, want offset 19", state, unset, p, found, err)
			}
			if c, err := d.BeginCompaction(storage.CompactOptions{UpTo: 20}); err == nil {
				if _, err := c.Run(); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}
