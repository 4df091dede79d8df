package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// This file tells a dead machine from a stalled process (ADR 52). A kernel completes a TCP handshake however throttled the process is. So if
// the leader's response is overdue and its machine completes no handshake either, a voter need not wait for the fetch timeout.
//
// With the default settings and a nearby leader, counted from the Fetch or from the last bytes of its response:
//
//	500 ms                      an idle leader responds
//	550, 650, 750, 850, 950 ms  a handshake starts, and the earlier ones stay open
//	1,000 ms                    the machine counts as dead
//
// quorum/sim/machine.go imitates this file.

// machineHandshakes is how many handshakes must all fail. TCP repeats a lost SYN only after a second, so each is a new connection.
const machineHandshakes = 5

// handshakeInterval is the time between the starts of two handshakes. Its minimum gives the first one 450 ms, which is enough for a
// queue of 200 ms in each direction. Queues do not shrink with the fetch timeout.
func (p *Peers) handshakeInterval() time.Duration {
	return max(p.FetchTimeout/20, 100*time.Millisecond)
}

// patience returns how long the response to a request may make no progress until it is overdue, without the round trip. It is 0 for
// requests whose response does not restart the fetch timer.
func (p *Peers) patience(r raft.Request) time.Duration {
	wait := p.FetchTimeout / 4
	switch r := r.(type) {
	case raft.FetchRequest:
		wait = max(wait, r.MaxWait)
	case raft.FetchSnapshotRequest:
	default:
		return 0
	}
	return wait + p.handshakeInterval()/2
}

// expectProgress restarts the wait for the response to a request. Call with mu held.
func (c *conn) expectProgress(p *pending) {
	if c.silence != nil && p.patience > 0 {
		p.overdue = time.Now().Add(p.patience)
		c.silence.Reset(p.patience)
	}
}

// overdueBy returns how long the response to the request in flight has been overdue. It is negative if there is no such response.
func (c *conn) overdueBy() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over || len(c.inFlight) == 0 || c.inFlight[0].overdue.IsZero() {
		return -1
	}
	return time.Since(c.inFlight[0].overdue)
}

// watchMachine checks the peer's machine whenever a response is overdue, until the connection ends.
func (c *conn) watchMachine() {
	w := c.peer
	defer c.silence.Stop()
	for {
		select {
		case <-c.silence.C:
		case <-c.ended:
			return
		}
		roundTrip, betweenVoters := w.owner.roundTripTo(w.to.ID)
		if !betweenVoters {
			continue // an observer starts no election, and a hundred of them would only add load
		}
		if left := roundTrip - c.overdueBy(); left > 0 {
			select {
			case <-time.After(min(left, roundTrip)):
			case <-c.ended:
				return
			}
		}
		if c.machineIsSilent(roundTrip) {
			w.reportSilent()
			continue
		}
		c.restartPatience() // the machine of a stalled process may still die
	}
}

// restartPatience schedules the next check, if the response is still overdue.
func (c *conn) restartPatience() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.inFlight) > 0 && !time.Now().Before(c.inFlight[0].overdue) {
		c.expectProgress(&c.inFlight[0])
	}
}

// machineIsSilent reports whether the response stays overdue, and all handshakes fail. Each wait begins when the one before has ended, so a
// stall of this process delays the result instead of using up the time.
func (c *conn) machineIsSilent(roundTrip time.Duration) bool {
	var dials sync.WaitGroup
	defer dials.Wait()
	ctx, cancel := context.WithCancel(context.WithValue(context.Background(), handshakeOnlyKey{}, true))
	defer cancel()
	for i := range machineHandshakes {
		if c.overdueBy() < 0 {
			return false
		}
		dials.Go(func() {
			if c.peer.owner.machineResponds(ctx, c.net.RemoteAddr().String()) { // the IP address needs no DNS
				cancel()
			}
		})
		wait := c.peer.owner.handshakeInterval()
		if i == machineHandshakes-1 {
			wait = wait/2 + 2*roundTrip
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return false
		case <-c.ended:
			return false
		}
	}
	return ctx.Err() == nil && c.overdueBy() >= 0
}

// machineResponds attempts one TCP handshake with an address. A refusal is a response too, and a
// local error, such as a lack of file descriptors, is no evidence against the peer.
func (p *Peers) machineResponds(ctx context.Context, address string) bool {
	conn, err := p.Dial(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
		return true
	}
	netErr, ok := errors.AsType[net.Error](err)
	timedOut := ctx.Err() != nil || (ok && netErr.Timeout())
	return !timedOut && !errors.Is(err, syscall.EHOSTUNREACH) && !errors.Is(err, syscall.ENETUNREACH)
}

// handshakeOnlyKey is a context key. It tells a Dialer that the connection will be closed unused, and should not reach the peer's process.
type handshakeOnlyKey struct{}

func (w *peer) reportSilent() {
	w.report.Lock()
	defer w.report.Unlock()
	if !isClosed(w.gone) {
		w.owner.OnSilent(w.to)
	}
}
