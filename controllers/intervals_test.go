package controllers

import (
	"testing"
	"time"
)

func TestMaxPollScalesIntervals(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ maxPoll, production, want time.Duration }{
		{maxPoll: 0, production: time.Minute, want: time.Minute},
		{maxPoll: 3 * time.Second, production: quietPeriod, want: 3 * time.Second},
		{maxPoll: 3 * time.Second, production: 15 * time.Second, want: 1500 * ms},
		{maxPoll: 3 * time.Second, production: time.Minute, want: 3 * time.Second},
		{maxPoll: 3 * time.Second, production: time.Second, want: scaledIntervalMin},
		{maxPoll: 3 * time.Second, production: 50 * ms, want: 50 * ms},
		{maxPoll: 3 * time.Second, production: 0, want: 0},
		{maxPoll: 100 * ms, production: time.Second, want: 100 * ms},
		{maxPoll: time.Hour, production: time.Second, want: time.Second},
	} {
		r := &MetadataQuorumReconciler{MaxPoll: c.maxPoll}
		if got := r.interval(c.production); got != c.want {
			t.Errorf("with MaxPoll %v, %v becomes %v, want %v", c.maxPoll, c.production, got, c.want)
		}
	}
}
