package admin

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// exposition writes the Prometheus text format. It replaces a client library that would add eight
// modules to the binary.
type exposition struct {
	w    io.Writer
	last string // name of the last metric written, so that its HELP and TYPE lines appear only once
}

func (e *exposition) head(name, kind, help string) {
	if name != e.last {
		fmt.Fprintf(e.w, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
		e.last = name
	}
}

// gauge writes one sample. labels alternates between names and values.
func (e *exposition) gauge(name, help string, value float64, labels ...string) {
	e.head(name, "gauge", help)
	e.sample(name, value, labels)
}

func (e *exposition) counter(name, help string, value uint64, labels ...string) {
	e.head(name, "counter", help)
	e.sample(name, float64(value), labels)
}

func (e *exposition) sample(name string, value float64, labels []string) {
	var b strings.Builder
	b.WriteString(name)
	for i := 0; i < len(labels); i += 2 {
		if i == 0 {
			b.WriteByte('{')
		} else {
			b.WriteByte(',')
		}
		b.WriteString(labels[i])
		b.WriteString(`="`)
		b.WriteString(escaper.Replace(labels[i+1]))
		b.WriteByte('"')
	}
	if len(labels) > 0 {
		b.WriteByte('}')
	}
	fmt.Fprintf(e.w, "%s %s\n", b.String(), number(value))
}

// number formats a value. Integers such as offsets and epochs are written without an exponent (not
// 1e+06) as long as a float64 represents them exactly.
func number(value float64) string {
	format := byte('g')
	if value == math.Trunc(value) && math.Abs(value) <= 1<<53 {
		format = 'f'
	}
	return strconv.FormatFloat(value, format, -1, 64)
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func (e *exposition) histogram(name, help string, h *histogram) {
	e.head(name, "histogram", help)
	cumulative := uint64(0)
	for i, bound := range bounds {
		cumulative += h.counts[i].Load()
		e.sample(name+"_bucket", float64(cumulative), []string{"le", number(bound.Seconds())})
	}
	cumulative += h.counts[len(bounds)].Load()
	e.sample(name+"_bucket", float64(cumulative), []string{"le", "+Inf"})
	e.sample(name+"_sum", time.Duration(h.sum.Load()).Seconds(), nil)
	e.sample(name+"_count", float64(cumulative), nil)
}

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
