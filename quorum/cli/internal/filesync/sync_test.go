package filesync

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheLoopSleepsUntilItsNextTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		for name, test := range map[string]struct {
			state state
			want  time.Duration
		}{
			"report a loss of contact": {state: state{lastContact: now.Add(-time.Second)}, want: 9 * time.Second},
			"repeat a write":           {state: state{lastContact: now, writeErr: syscall.ENOSPC}, want: retryInterval},
			"repair during an outage":  {state: state{lastContact: now.Add(-time.Hour), contactErr: errNoContact}, want: repairInterval},
		} {
			s := &syncer{Options: Options{Timeout: 10 * time.Second}, health: &health{state: test.state}, verified: now}
			if got := s.untilNextTask(now.Add(retryInterval)); got != test.want {
				t.Errorf("%s: after %v, want %v", name, got, test.want)
			}
		}
	})
}
