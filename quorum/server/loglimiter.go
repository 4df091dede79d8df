package server

import (
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// logLimiter limits a frequent log message to one per minute.
type logLimiter struct{ last atomic.Int64 }

// allow reports whether the message may be logged now.
func (s *logLimiter) allow(at raft.Instant) bool {
	last := s.last.Load()
	return (last == 0 || int64(at)-last > int64(time.Minute)) && s.last.CompareAndSwap(last, int64(at))
}
