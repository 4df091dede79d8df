// Package progress tells whether the calls of one Log or Table advance, and if not, why. It implements
// their idle timeout.
//
// Do not rely on this package: it may change with any release.
package progress

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Monitor observes the requests of one Log or Table. It records the last error and the time of the last progress.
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
type Monitor struct {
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

// SetCopyError records why the search for a member's copy has failed, or nil.
func (m *Monitor) SetCopyError(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.copyErr = err
}

// AddPending adds n, which may be negative, to the number of pending appends and reads.
func (m *Monitor) AddPending(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending == 0 {
		m.lastProgress, m.retrying, m.furthest = time.Now(), false, 0
	}
	m.pending += n
}

// AddReading is AddPending for calls that wait for records.
func (m *Monitor) AddReading(n int) {
	m.reading.Add(int32(n))
	m.AddPending(n)
}

// AwaitsRecords reports whether a call waits for records, so that fetched ones are progress.
func (m *Monitor) AwaitsRecords() bool { return m.reading.Load() > 0 }

// Responded records the error in the response to a write, or nil. key is the request's API key.
func (m *Monitor) Responded(key int16, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case err != nil:
		m.responseErr, m.responseKey = err, key
	// Only a successful Produce, or a success of the kind of request that failed, clears the error. A new
	// producer ID does not show that the leader accepts appends.
	case key == wire.Produce || key == m.responseKey:
		m.responseErr = nil
	}
}

// Errors returns what SetCopyError and Responded have recorded.
func (m *Monitor) Errors() (ofCopy, ofResponse error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.copyErr, m.responseErr
}

// advance records progress now, unless lastProgress is in the future. The caller holds mu.
func (m *Monitor) advance() {
	if now := time.Now(); now.After(m.lastProgress) {
		m.lastProgress = now
	}
}

// BytesReceived records that so many bytes of a Fetch response have arrived in total.
func (m *Monitor) BytesReceived(total int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.retrying || total > m.furthest {
		m.advance()
	}
	m.furthest = max(m.furthest, total)
}

// BytesSent records as progress that part of a request was written. A kernel or proxy accepts written bytes at
// once but needs time to forward them, so lastProgress also moves ahead by their estimated transfer time.
func (m *Monitor) BytesSent(sent int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.retrying {
		m.advance()
		m.lastProgress = m.lastProgress.Add(TransferTime(sent))
	}
}

// minBytesPerSecond is the slowest network that TransferTime allows for.
const minBytesPerSecond = 100 << 10

// TransferTime returns how long so many bytes may take to arrive.
func TransferTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / minBytesPerSecond
}

// Attempted records the outcome of an attempt to append or read.
func (m *Monitor) Attempted(succeeded bool) {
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
func (m *Monitor) idleTime() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending == 0 {
		return 0
	}
	return time.Since(m.lastProgress)
}

// WithSilence returns a context that ends with the cause once pending calls have made no progress for
// the limit. The cause must match failure.ErrIdle. The context lasts for at least the limit.
func (m *Monitor) WithSilence(parent context.Context, limit time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for left := limit; left > 0; left = limit - m.idleTime() {
			if !sleep.For(ctx, left) {
				return
			}
		}
		cancel(cause)
	}()
	return ctx, func() { cancel(nil) }
}
