package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// bufferBytes is how much data a connection holds before Write blocks: the largest default send buffer of Linux.
	bufferBytes = 4 << 20
	// receiveBytes is how much a host with a rate sends to a receiver that does not read, in addition to the data on its way.
	receiveBytes = 256 << 10
)

// stream is one direction of a connection.
type stream struct {
	route route
	path  *path
	// These are nil if both ends are on one host.
	link     *link
	receiver *inbound

	mu                          sync.Mutex
	changed                     *sync.Cond
	sendBuffer                  int
	unsent                      []chunk // written, and waiting for the link
	unsentBytes                 int
	sent                        int64
	congestion                  congestion
	scheduled                   bool     // the link will call transmit
	packets                     []packet // sent, and not yet read
	buffered                    int      // bytes in packets
	held                        bool     // the route is cut, so the reader gets no packets until it heals
	reset                       bool
	readerClosed, writerClosed  bool
	readDeadline, writeDeadline deadline
}

// chunk is the data of one Write.
type chunk struct {
	ready time.Time // when the host's CPU is done with it
	data  []byte    // empty: the end of the stream
}

type packet struct {
	arrives time.Time
	data    []byte // empty: the end of the stream
}

// update changes the stream and wakes its reader and writer.
func (s *stream) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.schedule()
	s.changed.Broadcast()
}

func (s *stream) read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.readerClosed:
			return 0, net.ErrClosed
		case s.reset:
			return 0, syscall.ECONNRESET
		case s.readDeadline.passed():
			return 0, os.ErrDeadlineExceeded
		case len(s.packets) == 0 || s.held || time.Now().Before(s.packets[0].arrives):
			s.changed.Wait()
		case len(s.packets[0].data) == 0:
			return 0, io.EOF
		default:
			p := &s.packets[0]
			n := copy(b, p.data)
			p.data = p.data[n:]
			if len(p.data) == 0 {
				s.packets = s.packets[1:]
			}
			s.buffered -= n
			s.schedule()
			s.changed.Broadcast()
			return n, nil
		}
	}
}

func (s *stream) write(b []byte, delay time.Duration) (written int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for written < len(b) {
		switch err := s.writeError(); {
		case err != nil:
			return written, err
		case s.room() <= 0:
			s.changed.Wait()
		default:
			n := min(len(b)-written, max(s.room(), 1))
			s.queue(bytes.Clone(b[written:written+n]), delay)
			written += n
		}
	}
	return written, nil
}

// writeError returns why nothing more can be written, or nil. The caller holds mu.
func (s *stream) writeError() error {
	switch {
	case s.writerClosed:
		return net.ErrClosed
	case s.reset || s.readerClosed:
		return syscall.EPIPE
	case s.writeDeadline.passed():
		return os.ErrDeadlineExceeded
	}
	return nil
}

// rate returns the rate that limits the stream.
func (s *stream) rate() Rate {
	if s.link == nil {
		return 0
	}
	rate, _ := s.link.settings()
	return rate
}

// direct reports whether new data leaves the host at once. The caller of this and the following methods holds mu.
func (s *stream) direct() bool { return len(s.unsent) == 0 && s.rate() == 0 }

// room returns how many bytes Write may add.
func (s *stream) room() int {
	if s.direct() {
		return bufferBytes - s.buffered
	}
	return s.sendBuffer - s.unsentBytes
}

// queue accepts data that can leave its host after a delay.
func (s *stream) queue(data []byte, delay time.Duration) {
	if s.direct() {
		s.send(data, delay)
		return
	}
	s.unsent = append(s.unsent, chunk{ready: time.Now().Add(delay), data: data})
	s.unsentBytes += len(data)
	s.schedule()
}

// send puts a packet on the wire that has left its host after a delay.
func (s *stream) send(data []byte, delay time.Duration) {
	delay += s.path.latency()
	s.packets = append(s.packets, packet{time.Now().Add(delay), data})
	s.buffered += len(data)
	s.sent += int64(len(data))
	s.path.sent.Add(int64(len(data)))
	wakeAfter(delay, s.changed)
}

// schedule sends what a Shared queue takes. With another queue it asks the link for a turn, if the stream can use one.
func (s *stream) schedule() {
	if s.scheduled || s.sendable() <= 0 {
		return
	}
	rate, queue := s.link.settings()
	if queue != Shared {
		s.scheduled = true
		s.link.add(s)
		return
	}
	for room := s.sendable(); room > 0; room = s.sendable() {
		n := min(len(s.unsent[0].data), room, max(rate.bytesIn(turnTime), segmentBytes))
		delay, ok := s.link.enqueue(n)
		if !ok {
			s.scheduleAfter(s.congestion.drop())
			return
		}
		s.sendUnsent(n, delay)
	}
}

func (s *stream) scheduleAfter(d time.Duration) {
	if d > 0 {
		time.AfterFunc(d, func() { s.update(func() {}) })
	}
}

// sendable returns how many bytes the stream may send now. It is not positive if it has none, or a window is full.
func (s *stream) sendable() int {
	if len(s.unsent) == 0 || s.held || s.reset || s.readerClosed {
		return 0
	}
	rate, queue := s.link.settings()
	room := min(receiveBytes+rate.bytesIn(s.path.latency()), bufferBytes) - s.buffered
	switch {
	case room <= 0:
		return 0
	case queue == Ideal:
		return bufferBytes
	}
	if room = min(room, s.congestion.room()); room < min(segmentBytes, s.unsentBytes) {
		return 0 // TCP avoids small segments
	}
	return room
}

// sendUnsent sends the first n bytes of the first unsent chunk, which have left the host after a delay.
func (s *stream) sendUnsent(n int, delay time.Duration) {
	c := &s.unsent[0]
	delay = s.receiver.pass(n, max(delay, time.Until(c.ready)))
	s.send(c.data[:n], delay)
	c.data = c.data[n:]
	s.unsentBytes -= n
	if len(c.data) == 0 {
		s.unsent[0] = chunk{} // lets the garbage collector free the data
		s.unsent = s.unsent[1:]
	}

	roundTrip := delay + 2*s.path.latency()
	s.congestion.send(n, roundTrip)
	if _, queue := s.link.settings(); queue != Ideal {
		s.scheduleAfter(roundTrip)
	}
}

// transmit is the stream's turn on the link. It takes mu, sends at most limit bytes, and returns how long they occupy the link.
func (s *stream) transmit(limit int, rate Rate) (took time.Duration) {
	s.update(func() {
		s.scheduled = false
		for sent := 0; sent < limit && s.sendable() > 0; {
			n := min(len(s.unsent[0].data), limit-sent, s.sendable())
			sent += n
			took = rate.Time(int64(sent))
			s.sendUnsent(n, took)
		}
	})
	return took
}
