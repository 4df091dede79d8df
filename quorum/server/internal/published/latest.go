package published

import (
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// minStuck is the minimum age at which a view counts as stale. Even an idle event loop publishes a
// view every second.
const minStuck = 3 * time.Second

// Latest passes the event loop's views to other goroutines. A stuck loop cannot report that it is stuck, so Latest gives
// out no view without checking its age.
type Latest struct {
	Now func() raft.Instant // the clock of View.Now

	view atomic.Pointer[View]
}

// Store publishes a view.
func (l *Latest) Store(v *View) { l.view.Store(v) }

// Load returns the latest view, or nil before the first. If the loop has published nothing for two fetch timeouts, for
// example because its disk hangs, another member has probably become the leader. Load then returns a copy that names no
// leader, is not ready and is stalled.
func (l *Latest) Load() *View {
	v := l.view.Load()
	if v == nil {
		return nil
	}
	age := time.Duration(l.Now() - v.Now)
	if age <= max(2*time.Duration(v.FetchTimeout), minStuck) {
		return v
	}
	stale := *v
	stale.Stuck = age
	stale.Role = raft.Unattached
	stale.Leader = raft.None
	stale.LeaderEndpoints = nil
	stale.Progress = nil
	return &stale
}
