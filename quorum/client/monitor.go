package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// monitor observes the requests of one Log or Table. It records the last error and the time of the last progress.
// The requests report their results to it (conn.receive, reader.parse).
//
// Invariants:
//   - pending counts the calls that wait for a member. While it is 0, no idle timeout runs.
//   - lastProgress belongs to all calls, because they wait for each other's requests. But an idle timeout counts from the
//     later of lastProgress and its own start, so an outage never shortens a later call.
//   - Fetched records are progress only while reading is above 0. Otherwise a table that follows a busy observer would
//     keep alive a call that cannot reach the leader.
//   - lastProgress is in the future only while written bytes may still be in transit. The end of any attempt takes it back
//     to the present, and a failed attempt never advances it.
//   - While retrying is set, lastProgress advances only for a response that gets further than the failed ones. A
//     successful attempt clears retrying, as does a call that finds no other pending.
//   - mu is never held during I/O, or together with the session's mutex.
type monitor struct {
	mu          sync.Mutex
	copyErr     error // why the last search for a member's copy has failed
	responseErr error // the last error that a member returned for a write
	responseKey int16 // API key of the request that got responseErr

	pending      int          // appends and reads that wait for a member
	reading      atomic.Int32 // those of them that wait for records
	lastProgress time.Time    // when a pending append or read last made progress
	// retrying is set from a failed attempt until the next successful one. Transferred bytes do not count
	// as progress meanwhile, because they may be retransmissions.
	retrying bool
	furthest int // the most bytes of one Fetch response that have arrived since the last successful attempt
}

func (m *monitor) setCopyError(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.copyErr = err
}

// addPending adds n, which may be negative, to the number of pending appends and reads.
func (m *monitor) addPending(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending == 0 {
		m.lastProgress, m.retrying, m.furthest = time.Now(), false, 0
	}
	m.pending += n
}

// addReading is addPending for calls that wait for records.
func (m *monitor) addReading(n int) {
	m.reading.Add(int32(n))
	m.addPending(n)
}

// bytesReceived records that so many bytes of a Fetch response have arrived in total.
func (m *monitor) bytesReceived(total int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.retrying || total > m.furthest {
		m.lastProgress = later(m.lastProgress, time.Now())
	}
	m.furthest = max(m.furthest, total)
}

// bytesSent records as progress that part of a request was written. A kernel or proxy accepts written bytes at
// once but needs time to forward them, so lastProgress also moves ahead by their estimated transfer time.
func (m *monitor) bytesSent(sent int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.retrying {
		m.lastProgress = later(m.lastProgress, time.Now()).Add(transferTime(sent))
	}
}

// minBytesPerSecond is the slowest network that transferTime allows for.
const minBytesPerSecond = 100 << 10

func transferTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / minBytesPerSecond
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// attempted records the outcome of an attempt to append or read.
func (m *monitor) attempted(succeeded bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.retrying = !succeeded
	if succeeded {
		m.furthest = 0
	}
	if now := time.Now(); succeeded || m.lastProgress.After(now) {
		m.lastProgress = now
	}
}

// idleTime is how long pending requests have made no progress.
func (m *monitor) idleTime() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending == 0 {
		return 0
	}
	return time.Since(m.lastProgress)
}

// withSilence implements Log.WithSilence and TableOptions.IdleTimeout. The context lasts for at least the limit.
func (m *monitor) withSilence(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for left := limit; left > 0; left = limit - m.idleTime() {
			if !sleep.For(ctx, left) {
				return
			}
		}
		cancel(&SilenceError{limit})
	}()
	return ctx, func() { cancel(nil) }
}
