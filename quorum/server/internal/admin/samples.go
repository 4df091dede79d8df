package admin

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/promtext"
)

// bounds are the buckets of all histograms. They span an fsync on a fast disk to a stall on a slow
// one.
var bounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 5 * time.Second,
}

// histogram counts durations in buckets. It is safe for concurrent use.
type histogram struct {
	counts [len(bounds) + 1]atomic.Uint64
	sum    atomic.Int64
}

func (h *histogram) Observe(d time.Duration) {
	i := 0
	for i < len(bounds) && d > bounds[i] {
		i++
	}
	h.counts[i].Add(1)
	h.sum.Add(int64(d))
}

func (h *histogram) expose(e *promtext.Writer, name, help string) {
	counts := make([]uint64, len(h.counts))
	for i := range counts {
		counts[i] = h.counts[i].Load()
	}
	e.Histogram(name, help, bounds[:], counts, time.Duration(h.sum.Load()))
}

// sampled aggregates values the way Kafka's metrics do: over two 30 s windows, the last complete one
// and the current one.
type sampled struct {
	mu      sync.Mutex
	windows [2]window
}

type window struct {
	since      time.Time
	count      float64
	sum, worst float64
}

const windowSize = 30 * time.Second

func (s *sampled) Add(value float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.rotate(now)
	w := &s.windows[1]
	w.count++
	w.sum += value
	w.worst = max(w.worst, value)
}

// rotate starts a new window once the current one is complete.
func (s *sampled) rotate(now time.Time) {
	switch age := now.Sub(s.windows[1].since); {
	case age >= 2*windowSize:
		s.windows = [2]window{{since: now}, {since: now}}
	case age >= windowSize:
		s.windows = [2]window{s.windows[1], {since: now}}
	}
}

func (s *sampled) read() window {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rotate(time.Now())
	a, b := s.windows[0], s.windows[1]
	return window{since: a.since, count: a.count + b.count, sum: a.sum + b.sum, worst: max(a.worst, b.worst)}
}

// avg returns the mean of the values. Like max, it returns NaN if there are none, as Kafka does.
func (s *sampled) avg() float64 {
	w := s.read()
	return w.sum / w.count // 0/0 is NaN
}

func (s *sampled) max() float64 {
	w := s.read()
	if w.count == 0 {
		return math.NaN()
	}
	return w.worst
}

// rate returns the sum per second.
func (s *sampled) rate() float64 {
	w := s.read()
	return w.sum / max(time.Since(w.since), time.Second).Seconds()
}

// share treats the values as durations in seconds, and returns the fraction of the elapsed time that
// they add up to.
func (s *sampled) share() float64 { return min(s.rate(), 1) }
