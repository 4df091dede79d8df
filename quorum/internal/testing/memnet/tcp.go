package memnet

import (
	"math"
	"time"
)

const (
	initialWindow = 10 * segmentBytes
	// minRetransmit is Linux's shortest retransmission timeout. A connection that was idle for that long starts slowly again.
	minRetransmit = 200 * time.Millisecond
)

// congestion is a stream's acknowledgements, and a congestion control like Reno's. The stream's mutex guards it.
//
// A packet that a queue drops counts as not sent, so data never arrives out of order.
type congestion struct {
	acks         []ack // on their way, in order
	inFlight     int   // the bytes that they will acknowledge
	mostInFlight int   // since the connection was idle
	window       int   // the most bytes in flight
	slowStartEnd int
	lastAck      time.Time
	dropped      bool      // a packet was dropped, and no acknowledgement has arrived since
	recoversAt   time.Time // until then, more drops do not shrink the window again
	retryAt      time.Time // the end of a retransmission timeout
	retryAfter   time.Duration
}

type ack struct {
	arrives time.Time
	bytes   int
}

func newCongestion() congestion { return congestion{window: initialWindow, slowStartEnd: math.MaxInt} }

// send records bytes whose acknowledgement arrives after a round trip.
func (c *congestion) send(bytes int, roundTrip time.Duration) {
	c.receiveAcks()
	c.acks = append(c.acks, ack{arrives: time.Now().Add(roundTrip), bytes: bytes})
	c.inFlight += bytes
	c.mostInFlight = max(c.mostInFlight, c.inFlight)
}

// receiveAcks processes the acknowledgements that have arrived.
func (c *congestion) receiveAcks() {
	for now := time.Now(); len(c.acks) > 0 && !now.Before(c.acks[0].arrives); c.acks = c.acks[1:] {
		bytes := c.acks[0].bytes
		switch {
		case c.window < c.slowStartEnd:
			c.window = min(c.window+bytes, max(c.window, 2*c.mostInFlight)) // only a window that is in use grows
		case c.inFlight+segmentBytes > c.window:
			c.window += bytes * segmentBytes / c.window
		}
		c.inFlight -= bytes
		c.lastAck, c.dropped, c.retryAfter = c.acks[0].arrives, false, 0
	}
}

// room returns how many bytes may be sent now.
func (c *congestion) room() int {
	c.receiveAcks()
	if c.dropped || time.Now().Before(c.retryAt) {
		return 0
	}
	if c.inFlight == 0 && time.Since(c.lastAck) > minRetransmit {
		c.window, c.mostInFlight = min(c.window, initialWindow), 0
	}
	return c.window - c.inFlight
}

// drop reacts to a dropped packet. It returns the retransmission timeout, or 0 if an acknowledgement will reveal the loss.
func (c *congestion) drop() time.Duration {
	now := time.Now()
	if now.After(c.recoversAt) {
		c.slowStartEnd = max(c.window/2, 2*segmentBytes)
		c.window = c.slowStartEnd
	}
	if len(c.acks) > 0 {
		c.dropped = true
		if now.After(c.recoversAt) {
			c.recoversAt = c.acks[len(c.acks)-1].arrives
		}
		return 0
	}
	c.window = segmentBytes
	c.retryAfter = max(2*c.retryAfter, minRetransmit)
	c.retryAt = now.Add(c.retryAfter)
	return c.retryAfter
}
