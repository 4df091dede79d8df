package transport

import (
	"context"
	"errors"
	"io"
	"syscall"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// reconnect dials after the peer has closed a connection, and reports to OnLost whether its process has exited. It
// does not redial if the lost connection never carried a request: that was already a reconnect, and a
// peer that accepts and then closes connections would cause an endless loop.
func (w *peer) reconnect(ctx context.Context, lost *conn) *conn {
	if checked := w.owner.takeSpare(w.to); checked != nil {
		// Discard the spare connection. It is probably dead too, and only a new dial shows whether the
		// peer's process is alive.
		checked.abandon()
	}
	if !lost.used() {
		w.reportLost(false)
		return nil
	}
	c, err := w.connect(ctx)
	if closedByPeer(err) {
		// The kernel closes the sockets of a killed process one at a time, so its listener may still have
		// accepted this connection. Dial once more, to see whether the connection is refused now.
		c, err = w.connect(ctx)
	}
	// A service mesh's proxy accepts each connection, and closes it if its member has exited. A living member at a connection
	// limit looks the same, but it keeps the spare connection that it has opened to this voter.
	exited := errors.Is(err, syscall.ECONNREFUSED) || (closedByPeer(err) && w.awaitNoInbound(ctx))
	w.reportLost(exited)
	return c
}

func closedByPeer(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF)
}

// inboundCloseTime is how much later than its other connections a proxy may close those that an exited member had opened.
const inboundCloseTime = 200 * time.Millisecond

// awaitNoInbound reports whether the peer has no connection to this member, now or within inboundCloseTime.
func (w *peer) awaitNoInbound(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, inboundCloseTime)
	defer cancel()
	for w.owner.HasInbound != nil && w.owner.HasInbound(w.to.ID) {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (w *peer) reportLost(gone bool) {
	if w.to.ID < 0 || w.owner.OnLost == nil || isClosed(w.gone) {
		return
	}
	w.report.Lock()
	defer w.report.Unlock()
	w.owner.OnLost(raft.ConnectionLost{Peer: w.to.ID, Refused: gone})
}
