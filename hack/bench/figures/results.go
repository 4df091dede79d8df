package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// results are the lines of Go's benchmark format that the benchmarks have written.
type results struct {
	setup    setup
	values   map[turn]map[string][]float64 // by unit, one for each round
	rounds   map[turn]int                  // including those that failed
	failures map[turn]string               // "failed" or "too slow"
}

// setup has the machine and the versions of a run. Virtual machines with different disks and
// neighbors report the same CPU, so it includes the ID of the kernel's boot.
type setup map[string]string

// turn is one system in one scenario.
type turn struct{ scenario, system string }

// operatorTurn stands for the line of `make bench-operator`.
var operatorTurn = turn{scenario: "operator", system: "ours"}

// published has the results of each make target.
type published struct{ quorum, files, operator, serve *results }

func readPublished(dir string) (published, error) {
	quorum, quorumErr := readResults(filepath.Join(dir, "quorum.txt"))
	files, filesErr := readResults(filepath.Join(dir, "files.txt"))
	operator, operatorErr := readResults(filepath.Join(dir, "operator.txt"))
	serve, serveErr := readResults(filepath.Join(dir, "serve.txt"))

	all := published{quorum: quorum, files: files, operator: operator, serve: serve}
	return all, errors.Join(quorumErr, filesErr, operatorErr, serveErr)
}

func readResults(path string) (*results, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%w: hack/bench/README.md says which command writes it", err)
	}
	return parseResults(string(text))
}

func parseResults(text string) (*results, error) {
	r := &results{
		setup: setup{}, values: map[turn]map[string][]float64{}, rounds: map[turn]int{}, failures: map[turn]string{},
	}
	for line := range strings.Lines(text) {
		if err := r.add(strings.TrimSpace(line)); err != nil {
			return nil, fmt.Errorf("the results' line %q: %w", strings.TrimSpace(line), err)
		}
	}
	return r, nil
}

func (r *results) add(line string) error {
	if rest, failed := strings.CutPrefix(line, "--- FAIL: "); failed {
		name, outcome, _ := strings.Cut(rest, " ")
		t := turnOf(name)
		r.rounds[t]++
		r.failures[t] = outcome
		return nil
	}
	if !strings.HasPrefix(line, "Benchmark") {
		if key, value, found := strings.Cut(line, ": "); found {
			return r.setup.set(key, value)
		}
		return nil
	}
	fields := strings.Fields(line)
	if len(fields)%2 != 0 {
		return errors.New("want a name, a count, and pairs of a value and a unit")
	}
	t := turnOf(fields[0])
	r.rounds[t]++
	if r.values[t] == nil {
		r.values[t] = map[string][]float64{}
	}
	for pair := range slices.Chunk(fields[2:], 2) {
		value, err := strconv.ParseFloat(pair[0], 64)
		if err != nil {
			return err
		}
		if !math.IsNaN(value) {
			r.values[t][pair[1]] = append(r.values[t][pair[1]], value)
		}
	}
	return nil
}

// set refuses a second machine or version, because a reader compares the figures with each other.
func (s setup) set(key, value string) error {
	if earlier, known := s[key]; known && earlier != value {
		return fmt.Errorf("earlier results have %q there, so measure them all again: sudo make bench-release", earlier)
	}

	s[key] = value
	return nil
}

func turnOf(name string) turn {
	rest, found := strings.CutPrefix(name, "BenchmarkLog/")
	if !found {
		return operatorTurn
	}
	scenario, system, _ := strings.Cut(rest, "/system=")
	return turn{scenario: scenario, system: system}
}

// sorted returns the row's figure in each round of a system, in the row's own unit.
func (r *results) sorted(of row, system string) []float64 {
	values := slices.Sorted(slices.Values(r.values[turn{scenario: of.scenario, system: system}][of.unit]))
	if of.thousands {
		for i := range values {
			values[i] /= 1000
		}
	}
	return values
}

func (r *results) median(of row, system string) (value float64, measured bool) {
	values := r.sorted(of, system)
	if len(values) == 0 {
		return 0, false
	}
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2, true
}

// saturatedShare is the share of the machine's CPU time from which a latency is mostly queueing.
const saturatedShare = 0.85

// saturates reports whether the members and their clients have saturated the cores in any round.
func (r *results) saturates(t turn) bool {
	cores, err := strconv.ParseFloat(r.setup["cores"], 64)
	if err != nil {
		return false
	}

	rates, members, clients := r.values[t]["values/s"], r.values[t]["cpu-us/value"], r.values[t]["client-us/value"]
	for i := range min(len(rates), len(members), len(clients)) {
		if busyCores := rates[i] * (members[i] + clients[i]) / 1e6; busyCores >= saturatedShare*cores {
			return true
		}
	}
	return false
}

// level reports whether the rounds fail to show that one of two systems is better. A system leads if
// its worst round is better than the other's best. A pause must also lead without the part that is
// ordinary latency, or a system with slower writes would seem to have a slower failover.
func (r *results) level(of row, one, other column) bool {
	a, b := r.sorted(of, one.system), r.sorted(of, other.system)
	if len(a) == 0 || len(b) == 0 {
		return false
	}

	order := compareRanges(a, b)
	if order == 0 || of.unit != pauseUnit {
		return order == 0
	}
	return compareRanges(r.addedPauses(of, one), r.addedPauses(of, other)) != order
}

// addedPauses returns by how much each round's pause exceeds the longest one before its event.
func (r *results) addedPauses(of row, c column) []float64 {
	values := r.values[turn{scenario: of.scenario, system: c.system}]
	added, quiet := slices.Clone(values[pauseUnit]), values[quietUnit]
	for i := range min(len(added), len(quiet)) {
		added[i] = max(0, added[i]-quiet[i])
	}
	return added
}

// compareRanges returns -1 if all of a is below all of b, 1 if it is above, and 0 if they overlap.
func compareRanges(a, b []float64) int {
	switch {
	case slices.Max(a) < slices.Min(b):
		return -1
	case slices.Min(a) > slices.Max(b):
		return 1
	}
	return 0
}
