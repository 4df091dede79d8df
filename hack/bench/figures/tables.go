package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// blocks returns the Markdown for each marker. A block without results is empty.
func (p published) blocks() map[string]string {
	blocks := p.quorum.blocks()
	maps.Copy(blocks, p.files.filesBlocks())
	blocks["headlines"] = p.headlines()
	blocks["operator"] = p.operator.operator() + "\n" + p.operator.setup.caption()
	blocks["serve"] = p.serve.serveBlock()
	return blocks
}

// blocks returns those of `make bench-release`.
func (r *results) blocks() map[string]string {
	blocks := map[string]string{
		"setup":      r.setup.caption() + r.setup.versions() + r.setup.kafka(),
		"highlights": r.highlights(),
		"behind":     r.behind(),
		"sizing":     r.sizing(),
	}
	for _, t := range tables {
		blocks[t.name] = r.table(t)
	}
	return blocks
}

func (s setup) caption() string {
	text := fmt.Sprintf("Version %s was measured on %s cores (%s)", s["quorum"], s["cores"], s["cpu"])
	if s["linux"] != "" {
		text += ", with Linux " + s["linux"]
	}
	if s["filesystem"] != "" {
		text += " and " + s["filesystem"]
	}
	return text + ".\n"
}

func (s setup) versions() string {
	return fmt.Sprintf("The peers are etcd %s, NATS %s and hashicorp/raft %s, and the Kafka client is franz-go %s. Go %s built the quorum.\n",
		s["etcd"], s["nats"], s["hashicorp-raft"], s["franz-go"], s["go"])
}

func (s setup) kafka() string {
	if s["kafka"] == "" {
		return ""
	}
	return fmt.Sprintf("Apache Kafka %s ran on Java %s.\n", s["kafka"], s["java"])
}

const (
	notMeasured   = "–"
	saturatedMark = "†" // docs/benchmarks.md explains it
)

// cell returns the median of the rounds, and their range.
func (r *results) cell(of row, c column) string {
	var spread string
	if rounds := r.sorted(of, c.system); len(rounds) > 1 {
		spread = fmt.Sprintf(" (%s–%s)", number(rounds[0]), number(rounds[len(rounds)-1]))
	}
	return r.medianWith(of, c, spread)
}

// medianWith returns the median, then the suffix, and then any warning about the rounds.
func (r *results) medianWith(of row, c column, suffix string) string {
	t := turn{scenario: of.scenario, system: c.system}
	value, measured := r.median(of, c.system)
	if !measured {
		return cmp.Or(r.failures[t], notMeasured)
	}
	text := number(value) + suffix
	if strings.HasPrefix(of.scenario, "fanout=") && strings.HasSuffix(of.unit, "-ms") && r.saturates(t) {
		text += " " + saturatedMark
	}
	if failure := r.failures[t]; failure != "" {
		text += fmt.Sprintf(" (%s in some rounds)", failure)
	}
	return text
}

func (r *results) table(t table) string {
	columns := slices.DeleteFunc(slices.Clone(t.rows[0].columns), func(c column) bool {
		return !slices.ContainsFunc(t.rows, func(each row) bool { return r.cell(each, c) != notMeasured })
	})
	head := []string{"Measurement"}
	for _, c := range columns {
		head = append(head, c.title)
	}
	var lines [][]string
	for _, each := range t.rows {
		line, rounds := []string{r.label(each)}, 0
		for _, c := range columns {
			line = append(line, r.cell(each, c))
			rounds = max(rounds, r.rounds[turn{scenario: each.scenario, system: c.system}])
		}
		if slices.ContainsFunc(line[1:], func(cell string) bool { return cell != notMeasured }) {
			lines = append(lines, append(line, strconv.Itoa(rounds)))
		}
	}
	return markdown(append(head, "Rounds"), lines, 1)
}

// deficit is a figure in which a peer is better.
type deficit struct {
	row        row
	ours, peer column
	factor     float64 // infinite if ours has failed
}

// noise is the factor below which two systems count as equal.
const noise = 1.1

// deficits compares each of our columns with each peer.
func (r *results) deficits(of row) []deficit {
	var all []deficit
	for _, own := range of.columns {
		for _, peer := range of.columns {
			theirs, compared := r.median(of, peer.system)
			if own.client == "" || peer.client != "" || peer == floor || !compared || theirs <= 0 {
				continue
			}
			value, measured := r.median(of, own.system)
			factor := value / theirs
			switch {
			case !measured && r.failures[turn{scenario: of.scenario, system: own.system}] == "":
				continue
			case !measured:
				factor = math.Inf(1)
			case of.higherIsBetter:
				factor = theirs / value
			}
			if factor >= noise && !r.level(of, own, peer) {
				all = append(all, deficit{row: of, ours: own, peer: peer, factor: factor})
			}
		}
	}
	return all
}

// allDeficits returns those of all tables, the largest first.
func (r *results) allDeficits() []deficit {
	var all []deficit
	for _, t := range tables {
		for _, each := range t.rows {
			all = append(all, r.deficits(each)...)
		}
	}
	slices.SortStableFunc(all, func(a, b deficit) int { return cmp.Compare(b.factor, a.factor) })
	return all
}

// largestDeficits keeps only the largest of each figure in a family of scenarios, so that one
// weakness does not hide the others.
func (r *results) largestDeficits() []deficit {
	var largest []deficit
	listed := map[string]bool{}
	for _, d := range r.allDeficits() {
		family, _, _ := strings.Cut(d.row.scenario, "=")
		if kind := family + " " + d.row.unit; !listed[kind] {
			listed[kind] = true
			largest = append(largest, d)
		}
	}
	return largest
}

func (r *results) behind() string {
	var lines [][]string
	for _, d := range r.largestDeficits() {
		factor := notMeasured
		if !math.IsInf(d.factor, 1) {
			factor = fmt.Sprintf("%.1f", d.factor)
		}
		line := []string{r.label(d.row), d.ours.client, d.peer.title, r.cell(d.row, d.ours), r.cell(d.row, d.peer), factor}
		lines = append(lines, line)
	}
	return markdown([]string{"Measurement", "Client", "Best peer", "quorum", "Peer", "Factor"}, lines, 3)
}

func (r *results) operator() string {
	var lines [][]string
	for _, each := range operatorRows {
		each.scenario = operatorTurn.scenario
		if value, measured := r.median(each, operatorTurn.system); measured {
			lines = append(lines, []string{each.label, number(value)})
		}
	}
	return markdown([]string{"Measurement, with simulated members", "Operator"}, lines, 1)
}

// markdown formats a table whose first textColumns are words, and whose others are numbers. Without lines it returns nothing.
func markdown(head []string, lines [][]string, textColumns int) string {
	if len(lines) == 0 {
		return ""
	}
	var text strings.Builder
	fmt.Fprintf(&text, "| %s |\n", strings.Join(head, " | "))
	fmt.Fprintf(&text, "|%s%s\n", strings.Repeat("---|", textColumns), strings.Repeat("--:|", len(head)-textColumns))
	for _, line := range lines {
		fmt.Fprintf(&text, "| %s |\n", strings.Join(line, " | "))
	}
	return text.String()
}

// number has two significant digits below 10, and no decimals from there on.
func number(value float64) string {
	switch {
	case value == 0:
		return "0"
	case value < 0.995:
		return strconv.FormatFloat(value, 'f', 2, 64)
	case value < 9.95:
		return strconv.FormatFloat(value, 'f', 1, 64)
	}
	text := strconv.FormatFloat(value, 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
