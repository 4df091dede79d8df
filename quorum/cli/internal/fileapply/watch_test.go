package fileapply

import (
	"testing"
	"time"
)

func TestIdlePollsTakeLittleOfTheTime(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct{ before, last, untilDue, want time.Duration }{
		"a small directory":      {ms / 10, ms / 10, time.Minute, pollInterval},
		"a large one":            {50 * ms, 60 * ms, time.Minute, 10 * time.Second},
		"a hanging file system":  {time.Second, time.Second, time.Minute, idlePollMax},
		"one slow poll":          {ms, time.Second, time.Minute, pollInterval},
		"a change is being made": {50 * ms, 50 * ms, 0, pollInterval},
		"a retry is due":         {50 * ms, 50 * ms, time.Second, time.Second},
	} {
		var p pollPace
		p.note(test.before)
		p.note(test.last)
		if got := p.pause(test.untilDue); got != test.want {
			t.Errorf("%s: the pause is %v, want %v", name, got, test.want)
		}
	}
}
