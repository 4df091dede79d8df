package main

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

// The page's round figures are written by hand, and must stay above what was measured.
func TestSizingPlansForAtLeastWhatWasMeasured(t *testing.T) {
	all, err := readPublished("../results")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../../docs/sizing.md")
	if err != nil {
		t.Fatal(err)
	}

	const memberLimit = `with a memory limit of (\d+)Mi`
	for _, test := range []struct {
		planned string // a pattern for the figure on the page
		results *results
		row     row
		system  string
	}{
		{planned: `plan (\d+) ms per write`, results: all.quorum, row: observersCPU(1000), system: tablesSystem.system},
		{planned: `(\d+)m of polls`, results: all.quorum, row: idleMembers(1000), system: tablesSystem.system},
		{planned: memberLimit, results: all.quorum, row: observerRAM(5000), system: tablesSystem.system},
		{planned: memberLimit, results: all.quorum, row: row{scenario: "restart=5000", unit: "peak-MiB"}, system: withTables.system},
		{
			planned: `The chart requests (\d+)Mi`, results: all.operator,
			row: row{scenario: operatorTurn.scenario, unit: "operator-MB"}, system: operatorTurn.system,
		},
		{
			planned: `\| 10,000 \|.* memory: (\d+)Mi`, results: all.files,
			row: row{scenario: manyFiles.scenario, unit: "peak-MiB"}, system: manyFiles.system,
		},
	} {
		match := regexp.MustCompile(test.planned).FindSubmatch(page)
		measured, found := test.results.median(test.row, test.system)
		if match == nil || !found {
			t.Errorf("docs/sizing.md has %q: %t, and %s has %s: %t; want both",
				test.planned, match != nil, test.row.scenario, test.row.unit, found)
			continue
		}

		if planned, _ := strconv.ParseFloat(string(match[1]), 64); measured > planned {
			t.Errorf("docs/sizing.md says %q, but %s measured %s (%s)", match[0], test.row.scenario, number(measured), test.row.unit)
		}
	}
}
