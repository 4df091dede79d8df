package sleep

import (
	"math/rand/v2"
	"time"
)

// The bounds of Backoff, before its jitter.
const (
	MinBackoff = 10 * time.Millisecond
	MaxBackoff = time.Second
)

// Backoff returns the pause before the next attempt, given the time since the first. The pause starts
// short, so that a client resumes quickly after an election. It grows during an outage, when all
// clients are retrying.
func Backoff(failingFor time.Duration) time.Duration {
	return Jitter(min(max(failingFor/8, MinBackoff), MaxBackoff))
}

// Jitter returns a random duration between half of d and d.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2) }
