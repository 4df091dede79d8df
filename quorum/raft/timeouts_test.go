package raft

import (
	"testing"
	"time"
)

func TestElectionDelay(t *testing.T) {
	const ms = time.Millisecond
	cfg := testConfig(1, testVoters(1, 2, 3))
	for name, c := range map[string]struct {
		in          delayInput
		least, most time.Duration
	}{
		"active leader":             {delayInput{trigger: leaderActive}, 2000 * ms, 2000 * ms},
		"active leader, low disk":   {delayInput{trigger: leaderActive, lowDisk: true}, 4000 * ms, 4000 * ms},
		"exited":                    {delayInput{trigger: leaderExited}, 0, 0},
		"exited, low disk":          {delayInput{trigger: leaderExited, lowDisk: true}, 100 * ms, 100 * ms},
		"resigned without a list":   {delayInput{trigger: leaderResigned, place: -1}, 0, 0},
		"the same, low disk":        {delayInput{trigger: leaderResigned, place: -1, lowDisk: true}, 100 * ms, 100 * ms},
		"first successor, low disk": {delayInput{trigger: leaderResigned, successors: 2, lowDisk: true}, 0, 0},
		"second of two":             {delayInput{trigger: leaderResigned, place: 1, successors: 2}, 500 * ms, 500 * ms},
		"third of four":             {delayInput{trigger: leaderResigned, place: 2, successors: 4}, 250 * ms, 250 * ms},
		"not a successor":           {delayInput{trigger: leaderResigned, place: -1, successors: 2}, 1000 * ms, 1000 * ms},
		"no leader":                 {delayInput{trigger: noLeader}, 1000 * ms, 2000 * ms},
		"no leader, low disk":       {delayInput{trigger: noLeader, lowDisk: true}, 4000 * ms, 8000 * ms},
		"no leader, slow disk":      {delayInput{trigger: noLeader, persist: 500 * ms}, 2000 * ms, 4000 * ms},
		"split vote":                {delayInput{trigger: splitVote, roundTrip: 5 * ms}, 25 * ms, 45 * ms},
		"split vote, slow disk":     {delayInput{trigger: splitVote, persist: 500 * ms}, 1020 * ms, 1040 * ms},
	} {
		least, most := time.Duration(Never), time.Duration(0)
		for range 200 {
			d := cfg.electionDelay(c.in, cfg.Rand)
			least, most = min(least, d), max(most, d)
		}
		if slack := (c.most - c.least) / 10; least < c.least || least > c.least+slack || most > c.most || most < c.most-slack {
			t.Errorf("%s: delays from %v to %v, want from %v to %v", name, least, most, c.least, c.most)
		}
	}
}
