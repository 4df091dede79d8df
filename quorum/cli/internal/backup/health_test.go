package backup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// No request fails here, as with a store that is only slow.
func TestABackupIsCurrentOnlyWithARecentMarkAndCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &health{wall: time.Now, overdueAfter: staleAfter + time.Minute}
		storeMark := func() { h.stored("a.w", logEntry{time: time.Now().UnixMilli()}) }
		for _, step := range []struct {
			name string
			do   func()
			want string
		}{
			{"the start", func() {}, status.BackupStarting},
			{"the first mark", storeMark, status.BackupStarting},
			{"the first check", h.verified, status.BackupCurrent},
			{"a long time without a mark", func() { time.Sleep(staleAfter + time.Second) }, status.BackupNotFollowing},
			{"the next mark", storeMark, status.BackupCurrent},
			{"a long time without a check", func() { time.Sleep(time.Minute) }, status.BackupCheckFailed},
		} {
			step.do()
			if s := h.status(); s.Reason != step.want {
				t.Errorf("after %s: %s (%s), want %s", step.name, s.Reason, s.Message, step.want)
			}
		}
	})
}
