package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"
)

type scenario struct {
	name    string // FAMILY=CASE
	title   string
	kinds   []kind // the systems that take part
	measure measurement
	rows    []row
}

// row is a figure that the table shows, and what ours is compared with.
type row struct {
	unit  unit
	goals []goal
}

func show(u unit, goals ...goal) row { return row{u, goals} }

var (
	everybody = []kind{floorKind, hashicorpKind, etcdKind, oursKind, tlsKind, bareKind}
	electing  = []kind{hashicorpKind, etcdKind, oursKind, tablesKind, bareKind}
	joining   = []kind{hashicorpKind, oursKind}
	onlyOurs  = []kind{oursKind}
)

func withNATS(kinds []kind) []kind { return append(slices.Clone(kinds), natsKind) }

// droppedScenario needs a network namespace for each voter.
const droppedScenario = "gap=dropped"

func peerScenarios() []scenario {
	hashi := cell{entrant: string(hashicorpKind)}
	least, plaintext := cell{entrant: string(floorKind)}, cell{entrant: string(oursKind)}
	tlsLatency, tlsRate := atMost(1.15, plaintext).of(tlsKind), atLeast(0.85, plaintext).of(tlsKind)
	writers := func(name, title string, w workload, rows ...row) scenario {
		kinds := everybody
		if w.batch == 1 { // a bucket of NATS has no transactions
			kinds = withNATS(kinds)
		}
		return scenario{name: name, title: title, kinds: kinds, measure: stage{workload: w}.then(commits), rows: rows}
	}
	observers := func(n int, goals ...goal) scenario {
		return scenario{
			fmt.Sprintf("observers=%d", n), fmt.Sprintf("%d observers, 16 writers", n), joining,
			stage{workload: usual(16, 1), observers: n}.then(commitsAndStaleness),
			[]row{show(p50, goals...), show(leaderCPU), show(staleP50), show(staleP99)},
		}
	}
	unobserved := atMost(1.05, cell{scenario: "observers=0"})
	unnoticed := []row{show(gap, atMost(1, cell{unit: quietGap})), show(quietGap)}
	shortOverhead := faultWorkload()
	shortOverhead.overhead = 250 * time.Millisecond
	return []scenario{
		writers("writers=1", "1 writer", usual(1, 1),
			show(p50, atMost(0.95, hashi).of(bareKind), atMost(1.2, least), tlsLatency), show(p99, atMost(1, hashi)), show(p999),
			show(written, atMost(1, hashi)), show(dirtied), show(cpu, atMost(1, hashi)), show(switches), show(calls)),
		writers("writers=16", "16 writers", usual(16, 1), show(rate, atLeast(1.1, hashi), tlsRate), show(cpu), show(switches), show(calls)),
		writers("writers=256", "256 writers", usual(256, 1),
			show(rate, atLeast(1.1, hashi), atLeast(0.9, least), tlsRate),
			show(p99, atMost(1, hashi)), show(p999, atMost(1, hashi)), show(cpu, atMost(0.65, hashi))),
		writers("writers=16x64", "16 writers, 64 values a batch", usual(16, 64),
			show(rate, atLeast(1.1, hashi), tlsRate), show(p99, atMost(1, hashi), tlsLatency), show(p999), show(cpu)),
		observers(0), observers(3, unobserved), observers(10, unobserved),
		{"join=snapshot", "an empty disk joins from a snapshot", joining, join(fromSnapshot), []row{show(joinRate, atLeast(600, cell{}))}},
		{"join=log", "an empty disk joins from the log", joining, join(fromLog), []row{show(joinRate, atLeast(900, cell{}))}},
		{"gap=kill", "kill -9 of the leader", withNATS(electing), gapOf(stopBy(syscall.SIGKILL)), []row{show(gap, atMost(30, cell{}))}},
		{
			droppedScenario, "the leader's packets are dropped", electing, droppedGap,
			[]row{show(gap, atMost(1200, cell{}), atMost(1, cell{entrant: string(etcdKind)}))},
		},
		{"gap=silent", "the leader's process is frozen", electing, gapOf(freeze), []row{show(gap, atMost(3150, cell{}))}},
		{
			"gap=silent1s", "the same, with a timeout of 1 s for all", electing, gapOf(freeze, "controller.quorum.fetch.timeout.ms=1000"),
			[]row{show(gap, atMost(1, cell{entrant: string(etcdKind)}).of(bareKind))},
		},
		{
			name: "gap=silent-overhead", title: "frozen, with a RequestTimeoutOverhead of 250 ms", kinds: onlyOurs,
			measure: gapUnder(shortOverhead, freeze), rows: []row{show(gap)},
		},
		{"gap=sigterm", "SIGTERM to the leader", electing, gapOf(stopBy(syscall.SIGTERM)), unnoticed},
		{"gap=handoff", "asked handoff", electing, gapOf(handOver), unnoticed},
		{"gap=rolling", "rolling restart", electing, gapOf(roll), unnoticed},
	}
}

