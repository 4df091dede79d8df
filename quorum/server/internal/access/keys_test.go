package access

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestOneUsersWritesDoNotHideAnothers(t *testing.T) {
	var limit userLogLimit
	logged := 0
	for range 10 * userLinesMax {
		if allowed, _ := limit.allow("noisy", 0); allowed {
			logged++
		}
	}
	if logged != userLinesMax {
		t.Errorf("logged %d lines, want %d", logged, userLinesMax)
	}
	if allowed, suppressed := limit.allow("quiet", 0); !allowed || suppressed != 0 {
		t.Errorf("another user: allowed %t, %d suppressed", allowed, suppressed)
	}
	for _, want := range []int{9 * userLinesMax, 0} {
		if allowed, suppressed := limit.allow("noisy", raft.Instant(time.Minute)); !allowed || suppressed != want {
			t.Errorf("in the next minute: allowed %t, %d suppressed, want %d", allowed, suppressed, want)
		}
	}
}
