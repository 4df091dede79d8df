package promtext

import (
	"math"
	"strings"
	"testing"
	"time"
)

// OB-06: an integer is written without an exponent, as long as a float64 represents it exactly.
func TestIntegersHaveNoExponent(t *testing.T) {
	for _, c := range []struct {
		value float64
		want  string
	}{
		{0, "0"},
		{-1, "-1"},
		{1_000_000, "1000000"},
		{123_456_789_012, "123456789012"},
		{1<<53 - 1, "9007199254740991"},
		{1 << 53, "9007199254740992"},
		{-1 << 53, "-9007199254740992"},
		{0.25, "0.25"},
		{1_234_567.5, "1.2345675e+06"},
		{math.NaN(), "NaN"},
		{math.Inf(1), "+Inf"},
	} {
		var b strings.Builder
		e := Writer{w: &b}
		e.Gauge("offset", "An offset.", c.value, "replica", "1")
		if want := "# HELP offset An offset.\n# TYPE offset gauge\noffset{replica=\"1\"} " + c.want + "\n"; b.String() != want {
			t.Errorf("got %q, want %q", b.String(), want)
		}
	}
}

func TestHistogramIsCumulative(t *testing.T) {
	var b strings.Builder
	e := Writer{w: &b}
	e.Histogram("h", "Help.", []time.Duration{time.Second / 2, time.Second}, []uint64{1, 0, 2}, 7*time.Second)
	const want = `# HELP h Help.
# TYPE h histogram
h_bucket{le="0.5"} 1
h_bucket{le="1"} 1
h_bucket{le="+Inf"} 3
h_sum 7
h_count 3
`
	if b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}
