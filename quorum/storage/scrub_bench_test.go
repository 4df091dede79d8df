package storage_test

import (
	"fmt"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// BenchmarkChecks shows what the integrity checks cost, on 16 MiB of data in the page cache.
//
// "log" and "snapshot" are checked reads of 1 MiB. "crc" is the minimum for any checked read: reading the same
// amount and validating each batch's CRC. "scrub" is one pass; its %cpu is the share of one CPU, including
// waits for the disk, that the scrub takes at 4 MiB/s. Appends do no additional work.
func BenchmarkChecks(b *testing.B) {
	for _, valueBytes := range []int{100, 10_000} {
		d, _ := benchDir(b)
		for d.Log.Size() < 16<<20 {
			mustAppend(b, d, batchOf(d.Log.End(), 1, 1, valueBytes))
		}
		end := mustFlush(b, d)
		id := compactTo(b, d, end).ID
		buf := make([]byte, 0, 2<<20)
		run := func(name string, read func() []byte) {
			b.Run(fmt.Sprintf("value=%d/%s", valueBytes, name), func(b *testing.B) {
				b.SetBytes(int64(len(read())))
				for b.Loop() {
					read()
				}
			})
		}
		run("crc", func() []byte {
			data, _, _ := d.ReadCheckpoint(buf, id, 0, 1<<20)
			for _, err := range record.All(data) {
				if err != nil {
					b.Fatal(err)
				}
			}
			return data
		})
		run("log", func() []byte { return ok(d.Log.Read(buf, 0, 1<<20, end)) })
		run("snapshot", func() []byte { return ok(d.ReadFrom(buf, 0, 1<<20, end)) })
		b.Run(fmt.Sprintf("value=%d/scrub", valueBytes), func(b *testing.B) {
			steps := 0
			for b.Loop() {
				for s := d.BeginScrub(); !ok(s.Step(1 << 20)); {
					steps++
				}
			}
			b.ReportMetric(100*b.Elapsed().Seconds()/(float64(steps)/4), "%cpu")
		})
		d.Abandon()
	}
}
