package schedule

import (
	"math"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// link is a model of the member's sending interface. It tells whether another transfer may begin.
//
// Transfers that share a full link finish no sooner together than one after the other. They only slow the voters, and each
// other into their receivers' timeouts. So a transfer begins when those before it are nearly sent.
//
// But a transfer may also take long because its receiver is slow, distant or frozen. The link is then not full, and the
// transfer must not keep others waiting. The model tells these cases apart by comparing what the receivers acknowledge with the
// highest rate that it has seen.
type link struct {
	capacity   float64 // estimated bytes per second
	recent     float64 // bytes per second at the last measurement
	strained   bool    // that measurement found a long transfer in motion
	transfers  []*transfer
	backlog    [lanes]int64 // the bytes that the transfers of each lane have left, without the slow ones
	measuredAt raft.Instant
	samples    int // counts the measurements
	// ended are the transfers whose last bytes may still be on their way. They use the link, so they are measured.
	ended []*transfer
}

// lane is a class of transfers. Those of one lane wait for each other and for the voters, but not for the third lane.
type lane int

const (
	voterLane  lane = iota // never waits
	mediumLane             // at most MediumBytes
	largeLane
	lanes
)

// transfer is one response, from the beginning of its turn until it is sent.
type transfer struct {
	lane lane
	left int64 // bytes that are not acknowledged yet

	delivered func() int64 // counts the acknowledged bytes of the connection; nil until the response has been read
	counted   int64        // its latest result
	began     raft.Instant // when the response was handed to the connection
	yielding  bool         // it pauses for the voters now
	yielded   bool         // it has paused since the last measurement

	slow      bool    // its receiver limits it, and not the link
	rate      float64 // bytes per second at the last measurement
	rateAlone float64 // of a slow transfer: its rate before the latest transfer began beside it
}

const (
	// measureEvery is the interval of measurements. A slow receiver delays the next one for about that long.
	measureEvery = 100 * time.Millisecond
	// initialCapacity is low, because too high an estimate would start too many transfers. One fast transfer corrects it.
	initialCapacity = 2 << 20
	// trustedCapacity is the most that an earlier measurement counts for, because the link's rate may have dropped since.
	trustedCapacity = 64 << 20
	// overlap is how long before the end of the backlog the next transfer may begin, so that the link is never idle.
	overlap = 20 * time.Millisecond
	// mediumBacklog is the least backlog that the medium lane allows. Its transfers take a few round trips, whatever the link's rate.
	mediumBacklog = 512 << 10
	// patience is how long a transfer counts as limited by the link, for each transfer in progress. The estimate may be too low, and
	// only another transfer can show that.
	patience = 2 * time.Second
	// probeEvery is the number of measurements after which pacingRate tests a higher rate.
	probeEvery = 5
)

// hasRoom reports whether a transfer of that lane may begin.
func (l *link) hasRoom(in lane) bool {
	allowed := l.window()
	if in == mediumLane {
		allowed = max(allowed, mediumBacklog)
	}
	return !l.votersFillIt() && float64(l.backlog[in]) <= allowed
}

// votersFillIt reports whether the voters need the whole link now.
func (l *link) votersFillIt() bool {
	return float64(l.backlog[voterLane]) > l.window()
}

// window returns the backlog that the link is expected to send within overlap. While transfers take long, only the current rate counts. Too
// high an estimate then adds one transfer for each measurement, and not all that wait.
func (l *link) window() float64 {
	assumed := float64(trustedCapacity)
	if l.strained {
		assumed = initialCapacity
	}
	return min(l.capacity, max(l.recent, assumed)) * overlap.Seconds()
}

// pacingRate returns the rate for which transfers size their windows, or 0 for no limit.
//
// A link that carries less than half of its capacity has no queue to keep short, and a window may be what holds it back. A window can
// also hide that the capacity is too low, for example behind a neighbor's queue. So it is doubled now and then.
func (l *link) pacingRate() float64 {
	switch {
	case l.recent < l.capacity/2:
		return 0
	case l.samples%probeEvery == 0:
		return 2 * l.capacity
	}
	return l.capacity
}

// add reserves the link for a response of about that size.
func (l *link) add(in lane, size int) *transfer {
	t := &transfer{lane: in}
	l.transfers = append(l.transfers, t)
	l.setLeft(t, int64(size))
	return t
}

// begin starts measuring a transfer, whose size is now known.
func (l *link) begin(now raft.Instant, t *transfer, size int, delivered func() int64) {
	t.delivered, t.counted, t.began = delivered, delivered(), now
	l.setLeft(t, int64(size))
}

func (l *link) remove(t *transfer) {
	l.setSlow(t, true) // takes it out of the backlog
	if t.delivered != nil {
		l.ended = append(l.ended, t)
	}
	l.transfers = slices.DeleteFunc(l.transfers, func(other *transfer) bool { return other == t })
}

func (l *link) setSlow(t *transfer, slow bool) {
	left := t.left
	l.setLeft(t, 0)
	t.slow = slow
	l.setLeft(t, left)
}

func (l *link) setLeft(t *transfer, left int64) {
	if !t.slow {
		l.backlog[t.lane] += left - t.left
	}
	t.left = left
}

// progress returns the bytes that a transfer has delivered since the last call.
func (l *link) progress(t *transfer) int64 {
	bytes := min(max(t.delivered()-t.counted, 0), t.left) // a closed connection reports 0
	t.counted += bytes
	l.setLeft(t, t.left-bytes)
	return bytes
}

// measure updates the estimate of the capacity, and finds the transfers that are slow.
func (l *link) measure(now raft.Instant) {
	measured, total := l.sample(now)
	rates, moving, voters := 0.0, 0, 0
	for _, t := range measured {
		if t.slow && t.rate > 2*t.rateAlone { // a lost packet has held it back, and not its receiver
			l.setSlow(t, false)
		}
		if t.rate > 0 {
			rates += t.rate
			moving++
		}
		if t.lane == voterLane {
			voters++
		}
	}
	full := displaces(measured)
	if full {
		l.capacity = min(l.capacity/2, math.Sqrt(l.capacity*total)) // faster if it is far too high
	}
	if voters >= 2 { // one voter may be slow, but what limits several is the link, whose rate may have dropped
		l.capacity = min(l.capacity, initialCapacity)
	}
	l.capacity = max(l.capacity, total)
	l.recent, l.strained = total, moving > 0
	if l.isIdle() {
		l.recent = 0
	}

	hasSpare := !full && max(total, rates) < l.capacity/2
	found := false
	for _, t := range measured {
		overdue := now >= t.began.Add(patience*time.Duration(moving))
		switch {
		case full && t.lane == voterLane && t.rate > 0:
			l.setSlow(t, false)
		case !t.slow && (hasSpare || t.rate == 0 || overdue):
			l.setSlow(t, true)
			found = true
		}
	}
	if found {
		for _, t := range measured {
			t.rateAlone = t.rate
		}
	}
}

// sample returns the transfers that have run for long enough to have a rate, and the bytes per second that all have delivered.
func (l *link) sample(now raft.Instant) (measured []*transfer, total float64) {
	var bytes int64
	l.ended = slices.DeleteFunc(l.ended, func(t *transfer) bool {
		progress := l.progress(t)
		bytes += progress
		return t.left == 0 || progress == 0
	})
	for _, t := range l.transfers {
		if t.delivered == nil {
			continue
		}
		progress := l.progress(t)
		bytes += progress
		if ran := time.Duration(now - max(t.began, l.measuredAt)); ran >= measureEvery/2 && !t.yielded {
			t.rate = float64(progress) / ran.Seconds()
			measured = append(measured, t)
		}
		t.yielded = t.yielding
	}
	interval := max(time.Duration(now-l.measuredAt), measureEvery)
	l.measuredAt = now
	l.samples++
	return measured, float64(bytes) / interval.Seconds()
}

// isIdle reports whether there is nothing to measure.
func (l *link) isIdle() bool { return len(l.transfers) == 0 && len(l.ended) == 0 }

// displaces reports whether the newer transfers have taken their rate mostly from those that seemed slow. Then the link limited those
// after all, and the estimate is too high.
func displaces(transfers []*transfer) bool {
	var lost, gained float64
	for _, t := range transfers {
		switch {
		case !t.slow:
			gained += t.rate
		case t.rate > 0:
			lost += t.rateAlone - t.rate
		}
	}
	return lost > gained/2 && gained > lost/2
}
