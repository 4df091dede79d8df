package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestACurveFromTwoMachinesIsRefused(t *testing.T) {
	for _, difference := range []string{"cpu: EPYC", "cores: 4", "linux: 7.4", "filesystem: xfs", "boot: 3681ef6e"} {
		t.Run(difference, func(t *testing.T) {
			root := t.TempDir()
			dir := filepath.Join(root, "hack", "bench", "results")
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			mixed := onXeon + resultOf("fanout=100") + difference + "\n" + resultOf("fanout=1000")
			for name, text := range map[string]string{"quorum.txt": mixed, "files.txt": "", "operator.txt": ""} {
				if err := write(filepath.Join(dir, name), text); err != nil {
					t.Fatal(err)
				}
			}

			err := run(root)
			for _, want := range []string{"the plot leader-cpu.svg has results from 2", `the table "readers"`, "sudo make bench-release ONLY="} {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q in it", err, want)
				}
			}
		})
	}
}

func TestWhichResultsCountAsMixed(t *testing.T) {
	const elsewhere = "boot: 3681ef6e\n"
	for _, test := range []struct {
		name, results string
		refused       bool
	}{
		{name: "two versions on one machine", results: resultOf("fanout=100") + "quorum: 0.10.0\n" + resultOf("fanout=1000")},
		{name: "a table for each machine", results: resultOf("fanout=5000") + elsewhere + resultOf("fanout=1000")},
		{name: "the README's rows", results: resultOf("gap=stop") + elsewhere + resultOf("writers=256"), refused: true},
		{name: "the rounds of one scenario", results: resultOf("writers=1") + elsewhere + resultOf("writers=1"), refused: true},
	} {
		if err := parsed(t, onXeon+test.results).checkMachines(); (err != nil) != test.refused {
			t.Errorf("%s: got %v, want a refusal: %t", test.name, err, test.refused)
		}
	}
}

// Whichever scenario is from a second machine, the advised run on a third one ends the refusal.
func TestTheAdvisedRunLeavesNoTableWithTwoMachines(t *testing.T) {
	var rows []row
	for _, c := range comparisons() {
		rows = append(rows, c.rows...)
	}
	all := scenariosOf(rows)
	check := func(boots map[string]string) error {
		var text strings.Builder
		for scenario := range all {
			fmt.Fprintf(&text, "boot: 0%s\n%s", boots[scenario], resultOf(scenario))
		}
		return parsed(t, text.String()).checkMachines()
	}

	refusals := 0
	for stray := range all {
		boots := map[string]string{stray: "second"}
		err := check(boots)
		if err == nil {
			continue // its tables have no other scenario
		}
		refusals++

		advised := regexp.MustCompile(`ONLY='(.*)'$`).FindStringSubmatch(err.Error())
		if advised == nil {
			t.Fatalf("the error names no command: %v", err)
		}
		for scenario := range strings.SplitSeq(advised[1], "|") {
			boots[scenario] = "third"
		}
		if err := check(boots); err != nil {
			t.Errorf("after %s for %s: %v", advised[0], stray, err)
		}
	}
	if refusals == 0 {
		t.Error("no scenario from a second machine was refused")
	}
}

func TestTheGuideHasTheCommandForTheREADMEAndTheCurves(t *testing.T) {
	guide, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	if want := measureCommand(slices.Concat(highlightRows(), delivery.rows())); !strings.Contains(string(guide), want+"\n") {
		t.Errorf("hack/bench/README.md does not have the command %s", want)
	}
}

func resultOf(scenario string) string {
	return fmt.Sprintf("BenchmarkLog/%s/system=etcd 1 1 p50-ms\n", scenario)
}
