package storage_test

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func TestWithoutControlKeepsAllOtherBatches(t *testing.T) {
	d := sectionLog(t, vfs.NewMem(), t.TempDir())
	random := rand.New(rand.NewPCG(1, 0))
	for range 200 {
		if random.IntN(2) == 0 {
			mustAppend(t, d, record.EncodeControl(d.Log.End(), 1, 1, raft.LeaderChange{}))
		} else {
			mustAppend(t, d, batchOf(d.Log.End(), 1, 1, random.IntN(10_000)))
		}
	}

	shortenedSections := 0
	for range 100 {
		offset, maxBytes := random.Int64N(d.Log.End()), random.IntN(200_000)
		stored, err := d.Log.Read(nil, offset, maxBytes, d.Log.End())
		if err != nil {
			t.Fatal(err)
		}
		var want []byte
		for b, err := range record.All(stored) {
			if err != nil {
				t.Fatal(err)
			}
			if !b.IsControl() {
				want = append(want, b.Raw...)
			}
		}

		found, err := d.Log.Find(offset, maxBytes, d.Log.End())
		if err != nil {
			t.Fatal(err)
		}
		found = found.WithoutControl()
		switch {
		case found.Section != nil && len(want) < len(stored):
			shortenedSections++
			if err := iotest.TestReader(found.Section, want); err != nil {
				t.Fatalf("from offset %d, %d bytes: %.200v", offset, maxBytes, err)
			}
			found.Close()
		case !bytes.Equal(bytesOf(t, found), want):
			t.Fatalf("from offset %d, %d bytes: got %d bytes, want %d others", offset, maxBytes, found.Size(), len(want))
		}
	}
	if shortenedSections < 10 {
		t.Errorf("only %d of 100 results were sections with control batches", shortenedSections)
	}
}

// The section must end early, because the transport detects a truncated file only by that.
func TestWithoutControlEndsWhereItsFileWasTruncated(t *testing.T) {
	d := sectionLog(t, vfs.OS, t.TempDir())
	if err := d.Log.Truncate(1); err != nil { // so that all batches below fit into one segment
		t.Fatal(err)
	}

	start := d.Log.End()
	var cut int64
	var want []byte
	for i := range 10 {
		mustAppend(t, d, record.EncodeControl(d.Log.End(), 1, 1, raft.LeaderChange{}))
		batch := batchOf(d.Log.End(), 1, 1, 20_000)
		mustAppend(t, d, batch)
		if i < 5 {
			want = append(want, batch...)
			cut = d.Log.End()
		}
	}

	found, err := d.Log.Find(start, 1<<20, d.Log.End())
	if err != nil || found.Section == nil {
		t.Fatalf("want a section: %+v, %v", found, err)
	}
	found = found.WithoutControl()
	defer found.Close()
	if err := d.Log.Truncate(cut); err != nil {
		t.Fatal(err)
	}

	got, err := io.ReadAll(found.Section)
	if err != nil || !bytes.Equal(got, want) || len(got) >= found.Size() {
		t.Errorf("read %d of %d bytes, %v; want the %d bytes before the cut", len(got), found.Size(), err, len(want))
	}
}
