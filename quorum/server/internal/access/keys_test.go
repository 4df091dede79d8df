package access

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestOneUsersRejectedWritesDoNotHideAnothers(t *testing.T) {
	var limit userLogLimit
	logged := 0
	for range 10 * refusedWritesMax {
		if limit.allow("noisy", 0) {
			logged++
		}
	}
	if logged != refusedWritesMax {
		t.Errorf("logged %d lines, want %d", logged, refusedWritesMax)
	}
	if !limit.allow("quiet", 0) || !limit.allow("noisy", raft.Instant(time.Minute)) {
		t.Error("the limit also applies to another user, or in the next minute")
	}
}
