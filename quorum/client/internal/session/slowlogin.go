package session

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// A slow login suggests that a fleet is starting, and that other clients still wait for their first
// connection. The session then defers the connections that it can do without: the standby, and a
// move that only balances the load. See ADR 61.
const (
	slowLogin      = 200 * time.Millisecond
	deferralFactor = 30 // the longest deferral, as a multiple of the login's duration
	maxDeferral    = time.Minute
)

// noteLogin accounts for a new connection, until the first Table has loaded. The caller holds mu.
func (s *session) noteLogin(took time.Duration) {
	if took > slowLogin && s.standby.due.IsZero() {
		deferral := sleep.Jitter(min(deferralFactor*took, maxDeferral))
		s.deferredUntil = later(s.deferredUntil, time.Now().Add(deferral))
	}
}

func (s *session) defersMoves() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.deferredUntil)
}
