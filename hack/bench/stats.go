package main

import (
	"math"
	"slices"
	"time"
)

// quantile interpolates between the two nearest values. It is NaN if there are none.
func quantile(values []float64, q float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	whole, part := math.Modf(q * float64(len(sorted)-1))
	low, high := sorted[int(whole)], sorted[min(int(whole)+1, len(sorted)-1)]
	return low + part*(high-low)
}

// longestGap is the longest time without an acknowledgement that reaches into the window. A gap that began before the window
// counts from its own start, and one that is still open counts to the window's end.
func longestGap(acked []span, window span) (longest time.Duration) {
	last := window.from
	for _, s := range acked {
		if s.to > window.to {
			break
		}
		if s.to > window.from {
			longest = max(longest, s.to-last)
		}
		last = s.to
	}
	return max(longest, window.to-last)
}

// staleness returns, for each append that arrived in the window, the milliseconds from its
// acknowledgement to its arrival at a reader.
func staleness(acked, arrived []span, window span) []float64 {
	ackOf := make(map[time.Duration]time.Duration, len(acked))
	for _, s := range acked {
		ackOf[s.from] = s.to
	}
	var late []float64
	for _, s := range arrived {
		if ack, known := ackOf[s.from]; known && s.to > window.from && s.to <= window.to {
			late = append(late, milliseconds(max(0, s.to-ack)))
		}
	}
	return late
}

// durations returns the milliseconds of each span that ends in the window.
func durations(spans []span, window span) []float64 {
	var all []float64
	for _, s := range spans {
		if s.to > window.from && s.to <= window.to {
			all = append(all, milliseconds(s.to-s.from))
		}
	}
	return all
}

// lastArrivals returns the milliseconds from the start of an append until the last of the readers had it, for each append that
// reached the last one in the window.
func lastArrivals(arrived []span, readers int, window span) []float64 {
	count := map[time.Duration]int{}
	last := map[time.Duration]time.Duration{}
	for _, s := range arrived {
		count[s.from]++
		last[s.from] = max(last[s.from], s.to)
	}
	var complete []span
	for from, to := range last {
		if count[from] >= readers {
			complete = append(complete, span{from: from, to: to})
		}
	}
	return durations(complete, window)
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
