package schedule

import (
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// transfers keeps track of the responses that use the link, and measures them.
type transfers struct {
	all             []*transfer // in the order in which they get turns, which is mostly by age
	sending, paused [lanes]int  // how many are in these phases
	roundBegan      raft.Instant
}

// transfer is one response, from its first turn until its receiver has acknowledged it.
type transfer struct {
	lane          lane
	class         class
	virtualFinish int64 // in the queue of its class; 0 if it did not wait
	began         raft.Instant
	phase         phase
	since         raft.Instant // when the phase or the round began

	delivered func() int64 // counts the acknowledged bytes of the connection; nil until the response has been read
	counted   int64        // its latest result
	left      int64        // bytes that are not acknowledged yet

	// These describe the current round.
	bytes int64
	spent [phases]time.Duration

	resume chan struct{} // closed when a pause ends; nil unless the writer waits for that
}

type phase int

const (
	ended   phase = iota // the kernel has sent nearly all of it
	sending              // it has a turn
	stalled              // its receiver acknowledged nothing in the last round, so it needs no turn
	paused               // it has lost its turn
	phases
)

// add gives a turn to a response that has not been read yet.
func (ts *transfers) add(now raft.Instant, in lane) *transfer {
	if ts.isIdle() {
		ts.roundBegan = now
	}
	t := &transfer{lane: in, began: now, since: now}
	ts.all = append(ts.all, t)
	ts.setPhase(now, t, sending)
	return t
}

// begin starts measuring a transfer, whose size is now known.
func (t *transfer) begin(size int, delivered func() int64) {
	t.left, t.delivered, t.counted = int64(size), delivered, delivered()
}

// firstPaused returns the paused transfer of a lane that is next. There must be one.
func (ts *transfers) firstPaused(in lane) *transfer {
	return ts.all[slices.IndexFunc(ts.all, func(t *transfer) bool { return t.lane == in && t.phase == paused })]
}

func (ts *transfers) moveBefore(t, other *transfer) {
	ts.all = slices.DeleteFunc(ts.all, func(x *transfer) bool { return x == t })
	ts.all = slices.Insert(ts.all, slices.Index(ts.all, other), t)
}

func (ts *transfers) isIdle() bool { return len(ts.all) == 0 }

func (ts *transfers) setPhase(now raft.Instant, t *transfer, to phase) {
	ts.count(t, -1)
	t.spent[t.phase] += time.Duration(now - t.since)
	t.phase, t.since = to, now
	ts.count(t, 1)
	if to != paused && t.resume != nil {
		close(t.resume)
		t.resume = nil
	}
}

func (ts *transfers) count(t *transfer, delta int) {
	switch t.phase {
	case sending:
		ts.sending[t.lane] += delta
	case paused:
		ts.paused[t.lane] += delta
	case ended, stalled, phases:
	}
}

// poll asks the connections for their progress, and returns the bytes of the round so far.
func (ts *transfers) poll() (total int64) {
	for _, t := range ts.all {
		if t.left > 0 {
			bytes := min(max(t.delivered()-t.counted, 0), t.left) // a closed connection reports 0
			t.counted += bytes
			t.left -= bytes
			t.bytes += bytes
		}
		total += t.bytes
	}
	return total
}

// endRound returns the traffic up to the last poll, and begins the next round.
func (ts *transfers) endRound(now raft.Instant) (byLane [lanes]traffic, total traffic) {
	length := time.Duration(now - ts.roundBegan)
	ts.roundBegan = now
	ts.all = slices.DeleteFunc(ts.all, func(t *transfer) bool {
		ts.setPhase(now, t, t.phase)
		did := t.traffic(length)
		byLane[t.lane].add(did)
		total.add(did)

		moved := t.bytes > 0
		switch {
		case t.phase == sending && !moved && t.spent[sending] > length/2:
			ts.setPhase(now, t, stalled)
		case t.phase == stalled && moved:
			ts.setPhase(now, t, sending)
		}
		abandoned := !moved && t.spent[ended] >= length
		t.bytes, t.spent = 0, [phases]time.Duration{}
		return t.phase == ended && (t.left == 0 || abandoned)
	})
	return byLane, total
}

// traffic returns what the transfer did in a round of that length.
func (t *transfer) traffic(length time.Duration) traffic {
	var moving time.Duration
	if t.bytes > 0 {
		moving = t.spent[sending] + t.spent[stalled] + t.spent[paused]
		if t.left > 0 || t.spent[ended] >= length { // its last bytes were in flight
			moving += t.spent[ended]
		}
	}
	seconds := length.Seconds()
	return traffic{rate: float64(t.bytes) / seconds, moving: moving.Seconds() / seconds, turns: t.spent[sending].Seconds() / seconds}
}

func (t *traffic) add(other traffic) {
	t.rate += other.rate
	t.moving += other.moving
	t.turns += other.turns
}
