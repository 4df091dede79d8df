// Package sleep waits in a way that a context can interrupt, and says how long after a refused login.
//
// Do not rely on this package: it may change with any release.
package sleep

import (
	"context"
	"time"
)

// For waits for the duration d. It returns false if ctx ends first.
func For(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d) //nolint:forbidigo // waiting is this package's job
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
