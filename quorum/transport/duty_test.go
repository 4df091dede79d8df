package transport

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkOnNewConnectionsTakesHalfOfTheTime(t *testing.T) {
	for _, cost := range []time.Duration{stepCost, time.Millisecond, 30 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			var d dutyCycle
			var worked time.Duration
			for began := time.Now(); time.Since(began) < time.Second; worked += cost {
				d.wait(nil)
				time.Sleep(cost)
				d.charge(time.Now(), cost)
			}
			if (worked - time.Second/2).Abs() > 2*cost+dutySlice {
				t.Errorf("steps of %v: worked for %v of a second, want half", cost, worked)
			}
		})
	}
}

func TestAStalledProcessPausesItsNewConnections(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		what             string
		took, late, want time.Duration
	}{
		{what: "no stall", took: ms},
		{what: "an inexact timer", took: ms, late: 2 * ms},
		{what: "throttled during the work", took: 80 * ms, want: 70 * ms},
		{what: "throttled just after it", took: ms, late: 70 * ms, want: 70 * ms},
		{what: "frozen", took: ms, late: time.Minute, want: pauseMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			var d dutyCycle
			d.charge(time.Now(), c.took)
			if got := max(d.pause(d.due.Add(c.late)), 0); got != c.want {
				t.Errorf("%s: the pause is %v, want %v", c.what, got, c.want)
			}
		})
	}
}
