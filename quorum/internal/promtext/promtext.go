// Package promtext writes the Prometheus text format. It replaces a client library that would add eight modules to the binary.
//
// Do not rely on this package: it may change with any release.
package promtext

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Writer writes samples. Those of one metric must follow each other.
type Writer struct {
	w    io.Writer
	last string // name of the last metric written, so that its HELP and TYPE lines appear only once
}

// Respond returns a Writer for the response to a scrape.
func Respond(w http.ResponseWriter) *Writer {
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	return &Writer{w: w}
}

// Gauge writes one sample. labels alternates between names and values.
func (w *Writer) Gauge(name, help string, value float64, labels ...string) {
	w.head(name, "gauge", help)
	w.sample(name, value, labels...)
}

// Counter writes one sample. labels alternates between names and values.
func (w *Writer) Counter(name, help string, value uint64, labels ...string) {
	w.head(name, "counter", help)
	w.sample(name, float64(value), labels...)
}

// Histogram writes a histogram of durations. counts has the size of each bucket, and one more for the values above all bounds.
func (w *Writer) Histogram(name, help string, bounds []time.Duration, counts []uint64, sum time.Duration) {
	w.head(name, "histogram", help)
	cumulative := uint64(0)
	for i, count := range counts {
		bound := math.Inf(1)
		if i < len(bounds) {
			bound = bounds[i].Seconds()
		}
		cumulative += count
		w.sample(name+"_bucket", float64(cumulative), "le", number(bound))
	}
	w.sample(name+"_sum", sum.Seconds())
	w.sample(name+"_count", float64(cumulative))
}

// Bool returns the value of a gauge that is either 1 or 0.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (w *Writer) head(name, kind, help string) {
	if name != w.last {
		fmt.Fprintf(w.w, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
		w.last = name
	}
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func (w *Writer) sample(name string, value float64, labels ...string) {
	var pairs []string
	for i := 0; i < len(labels); i += 2 {
		pairs = append(pairs, labels[i]+`="`+escaper.Replace(labels[i+1])+`"`)
	}
	if len(pairs) > 0 {
		name += "{" + strings.Join(pairs, ",") + "}"
	}
	fmt.Fprintf(w.w, "%s %s\n", name, number(value))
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
