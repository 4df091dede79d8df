package write

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// A leader whose volume is full rejects values, and accepts the tombstones that free it. So a
// rejected write waits outside the limits on requests in flight. All waiting writes of a Table or Log
// together retry as often as one would, so that their number does not delay a Delete or a Sync.

// errVolumeFull ends the retries of Requester.OnLeader. It never reaches a caller.
var errVolumeFull = failure.Final("the leader's volume is full")

// spaceWait is where the writes wait that the leader has rejected for a full volume.
type spaceWait struct {
	waiting atomic.Int32
	turn    chan struct{} // has room for the one write that retries next

	mu    sync.Mutex
	freed chan struct{} // closed and replaced by wakeAll
}

func newSpaceWait() *spaceWait {
	return &spaceWait{turn: make(chan struct{}, 1), freed: make(chan struct{})}
}

// await returns when a write that began then should be retried, or its context has ended. It reports
// whether the write retries for all. Such a write calls wakeAll unless it is rejected again.
func (s *spaceWait) await(ctx context.Context, began time.Time) (probes bool) {
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	s.mu.Lock()
	freed := s.freed
	s.mu.Unlock()

	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-freed:
		return false
	case <-ctx.Done():
		return false
	}

	select {
	case <-time.After(sleep.Backoff(time.Since(began))):
		return true
	case <-freed:
	case <-ctx.Done():
	}
	return false
}

func (s *spaceWait) wakeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.freed)
	s.freed = make(chan struct{})
}
