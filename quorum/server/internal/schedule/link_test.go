package schedule

import (
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// receiver takes one response, at no more than its rate.
type receiver struct {
	rate     float64       // bytes per second
	stall    time.Duration // it gets nothing for that long if it begins beside another, as if a full queue had dropped its packets
	got      float64
	transfer *transfer
	began    time.Duration
	ended    time.Duration
}

const (
	unlimited    = 1e12
	responseSize = 4 << 20
)

// send gives the receivers their turns in order, on a link that shares its rate fairly. It returns the most transfers that ran at once.
func send(l *link, rate float64, receivers []*receiver) (most int) {
	const step = time.Millisecond
	var running []*receiver
	for elapsed := step; (len(receivers) > 0 || len(running) > 0) && elapsed < 10*time.Minute; elapsed += step {
		for len(receivers) > 0 && l.hasRoom(largeLane) {
			r := receivers[0]
			r.transfer, r.began = l.add(largeLane, responseSize), elapsed
			l.begin(raft.Instant(elapsed), r.transfer, responseSize, func() int64 { return int64(r.got) })
			if len(running) == 0 {
				r.stall = 0
			}
			receivers, running = receivers[1:], append(running, r)
		}
		most = max(most, len(running))
		slices.SortStableFunc(running, func(a, b *receiver) int { return int(a.rate - b.rate) })
		left := rate
		moving := slices.DeleteFunc(slices.Clone(running), func(r *receiver) bool { return elapsed < r.began+r.stall })
		for i, r := range moving {
			share := min(r.rate, left/float64(len(moving)-i))
			r.got += share * step.Seconds()
			left -= share
		}
		running = slices.DeleteFunc(running, func(r *receiver) bool {
			if r.got >= responseSize {
				r.ended = elapsed
				l.remove(r.transfer)
			}
			return r.ended > 0
		})
		if elapsed%measureEvery == 0 {
			l.measure(raft.Instant(elapsed))
		}
	}
	return most
}

func receiversAt(rate float64, n int) (all []*receiver) {
	for range n {
		all = append(all, &receiver{rate: rate})
	}
	return all
}

func TestFullLinkCarriesFewTransfersAtOnce(t *testing.T) {
	for name, row := range map[string]struct {
		estimate, rate float64
		most           int
	}{
		"a first estimate":             {estimate: initialCapacity, rate: 25 << 20, most: 2},
		"an estimate that is too high": {estimate: 150 << 20, rate: 10 << 20, most: 3},
		"a very slow link":             {estimate: initialCapacity, rate: 512 << 10, most: 6},
	} {
		t.Run(name, func(t *testing.T) {
			receivers := receiversAt(unlimited, 30)
			most := send(&link{capacity: row.estimate}, row.rate, receivers)
			took, need := receivers[len(receivers)-1].ended.Seconds(), float64(len(receivers))*responseSize/row.rate
			if most > row.most || took == 0 || took > need*1.05 {
				t.Errorf("%d transfers ran at once, and all took %.1f s; want at most %d, and %.1f s", most, took, row.most, need)
			}
		})
	}
}

func TestSharpDropOfTheRateStartsFewTransfers(t *testing.T) {
	for stall, want := range map[time.Duration]int{0: 3, 200 * time.Millisecond: 7} {
		receivers := receiversAt(unlimited, 30)
		for _, r := range receivers {
			r.stall = stall
		}
		l := &link{capacity: 1 << 30}
		const rate = 10 << 20
		if most := send(l, rate, receivers); most > want || l.capacity > 2*rate {
			t.Errorf("with a stall of %v, %d transfers ran at once, and the estimate is %.0f; want at most %d, and about %d",
				stall, most, l.capacity, want, rate)
		}
	}
}

func TestSlowReceiversDoNotHoldTheLink(t *testing.T) {
	for name, row := range map[string]struct {
		estimate, rate float64
		slow           int
		want           time.Duration
	}{
		"frozen":                          {estimate: initialCapacity, rate: 0, slow: 10, want: 1200 * time.Millisecond},
		"slow":                            {estimate: 25 << 20, rate: 200 << 10, slow: 20, want: 2200 * time.Millisecond},
		"faster than the first estimate":  {estimate: initialCapacity, rate: 1500 << 10, slow: 1, want: patience + 2*measureEvery},
		"slower than half of an estimate": {estimate: initialCapacity, rate: 200 << 10, slow: 3, want: 500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			fast := &receiver{rate: unlimited}
			send(&link{capacity: row.estimate}, 25<<20, append(receiversAt(row.rate, row.slow), fast))
			if fast.ended == 0 || fast.began > row.want {
				t.Errorf("the fast receiver's response began after %v and ended after %v, want a beginning within %v", fast.began, fast.ended, row.want)
			}
		})
	}
}

func TestVotersShowThatTheRateHasDropped(t *testing.T) {
	const rate = 5 << 20
	l := &link{capacity: 1 << 30}
	var delivered int64
	for range 2 {
		l.begin(0, l.add(voterLane, responseSize), responseSize, func() int64 { return delivered })
	}
	delivered = rate / 2 / int64(time.Second/measureEvery)
	l.measure(raft.Instant(measureEvery))
	if l.capacity > rate || l.hasRoom(largeLane) {
		t.Errorf("the estimate is %.0f, and there is room: %t; want %d and no room", l.capacity, l.hasRoom(largeLane), rate)
	}
}

func TestOnlyABusyLinkIsPaced(t *testing.T) {
	l := &link{capacity: initialCapacity}
	var delivered int64
	l.begin(0, l.add(largeLane, responseSize), responseSize, func() int64 { return delivered })
	if rate := l.pacingRate(); rate != 0 {
		t.Errorf("the rate before a measurement is %.0f, which would slow a short transfer on a fast link", rate)
	}
	delivered = 1_000_000
	l.measure(raft.Instant(measureEvery))
	if rate := l.pacingRate(); rate != 10_000_000 {
		t.Errorf("the rate is %.0f after 1 MB in 100 ms", rate)
	}
	l.measure(raft.Instant(2 * measureEvery))
	if rate := l.pacingRate(); rate != 0 {
		t.Errorf("the rate is %.0f while the only receiver is frozen", rate)
	}
}

// The transport's window holds 8 ms of the pacing rate. If acknowledgements take longer, because of a neighbor's queue or a
// throttled CPU, a transfer achieves less than that rate.
func TestPacingFindsTheRateOfALinkWithLateAcknowledgements(t *testing.T) {
	const linkRate, window, size, measurements = 100e6, 8 * time.Millisecond, 1 << 40, 300
	for _, delay := range []time.Duration{5 * time.Millisecond, window, 12 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond} {
		l := &link{capacity: initialCapacity}
		delivered := 0.0
		l.begin(0, l.add(largeLane, size), size, func() int64 { return int64(delivered) })
		for i := range measurements {
			rate := linkRate
			switch paced := l.pacingRate(); {
			case i == 0: // something else has limited the start
				rate = initialCapacity
			case paced > 0:
				rate = min(rate, paced*window.Seconds()/delay.Seconds())
			}
			delivered += rate * measureEvery.Seconds()
			l.measure(raft.Instant(time.Duration(i+1) * measureEvery))
		}
		if share := delivered / (linkRate * measurements * measureEvery.Seconds()); share < 0.5 {
			t.Errorf("with a delay of %v, a transfer got %.0f%% of the link", delay, 100*share)
		}
	}
}
