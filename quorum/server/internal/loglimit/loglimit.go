// Package loglimit keeps frequent messages from flooding the log.
//
// Do not rely on this package: it may change with any release.
package loglimit

import (
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Limiter limits a frequent log message to one per minute.
type Limiter struct{ last atomic.Int64 }

// Allow reports whether the message may be logged now.
func (s *Limiter) Allow(at raft.Instant) bool {
	last := s.last.Load()
	return (last == 0 || int64(at)-last > int64(time.Minute)) && s.last.CompareAndSwap(last, int64(at))
}
