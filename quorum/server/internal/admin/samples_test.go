package admin

import (
	"math"
	"testing"
	"testing/synctest"
	"time"
)

// OB-06: the idle ratio is weighted by time. The plain mean of these samples would be 1/1002, because
// the loop waited in only one of them.
func TestIdleRatioIsByTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var idle sampled
		check := func(when string, want float64) {
			t.Helper()
			if got := idle.share(); math.Abs(got-want) > 1e-9 {
				t.Errorf("%s the idle ratio is %v, want %v", when, got, want)
			}
		}
		idle.Add(0) // as the loop begins
		time.Sleep(2 * time.Second)
		idle.Add(2)
		check("after a wait of 2 s", 1)
		idle.Add(0)
		for range 1000 {
			time.Sleep(time.Millisecond) // busy
			idle.Add(0)
		}
		check("after 2 s of waiting and 1 s of work", 2./3)
		time.Sleep(time.Second)
		check("while an event takes a second", 2./4)
		time.Sleep(2 * windowSize)
		check("in a loop that hangs", 0)
	})
}
