package main

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestQuantileInterpolates(t *testing.T) {
	for _, test := range []struct {
		values  []float64
		q, want float64
	}{
		{[]float64{7}, 0.99, 7},
		{[]float64{90, 1, 2}, 0.5, 2},
		{[]float64{4, 1}, 0.5, 2.5},
		{[]float64{100, 0}, 0.99, 99},
		{[]float64{3, 9, 1}, 1, 9},
	} {
		if got := quantile(test.values, test.q); got != test.want {
			t.Errorf("quantile %v of %v is %v, want %v", test.q, test.values, got, test.want)
		}
	}
}

func TestAGapCountsIfItReachesIntoTheWindow(t *testing.T) {
	acked := []span{{to: 10}, {to: 100}, {to: 102}, {to: 107}, {to: 108}, {to: 200}}
	for window, want := range map[span]time.Duration{
		{100, 110}: 5,
		{99, 110}:  90, // the gap began before the window
		{100, 150}: 42, // it is still open
		{120, 150}: 42,
	} {
		if got := longestGap(acked, window); got != want {
			t.Errorf("the longest gap in %v is %d, want %d", window, got, want)
		}
	}
}

func TestStalenessCountsFromTheAcknowledgement(t *testing.T) {
	const ms = time.Millisecond
	acked := []span{{1, 2 * ms}, {2, 10 * ms}, {3, 20 * ms}}
	arrived := []span{{1, 3 * ms}, {2, 14 * ms}, {3, 19 * ms}, {4, 25 * ms}} // too early, late, before the writer, never acknowledged
	if diff := cmp.Diff([]float64{4, 0}, staleness(acked, arrived, span{5 * ms, 30 * ms})); diff != "" {
		t.Error(diff)
	}
}

func TestLastArrivalsCountsOnlyAppendsThatAllReadersHave(t *testing.T) {
	const ms = time.Millisecond
	arrived := []span{{from: 10 * ms, to: 17 * ms}, {from: 10 * ms, to: 12 * ms}, {from: 20 * ms, to: 21 * ms}}
	if got := lastArrivals(arrived, 2, span{from: 0, to: 30 * ms}); len(got) != 1 || got[0] != 7 {
		t.Errorf("got %v, want [7]", got)
	}
}
