package main

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// results are the lines of Go's benchmark format that the benchmarks have written.
type results struct {
	setup    setup                         // for the lines that follow; a partial run appends its own
	setups   map[string]setup              // by scenario
	values   map[turn]map[string][]float64 // by unit, one for each round
	rounds   map[turn]int                  // including those that failed
	failures map[turn]string               // "failed" or "too slow"
}

// setup has the machine and the versions of a run.
type setup map[string]string

// turn is one system in one scenario.
type turn struct{ scenario, system string }

// operatorTurn stands for the line of `make bench-operator`.
var operatorTurn = turn{scenario: "operator", system: "ours"}

// published has the results of each make target. They are apart, because each may be from another machine and version.
type published struct{ quorum, files, operator *results }

func readPublished(dir string) (published, error) {
	quorum, quorumErr := readResults(filepath.Join(dir, "quorum.txt"))
	files, filesErr := readResults(filepath.Join(dir, "files.txt"))
	operator, operatorErr := readResults(filepath.Join(dir, "operator.txt"))
	return published{quorum: quorum, files: files, operator: operator}, errors.Join(quorumErr, filesErr, operatorErr)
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
		setup: setup{}, setups: map[string]setup{},
		values: map[turn]map[string][]float64{}, rounds: map[turn]int{}, failures: map[turn]string{},
	}
	for line := range strings.Lines(text) {
		if err := r.add(strings.TrimSpace(line)); err != nil {
			return nil, fmt.Errorf("the results' line %q: %w", strings.TrimSpace(line), err)
		}
	}

	if _, measured := r.setups[operatorOrder]; measured {
		from, to := turn{scenario: observersFirst, system: etcd.system}, turn{scenario: operatorOrder, system: etcd.system}
		r.values[to] = r.values[from]
		r.failures[to] = r.failures[from]
	}
	return r, nil
}

func (r *results) add(line string) error {
	if rest, failed := strings.CutPrefix(line, "--- FAIL: "); failed {
		name, outcome, _ := strings.Cut(rest, " ")
		t := turnOf(name)
		r.addRound(t)
		r.failures[t] = outcome
		return nil
	}
	if !strings.HasPrefix(line, "Benchmark") {
		if key, value, found := strings.Cut(line, ": "); found {
			r.setup[key] = value
		}
		return nil
	}
	fields := strings.Fields(line)
	if len(fields)%2 != 0 {
		return errors.New("want a name, a count, and pairs of a value and a unit")
	}
	t := turnOf(fields[0])
	r.addRound(t)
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

func (r *results) addRound(t turn) {
	r.rounds[t]++
	r.setups[t.scenario] = maps.Clone(r.setup)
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
	cores, err := strconv.ParseFloat(r.setups[t.scenario]["cores"], 64)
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

// overlap reports whether the ranges of two systems' rounds have a value in common.
func (r *results) overlap(of row, one, other column) bool {
	a, b := r.sorted(of, one.system), r.sorted(of, other.system)
	return len(a) > 0 && len(b) > 0 && a[0] <= b[len(b)-1] && b[0] <= a[len(a)-1]
}
