package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const onXeon = "cpu: Xeon\ncores: 2\nquorum: 0.9.0\n"

// parsed gives every result TLS, so that no label has a note.
func parsed(t *testing.T, text string) *results {
	t.Helper()
	return parsedAsIs(t, resultLine.ReplaceAllString(text, "$0 1 tls"))
}

var resultLine = regexp.MustCompile(`(?m)^BenchmarkLog/.*$`)

func parsedAsIs(t *testing.T, text string) *results {
	t.Helper()
	r, err := parseResults(text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestTableHasMediansAndFailures(t *testing.T) {
	r := parsed(t, onXeon+`
BenchmarkLog/gap=kill/system=ours-tables 1 90 gap-ms
BenchmarkLog/gap=kill/system=ours-tables 1 10 gap-ms
BenchmarkLog/gap=kill/system=ours-tables 1 20 gap-ms
BenchmarkLog/gap=kill/system=0.7.0 1 5 gap-ms
BenchmarkLog/gap=kill/system=etcd 1 1200 gap-ms
--- FAIL: BenchmarkLog/gap=kill/system=etcd failed
--- FAIL: BenchmarkLog/gap=silent/system=ours too slow`)
	want := `| Measurement | quorum, Tables | quorum, franz-go | etcd | Rounds |
|---|--:|--:|--:|--:|
| Write pause when the leader's process crashes, ms | 20 (10–90) | – | 1,200 (failed in some rounds) | 3 |
| Write pause when the leader's process hangs, ms | – | too slow | – | 1 |
`
	if diff := cmp.Diff(want, r.blocks()["pauses"]); diff != "" {
		t.Error(diff)
	}
	if got := r.blocks()["links"]; got != "" {
		t.Errorf("without its results, a block is %q", got)
	}
}

func TestFilesHaveTheirOwnMachineAndUnits(t *testing.T) {
	all := published{quorum: parsed(t, "quorum: 0.8.0\nBenchmarkLog/gap=kill/system=etcd 1 1200 gap-ms"), operator: parsed(t, ""), serve: parsed(t, ""), files: parsed(t, `
cpu: Xeon
cores: 2
quorum: 0.9.0
BenchmarkLog/files=pods/system=ours 1 5 pods 41 changes 23.4 median-ms 80 max-ms 4.2 spread-median-ms 1.25 load
BenchmarkLog/files=pods/system=configmap-watch 1 12 median-ms 30 max-ms 3 spread-median-ms 9 spread-max-ms
BenchmarkLog/files=pods/system=configmap 1 61000 median-ms 88000 max-ms 42000 spread-median-ms 70000 spread-max-ms`)}
	want := `| 41 changes to 5 Pods | Until all have it, median | Maximum | From the first Pod to the last, median | Maximum |
|---|--:|--:|--:|--:|
| ` + "`quorum sync`" + ` | 23 ms | 80 ms | 4.2 ms | – |
| A sidecar that watches a ConfigMap | 12 ms | 30 ms | 3.0 ms | 9.0 ms |
| A mounted ConfigMap | 61 s | 88 s | 42 s | 70 s |

Version 0.9.0 was measured on 2 cores (Xeon). The load average was 1.2, including the cluster's own processes.
`
	blocks := all.blocks()
	if diff := cmp.Diff(want, blocks["files"]); diff != "" {
		t.Error(diff)
	}
	if got := blocks["files-headline"]; !strings.Contains(got, "in 23 ms. A sidecar that watches a ConfigMap takes 12 ms, and a mounted ConfigMap 61 s.") {
		t.Errorf("the headline differs from the table: %s", got)
	}
	if got := blocks["pauses"] + blocks["setup"]; strings.Contains(got, "0.9.0") {
		t.Errorf("the files' version is in the other blocks: %s", got)
	}
}

func TestAMountedConfigMapNeverStandsWithoutTheWatch(t *testing.T) {
	blocks := parsed(t, `
BenchmarkLog/files=pods/system=ours 1 5 pods 23 median-ms
BenchmarkLog/files=pods/system=configmap 1 61000 median-ms`).filesBlocks()
	for _, name := range []string{"files", "files-headline"} {
		if got := blocks[name]; !strings.Contains(got, "23 ms") || strings.Contains(got, "ConfigMap") {
			t.Errorf("the block %s is %q, want only our figure", name, got)
		}
	}
}

func TestHighlightsHaveKafkaWhereItWasMeasured(t *testing.T) {
	r := parsed(t, `
cpu: Xeon
cores: 2
quorum: 0.9.0
BenchmarkLog/writers=256/system=ours 1 19000 values/s
BenchmarkLog/gap=stop/system=ours 1 10 gap-ms
BenchmarkLog/gap=stop/system=ours 1 30 gap-ms
BenchmarkLog/gap=stop/system=etcd 1 25 gap-ms
BenchmarkLog/gap=dropped/system=ours-tables 1 2000 gap-ms
BenchmarkLog/gap=dropped/system=etcd 1 1200 gap-ms
kafka: 4.4.0
java: 17.0.15
BenchmarkLog/writers=256/system=kafka 1 26000 values/s
BenchmarkLog/writers=256/system=kafka-flush 1 9000 values/s
BenchmarkLog/gap=stop/system=kafka 1 80 gap-ms
BenchmarkLog/gap=stop/system=kafka-flush 1 90 gap-ms`)
	blocks := r.blocks()

	want := `| Measurement | Client | quorum | Kafka | etcd | NATS |
|---|---|--:|--:|--:|--:|
| Write pause when the leader stops gracefully, ms | franz-go | 20 | 80 | 25 ≈ | – |
| Write pause when the leader's machine dies, ms | Tables | 2,000 | – | 1,200 | – |
| Writes per second with 256 writers | franz-go | 19,000 | 26,000 (flushing: 9,000) | – | – |

Version 0.9.0 was measured on 2 cores (Xeon).
`
	if diff := cmp.Diff(want, blocks["highlights"]); diff != "" {
		t.Error(diff)
	}
	for name, want := range map[string]string{
		"setup":  "Apache Kafka 4.4.0 ran on Java 17.0.15.",
		"writes": "| Writes per second with 256 writers | 19,000 | 26,000 | 9,000 |",
		"pauses": "gracefully, ms | – | 20 (10–30) | 80 | 90 | 25 |",
		"behind": "| franz-go | Kafka | 19,000 | 26,000 | 1.4 |",
	} {
		if got := blocks[name]; strings.Count(got, want) != 1 {
			t.Errorf("the block %s is %s, want %q once", name, got, want)
		}
	}
}

func TestRowsWithEqualWorkStandBesideThoseWithDefaults(t *testing.T) {
	blocks := parsed(t, onXeon+`
BenchmarkLog/rare=command/system=ours 1 400 p50-ms 420 delete-p50-ms
BenchmarkLog/rare=command/system=etcd 1 190 p50-ms 191 delete-p50-ms
BenchmarkLog/rare=pause/system=ours 1 5 p50-ms 3 append-p50-ms
BenchmarkLog/puts=256-in8/system=etcd 1 7000 values/s
BenchmarkLog/puts=256-in8-watch/system=etcd 1 6000 values/s
BenchmarkLog/table=cas16/system=etcd 1 2500 ops/s
BenchmarkLog/table=cas16-watch/system=etcd 1 1100 ops/s
BenchmarkLog/fanout=1000/system=nats 1 19 idle-clients-millicores
BenchmarkLog/fanout=1000-ping/system=nats 1 130 idle-clients-millicores`).blocks()

	for name, rows := range map[string][]string{
		"highlights": {"| 400 (the slowest command: 420) | – | 190 |", "45 s, median, ms | Tables | 5.0 |"},
		"puts":       {"instead of a Table, median, ms | 3.0 |", "| 420 | 191 |", "eight clients | – | 7,000 |", "all keys | – | 6,000 |"},
		"keys":       {"on 16 keys | 2,500 |", "all keys | 1,100 |"},
		"cost":       {"idle readers, millicores | 19 |", "each second, millicores | 130 |"},
	} {
		for _, want := range rows {
			if !strings.Contains(blocks[name], want) {
				t.Errorf("the block %s lacks %q:\n%s", name, want, blocks[name])
			}
		}
	}
}

func TestResultsOfASecondMachineOrVersionAreRefused(t *testing.T) {
	const (
		setup  = onXeon + "boot: af9d8e56\n"
		result = "BenchmarkLog/gap=kill/system=etcd 1 1200 gap-ms\n"
	)
	for _, change := range []string{"cpu: EPYC", "cores: 4", "boot: 3681ef6e", "quorum: 0.10.0"} {
		_, err := parseResults(setup + result + change + "\n" + result)
		if err == nil || !strings.Contains(err.Error(), change) || !strings.Contains(err.Error(), "make bench-release") {
			t.Errorf("after %q: got %v, want a refusal that names that line and the command", change, err)
		}
	}

	// A partial run repeats the setup, and Kafka's turns add to it.
	r := parsed(t, setup+result+setup+"kafka: 4.4.0\n"+result)
	if rounds := len(r.sorted(killed, etcd.system)); rounds != 2 {
		t.Errorf("two runs on one machine have %d rounds, want 2", rounds)
	}
}

func TestOnlyTheTimesOfASaturatedFanoutAreMarked(t *testing.T) {
	r := parsed(t, onXeon+`
BenchmarkLog/fanout=1000/system=etcd 1 148 delivery-all-ms 10 values/s 90000 cpu-us/value 90000 client-us/value 36000 leader-us/value
BenchmarkLog/fanout=1000/system=nats 1 58 delivery-all-ms 10 values/s 80000 cpu-us/value 40000 client-us/value
BenchmarkLog/fanout=1000-slow/system=etcd 1 90 delivery-all-ms 3 values/s 90000 cpu-us/value 90000 client-us/value`)
	want := `| Measurement | etcd | NATS | Rounds |
|---|--:|--:|--:|
| Time until all of 1,000 readers have a write, ms | 148 † | 58 | 1 |
| Leader's CPU per write with 1,000 readers, ms | 36 | – | 1 |
`
	if diff := cmp.Diff(want, r.blocks()["readers"]); diff != "" {
		t.Error(diff)
	}
	if got, want := r.blocks()["other-rates"], "at three writes a second, ms | 90 | 1 |"; !strings.Contains(got, want) {
		t.Errorf("got %s, want no mark in %s", got, want)
	}
	if got, want := r.blocks()["cost"], "at ten writes a second, µs | 90 | 40 |"; !strings.Contains(got, want) {
		t.Errorf("got %s, want one reader's CPU time %s", got, want)
	}
}

func TestBehindRanksByTheBestPeer(t *testing.T) {
	r := parsed(t, onXeon+`
BenchmarkLog/writers=1/system=ours 1 1 p50-ms
BenchmarkLog/writers=1/system=etcd 1 2 p50-ms
BenchmarkLog/writers=256/system=ours 1 100 values/s
BenchmarkLog/writers=256/system=etcd 1 150 values/s
BenchmarkLog/writers=256/system=hashicorp 1 200 values/s
BenchmarkLog/writers=256/system=floor 1 900 values/s
BenchmarkLog/fanout=10/system=ours 1 30 delivery-all-ms
BenchmarkLog/fanout=10/system=nats 1 10 delivery-all-ms
BenchmarkLog/fanout=100/system=ours 1 40 delivery-all-ms 3000 leader-us/value
BenchmarkLog/fanout=100/system=nats 1 10 delivery-all-ms 1000 leader-us/value
--- FAIL: BenchmarkLog/start=1000/system=ours too slow
BenchmarkLog/start=1000/system=etcd 1 7000 first-ms`)
	want := `| Measurement | Client | Best peer | quorum | Peer | Factor |
|---|---|---|--:|--:|--:|
| Time until 1,000 new readers are current, s | Tables | etcd | too slow | 7.0 | – |
| Time until all of 100 readers have a write, ms | Kafka consumers | NATS | 40 | 10 | 4.0 |
| Leader's CPU per write with 100 readers, ms | Kafka consumers | NATS | 3.0 | 1.0 | 3.0 |
| Writes per second with 256 writers | franz-go | hashicorp/raft | 100 | 200 | 2.0 |
`
	if diff := cmp.Diff(want, r.behind()); diff != "" {
		t.Error(diff)
	}
}

func TestOverlappingRangesAreNoDeficit(t *testing.T) {
	r := parsed(t, `
BenchmarkLog/writers=1/system=ours 1 1 p50-ms
BenchmarkLog/writers=1/system=ours 1 9 p50-ms
BenchmarkLog/writers=1/system=etcd 1 2 p50-ms`)
	if got := r.behind(); got != "" {
		t.Errorf("got %s, want no row", got)
	}
}

func TestPausesThatDifferOnlyByOrdinaryLatencyAreLevel(t *testing.T) {
	type round struct{ pause, quiet int }
	own := []round{{pause: 7, quiet: 5}, {pause: 9, quiet: 4}} // the event adds 2 and 5 ms

	for _, test := range []struct {
		name  string
		peer  []round
		level bool
	}{
		{name: "within its own latency", peer: []round{{pause: 10, quiet: 12}, {pause: 13, quiet: 14}}, level: true},
		{name: "adds as much", peer: []round{{pause: 14, quiet: 11}, {pause: 15, quiet: 11}}, level: true},
		{name: "longer, but adds less", peer: []round{{pause: 12, quiet: 11}, {pause: 13, quiet: 12}}, level: true},
		{name: "shorter, but adds as much", peer: []round{{pause: 4, quiet: 1}, {pause: 5, quiet: 1}}, level: true},
		{name: "overlaps, but adds more", peer: []round{{pause: 8, quiet: 1}, {pause: 20, quiet: 1}}, level: true},
		{name: "longer, and adds more", peer: []round{{pause: 17, quiet: 11}, {pause: 53, quiet: 10}}, level: false},
		{name: "shorter, and adds less", peer: []round{{pause: 2, quiet: 1}, {pause: 3, quiet: 2}}, level: false},
	} {
		t.Run(test.name, func(t *testing.T) {
			var text strings.Builder
			for system, rounds := range map[string][]round{"ours": own, "etcd": test.peer} {
				for _, each := range rounds {
					fmt.Fprintf(&text, "BenchmarkLog/gap=stop/system=%s 1 %d gap-ms %d quiet-gap-ms\n", system, each.pause, each.quiet)
				}
			}

			r := parsed(t, text.String())
			if got := strings.Contains(r.highlights(), levelMark); got != test.level {
				t.Errorf("marked as level = %t, want %t:\n%s", got, test.level, r.highlights())
			}
			if test.level && len(r.deficits(stopped)) > 0 {
				t.Errorf("a level pause counts as a deficit:\n%s", r.behind())
			}
		})
	}
}

func TestHighlightsHaveThreeRoundsAndOurWorstFigure(t *testing.T) {
	r, err := readResults("../results/quorum.txt")
	if err != nil {
		t.Fatal(err)
	}
	worst, shown := r.allDeficits()[0], false
	for _, h := range highlights {
		shown = shown || (h.row.label == worst.row.label && h.ours == worst.ours)
		if rounds := len(r.sorted(h.row, h.ours.system)); rounds > 0 && rounds < 3 { // checkDefaults refuses a missing row
			t.Errorf("%q has %d rounds, want at least 3", h.row.label, rounds)
		}
	}
	if !shown {
		t.Errorf("add %q with %s to the highlights: %s is %.1f times better", worst.row.label, worst.ours.client, worst.peer.title, worst.factor)
	}
}

func TestEachRowInWhichAPeerLeadsHasThreeRounds(t *testing.T) {
	r, err := readResults("../results/quorum.txt")
	if err != nil {
		t.Fatal(err)
	}

	for _, d := range r.largestDeficits() {
		if rounds := r.rounds[turn{scenario: d.row.scenario, system: d.ours.system}]; rounds < 3 {
			t.Errorf("%q has %d rounds: give %s three in hack/bench/release", d.row.label, rounds, d.row.scenario)
		}
	}
}

func TestFillReplacesOnlyWhatIsMarked(t *testing.T) {
	blocks := map[string]string{"a": "new\n"}
	got, err := fill("before\n<!-- make figures: a -->\nold\n<!-- end -->\nafter", blocks)
	if want := "before\n<!-- make figures: a -->\n\nnew\n\n<!-- end -->\nafter"; err != nil || got != want {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
	for want, page := range map[string]string{
		`no block "b"`: "<!-- make figures: b -->\n<!-- end -->",
		`"a" has no`:   "<!-- make figures: a -->\nprose\n<!-- make figures: a -->\n<!-- end -->",
	} {
		if _, err := fill(page, blocks); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
