package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// comparison is a table or a plot. A reader compares its figures, so they must be from one machine.
type comparison struct {
	name string
	rows []row
}

func comparisons() []comparison {
	all := []comparison{{name: "the README's table", rows: highlightRows()}}
	for _, t := range tables {
		all = append(all, comparison{name: fmt.Sprintf("the table %q", t.name), rows: t.rows})
	}
	for _, c := range charts {
		plotted := comparison{name: "the plot " + c.file}
		for _, each := range c.panels {
			plotted.rows = append(plotted.rows, each.rows...)
		}
		all = append(all, plotted)
	}
	return all
}

// checkMachines refuses results that would put two machines into one table or plot.
func (r *results) checkMachines() error {
	var mixed []string
	var rows []row
	for _, c := range comparisons() {
		if machines := r.machinesOf(c.rows); len(machines) > 1 {
			list := strings.Join(machines, "\n  ")
			mixed = append(mixed, fmt.Sprintf("%s has results from %d machines:\n  %s\n", c.name, len(machines), list))
			rows = append(rows, c.rows...)
		}
	}
	if len(mixed) == 0 {
		return nil
	}

	return fmt.Errorf("%smeasure them on one idle machine: %s", strings.Join(mixed, ""), measureCommand(rows))
}

// machinesOf returns a line for each machine that has measured some of the rows, with its scenarios.
func (r *results) machinesOf(rows []row) []string {
	scenarios := map[machine][]string{}
	for _, scenario := range slices.Sorted(maps.Keys(scenariosOf(rows))) {
		for m := range r.machines[scenario] {
			scenarios[m] = append(scenarios[m], scenario)
		}
	}

	var lines []string
	for m, names := range scenarios {
		lines = append(lines, fmt.Sprintf("%s on %s cores (%s), Linux %s, %s, boot %s",
			strings.Join(names, ", "), m.cores, m.cpu, m.linux, m.filesystem, cmp.Or(m.boot, "unknown")))
	}
	slices.Sort(lines)
	return lines
}

// measureCommand returns the command that measures the rows again. It includes every comparison that
// shares a scenario with them, because that would be from two machines afterwards.
func measureCommand(rows []row) string {
	scenarios := scenariosOf(rows)
	isIncluded := func(each row) bool { return scenarios[each.scenario] }
	for count := 0; count != len(scenarios); {
		count = len(scenarios)
		for _, c := range comparisons() {
			if slices.ContainsFunc(c.rows, isIncluded) {
				maps.Copy(scenarios, scenariosOf(c.rows))
			}
		}
	}

	return shellquote.Command("sudo make bench-release ONLY=%s", strings.Join(slices.Sorted(maps.Keys(scenarios)), "|"))
}

func scenariosOf(rows []row) map[string]bool {
	scenarios := map[string]bool{}
	for _, each := range rows {
		scenarios[each.scenario] = true
	}
	return scenarios
}
