package transport

import (
	"io"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// MinBytesPerSecond is the slowest transfer that counts as progress. A peer that sends more slowly times out like a silent one.
const MinBytesPerSecond = 16 << 10

// Extend returns the deadline of a transfer after more of its bytes have moved. They add the time that they would take at
// MinBytesPerSecond. The result is at most one timeout ahead, so a fast start does not hide a later silence.
func Extend(deadline time.Time, bytes int, timeout time.Duration) time.Time {
	earned := deadline.Add(time.Duration(bytes) * time.Second / MinBytesPerSecond)
	if latest := time.Now().Add(timeout); earned.After(latest) {
		return latest
	}
	return earned
}

// reportsPerTimeout is how often Peers.OnProgress is called within one RequestTimeout.
const reportsPerTimeout = 4

// readResponse is ReadFrame for the response to the request in flight. A large one extends its deadline as it arrives.
func (c *conn) readResponse() ([]byte, error) {
	frame, err := beginFrame(c.in)
	if err != nil {
		return nil, err
	}
	for rest := frame; len(rest) > 0; {
		n, err := io.ReadAtLeast(c.in, rest, 1)
		if err != nil {
			return nil, noEOF(err)
		}
		rest = rest[n:]
		if len(rest) == 0 || len(frame) <= MinBytesPerSecond {
			continue
		}
		if correlation, due := c.received(n); due {
			c.peer.reportProgress(correlation)
		}
	}
	return frame, nil
}

// received extends the deadline of the request in flight, and reports whether it is time to tell the owner.
func (c *conn) received(bytes int) (_ raft.Correlation, due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.inFlight) == 0 {
		return 0, false
	}
	p, timeout := &c.inFlight[0], c.peer.owner.RequestTimeout
	p.deadline = Extend(p.deadline, bytes, timeout)
	c.expectProgress(p)
	if time.Since(p.reported) < timeout/reportsPerTimeout {
		return 0, false
	}
	p.reported = time.Now()
	return p.correlation, true
}

func (w *peer) reportProgress(correlation raft.Correlation) {
	w.report.Lock()
	defer w.report.Unlock()
	if w.owner.OnProgress != nil && !isClosed(w.owner.closed) {
		w.owner.OnProgress(raft.Receiving{Correlation: correlation})
	}
}
