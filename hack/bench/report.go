package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// unit is a kind of figure: its name for benchstat, and its label in the table.
type unit struct{ name, label string }

var (
	rate           = unit{"values/s", "values/s"}
	p50            = unit{"p50-ms", "commit p50, ms"}
	p99            = unit{"p99-ms", "commit p99, ms"}
	p999           = unit{"p99.9-ms", "commit p99.9, ms"}
	written        = unit{"written/byte", "bytes written to disk a byte and member"}
	dirtied        = unit{"dirtied/byte", "bytes of page cache dirtied a byte and member"}
	cpu            = unit{"cpu-us/value", "CPU a value, µs"}
	leaderCPU      = unit{"leader-us/value", "leader's CPU a value, µs"}
	clientCPU      = unit{"client-us/value", "clients' CPU a value, µs"}
	switches       = unit{"switches/value", "context switches a value"}
	calls          = unit{"rw-calls/value", "reads and writes a value"}
	memory         = unit{"leader-MiB", "leader's memory, MiB"}
	observerCPU    = unit{"observers-us/value", "observers' CPU a value, µs"}
	observerMemory = unit{"observer-MiB", "an observer's memory, MiB"}
	readerMemory   = unit{"KiB/reader", "memory a reader, KiB"}
	readerCPU      = unit{"observers-us/reader", "observers' CPU a value and reader, µs"}
	deliveryP50    = unit{"delivery-p50-ms", "start of a write to a reader p50, ms"}
	deliveryP99    = unit{"delivery-p99-ms", "start of a write to a reader p99, ms"}
	deliveryAll    = unit{"delivery-all-ms", "start of a write to the last reader p50, ms"}
	staleP50       = unit{"stale-p50-ms", "reader behind p50, ms"}
	staleP99       = unit{"stale-p99-ms", "reader behind p99, ms"}
	readRate       = unit{"read-MB/s", "all readers, MB/s"}
	joinRate       = unit{"MB/s", "MB/s"}
	gap            = unit{"gap-ms", "longest gap, ms"}
	quietGap       = unit{"quiet-gap-ms", "longest quiet gap, ms"}
)

// figures are what one turn has measured.
type figures map[unit]float64

func (f figures) brief(rows []row) string {
	var parts []string
	for _, r := range rows {
		if value, measured := f[r.unit]; measured {
			parts = append(parts, number(value)+" "+r.unit.name)
		}
	}
	return strings.Join(parts, "  ")
}

// benchmarkLine is in the format of Go's benchmarks, for benchstat -col /system.
func benchmarkLine(scenarioName, entrantName string, f figures) string {
	line := fmt.Appendf(nil, "BenchmarkLog/%s/system=%s 1", scenarioName, entrantName)
	for _, u := range slices.SortedFunc(maps.Keys(f), func(a, b unit) int { return cmp.Compare(a.name, b.name) }) {
		line = fmt.Appendf(line, " %.6g %s", f[u], u.name)
	}
	return string(line)
}

// failureLine records a turn without figures. It leaves out the error's text, which may name paths of the machine.
func failureLine(scenarioName, entrantName string, err error) string {
	outcome := "failed"
	if errors.Is(err, errTooSlow) {
		outcome = errTooSlow.Error()
	}
	return fmt.Sprintf("--- FAIL: BenchmarkLog/%s/system=%s %s", scenarioName, entrantName, outcome)
}

// cell is a place in the table.
type cell struct {
	scenario, entrant string
	unit              unit
}

// results hold one value per round.
type results map[cell][]float64

func (r results) add(scenarioName, entrantName string, f figures) {
	for u, value := range f {
		at := cell{scenarioName, entrantName, u}
		r[at] = append(r[at], value)
	}
}

// goal bounds a figure of ours, or its ratio to another figure.
type goal struct {
	sign  string // ≤ or ≥; empty: the ratio is only shown
	bound float64
	base  cell // the fields in which the compared cell differs from the figure's own; zero: the bound is absolute
	only  kind // empty: it holds with either client
}

func atMost(bound float64, base cell) goal  { return goal{sign: "≤", bound: bound, base: base} }
func atLeast(bound float64, base cell) goal { return goal{sign: "≥", bound: bound, base: base} }

