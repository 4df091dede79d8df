package main

import (
	"context"
	"strings"
)

var (
	startDials  = unit("start-dials/reader")
	leaderDials = unit("leader-dials")
	directDials = unit("leader-direct/reader")
)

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
