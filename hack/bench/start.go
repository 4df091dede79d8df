package main

import (
	"context"
	"strings"
)

var (
	startDials  = unit{"start-dials/reader", "dials a reader"}
	leaderDials = unit{"leader-dials", "connections opened at the leader"}
	directDials = unit{"leader-direct/reader", "of those, not through the Service, a reader"}
)

// startScenarios start a fleet through one address that spreads connections over all members, as NAME-bootstrap does.
func startScenarios() []scenario {
	rows := []row{
		show(fleetSize), show(firstCurrent, atMost(0.7, cell{entrant: string(etcdKind)})), show(firstElection, atMost(0, cell{})),
		show(startDials), show(leaderDials), show(directDials, atMost(0.2, cell{})),
	}
	of := func(name, title string, r restart) scenario {
		r.library, r.service = "table", true
		return scenario{name: name, title: title, kinds: []kind{etcdKind, oursKind}, measure: r.measureStart, rows: rows}
	}
	return []scenario{
		of("start=100m", "tables behind a Service, voters at 100m", restart{readers: 500, millicores: 100}),
		of("start=1000", "tables behind a Service, no limit, 2 observers", restart{readers: 1000, observers: 2}),
		of("start=5000", "the same, 5,000 tables", restart{readers: 5000, observers: 2}),
	}
}

// measureStart also counts the connections that follow the loads, for standbys and moves.
func (r restart) measureStart(ctx context.Context, c *cluster) (figures, error) {
	f := &fleet{verbose: c.options.verbose}
	defer f.stop()
	result, err := r.begin(ctx, c, f)
	if err != nil {
		return nil, err
	}
	leader, _, err := c.leader(ctx)
	if err != nil {
		return nil, err
	}
	direct, size := float64(f.latest.Direct[leader.Client]), float64(f.size)
	result[startDials], result[directDials] = float64(f.latest.Dials)/size, direct/size
	result[leaderDials] = direct + float64(f.latest.Spread[leader.Client])
	return result, nil
}

// serviceFlag returns the flag with which the program fleet reaches all members through one address.
func serviceFlag(c *cluster) string {
	var addresses []string
	for _, m := range c.members {
		addresses = append(addresses, m.Client)
	}
	return "-service=" + strings.Join(addresses, ",")
}
