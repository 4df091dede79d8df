package storage_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/batchforms"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Searches in batches without a largest timestamp are right in any order, and only the first reads the whole log.
func TestSearchesByTimeDoNotDecodeTheLogAgain(t *testing.T) {
	const batches, size = 200, 100_000
	read := 0
	d := open(t, vfs.WithFaults(formatted(t), func(c vfs.Call) error {
		if c.Op == vfs.OpRead {
			read += c.Size
		}
		return nil
	}), opts)
	random := rand.New(rand.NewPCG(1, 2))
	var times []int64
	for offset := range int64(batches) {
		times = append(times, 10*offset+random.Int64N(100))
		raw, err := record.NewBuilder(times[offset], record.None).Append(times[offset], []byte("k"), make([]byte, size)).Build(offset, 1)
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, d, batchforms.WithMaxTimestamp(raw, -1))
	}
	for done := false; !done; {
		read = 0
		var err error
		if done, err = d.PrepareSearch(1_000_000, batches); err != nil || read > batches*size/8 {
			t.Fatalf("one step read %d of %d bytes: %v", read, batches*size, err)
		}
	}
	if _, found, err := d.OffsetForTimestamp(1_000_000, batches); found || err != nil || read > batches*size/4 {
		t.Fatalf("a future time: found %t after %d bytes, %v", found, read, err)
	}
	for range 100 {
		timestamp, upTo := random.Int64N(2200), 1+random.Int64N(batches)
		read = 0
		p, found, err := d.OffsetForTimestamp(timestamp, upTo)
		want := slices.IndexFunc(times[:upTo], func(at int64) bool { return at >= timestamp })
		if err != nil || found != (want >= 0) || (found && p.Offset != int64(want)) {
			t.Fatalf("time %d below %d is at %+v, %t, %v; want offset %d", timestamp, upTo, p, found, err, want)
		}
		p, found, err = d.MaxTimestamp(upTo)
		if want := slices.Index(times, slices.Max(times[:upTo])); err != nil || !found || p.Offset != int64(want) {
			t.Fatalf("the largest time below %d is at %+v, %t, %v; want offset %d", upTo, p, found, err, want)
		}
		if read > batches*size/4 {
			t.Fatalf("two searches read %d of %d bytes", read, batches*size)
		}
	}
}

func TestEstimateCoversWhatAReadReturns(t *testing.T) {
	d := open(t, formatted(t), opts)
	for offset, size := range []int{10, 10, 50_000, 10, 9000, 9000, 10} {
		mustAppend(t, d, batchOf(int64(offset), 1, 1, size))
	}
	for offset := range d.Log.End() {
		for _, maxBytes := range []int{1, 20_000, 1 << 20} {
			raw, err := d.ReadFrom(nil, offset, maxBytes, d.Log.End())
			if got := d.EstimateFrom(offset, maxBytes, d.Log.End()); err != nil || got < len(raw) {
				t.Errorf("at most %d bytes from offset %d: estimated %d, read %d, %v", maxBytes, offset, got, len(raw), err)
			}
		}
	}
	for _, small := range []int64{1, 3, 6} { // the first two precede a large batch
		if got := d.EstimateFrom(small, 1<<20, small+1); got > 4096 {
			t.Errorf("the small batch at offset %d is estimated at %d bytes", small, got)
		}
	}
}
