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

// window returns the bytes that may be unacknowledged at a rate of that many bytes per second. It covers two round trips,
// so that a distant receiver's rate can still grow.
func (p path) window(rate float64) int {
	return max(int(rate*(2*p.roundTrip+queueTarget).Seconds()), minWindow, minSegments*p.segment)
}

// sendWindow limits the unacknowledged bytes of one connection. It belongs to the goroutine that writes.
type sendWindow struct {
	socket windowedSocket
	path   path // zero until the current response needs it
}

// windowedSocket is what a sendWindow needs to know of its connection. A closed one has no unacknowledged bytes.
type windowedSocket interface {
	Unacknowledged() int
	Path() (roundTrip time.Duration, segment int)
}

// await waits until some of the wanted bytes fit into the window, and returns how many. It polls, because package net
// has no event for acknowledgements.
func (w *sendWindow) await(rate float64, wanted int) (part int) {
	if w.path == (path{}) {
		w.path.roundTrip, w.path.segment = w.socket.Path()
	}
	window := w.path.window(rate)
	part = min(window/2, wanted)
	for wait := time.Millisecond; wait <= maxWindowPoll && w.socket.Unacknowledged()+part > window; wait *= 2 {
		time.Sleep(wait)
	}
	return part
}

// kernelSocket implements windowedSocket for TCP.
type kernelSocket struct {
	conn syscall.RawConn
	// readUnacknowledged sets the field below. It is made once, so that a part costs no allocation.
	readUnacknowledged func(fd uintptr)
	unacknowledged     int
}

func newKernelSocket(conn syscall.RawConn) *kernelSocket {
	s := &kernelSocket{conn: conn}
	s.readUnacknowledged = func(fd uintptr) { s.unacknowledged = unacknowledged(fd) }
	return s
}

func (s *kernelSocket) Unacknowledged() int {
	if err := s.conn.Control(s.readUnacknowledged); err != nil {
		return 0
	}
	return s.unacknowledged
}

func (s *kernelSocket) Path() (roundTrip time.Duration, segment int) {
	var p path
	_ = s.conn.Control(func(fd uintptr) { p = pathOf(fd) })
	return p.roundTrip, p.segment
}