func (g goal) of(k kind) goal {
	g.only = k
	return g
}

func (g goal) String() string {
	text := fmt.Sprintf("%s %g", g.sign, g.bound)
	if base := cmp.Or(g.base.entrant, g.base.scenario, strings.TrimSuffix(g.base.unit.label, ", ms")); base != "" {
		text += " × " + base
	}
	if g.only != "" {
		text += fmt.Sprintf(" (%s)", g.only)
	}
	return text
}

// table is Markdown. It leaves out the rows and columns in which nothing was measured.
func (r results) table(chosen []scenario, entrants []entrant) string {
	head := []string{"scenario", "figure"}
	for _, e := range entrants {
		head = append(head, e.name)
	}
	lines := [][]string{append(head, "goal")}
	for _, s := range chosen {
		title := s.title
		for _, each := range s.rows {
			var cells, goals []string
			for _, e := range entrants {
				cells = append(cells, r.text(cell{s.name, e.name, each.unit}, e.kind, each.goals))
			}
			for _, g := range each.goals {
				if g.sign != "" {
					goals = append(goals, g.String())
				}
			}
			if cmp.Or(cells...) != "" {
				lines = append(lines, slices.Concat([]string{title, each.unit.label}, cells, []string{strings.Join(goals, ", ")}))
				title = ""
			}
		}
	}
	return markdown(lines)
}

// text formats the median of the rounds and, for ours, the comparison with each goal.
func (r results) text(at cell, k kind, goals []goal) string {
	if len(r[at]) == 0 {
		return ""
	}
	text := number(quantile(r[at], 0.5))
	var verdicts []string
	for _, g := range goals {
		verdicts = append(verdicts, r.verdict(at, k, g))
	}
	if !slices.Contains([]kind{oursKind, tlsKind, tablesKind, bareKind}, k) || cmp.Or(verdicts...) == "" {
		return text
	}
	for i := range verdicts {
		verdicts[i] = cmp.Or(verdicts[i], "–")
	}
	return fmt.Sprintf("%s (%s)", text, strings.Join(verdicts, ", "))
}

func (r results) verdict(at cell, k kind, g goal) string {
	if (k == tlsKind) != (g.only == tlsKind) { // TLS has goals of its own
		return ""
	}
	value := quantile(r[at], 0.5)
	var words []string
	if g.base != (cell{}) {
		base := cell{cmp.Or(g.base.scenario, at.scenario), cmp.Or(g.base.entrant, at.entrant), cmp.Or(g.base.unit, at.unit)}
		value /= quantile(r[base], 0.5)
		if math.IsNaN(value) {
			return ""
		}
		words = append(words, fmt.Sprintf("%.2f×", value))
	}
	switch {
	case g.sign == "" || g.only != "" && g.only != k:
	case g.sign == "≤" && value <= g.bound, g.sign == "≥" && value >= g.bound:
		words = append(words, "met")
	default:
		words = append(words, "missed")
	}
	return strings.Join(words, " ")
}

// markdown formats an aligned table, without the columns that have only a header.
func markdown(lines [][]string) string {
	if len(lines) == 1 {
		return "Nothing was measured.\n"
	}
	out, rule := make([]string, len(lines)), ""
	for column := range lines[0] {
		width := 0
		for _, line := range lines[1:] {
			width = max(width, utf8.RuneCountInString(line[column]))
		}
		if width == 0 {
			continue
		}
		width = max(width, utf8.RuneCountInString(lines[0][column]))
		for i, line := range lines {
			out[i] += fmt.Sprintf("| %-*s ", width, line[column])
		}
		rule += "|" + strings.Repeat("-", width+2)
	}
	return strings.Join(slices.Insert(out, 1, rule), "|\n") + "|\n"
}

// number formats a value with thousands separators, and with fewer decimals the larger it is.
func number(value float64) string {
	switch {
	case value < 10:
		return strconv.FormatFloat(value, 'f', 2, 64)
	case value < 100:
		return strconv.FormatFloat(value, 'f', 1, 64)
	}
	text := strconv.FormatFloat(value, 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
