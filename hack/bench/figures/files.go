package main

import (
	"fmt"
	"strings"
)

// The turns of `make bench-files`.
var (
	sidecars  = turn{scenario: "files=pods", system: "ours"}
	watched   = turn{scenario: "files=pods", system: "configmap-watch"}
	mounted   = turn{scenario: "files=pods", system: "configmap"}
	manyFiles = turn{scenario: "files=many", system: "ours"}
)

// filesBlocks returns the blocks of `make bench-files`.
func (r *results) filesBlocks() map[string]string {
	if r.rounds[sidecars] == 0 {
		return map[string]string{"files": "", "files-many": "", "files-headline": ""}
	}

	count := func(t turn, unit string) string {
		return r.format(t, unit, func(v float64) string { return fmt.Sprintf("%.0f", v) })
	}
	took := func(t turn, unit string) string { return r.format(t, unit, milliseconds) }
	line := func(label string, t turn) []string {
		return []string{label, took(t, "median-ms"), took(t, "max-ms"), took(t, "spread-median-ms"), took(t, "spread-max-ms")}
	}

	head := []string{
		fmt.Sprintf("%s changes to %s Pods", count(sidecars, "changes"), count(sidecars, "pods")),
		"Until all have it, median", "Maximum", "From the first Pod to the last, median", "Maximum",
	}
	lines := [][]string{line("`quorum sync`", sidecars)}
	headline := fmt.Sprintf("A write [reaches the files of %s Pods](docs/benchmarks.md#how-soon-does-a-change-reach-a-pods-files) in %s.",
		count(sidecars, "pods"), took(sidecars, "median-ms"))
	// A mounted ConfigMap is the slowest alternative, so it appears only beside the fastest.
	if r.rounds[watched] > 0 {
		lines = append(lines, line("A sidecar that watches a ConfigMap", watched), line("A mounted ConfigMap", mounted))
		headline += fmt.Sprintf(" A sidecar that watches a ConfigMap takes %s, and a mounted ConfigMap %s.",
			took(watched, "median-ms"), took(mounted, "median-ms"))
	}
	machine := strings.TrimSpace(r.setup.caption())

	return map[string]string{
		"files": fmt.Sprintf("%s\n%s The load average was %s, including the cluster's own processes.\n",
			markdown(head, lines, 1), machine, r.format(sidecars, "load", number)),
		"files-many": fmt.Sprintf("Among 10,000 files of 1 KiB, a change of one reaches a Pod in %s (median), and in at most %s. "+
			"The sidecar's peak memory is %s MiB.\n", took(manyFiles, "median-ms"), took(manyFiles, "max-ms"), count(manyFiles, "peak-MiB")),
		"files-headline": headline + "\n",
	}
}

// format returns one figure of a turn as text.
func (r *results) format(t turn, unit string, as func(float64) string) string {
	value, measured := r.median(row{scenario: t.scenario, unit: unit}, t.system)
	if !measured {
		return notMeasured
	}
	return as(value)
}

func milliseconds(value float64) string {
	if value >= 1000 {
		return number(value/1000) + " s"
	}
	return number(value) + " ms"
}