func growthScenarios() []scenario {
	plain := stage{workload: usual(16, 1)}
	whole := stage{workload: usual(16, 1), properties: wholeLog} // as replay needs it
	follow := func(ctx context.Context, l *load) (figures, error) {
		return followAt(ctx, l, l.leader, 100, l.cluster.options.duration)
	}
	return slices.Concat(
		compared([]unit{rate, p50, p99, leaderCPU, readRate, staleP50, staleP99},
			scenario{name: "readers=none", title: "16 writers, no reader", measure: whole.then(commits)},
			scenario{name: "readers=follow", title: "100 readers follow", measure: whole.then(follow)},
			scenario{name: "readers=replay", title: "10 readers read from the start", measure: replay}),
		curve("keys", "keys: %d", 1000, func(n int) measurement {
			w := usual(16, 64) // enough to trigger snapshots, the only work that depends on the number of keys
			w.keys = int64(n)
			return stage{workload: w, filled: w.keys}.then(commits)
		}),
		curve("size", "KiB a value: %d", 1, func(n int) measurement {
			w := usual(16, 1)
			w.valueBytes = n << 10
			return stage{workload: w}.then(commits)
		}),
		curve("members", "observers: %d", 1, func(n int) measurement {
			return stage{workload: usual(16, 1), observers: n}.then(commits)
		}),
		curve("clients", "clients: %d", 10, func(n int) measurement {
			w := usual(n, 1)
			w.clients = n
			return stage{workload: w, properties: []string{"max.connections=10000", "max.connection.creation.rate=10000"}}.then(commits)
		}),
		curve("groups", "groups: %d", 1, func(n int) measurement {
			return plain.then(func(ctx context.Context, l *load) (figures, error) {
				return besideFollowers(ctx, l, n, inGroups(l.leader), l.cluster.options.duration)
			})
		}),
		linkScenarios(),
	)
}

// curve measures with 1, 10 and 100 times the usual value of a parameter.
func curve(family, title string, base int, with func(n int) measurement) []scenario {
	var points []scenario
	for _, n := range []int{base, 10 * base, 100 * base} {
		points = append(points, scenario{name: fmt.Sprintf("%s=%d", family, n), title: fmt.Sprintf(title, n), measure: with(n)})
	}
	return compared([]unit{rate, p50, leaderCPU, memory}, points...)
}

// compared shows our figures in the scenarios as multiples of those in the first.
func compared(units []unit, all ...scenario) []scenario {
	var goals []goal
	for i := range all {
		all[i].kinds = onlyOurs
		for _, u := range units {
			all[i].rows = append(all[i].rows, show(u, goals...))
		}
		goals = []goal{{base: cell{scenario: all[0].name}}}
	}
	return all
}

func chooseScenarios(list string) ([]scenario, error) {
	words := strings.Split(list, ",")
	unknown := slices.Clone(words)
	var chosen []scenario
	choose := func(suite string, all []scenario) {
		for _, s := range all {
			names := func(word string) bool { return word == suite || word == s.name || strings.HasPrefix(s.name, word+"=") }
			if slices.ContainsFunc(words, names) {
				chosen, unknown = append(chosen, s), slices.DeleteFunc(unknown, names)
			}
		}
	}
	choose("peers", slices.Concat(peerScenarios(), tableScenarios()))
	choose("fanout", fanoutScenarios())
	choose("shared", sharedScenarios())
	choose("scans", scanScenarios())
	choose("start", startScenarios())
	choose("restart", restartScenarios())
	choose("compressed", compressedScenarios())
	choose("growth", growthScenarios())
	if len(unknown) > 0 {
		return nil, fmt.Errorf("-scenarios %q: want %s", unknown[0], scenarioNames())
	}
	return chosen, nil
}

func scenarioNames() string {
	var names []string
	all := slices.Concat(peerScenarios(), tableScenarios(), fanoutScenarios(), sharedScenarios(), scanScenarios(), restartScenarios(),
		startScenarios(), compressedScenarios(), growthScenarios())
	for _, s := range all {
		names = append(names, s.name)
	}
	return "peers, growth, a family such as writers, or some of " + strings.Join(names, " ")
}
