package transport

import (
	"syscall"
	"time"
)

// TCP fills the queue of a limited link until that drops packets. If it drops a small response of another connection, the kernel
// waits at least 200 ms for each retry, and the queue is then still full. So a paced response keeps only as many bytes
// unacknowledged as the link needs to stay busy.
const (
	// queueTarget is the time for which those bytes may wait in the link's queue.
	queueTarget = 8 * time.Millisecond
	// The window is at least minWindow, and at least minSegments, because a receiver delays its acknowledgement of a single segment.
	minWindow   = 16 << 10
	minSegments = 4
	// maxWindowPoll is the last of the doubling waits for acknowledgements. After it the part is written anyway, so
	// that a frozen receiver blocks a write, which has a deadline.
	maxWindowPoll = 64 * time.Millisecond
)

// path is what the kernel knows about the way to a peer.
type path struct {
	roundTrip time.Duration // the shortest one that it has seen
	segment   int           // bytes
}

// window returns the bytes that may be unacknowledged on a link that sends that many bytes per second. It covers two round trips,
// so that a distant receiver's rate can still grow.
func (p path) window(linkRate float64) int {
	return max(int(linkRate*(2*p.roundTrip+queueTarget).Seconds()), minWindow, minSegments*p.segment)
}

// sendWindow limits the unacknowledged bytes of one connection. It belongs to the goroutine that writes.
type sendWindow struct {
	conn syscall.RawConn
	// These functions set the fields below. They are made once, so that a part costs no allocation.
	readPath, readUnacknowledged func(fd uintptr)

	path           path // zero until the current response needs it
	unacknowledged int
}

func newSendWindow(conn syscall.RawConn) *sendWindow {
	w := &sendWindow{conn: conn}
	w.readPath = func(fd uintptr) { w.path = pathOf(fd) }
	w.readUnacknowledged = func(fd uintptr) { w.unacknowledged = unacknowledged(fd) }
	return w
}

// await waits until some of the wanted bytes fit into the window, and returns how many. It polls, because package net
// has no event for acknowledgements. If the connection is closed, it returns at once, and the write then fails.
func (w *sendWindow) await(linkRate float64, wanted int) (part int) {
	if w.path == (path{}) {
		_ = w.conn.Control(w.readPath)
	}
	window := w.path.window(linkRate)
	part = min(window/2, wanted)
	for wait := time.Millisecond; wait <= maxWindowPoll; wait *= 2 {
		if err := w.conn.Control(w.readUnacknowledged); err != nil || w.unacknowledged+part <= window {
			break
		}
		time.Sleep(wait)
	}
	return part
}
