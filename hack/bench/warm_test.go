package main

import "testing"

func TestTheWarmUpEndsOnlyOnAPlateau(t *testing.T) {
	for name, c := range map[string]struct {
		rates []float64
		want  bool
	}{
		"too few windows":         {rates: []float64{100, 100, 100, 100, 100, 100}},
		"slow growth":             {rates: []float64{100, 101, 102, 103, 104, 105, 106}},
		"a dip after a new best":  {rates: []float64{100, 150, 90, 90, 90, 90, 90}},
		"noise around a plateau":  {rates: []float64{50, 100, 102, 95, 101, 80, 99, 100}, want: true},
		"growth in the last rate": {rates: []float64{50, 100, 100, 100, 100, 100, 100, 110}},
	} {
		if got := stoppedRising(c.rates); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
