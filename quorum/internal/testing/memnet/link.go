package memnet

import (
	"net/netip"
	"sync"
	"time"
)

// Rate is a sending rate in bytes per second. Zero means no limit.
type Rate int64

// Units of Rate.
const (
	MiBPerSecond  Rate = 1 << 20
	MbitPerSecond Rate = 1_000_000 / 8
)

// Time returns how long a link of this rate takes to send that many bytes.
func (r Rate) Time(bytes int64) time.Duration {
	if r == 0 {
		return 0
	}
	return time.Duration(float64(bytes) / float64(r) * float64(time.Second))
}

func (r Rate) bytesIn(d time.Duration) int { return int(float64(r) * d.Seconds()) }

// SetRate limits what a host sends to other hosts from now on, like tc tbf on its interface. Its connections that have data
// share the rate equally. A connection whose receiver does not read, or whose route is cut, takes no share.
func (n *Network) SetRate(ip netip.Addr, rate Rate) {
	l := &n.host(ip).link
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rate = rate
}

// Queue is how a host with a rate queues its packets.
type Queue int

const (
	// Ideal is the default. Connections share the rate equally, and have no congestion control.
	Ideal Queue = iota
	// PerConnection is like fq_codel: connections share the rate equally, and no packet is lost. They start slowly.
	PerConnection
	// Shared is like tc tbf: all packets wait in one queue, which drops them when it is full. Connections start slowly, and
	// react to a drop as Reno does.
	Shared
)

// SetQueue sets the queue of a host with a rate. Call it before the host sends anything large.
func (n *Network) SetQueue(ip netip.Addr, queue Queue) {
	l := &n.host(ip).link
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = queue
}

// SetReceiveRate limits what a host receives from hosts that have a rate. Packets wait in a queue without a limit.
func (n *Network) SetReceiveRate(ip netip.Addr, rate Rate) {
	l := &n.host(ip).inbound
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rate = rate
}

// SetDelay sets how long data takes from each of two hosts to the other from now on. The default is the argument of New.
func (n *Network) SetDelay(a, b netip.Addr, delay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.path(route{a, b}).delay.Store(int64(delay))
	n.path(route{b, a}).delay.Store(int64(delay))
}

// Sent returns how many bytes have left a host. Bytes that wait in a send buffer do not count yet.
func (n *Network) Sent(from netip.Addr) (bytes int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for r, p := range n.paths {
		if r.from == from {
			bytes += p.sent.Load()
		}
	}
	return bytes
}

// SentTo is the part of Sent that went to one host.
func (n *Network) SentTo(from, to netip.Addr) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.path(route{from, to}).sent.Load()
}

const (
	// A connection sends for turnTime at once, or for less if all the others would otherwise wait longer than queueTime. So
	// queueTime is about the latency of tc tbf: what a full link adds to the delay of a small message.
	turnTime  = time.Millisecond
	queueTime = 25 * time.Millisecond
	// segmentBytes is the smallest turn: the payload of one Ethernet frame.
	segmentBytes = 1448
	// burstBytes is what a Shared queue holds besides the bytes of queueTime.
	burstBytes = 64 << 10
)

// link is a host's sending interface. It serves its streams in turns.
type link struct {
	mu      sync.Mutex // taken after the mutex of a stream
	rate    Rate
	queue   Queue
	waiting []*stream
	busy    bool      // a timer will call turn
	emptyAt time.Time // when the last packet leaves a Shared queue
}

func (l *link) settings() (Rate, Queue) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rate, l.queue
}

// enqueue adds a packet to a Shared queue, and returns after how long it has left. It fails if the queue is full.
func (l *link) enqueue(bytes int) (delay time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delay = max(time.Until(l.emptyAt), 0) + l.rate.Time(int64(bytes))
	if delay > queueTime+l.rate.Time(burstBytes) {
		return 0, false
	}
	l.emptyAt = time.Now().Add(delay)
	return delay, true
}

// inbound is a host's receiving interface.
type inbound struct {
	mu      sync.Mutex // taken after the mutex of a stream
	rate    Rate
	emptyAt time.Time
}

// pass returns after how long the host has a packet that reaches its interface after a delay.
func (l *inbound) pass(bytes int, delay time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rate == 0 {
		return delay
	}
	delay = max(time.Until(l.emptyAt), delay) + l.rate.Time(int64(bytes))
	l.emptyAt = time.Now().Add(delay)
	return delay
}

// add gives a stream a turn after those that are waiting.
func (l *link) add(s *stream) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = append(l.waiting, s)
	if !l.busy {
		l.busy = true
		l.turnAfter(0)
	}
}

// turn lets the first waiting stream send.
func (l *link) turn() {
	l.mu.Lock()
	if len(l.waiting) == 0 {
		l.busy = false
		l.mu.Unlock()
		return
	}
	s, rate := l.waiting[0], l.rate
	length := min(turnTime, queueTime/time.Duration(len(l.waiting)))
	l.waiting = l.waiting[1:]
	l.mu.Unlock()
	limit := bufferBytes
	if rate != 0 {
		limit = max(rate.bytesIn(length), segmentBytes)
	}
	l.turnAfter(s.transmit(limit, rate))
}

// turnAfter uses a timer, because a sleeping goroutine would outlive the test. The timer is never due at once: see wakeAfter.
func (l *link) turnAfter(d time.Duration) { time.AfterFunc(max(d, time.Nanosecond), l.turn) }
