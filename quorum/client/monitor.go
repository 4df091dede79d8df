package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// monitor observes the connections of one Log or Table. It records the last error and the time of the last progress,
// which the Kafka client franz-go does not expose, and it paces all dials.
//
// The client's own requests report their results to it (conn.receive, reader.parse). Those of franz-go are decoded by kgoConn.
//
// Invariants:
//   - pending counts the calls that wait for a member. While it is 0, no idle timeout runs.
//   - lastProgress belongs to all calls, because they wait for each other's requests. But an idle timeout counts from the
//     later of lastProgress and its own start, so an outage never shortens a later call.
//   - Fetched records are progress only while reading is above 0. Otherwise a table that follows a busy observer would
//     keep alive a call that cannot reach the leader.
//   - lastProgress is in the future only while written bytes may still be in transit. The end of any attempt takes it back
//     to the present, and a failed attempt never advances it.
//   - While retrying is set, lastProgress does not advance. A successful attempt clears retrying, as does a call that
//     finds no other pending.
//   - An address is dialed at most dialBurst times, plus once for each dialEvery that passes, whatever the callers do.
//     Only the probes of failover are exempt: they start after stallAfter, and back off by themselves.
//   - mu is never held during I/O, or together with the mutex of failover.
type monitor struct {
	mu          sync.Mutex
	copyErr     error                // why the last search for a member's copy has failed
	responseErr error                // the last error that a member returned
	responseKey int16                // API key of the request that got responseErr
	dialErr     error                // the last failure to reach a member
	silent      map[string]silence   // addresses that timed out
	nextDial    map[string]time.Time // when each address may be dialed again
	// leaderless is set when a member knows no leader or the leader cannot be dialed, and cleared when a leader responds.
	leaderless bool

	served atomic.Bool // a member has responded to Metadata, so the connection settings are correct

	pending      int          // appends and reads that wait for a member
	reading      atomic.Int32 // those of them that wait for records
	lastProgress time.Time    // when a pending append or read last made progress
	// retrying is set from a failed attempt until the next successful one. Transferred bytes do not count
	// as progress meanwhile, because they may be retransmissions.
	retrying bool

	failover failover
}

// lastError returns the likely reason for a lack of progress, or nil. An error response is more informative than a failed
// connection.
func (m *monitor) lastError() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cmp.Or(m.copyErr, m.responseErr, m.dialErr)
}

func (m *monitor) setCopyError(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.copyErr = err
}

func (m *monitor) lacksLeader() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.leaderless
}

func (m *monitor) setLeaderless(leaderless bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaderless = leaderless
}

// unreachable records that a new connection has failed before its first response.
func (m *monitor) unreachable(address string, err error) {
	leads := address == m.failover.topology().leader
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dialErr = err
	m.leaderless = m.leaderless || leads
}

// addPending adds n, which may be negative, to the number of pending appends and reads.
func (m *monitor) addPending(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pending == 0 {
		m.lastProgress, m.retrying = time.Now(), false
	}
	m.pending += n
}

// addReading is addPending for calls that wait for records.
func (m *monitor) addReading(n int) {
	m.reading.Add(int32(n))
	m.addPending(n)
}

// bytesMoved records as progress that part of a request or response was transferred. sent is the
// number of bytes written, or 0 for a read. A kernel or proxy accepts written bytes at once but needs
// time to forward them, so lastProgress also moves ahead by their estimated transfer time.
func (m *monitor) bytesMoved(sent int) {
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

// These limits apply to the first response on a new connection. After firstResponseTimeout the client
// tries another member. It skips the silent address for silentBackoff, because franz-go would
// otherwise retry that address first. Each further timeout doubles the limit, up to
// maxFirstResponseTimeout, in case all members are slow.
const (
	firstResponseTimeout    = time.Second
	maxFirstResponseTimeout = 16 * time.Second
	silentBackoff           = 250 * time.Millisecond
)

// silence is the record of an address that timed out.
type silence struct {
	times int // timeouts since its last response
	since time.Time
}

// responseTimeout is how long to wait for the first response from an address. 0: skip the address for now.
func (m *monitor) responseTimeout(address string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.silent[address]
	if s.times > 0 && time.Since(s.since) < silentBackoff {
		return 0
	}
	return min(firstResponseTimeout<<s.times, maxFirstResponseTimeout)
}

// recordResponse records whether a member responded on a new connection in time.
func (m *monitor) recordResponse(address string, inTime bool) {
	if !inTime {
		m.unreachable(address, withAddress(address, errSilent))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if inTime {
		delete(m.silent, address)
		return
	}
	if m.silent == nil {
		m.silent = map[string]silence{}
	}
	m.silent[address] = silence{min(m.silent[address].times+1, 4), time.Now()}
}

// anySilent reports whether an address has timed out. That member may only be slow.
func (m *monitor) anySilent() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.silent) > 0
}

// A caller that gives up closes its connection, so impatient callers could use up a member's max.connection.creation.rate.
// The burst is enough to find a new leader and to open maxInFlight connections to it.
const (
	dialBurst = 3 * maxInFlight
	dialEvery = 50 * time.Millisecond
)

// awaitDial waits until the address may be dialed. It returns false if the context ends first.
func (m *monitor) awaitDial(ctx context.Context, address string) bool {
	for wait := m.takeDial(address); wait > 0; wait = m.takeDial(address) {
		if !sleep.For(ctx, wait) {
			return false
		}
	}
	return true
}

// takeDial counts a dial and returns 0, or returns how long it is too early for one.
func (m *monitor) takeDial(address string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if wait := time.Until(m.nextDial[address]); wait > 0 {
		return wait
	}
	if m.nextDial == nil {
		m.nextDial = map[string]time.Time{}
	}
	m.nextDial[address] = later(m.nextDial[address], time.Now().Add(-(dialBurst-1)*dialEvery)).Add(dialEvery)
	return 0
}

// dial opens a monitored connection.
func (m *monitor) dial(ctx context.Context, address string, connect func(context.Context, string) (net.Conn, error)) (*monitoredConn, error) {
	timeout := m.responseTimeout(address)
	if timeout == 0 || m.failover.avoids(address) || !m.awaitDial(ctx, address) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	within, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stall := m.failover.watch(address, cancel)
	stall.expect(stallAfter)
	c, err := connect(within, address)
	stall.close()
	switch {
	case err == nil:
		return newMonitoredConn(c, m, address, timeout), nil
	case expired(ctx) && m.served.Load(): // the caller's deadline has just passed, which says nothing about the member
	case within.Err() != nil && ctx.Err() == nil:
		m.recordResponse(address, false)
		err = &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded} // franz-go would not retry a cancellation
	default:
		m.unreachable(address, withAddress(address, err))
	}
	return nil, m.retriable(address, err)
}

// retriable turns io.EOF into an error that franz-go retries, once the connection settings are known
// to work. If the EOF comes before the first response, franz-go assumes a misconfiguration and fails
// all appends, although the member may simply have stopped.
func (m *monitor) retriable(address string, err error) error {
	if errors.Is(err, io.EOF) && m.served.Load() {
		return fmt.Errorf("%s closed the connection: %w", address, net.ErrClosed)
	}
	return err
}
