//go:build unix

package keyfiles

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// BenchmarkOneChange changes one of many files of 1 KiB. A program has the change at the swap. The
// other figures include the disposal of the old version, which follows.
func BenchmarkOneChange(b *testing.B) {
	for _, layout := range []struct {
		name, pattern string
		files         int
	}{
		{name: "10000 in one folder", pattern: "p/%03d-%02d", files: 10_000},
		{name: "20000 in 1000 folders", pattern: "p/%03d/%02d", files: 20_000},
	} {
		b.Run(layout.name, func(b *testing.B) {
			entries := make([]client.Entry, layout.files)
			for i := range entries {
				entries[i] = client.Entry{Key: fmt.Sprintf(layout.pattern, i/20, i%20), Value: make([]byte, 1024)}
			}

			d := open(b, b.TempDir())
			root := &swapTimer{rootDir: d.root, b: b}
			d.root = root
			change := func(offset int) (untilSwap, total time.Duration) {
				entries[offset*7919%len(entries)].Value = fmt.Append(nil, offset)
				began := cpuTime(b)
				files, _, err := FromEntries("p/", slices.Values(entries))
				must(b, err)
				_, err = d.Write(files, Origin{Prefix: "p/", ClusterID: "c", Offset: int64(offset)})
				must(b, err)
				return root.swapped - began, cpuTime(b) - began
			}
			change(0)

			var untilSwaps, totals time.Duration
			for offset := 1; b.Loop(); offset++ {
				untilSwap, total := change(offset)
				untilSwaps += untilSwap
				totals += total
			}
			b.ReportMetric(1000*untilSwaps.Seconds()/float64(b.N), "cpu-ms-until-swap/op")
			b.ReportMetric(1000*totals.Seconds()/float64(b.N), "cpu-ms/op")
		})
	}
}

// swapTimer notes the CPU time of the process whenever ..data is replaced.
type swapTimer struct {
	rootDir
	b       *testing.B
	swapped time.Duration
}

func (s *swapTimer) Rename(from, to string) error {
	err := s.rootDir.Rename(from, to)
	if to == dataLink {
		s.swapped = cpuTime(s.b)
	}
	return err
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
